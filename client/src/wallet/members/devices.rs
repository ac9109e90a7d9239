//! Devices and other members of a wallet, and how to revoke them.
//!
//! The cluster knows the keys of the members only. Device names are encrypted records, one per device, so that two
//! devices never write the same record.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crypto::MemberKeys;
use futures::future::BoxFuture;
use sync::draft::Chain;
use sync::record::Record;
use types::{LinkPayload, MemberKind, MemberState, Membership, SignedLink, ids::MemberId};
use unicode_normalization::UnicodeNormalization;

use crate::deadline::Deadline;
use crate::error::{ClientError, Refusal, Result, Usage};
use crate::wallet::api::handles::Members;
use crate::wallet::{SharedWallet, Wallet};

/// A member of the wallet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Device {
    /// Member id.
    pub id: MemberId,
    /// Device, recovery code, recovery passphrase or revoker.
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

    pub(in crate::wallet) fn new(state: &MemberState, name: Option<String>, this: bool) -> Self {
        let MemberState { id, member, added, revoked } = *state;
        Self { id, kind: member.kind(), name, active: state.is_active(), this, added, revoked }
    }
}

impl<W: Deref<Target = Wallet>> Members<W> {
    /// Lists all current and former members known to this device, in the order in which they were added.
    pub fn list(&self) -> Result<Vec<Device>> {
        self.wallet.known()?.membership.members().iter().map(|state| self.describe(state)).collect()
    }

    pub(in crate::wallet) fn describe(&self, state: &MemberState) -> Result<Device> {
        let record = self.wallet.find_record(&Record::of_device(&state.id, "").name)?;
        let name = record.and_then(|mut record| record.fields.remove("name"));
        let this = state.id == self.wallet.member.id();
        let mut device = Device::new(state, name, this);
        device.active &= !(this && self.wallet.local.is_refused()?);
        if device.kind == MemberKind::Passphrase {
            device.active &= self.wallet.lost_passphrase()? != Some(device.added);
        }
        Ok(device)
    }

    pub(in crate::wallet) fn revoked_by(&self, device: MemberId) -> Result<Option<MemberId>> {
        let revoked = self.wallet.known()?.membership.member(&device).and_then(|it| it.revoked);
        let links = self.wallet.links()?;
        Ok(revoked.and_then(|n| links.get(n as usize)).map(|link| link.link().signer))
    }

    /// The active devices that these members have added, directly or through other devices than this one.
    pub(in crate::wallet) fn added_by(&self, members: Vec<MemberId>) -> Result<Vec<Device>> {
        let added = descendants(&members, &self.wallet.links()?, self.wallet.device());
        let mut devices = self.list()?;
        devices.retain(|device| device.active && added.contains(&device.id));
        Ok(devices)
    }
}

impl Members<&mut Wallet> {
    /// Pulls, and lists the members as the cluster has them now. Resolve names on this list before a revocation.
    ///
    /// Completes a revocation in progress. After a restore, also commits the journal's links. Fails like
    /// [`Wallet::pull`].
    pub fn pull(&mut self) -> BoxFuture<'_, Result<Vec<Device>>> {
        Box::pin(async move {
            self.wallet.refresh_members().await?;
            self.list()
        })
    }

    /// Names this device. The name is encrypted, and the next push sends it to the other devices. Fails with
    /// [`Usage::Record`] if the name is too long.
    pub fn name_this_device(&mut self, name: &str) -> Result<()> {
        let mut record = self.wallet.device_record()?;
        record.fields.insert("name".to_owned(), name.to_owned());
        self.wallet.put_any(record)
    }

    /// Revokes a device and changes the wallet key in a single commit. Once this returns, every node refuses the
    /// device, and its keys cannot decrypt anything written from now on. Devices that it pairs during the call go with it.
    ///
    /// Pending record changes are not part of that commit and do not delay it. [`Wallet::push`] sends them.
    ///
    /// Fails with [`Usage::RevokesItself`]; [`Refusal::NotActive`] if the member was already known to be inactive;
    /// [`Refusal::Link`] if only the recovery code may revoke the member; otherwise like [`Wallet::push`].
    pub fn revoke(&mut self, device: MemberId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.revoke_and_report(device).await.map(drop) })
    }

    /// See [`SharedWallet::revoke_and_report`].
    fn revoke_and_report(&mut self, device: MemberId) -> BoxFuture<'_, Result<bool>> {
        Box::pin(self.wallet.client.deadline().scope(async move {
            if device == self.wallet.member.id() {
                return Err(Usage::RevokesItself.into());
            }
            let was_active = self.wallet.known()?.membership.active(&device).is_some();
            let (is_own, ahead) = self.revoke_member(device, was_active).await?;
            // A thief's records must not keep the owner waiting for the result.
            let limit = Deadline::after(self.wallet.client.deadlines.overall);
            if let Some(members) = ahead
                && let Err(error) = limit.scope(self.wallet.catch_up(&members)).await
            {
                if matches!(error, ClientError::Integrity(_)) {
                    return Err(error);
                }
                tracing::warn!(%error, "the local copy lacks a revocation until the next pull");
            }
            Ok(is_own)
        }))
    }

    /// Revokes a device. Also changes the wallet key, unless this member is a revoker and has none. Returns whether this
    /// call built the accepted commit, and the result of [`Wallet::remedy`].
    pub(in crate::wallet) async fn revoke_member(
        &mut self,
        device: MemberId,
        was_active: bool,
    ) -> Result<(bool, Option<Membership>)> {
        let (first_seen, is_own) = (OnceLock::new(), AtomicBool::new(false));
        let build = |wallet: &Wallet, chain: &mut Chain, links: &[SignedLink]| -> Result<_> {
            // The device must not pass the new key to one that it adds while this call loses a race.
            let since = links.get(*first_seen.get_or_init(|| links.len())..).unwrap_or_default();
            let mut leaving = descendants(&[device], since, wallet.device());
            leaving.insert(device);
            leaving.retain(|id| chain.membership.active(id).is_some());
            is_own.store(!leaving.is_empty(), Ordering::Relaxed);
            if leaving.is_empty() {
                // Another device, or an earlier attempt whose response was lost, has already revoked it.
                return if was_active { Ok(None) } else { Err(Refusal::NotActive(device).into()) };
            }
            leaving.into_iter().try_for_each(|id| chain.revoke(&wallet.member, id))?;
            if wallet.member.member().encryption_key().is_some() {
                chain.rotate(&wallet.member, wallet.newest_key(links)?.as_ref())?;
            }
            Ok(None)
        };
        let ahead = self.wallet.remedy(&build).await?;
        Ok((is_own.into_inner(), ahead))
    }
}

impl SharedWallet {
    /// Like [`revoke`](Self::revoke). Returns `false` if the revocation of another call or member came first.
    pub async fn revoke_and_report(&self, device: MemberId) -> Result<bool> {
        self.call(async move |wallet| wallet.members_mut().revoke_and_report(device).await).await
    }
}

impl Wallet {
    /// See [`crate::SharedWallet::revocable_devices`].
    pub(in crate::wallet) async fn revocable_devices(&mut self) -> Result<Vec<Device>> {
        self.send_stored(Self::pending_revocation).await?;
        let ahead = Box::pin(self.pull_members_briefly(None)).await?;
        let members = self.members_at(ahead.as_ref())?.members();
        let devices = members.iter().map(|state| self.members().describe(state)).collect();
        self.note_listed(ahead);
        devices
    }
}

/// The devices that these members add in `links`, directly or through other devices than `own`.
fn descendants(members: &[MemberId], links: &[SignedLink], own: MemberId) -> BTreeSet<MemberId> {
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
