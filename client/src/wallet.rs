//! A wallet on one device: records, devices and synchronization with the cluster.
//!
//! `put`, `delete`, `get` and `list` work offline, and changes are on disk when the call returns. A process that is
//! killed at any moment loses no change and applies none twice.
//!
//! One process at a time changes a profile. A [`Snapshot`] can be read at any time, and a process that only watches
//! can let others change the wallet between two updates ([`Wallet::share_while_watching`]).

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crypto::{CryptoError, DeviceKeys, LocalKey, MemberKeys, SoftwareMember};
use sync::random::rng;
use types::ids::{HeadHash, MemberId, WalletId};
use types::{Argon2Cost, Envelope, PassphraseFront, Secret};

use crate::client::Client;
use crate::error::{ClientError, Refusal, Result, Usage};
use crate::local::{Known, Local, LocalError};
use crate::profile::{KEYS, Profile, ProfileError, Settings};
use crate::session::Session;

mod aliases;
mod by_code;
mod codes;
mod commit;
mod compare;
pub(crate) mod connection;
mod create;
mod devices;
mod export;
mod files;
mod handles;
mod heal;
mod history;
mod join;
mod keep;
mod lost;
mod migration;
mod ownership;
mod pairing;
mod passphrase;
mod pull;
mod push;
mod quota;
mod records;
mod recover;
mod restored;
mod revoker;
mod sharing;
mod snapshot;
mod status;
mod watch;

pub use codes::{Authority, Codes};
pub use compare::Comparison;
pub use create::CreateOptions;
pub use devices::Device;
pub use export::Imported;
pub use handles::{AuditTrail, Credentials, Members, Ownership, RecoverySecrets, Transfer};
pub use heal::Healed;
pub use history::Action;
pub use join::{JoinOptions, Joining};
pub use keep::Keep;
pub use lost::Exposure;
pub use pairing::PairingRequest;
pub use passphrase::{PassphraseAccess, propose_passphrase};
pub use pull::PullReport;
pub use quota::{OverQuota, PartialPush, PushReport};
pub use recover::{Freshness, RecoverOptions, Recovery, RecoveryReport};
pub use revoker::Revoker;
pub use snapshot::Snapshot;

/// Storage location of a wallet on this device.
#[derive(Clone, Debug)]
pub enum Storage {
    /// A profile directory.
    Directory(PathBuf),
    /// Memory only: the wallet is lost when the process ends. For benchmarks and for embedders that store nothing.
    Memory,
}

/// How the device's private keys are stored in a profile directory.
#[derive(Debug)]
pub enum Protection {
    /// Encrypted with a profile passphrase (Argon2id).
    Passphrase(Secret),
    /// Unencrypted, in a file that only its owner can read.
    FileMode,
}

/// An open wallet. Every call can fail with [`LocalError`] if the local copy is damaged or the disk fails.
pub struct Wallet {
    settings: Settings,
    /// Set while `settings` are not yet stored in the profile: the head hash from before they were changed.
    unsaved_since: Option<HeadHash>,
    /// Receipts that the caller has not taken yet; `None` if none are requested.
    receipts: Option<Vec<String>>,
    client: Client,
    member: SoftwareMember,
    /// The recovery code, which reads the wallet until this device is a member.
    code: Option<Arc<SoftwareMember>>,
    local: Local,
    known: Option<Known>,
    session: Option<Session>,
    key: Option<commit::CachedKey>,
    /// Whether other processes may change the wallet while this one watches.
    shares: bool,
    /// Whether the recovery of this process has continued a restored wallet.
    was_restored: bool,
    /// Declared after `local`, so that the local copy closes before the profile lock is released.
    profile: Option<Profile>,
}

/// Summary of a wallet's latest head, as known to this device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The wallet's id.
    pub wallet: WalletId,
    /// Member id of this device.
    pub device: MemberId,
    /// Sequence number of the head, which equals the number of commits.
    pub seq: u64,
    /// Hash of the head. Devices with the same head hash have the same wallet state.
    pub head: HeadHash,
    /// When the head was signed, in Unix seconds by the signer's clock.
    pub time_s: u64,
    /// Number of records at the head.
    pub records: usize,
    /// Number of local changes that are not part of the head yet.
    pub changes: u64,
    /// Generation of the wallet key.
    pub generation: u32,
}

/// External dependencies of a wallet.
pub(crate) struct Env {
    pub(crate) settings: Settings,
    pub(crate) client: Client,
    /// `None` for a wallet in memory.
    pub(crate) profile: Option<Profile>,
}

impl Env {
    fn new(settings: Settings, profile: Option<Profile>) -> Result<Self> {
        let client = connection::builder(&settings).build()?;
        Ok(Self { settings, client, profile })
    }
}

/// Opens the local copy in a file.
type OpenLocal = fn(&Path, LocalKey) -> Result<Option<Local>, LocalError>;

/// Contents of a storage location.
enum Loaded {
    Nothing(Env),
    Wallet(Box<Wallet>),
}

impl Wallet {
    /// Opens the wallet in a profile directory. Works offline. Waits a few seconds if another process holds the
    /// profile.
    ///
    /// Fails with [`ProfileError`] if the directory cannot be used, [`Refusal::WrongPassphrase`],
    /// [`LocalError::Damaged`] if the local copy is damaged, or [`Usage::Unfinished`] if the creation or recovery of
    /// the wallet is incomplete.
    pub fn open(dir: impl Into<PathBuf>, passphrase: Option<&Secret>) -> Result<Self> {
        let profile = Profile::existing(&dir.into())?;
        Self::open_in(Env::new(profile.settings()?, Some(profile))?, passphrase)
    }

    fn open_in(env: Env, passphrase: Option<&Secret>) -> Result<Self> {
        Self::open_with(open_to_write, env, passphrase)
    }

    fn open_with(open: OpenLocal, env: Env, passphrase: Option<&Secret>) -> Result<Self> {
        match Self::load(open, env, passphrase)? {
            Loaded::Nothing(Env { profile, .. }) => Err(ProfileError::Empty(dir(&profile)).into()),
            Loaded::Wallet(wallet) if !wallet.is_unfinished() => Ok(*wallet),
            Loaded::Wallet(wallet) => {
                wallet.known()?;
                Err(Usage::Unfinished("a recovery").into())
            }
        }
    }

    /// Loads the contents of a profile.
    fn load(open: OpenLocal, env: Env, passphrase: Option<&Secret>) -> Result<Loaded> {
        let Some(profile) = &env.profile else { return Ok(Loaded::Nothing(env)) };
        let Some(file) = profile.read(KEYS)? else { return Ok(Loaded::Nothing(env)) };
        let DeviceKeys { member, local } = parse_keys(profile, &file, passphrase)?;
        let copy = match profile.is_held() {
            true => Some(profile.copy()?),
            false => profile.existing_copy()?,
        };
        let local = copy.map_or(Ok(None), |copy| open(&copy, local))?;
        let Some(local) = local else { return Ok(Loaded::Nothing(env)) };
        let known = local.known()?;
        if known.is_some() && profile.is_held() {
            // An earlier process stopped after the cluster had confirmed the wallet.
            profile.remove_codes()?;
        }
        Ok(Loaded::Wallet(Box::new(Self::new(env, member, local, known))))
    }

    fn new(env: Env, member: SoftwareMember, local: Local, known: Option<Known>) -> Self {
        let Env { settings, client, profile } = env;
        Self {
            settings,
            unsaved_since: None,
            receipts: None,
            client,
            member,
            code: None,
            local,
            known,
            session: None,
            key: None,
            shares: false,
            was_restored: false,
            profile,
        }
    }

    /// Loads the contents of the location in which a wallet is created or recovered.
    fn load_from(storage: Storage, mut env: Env, protection: &Protection) -> Result<Loaded> {
        let Storage::Directory(dir) = storage else { return Ok(Loaded::Nothing(env)) };
        env.profile = Some(Profile::open(&dir)?);
        let passphrase = match protection {
            Protection::Passphrase(passphrase) => Some(passphrase),
            Protection::FileMode => None,
        };
        let mut loaded = Self::load(open_to_write, env, passphrase)?;
        if let Loaded::Wallet(wallet) = &mut loaded
            && wallet.is_unfinished()
        {
            wallet.apply_options(protection)?;
        }
        Ok(loaded)
    }

    /// Whether the creation or recovery of the wallet was interrupted.
    fn is_unfinished(&self) -> bool {
        let id = self.member.id();
        self.known.as_ref().is_none_or(|known| known.membership.member(&id).is_none())
    }

    /// Applies the current options to an interrupted wallet: stores the endpoints, and encrypts plain keys if a
    /// passphrase is given.
    fn apply_options(&mut self, protection: &Protection) -> Result<()> {
        let Some(profile) = &self.profile else { return Ok(()) };
        profile.write_settings(&self.settings)?;
        if let (Protection::Passphrase(_), Some(file)) = (protection, profile.read(KEYS)?)
            && file.expose().starts_with(PLAIN)
        {
            let keys = parse_keys(profile, &file, None)?;
            profile.write(KEYS, encode_keys(&keys, protection).expose())?;
        }
        Ok(())
    }

    /// Deletes the local data of a wallet that the cluster does not have, and returns its environment for reuse.
    fn abandon(mut self) -> Result<Env> {
        self.local.close();
        if let Some(profile) = &self.profile {
            profile.remove_copy()?;
            profile.remove_codes()?;
        }
        let settings = self.settings.clone();
        let client = self.client.clone();
        Ok(Env { settings, client, profile: self.profile.take() })
    }

    /// The error for a location that already contains this wallet.
    fn taken(&self) -> ClientError {
        ProfileError::Taken(dir(&self.profile)).into()
    }

    /// Prepares the storage for a new wallet, or for a new device of an existing one.
    fn prepare(env: Env, protection: &Protection, keys: DeviceKeys, id: WalletId) -> Result<Self> {
        let local = match &env.profile {
            None => Local::in_memory(id),
            Some(profile) => {
                profile.write_settings(&env.settings)?;
                profile.write(KEYS, encode_keys(&keys, protection).expose())?;
                let local = Local::open(&profile.copy()?, keys.local, Some(id))?;
                local.ok_or(LocalError::Damaged("the wallet's id"))?
            }
        };
        Ok(Self::new(env, keys.member, local, None))
    }

    /// The wallet's id.
    pub fn id(&self) -> WalletId {
        self.local.wallet()
    }

    /// This device's member id.
    pub fn device(&self) -> MemberId {
        self.member.id()
    }

    /// Summarizes the local state, without a request to the cluster.
    pub fn summary(&self) -> Result<Summary> {
        let known = self.known()?;
        let head = known.head.head();
        Ok(Summary {
            wallet: head.wallet,
            device: self.member.id(),
            seq: head.seq,
            head: known.head.hash(),
            time_s: head.time_s,
            records: known.entries.len(),
            changes: self.local.change_count()?,
            generation: known.membership.generation(),
        })
    }

    fn known(&self) -> Result<&Known> {
        self.known.as_ref().ok_or_else(|| Usage::Unfinished("the creation of a wallet").into())
    }
}

fn open_to_write(path: &Path, key: LocalKey) -> Result<Option<Local>, LocalError> {
    Local::open(path, key, None)
}

fn dir(profile: &Option<Profile>) -> PathBuf {
    profile.as_ref().map_or_else(PathBuf::new, |profile| profile.dir.to_owned())
}

/// First lines of a file of device keys. They are part of the stored format.
const ENCRYPTED: &[u8] = b"holdfast device keys, sealed by a passphrase\n";
const PLAIN: &[u8] = b"holdfast device keys, in clear: keep this file to yourself\n";

fn encode_keys(keys: &DeviceKeys, protection: &Protection) -> Secret {
    match protection {
        Protection::FileMode => Secret::new([PLAIN, keys.to_plain().expose()].concat()),
        Protection::Passphrase(passphrase) => Secret::new(
            [ENCRYPTED, &keys.encrypt(&mut rng(), passphrase, Argon2Cost::FLOOR)].concat(),
        ),
    }
}

fn parse_keys(profile: &Profile, file: &Secret, passphrase: Option<&Secret>) -> Result<DeviceKeys> {
    let damaged =
        || ProfileError::Damaged { path: profile.path(KEYS), problem: "is not a device key file" };
    if let Some(plain) = file.expose().strip_prefix(PLAIN) {
        return Ok(DeviceKeys::from_plain(&Secret::new(plain.to_vec())).map_err(|_| damaged())?);
    }
    let encrypted = file.expose().strip_prefix(ENCRYPTED).ok_or_else(damaged)?;
    let passphrase = passphrase.ok_or(ProfileError::PassphraseNeeded)?;
    let (_, envelope) = PassphraseFront::split(encrypted).map_err(|_| damaged())?;
    let header = Envelope::parse(envelope).map_err(|_| damaged())?.header;
    let device = MemberId::from_bytes(*header.id.as_bytes());
    DeviceKeys::open(passphrase, &device, encrypted).map_err(|error| match error {
        CryptoError::DoesNotOpen => Refusal::WrongPassphrase.into(),
        _ => damaged().into(),
    })
}

#[cfg(test)]
pub(crate) mod tests;
