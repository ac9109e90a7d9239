//! The devices and other members of a wallet.
//!
//! The cluster knows the keys of the members only. Device names are encrypted records, one per device, so that two
//! devices never write the same record.

use std::collections::BTreeSet;

use sync::record::Record;
use types::{LinkPayload, MemberKind, MemberState, SignedLink, ids::MemberId};
use unicode_normalization::UnicodeNormalization;

use crate::error::Result;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::records::Records;

/// Note with the number of the link that added the lost recovery passphrase.
const LOST_PASSPHRASE: &str = "lost passphrase";

/// A member of the wallet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Device {
    /// Member id.
    pub id: MemberId,
    /// Device, recovery code, recovery passphrase or revoker. A [reader](crate::SharedWallet::readers) is a device.
    pub kind: MemberKind,
    /// Name chosen by the user, if any.
    pub name: Option<String>,
    /// Whether the member is active. For this device, also false once the cluster has refused it as revoked, even
    /// though it cannot fetch the link that revokes it. For a recovery passphrase, also false if this device has healed a
    /// cluster that may have lost it. `revoked` is then `None`, and the user must set the passphrase again.
    pub active: bool,
    /// Whether this is the current device.
    pub this: bool,
    /// Number of the membership link that added it.
    pub added: u32,
    /// Number of the membership link that revoked it.
    pub revoked: Option<u32>,
}

impl Device {
    /// Whether `text` is this member's name, in any Unicode composition.
    pub fn has_name(&self, text: &str) -> bool {
        self.name.as_ref().is_some_and(|name| name.nfc().eq(text.nfc()))
    }

    pub(crate) fn new(state: &MemberState, name: Option<String>, this: bool) -> Self {
        let MemberState { id, member, added, revoked } = *state;
        Self { id, kind: member.kind(), name, active: state.is_active(), this, added, revoked }
    }
}

/// Lists all current and former members known to this device, in the order in which they were added.
pub(crate) fn list(records: &Records) -> Result<Vec<Device>> {
    records.known()?.membership.members().iter().map(|state| describe(records, state)).collect()
}

/// The ids of the current and former readers.
pub(crate) fn readers(records: &Records) -> Result<Vec<MemberId>> {
    let members = records.known()?.membership.members().iter();
    Ok(members.filter(|state| state.member.is_reader()).map(|state| state.id).collect())
}

/// Pulls, and lists the members as the cluster has them now.
pub(crate) async fn present(exchange: &mut Exchange) -> Result<Vec<Device>> {
    exchange.pull_members().await?;
    list(&exchange.records)
}

/// See [`crate::SharedWallet::revocable_devices`].
pub(crate) async fn revocable(exchange: &mut Exchange) -> Result<Vec<Device>> {
    exchange.send_unconfirmed(Records::unconfirmed_revocation, Policy::Immediate).await?;
    let ahead = Box::pin(exchange.pull_members_briefly(None)).await?;

    let members = exchange.members_at(ahead.as_ref())?.members();
    let devices = members.iter().map(|state| describe(&exchange.records, state)).collect();
    exchange.note_listed(ahead);
    devices
}

pub(crate) fn describe(records: &Records, state: &MemberState) -> Result<Device> {
    let record = records.find_record(&Record::of_device(&state.id, "").name)?;
    let name = record.and_then(|mut record| record.fields.remove("name"));
    let is_this = state.id == records.device();

    let mut device = Device::new(state, name, is_this);
    device.active &= !(is_this && records.local.is_refused()?);
    if device.kind == MemberKind::Passphrase {
        device.active &= lost_passphrase(records)? != Some(device.added);
    }
    Ok(device)
}

/// Fails with [`crate::Usage::Record`] if the name is too long.
pub(crate) fn name_this_device(records: &Records, name: &str) -> Result<()> {
    let mut record = records.device_record()?;
    record.fields.insert("name".to_owned(), name.to_owned());
    records.put_any(record)
}

pub(crate) fn revoked_by(records: &Records, device: MemberId) -> Result<Option<MemberId>> {
    let revoked = records.known()?.membership.member(&device).and_then(|state| state.revoked);
    let links = records.links()?;
    Ok(revoked.and_then(|n| links.get(n as usize)).map(|link| link.link().signer))
}

/// The other active devices that the present recovery code or passphrase has added, and those that they have paired.
/// Any holder of the code may own them.
pub(crate) fn admitted_by_code(records: &Records) -> Result<Vec<Device>> {
    let members = &records.known()?.membership;
    let codes =
        members.active_members().filter(|state| state.member.kind() == MemberKind::RecoveryCode);
    let Some(since) = codes.map(|state| state.added).min() else { return Ok(Vec::new()) };

    let secrets = members.members().iter().filter(|state| {
        state.member.kind() != MemberKind::Device && (state.is_active() || state.added >= since)
    });
    added_by(records, &secrets.map(|state| state.id).collect::<Vec<_>>())
}

/// The active devices that these members have added, directly or through other devices than this one.
pub(super) fn added_by(records: &Records, members: &[MemberId]) -> Result<Vec<Device>> {
    let added = descendants(members, &records.links()?, records.device());
    let mut devices = list(records)?;
    devices.retain(|device| device.active && added.contains(&device.id));
    Ok(devices)
}

/// The link of a recovery passphrase that this device has returned to a restored cluster. The passphrase also needs the
/// cluster's record of it, which is as old as the link, and which no device has.
pub(crate) fn lost_passphrase(records: &Records) -> Result<Option<u32>> {
    Ok(records.local.note::<Option<u32>>(LOST_PASSPHRASE)?.flatten())
}

pub(crate) fn set_lost_passphrase(records: &Records, link: Option<u32>) -> Result<()> {
    Ok(records.local.set_note(LOST_PASSPHRASE, &link)?)
}

/// The devices that these members add in `links`, directly or through other devices than `own`.
pub(super) fn descendants(
    members: &[MemberId],
    links: &[SignedLink],
    own: MemberId,
) -> BTreeSet<MemberId> {
    let mut added = BTreeSet::new();
    for link in links.iter().map(SignedLink::link) {
        if let LinkPayload::Add(add) = &link.payload
            && add.member.kind() == MemberKind::Device
            && add.member.id() != own
            && (members.contains(&link.signer) || added.contains(&link.signer))
        {
            added.insert(add.member.id());
        }
    }
    added
}
