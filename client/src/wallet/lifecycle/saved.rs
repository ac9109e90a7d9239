//! Saved states: all that a process without a disk needs to open a wallet again as the same device.
//!
//! ```text
//! fields  = wallet 32 ‖ device 16 ‖ protections u32 ‖ seq u64 ‖ head 32 ‖ scope u8
//! bound   = "HFss" ‖ format 02 ‖ fields ‖ binding 32 ‖ key file ‖ MAC 32 ‖ checksum 4
//! unbound = "HFss" ‖ format 01 ‖ fields ‖ key file ‖ checksum 4
//! ```
//!
//! `protections` counts the changes of protection. It stands before `seq`, so that a replica with an old key file
//! cannot produce a greater state than one with the new file.
//!
//! The key for binding and MAC is among the device's keys. Each call accepts one format only, so a writer of the
//! database gains nothing by removing the MAC.

use std::fmt;
use std::ops::Range;
use std::path::Path;

use crypto::{MemberKeys, StateKey};
use sync::verify::Received;
use types::layout::{Reader, Writer};
use types::{FollowRefused, HeadHash, LinkPayload, MemberId, Right, Secret, SignedHead, WalletId};

use super::open::{Env, store_keys};
use crate::Scope;
use crate::error::state::{self, ALTERED, INVALID};
use crate::error::{Result, Usage, Violation};
use crate::fetch::FOR_LOAD;
use crate::keys::{KeyFile, Keys, Protection};
use crate::local::Local;
use crate::place::{KEYS, Place};
use crate::wallet::core::Core;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::journal::continue_pull;
use crate::wallet::records::Records;

const MAGIC: &[u8] = b"HFss";
const UNBOUND: u8 = 1;
const BOUND: u8 = 2;
const SCOPES: [Scope; 3] = [Scope::All, Scope::Synced, Scope::Marked];
/// Note with the number of changes of protection.
const PROTECTIONS: &str = "protections";
/// Note with the binding of all states that this wallet saves and accepts.
const BINDING: &str = "binding";

/// A wallet's id, its latest known head, and the device's keys under their [`Protection`].
/// [`crate::Client::load_for`] opens it.
///
/// Of two states of one device, the newer one has the greater bytes, so a database can keep it with `GREATEST`. With
/// [`Protection::FileMode`] the bytes contain the keys in clear, so anyone who reads them can also bind them anew.
pub struct SavedState {
    bytes: Secret,
    fields: Fields,
    keys: Range<usize>,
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
    /// Stands for the context. `None` in an unbound state.
    binding: Option<[u8; 32]>,
}

impl SavedState {
    /// Maximum length of [`SavedState::as_bytes`].
    pub const LEN_MAX: usize = 1024;

    /// A bound state needs the `key`.
    fn new(fields: Fields, keys: &[u8], key: Option<&StateKey>) -> Self {
        let Fields { wallet, device, protections, seq, head, scope, binding } = fields;
        let scope = SCOPES.iter().take_while(|other| **other != scope).count() as u8;
        let format = if binding.is_some() { BOUND } else { UNBOUND };
        let writer = Writer::with_capacity(Self::LEN_MAX)
            .bytes(MAGIC)
            .u8(format)
            .bytes(wallet)
            .bytes(device);
        let mut bytes = writer.u32(protections).u64(seq).bytes(head).u8(scope).finish();
        bytes.extend(binding.iter().flatten());
        let place = bytes.len()..bytes.len() + keys.len();
        bytes.extend_from_slice(keys);
        if let Some(key) = binding.and(key) {
            bytes.extend(key.mac(&bytes));
        }
        bytes.extend(checksum(&bytes));
        Self { bytes: Secret::new(bytes), fields, keys: place }
    }

    /// Parses the output of [`SavedState::as_bytes`]. Fails with [`Usage::Invalid`]. The calls that have the device's keys
    /// authenticate it.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        Ok(Self::read(bytes).ok_or(INVALID)?)
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (content, sum) = bytes.split_last_chunk()?;
        let is_intact = bytes.len() <= Self::LEN_MAX && checksum(content) == *sum;
        let mut reader =
            Reader::new("saved state", content.strip_prefix(MAGIC).filter(|_| is_intact)?);
        let format = reader.u8("format").ok()?;
        let wallet = WalletId::from_bytes(reader.fixed("wallet").ok()?);
        let device = MemberId::from_bytes(reader.fixed("device").ok()?);
        let (protections, seq) = (reader.u32("protections").ok()?, reader.u64("seq").ok()?);
        let head = HeadHash::from_bytes(reader.fixed("head").ok()?);
        let scope = *SCOPES.get(usize::from(reader.u8("scope").ok()?))?;
        let (binding, mac_len) = match format {
            UNBOUND => (None, 0),
            BOUND => (Some(reader.fixed("binding").ok()?), 32),
            _ => return None,
        };
        let start = content.len() - reader.remaining();
        let keys = start..start + reader.remaining().checked_sub(mac_len)?;
        let fields = Fields { wallet, device, protections, seq, head, scope, binding };
        Some(Self { bytes: Secret::new(bytes.to_vec()), fields, keys })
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

    /// Whether the state is authenticated and bound to a context.
    pub fn is_bound(&self) -> bool {
        self.fields.binding.is_some()
    }

    /// Migrates an unbound state: returns a greater one that is authenticated and bound to `context`. Works offline.
    ///
    /// This trusts that the state belongs to that context. So migrate all rows once, and never after a failed load. Fails
    /// with [`Usage::Invalid`] if `protection` does not open the keys, or if the state has another context.
    pub fn bind(&self, protection: &Protection, context: &[u8]) -> Result<Self> {
        let file = self.open_keys(protection)?.file;
        let binding = Some(state_key(&file)?.binding(context));
        check_binding(self.fields.binding.or(binding), binding)?;
        Ok(Self::new(Fields { binding, ..self.fields }, self.keys(), file.state_key.as_ref()))
    }

    /// Returns a state that accepts any head. Use it only after the operator has confirmed a restore from a backup: the
    /// changes since that backup are lost, unless a device that has them heals the wallet.
    pub fn forget_head(&self, protection: &Protection) -> Result<Self> {
        let file = self.open_keys(protection)?.file;
        Ok(Self::new(self.without_head().fields, self.keys(), file.state_key.as_ref()))
    }

    /// Like [`SavedState::forget_head`], without the keys. So the bytes of a bound state keep their head.
    #[must_use]
    pub fn without_head(&self) -> Self {
        let fields = Fields { seq: 0, head: HeadHash::ZERO, ..self.fields };
        if !self.is_bound() {
            return Self::new(fields, self.keys(), None);
        }
        Self { bytes: Secret::new(self.as_bytes().to_vec()), fields, keys: self.keys.clone() }
    }

    /// Returns a greater state with the same context, whose keys have the `new` protection. Works offline, also for a
    /// revoked device. Fails for outside keys, and with [`Usage::Invalid`] if `old` does not open the keys.
    pub fn with_protection(&self, old: &Protection, new: &Protection) -> Result<Self> {
        let protections = self.fields.protections.saturating_add(1);
        let file = self.open_keys(old)?.file;
        let keys = file.encode(new)?;
        Ok(Self::new(Fields { protections, ..self.fields }, keys.expose(), file.state_key.as_ref()))
    }

    /// Also authenticates the state.
    fn open_keys(&self, protection: &Protection) -> Result<Keys> {
        let keys = Keys::open(self.keys(), protection, Path::new(state::PATH))?;
        if keys.file.is_plain() && !matches!(protection, Protection::FileMode) {
            return Err(state::NO_PASSPHRASE.into());
        }
        if keys.signer.id() != self.device() {
            return Err(ALTERED.into());
        }
        self.check_mac(&keys.file)?;
        Ok(keys)
    }

    fn keys(&self) -> &[u8] {
        &self.as_bytes()[self.keys.clone()]
    }

    fn check_mac(&self, file: &KeyFile) -> Result<(), Usage> {
        let (content, rest) = self.as_bytes().split_at(self.keys.end);
        if self.is_bound()
            && !state_key(file)?.verifies(content, rest.first_chunk().ok_or(INVALID)?)
        {
            return Err(ALTERED);
        }
        Ok(())
    }
}

fn state_key(file: &KeyFile) -> Result<&StateKey, Usage> {
    file.state_key.as_ref().ok_or(Usage::Invalid("only a device has a saved state"))
}

fn check_binding(found: Option<[u8; 32]>, expected: Option<[u8; 32]>) -> Result<(), Usage> {
    match (found, expected) {
        _ if found == expected => Ok(()),
        (None, _) => Err(state::UNBOUND),
        (_, None) => Err(state::BOUND),
        _ => Err(state::OTHER_CONTEXT),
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

/// Opens the wallet of a state in memory, and fetches its records.
pub(crate) async fn load(
    env: Env,
    saved: &SavedState,
    protection: &Protection,
    context: Option<&[u8]>,
) -> Result<Core> {
    let Fields { wallet, protections, scope, binding, .. } = saved.fields;
    let Keys { signer, file, .. } = saved.open_keys(protection)?;
    let key = state_key(&file)?;
    check_binding(binding, context.map(|context| key.binding(context)))?;

    let mut core = env.into_core(signer, file, Local::in_memory(wallet));
    let records = core.records();
    records.become_replica()?;
    records.note_scope(scope)?;
    records.local.set_note(PROTECTIONS, &protections)?;
    records.local.set_note(BINDING, &binding)?;

    Box::pin(download(&mut core.exchange, saved)).await?;
    Ok(core)
}

pub(crate) fn save(core: &Core) -> Result<SavedState> {
    let head = &core.exchange.known()?.head;
    save_at(core, head.head().seq, head.hash())
}

pub(super) fn save_at(core: &Core, seq: u64, head: HeadHash) -> Result<SavedState> {
    let records = core.records();
    records.become_replica()?;
    let fields = Fields {
        wallet: records.wallet(),
        device: records.device(),
        protections: protections(records)?,
        seq,
        head,
        scope: records.scope()?,
        binding: binding(records)?,
    };

    // Another handle of the same directory may have changed the protection.
    let keys = core.exchange.place.read(KEYS)?.unwrap_or_else(|| core.key_file.bytes());
    Ok(SavedState::new(fields, keys.expose(), core.key_file.state_key.as_ref()))
}

/// The unbound state of a member that has not opened the wallet yet.
pub(super) fn first_state(keys: &Keys, head: &SignedHead) -> SavedState {
    let fields = Fields {
        wallet: head.head().wallet,
        device: keys.signer.id(),
        protections: 0,
        seq: head.head().seq,
        head: head.hash(),
        scope: Scope::All,
        binding: None,
    };
    SavedState::new(fields, keys.file.bytes().expose(), None)
}

/// Binds all states that this wallet saves and accepts from now on. Fails if it has another context.
pub(crate) fn bind_states(core: &Core, context: &[u8]) -> Result<()> {
    let wanted = Some(state_key(&core.key_file)?.binding(context));
    match binding(core.records())? {
        None => Ok(core.records().local.set_note(BINDING, &wanted)?),
        bound => Ok(check_binding(bound, wanted)?),
    }
}

/// See [`crate::SharedWallet::set_protection`].
pub(crate) fn set_protection(core: &Core, protection: &Protection) -> Result<()> {
    let file = core.key_file.encode(protection)?;
    let count = protections(core.records())?.saturating_add(1);
    core.records().local.set_note(PROTECTIONS, &count)?;
    store_keys(core, file)
}

/// Checks that this wallet has reached a state that another replica saved. Takes over a newer protection.
pub(crate) async fn require(core: &mut Core, saved: &SavedState) -> Result<()> {
    let records = core.records();
    if saved.wallet() != records.wallet() || saved.device() != records.device() {
        return Err(state::OTHER_WALLET.into());
    }
    check_binding(saved.fields.binding, binding(records)?)?;
    saved.check_mac(&core.key_file)?;

    // If two replicas have changed the protection at once, the stored state decides.
    let is_in_memory = matches!(core.exchange.place, Place::Memory);
    if is_in_memory && saved.fields.protections >= protections(records)? {
        records.local.set_note(PROTECTIONS, &saved.fields.protections)?;
        core.key_file.replace(Secret::new(saved.keys().to_vec()));
    }

    if records.seq() < saved.seq() {
        core.healed().await?;
    }
    check_head(&mut core.exchange, saved).await
}

fn binding(records: &Records) -> Result<Option<[u8; 32]>> {
    Ok(records.local.note::<Option<[u8; 32]>>(BINDING)?.flatten())
}

fn protections(records: &Records) -> Result<u32> {
    Ok(records.local.note(PROTECTIONS)?.unwrap_or(0))
}

async fn check_head(exchange: &mut Exchange, saved: &SavedState) -> Result<()> {
    if saved.seq() > 0 && exchange.past_head(saved.seq()).await? != saved.fields.head {
        return Err(Violation::from(FollowRefused::Fork).into());
    }
    Ok(())
}

async fn download(exchange: &mut Exchange, saved: &SavedState) -> Result<()> {
    let prefer = FOR_LOAD.with_head(saved.seq());
    let mut fetched = exchange.fetch_whole(prefer).await;

    // A restored cluster also serves the wallets and members that only its journal knows.
    let is_only_in_journal = match &fetched {
        Ok(received) => !has_member(received, saved.device()),
        Err(error) => error.is_not_found(),
    };
    if is_only_in_journal && saved.seq() > 0 {
        let found = fetched.map_or(0, |received| received.head.head().seq);
        let held = saved.seq();
        let refused = if found < held {
            FollowRefused::Rollback { found, held }
        } else {
            FollowRefused::Fork
        };
        return Err(Violation::from(refused).into());
    }
    if is_only_in_journal && exchange.member.member().may(Right::SignHead) {
        let stored = fetched.ok();
        let covered = stored.as_ref().map_or(0, |stored| stored.head.head().links);
        let links = exchange.fetch_links(covered).await?;
        let next = continue_pull(exchange.wallet(), stored.as_ref(), links, &exchange.member)?;
        exchange.send_continuation(next, "").await?;
        fetched = exchange.fetch_whole(prefer).await;
    }

    exchange.store(fetched?).await?;
    check_head(exchange, saved).await
}

/// Whether a link of a whole pull has added the member.
fn has_member(received: &Received, id: MemberId) -> bool {
    received.links.iter().any(|link| match &link.link().payload {
        LinkPayload::Genesis(genesis) => genesis.members.iter().any(|member| member.id() == id),
        LinkPayload::Add(add) => add.member.id() == id,
        _ => false,
    })
}

#[cfg(test)]
mod tests;
