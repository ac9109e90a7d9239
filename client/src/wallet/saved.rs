//! Saved states: all that a process without a disk needs to open a wallet again as the same device.
//!
//! ```text
//! "HFss" ‖ format 01 ‖ wallet 32 ‖ device 16 ‖ protections u32 ‖ seq u64 ‖ head 32 ‖ scope u8 ‖ key file ‖ checksum 4
//! ```
//!
//! `protections` counts the changes of protection. It stands before `seq`, so that a replica with an old key file
//! cannot produce a greater state than one with the new file.

use std::fmt;
use std::path::Path;

use sync::verify::verify;
use types::layout::{FormatError, Reader, Writer};
use types::{FollowRefused, HeadHash, MemberId, Secret, WalletId};

use super::restored::{continue_pull, send_continuation};
use super::{Env, Wallet};
use crate::Scope;
use crate::error::{Result, Usage, Violation};
use crate::keys::{Keys, Protection};
use crate::local::Local;
use crate::place::{KEYS, Place};

const MAGIC: &[u8] = b"HFss\x01";
const SCOPES: [Scope; 3] = [Scope::All, Scope::Synced, Scope::Marked];
/// Note with the number of changes of protection.
const PROTECTIONS: &str = "protections";
const INVALID: Usage = Usage::Invalid(
    "this is no saved state, or it is damaged or from a newer version: give the bytes that `save` returned",
);

/// A wallet's id, its latest known head, and the device's keys under their [`Protection`]. [`crate::Client::load`] opens it.
///
/// Of two states of one device, the newer one has the greater bytes, so a database can keep it with `GREATEST`. With
/// [`Protection::FileMode`] the bytes contain the keys in clear.
pub struct SavedState {
    bytes: Secret,
    fields: Fields,
}

#[derive(Clone, Copy, Debug)]
struct Fields {
    wallet: WalletId,
    device: MemberId,
    protections: u32,
    /// 0 if the state names no head.
    seq: u64,
    head: HeadHash,
    scope: Scope,
}

impl SavedState {
    /// Maximum length of [`SavedState::as_bytes`].
    pub const LEN_MAX: usize = 1024;
    const KEYS_AT: usize = MAGIC.len() + 32 + 16 + 4 + 8 + 32 + 1;

    fn new(fields: Fields, keys: &[u8]) -> Self {
        let Fields { wallet, device, protections, seq, head, scope } = fields;
        let scope = SCOPES.iter().take_while(|other| **other != scope).count() as u8;
        let writer = Writer::with_capacity(Self::LEN_MAX).bytes(MAGIC).bytes(wallet).bytes(device);
        let mut bytes = writer.u32(protections).u64(seq).bytes(head).u8(scope).bytes(keys).finish();
        bytes.extend(checksum(&bytes));
        Self { bytes: Secret::new(bytes), fields }
    }

    /// Parses the output of [`SavedState::as_bytes`]. Fails with [`Usage::Invalid`].
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let (content, sum) = bytes.split_last_chunk().ok_or(INVALID)?;
        let is_intact = bytes.len() <= Self::LEN_MAX && checksum(content) == *sum;
        let content = content.strip_prefix(MAGIC).filter(|_| is_intact).ok_or(INVALID)?;
        let read = |mut reader: Reader<'_>| -> Result<_, FormatError> {
            let wallet = WalletId::from_bytes(reader.fixed("wallet")?);
            let device = MemberId::from_bytes(reader.fixed("device")?);
            let (protections, seq) = (reader.u32("protections")?, reader.u64("seq")?);
            let head = HeadHash::from_bytes(reader.fixed("head")?);
            let scope = SCOPES.get(usize::from(reader.u8("scope")?));
            Ok(scope.map(|&scope| Fields { wallet, device, protections, seq, head, scope }))
        };
        let fields = read(Reader::new("saved state", content)).ok().flatten().ok_or(INVALID)?;
        Ok(Self { bytes: Secret::new(bytes.to_vec()), fields })
    }

    /// The bytes to store.
    pub fn as_bytes(&self) -> &[u8] {
        self.bytes.expose()
    }

    /// The wallet's id.
    pub fn wallet(&self) -> WalletId {
        self.fields.wallet
    }

    /// The member id of the device. The states of different devices have no order.
    pub fn device(&self) -> MemberId {
        self.fields.device
    }

    /// Sequence number of the head.
    pub fn seq(&self) -> u64 {
        self.fields.seq
    }

    /// Returns a state that accepts any head. Use it only after the operator has confirmed a restore from a backup: the
    /// changes since that backup are lost, unless a device that has them heals the wallet.
    #[must_use]
    pub fn without_head(&self) -> Self {
        Self::new(Fields { seq: 0, head: HeadHash::ZERO, ..self.fields }, self.keys())
    }

    /// Returns a greater state whose keys have the `new` protection. Works offline, also for a revoked device. Fails like
    /// [`Wallet::set_protection`], and with [`Usage::Invalid`] if `old` does not open the keys.
    pub fn with_protection(&self, old: &Protection, new: &Protection) -> Result<Self> {
        let protections = self.fields.protections.saturating_add(1);
        let keys = self.open_keys(old)?.file.encode(new)?;
        Ok(Self::new(Fields { protections, ..self.fields }, keys.expose()))
    }

    fn open_keys(&self, protection: &Protection) -> Result<Keys> {
        let keys = Keys::open(self.keys(), protection, Path::new("the saved state"))?;
        if keys.file.is_plain() && !matches!(protection, Protection::FileMode) {
            return Err(Usage::Invalid("the saved state has no passphrase: give none").into());
        }
        Ok(keys)
    }

    fn keys(&self) -> &[u8] {
        &self.as_bytes()[Self::KEYS_AT..self.bytes.len() - 4]
    }

    /// Checks that a history of `length` heads contains this one.
    fn check(&self, length: u64, hash: impl FnOnce(u64) -> Result<HeadHash>) -> Result<()> {
        let refused = match self.seq() {
            0 => return Ok(()),
            held if held > length => FollowRefused::Rollback { found: length, held },
            held if hash(held)? != self.fields.head => FollowRefused::Fork,
            _ => return Ok(()),
        };
        Err(Violation::from(refused).into())
    }
}

/// Omits the keys.
impl fmt::Debug for SavedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SavedState({}, head {})", self.wallet(), self.seq())
    }
}

fn checksum(content: &[u8]) -> [u8; 4] {
    let [a, b, c, d, ..] = types::tagged("holdfast/1 saved state", &[content]);
    [a, b, c, d]
}

impl Wallet {
    pub(super) async fn from_saved(
        env: Env,
        saved: &SavedState,
        protection: &Protection,
    ) -> Result<Self> {
        let Fields { wallet: id, protections, scope, .. } = saved.fields;
        let Keys { signer, file, .. } = saved.open_keys(protection)?;
        let mut wallet = Wallet::new(env, signer, file.into(), Local::in_memory(id));
        wallet.note_scope(scope)?;
        wallet.local.set_note(PROTECTIONS, &protections)?;
        Box::pin(wallet.fetch_saved(saved)).await?;
        Ok(wallet)
    }

    /// Returns the state from which [`crate::Client::load`] opens this wallet. It has no records, so push changes first.
    pub fn save(&self) -> Result<SavedState> {
        let head = &self.known()?.head;
        self.save_at(head.head().seq, head.hash())
    }

    pub(super) fn save_at(&self, seq: u64, head: HeadHash) -> Result<SavedState> {
        let (wallet, protections, scope) = (self.id(), self.protections()?, self.scope()?);
        let fields = Fields { wallet, device: self.device(), protections, seq, head, scope };
        // Another handle of the same directory may have changed the protection.
        let keys = self.place.read(KEYS)?.unwrap_or_else(|| self.key_file.bytes());
        Ok(SavedState::new(fields, keys.expose()))
    }

    /// Encrypts the device's keys with another passphrase or key, or stores them in clear. Works offline.
    ///
    /// The keys stay the same, so earlier copies of the profile and earlier saved states still open with the old
    /// protection. If a thief has both, revoke the device. Fails with [`Usage::Invalid`] for outside keys.
    pub fn set_protection(&mut self, protection: &Protection) -> Result<()> {
        let file = self.key_file.encode(protection)?;
        self.local.set_note(PROTECTIONS, &self.protections()?.saturating_add(1))?;
        self.store_keys(file)
    }

    fn protections(&self) -> Result<u32> {
        Ok(self.local.note(PROTECTIONS)?.unwrap_or(0))
    }

    /// Returns whether this device has the head of a state that another replica saved. Takes over a newer protection.
    pub(super) fn has_reached(&self, saved: &SavedState) -> Result<bool> {
        if (saved.wallet(), saved.device()) != (self.id(), self.device()) {
            let problem = "the saved state belongs to another wallet or device: load it";
            return Err(Usage::Invalid(problem).into());
        }
        // If two replicas have changed the protection at once, the stored state decides.
        if matches!(self.place, Place::Memory) && saved.fields.protections >= self.protections()? {
            self.local.set_note(PROTECTIONS, &saved.fields.protections)?;
            self.key_file.replace(Secret::new(saved.keys().to_vec()));
        }
        let is_reached = self.known()?.head.head().seq >= saved.seq();
        is_reached.then(|| self.check_saved(saved)).transpose().map(|_| is_reached)
    }

    pub(super) fn check_saved(&self, saved: &SavedState) -> Result<()> {
        saved.check(self.known()?.head.head().seq, |seq| Ok(self.local.head_hash(seq)?))
    }

    async fn fetch_saved(&mut self, saved: &SavedState) -> Result<()> {
        let received = match self.fetch_whole().await {
            // Only the journal of a restored cluster knows the wallet.
            Err(error) if error.is_not_found() => {
                saved.check(0, |_| Ok(HeadHash::ZERO))?;
                let links = self.fetch_links(0).await?;
                let mut first = continue_pull(self.id(), None, links, &self.member)?;
                self.sign(&mut first).await?;
                send_continuation(&self.client, &first, "").await?;
                self.fetch_whole().await?
            }
            received => received?,
        };
        self.advance(verify(self.id(), None, &[], &self.member, &received)?)?;
        self.check_saved(saved)
    }
}

#[cfg(test)]
mod tests;
