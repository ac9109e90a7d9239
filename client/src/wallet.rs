//! A wallet on one device: records, devices and synchronization with the cluster.
//!
//! `put`, `delete`, `get` and `list` work offline, and changes are on disk when the call returns. A process that is
//! killed at any moment loses no change and applies none twice.
//!
//! One process at a time changes a profile. A [`Snapshot`] can be read at any time, and a process that only watches
//! can let others change the wallet between two updates ([`Wallet::share_while_watching`]).

use std::fmt;
use std::sync::Arc;

use crypto::MemberKeys;
use types::ids::{HeadHash, MemberId, WalletId};

use crate::client::Client;
use crate::error::{Result, Usage};
use crate::keys::{KeyFile, Protection, Signer};
use crate::local::{Known, Local};
use crate::place::{Place, Storage};
use crate::session::Session;
use crate::settings::Settings;

mod aliases;
#[cfg(feature = "credentials")]
mod batches;
mod bound;
mod by_code;
mod codes;
mod commit;
mod compare;
mod connection;
mod create;
mod devices;
#[cfg(feature = "credentials")]
mod export;
#[cfg(feature = "credentials")]
mod files;
mod handles;
mod heal;
mod history;
mod join;
mod keep;
mod lost;
#[cfg(feature = "credentials")]
mod migration;
mod open;
mod ownership;
mod pairing;
#[cfg(feature = "passphrase")]
mod passphrase;
#[cfg(feature = "credentials")]
mod presentations;
mod pull;
mod push;
mod quota;
mod records;
mod recover;
#[cfg(any(target_family = "wasm", test))]
mod released_js;
mod residency;
mod restored;
mod revoker;
mod saved;
mod sent;
mod shared;
mod sharing;
#[cfg(feature = "directory")]
mod snapshot;
#[cfg(feature = "credentials")]
mod status;
#[cfg(feature = "credentials")]
mod survey;
mod watch;

#[cfg(feature = "credentials")]
pub use batches::BatchInfo;
pub use codes::{Authority, Codes};
pub use compare::Comparison;
pub use create::{CreateOptions, NewWallet};
pub use devices::Device;
#[cfg(feature = "credentials")]
pub use export::Imported;
pub use handles::{AuditTrail, Members, Ownership, RecoverySecrets};
#[cfg(feature = "credentials")]
pub use handles::{Credentials, Transfer};
pub use heal::Healed;
pub use history::Action;
pub use join::{JoinOptions, Joining};
pub use keep::Keep;
pub use lost::Exposure;
pub use pairing::PairingRequest;
#[cfg(feature = "passphrase")]
pub use passphrase::{PassphraseAccess, propose_passphrase};
#[cfg(feature = "credentials")]
pub use presentations::{LogEntry, Logged, Outcome};
pub use pull::PullReport;
pub use quota::{OverQuota, PartialPush, PushReport};
pub use recover::{Freshness, RecoverOptions, Recovery, RecoveryReport};
pub use residency::Residency;
pub use revoker::Revoker;
pub use saved::SavedState;
pub use shared::{Doubt, Event, SharedWallet, Transaction, TransactionError, Watch};
#[cfg(feature = "directory")]
pub use snapshot::Snapshot;
#[cfg(feature = "credentials")]
pub(crate) use survey::{Due, Held, Survey};

use open::{Env, Loaded};

/// The records of the transaction log are named `PAGES/DEVICE/NUMBER`.
const PAGES: &str = "holdfast/presentations";

/// An open wallet. Every call can fail with [`crate::LocalError`] if the local copy is damaged or the disk fails.
pub struct Wallet {
    settings: Settings,
    /// Set while `settings` are not yet stored in the profile: the head hash from before they were changed.
    unsaved_since: Option<HeadHash>,
    /// Receipts that the caller has not taken yet; `None` if none are requested.
    receipts: Option<Vec<String>>,
    /// The limit for which the cluster refused the last commit, if it named one.
    exceeded_quota: Option<proto::v1::QuotaDetail>,
    client: Client,
    member: Signer,
    key_file: Arc<KeyFile>,
    /// The recovery code, which reads the wallet until this device is a member.
    code: Option<Signer>,
    local: Local,
    known: Option<Known>,
    session: Option<Session>,
    key: Option<commit::CachedKey>,
    /// Whether other processes may change the wallet while this one watches.
    shares: bool,
    /// Whether the recovery of this process has continued a restored wallet.
    was_restored: bool,
    place: Place,
}

impl fmt::Debug for Wallet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Wallet({})", self.id())
    }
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

impl Wallet {
    fn new(env: Env, member: Signer, key_file: Arc<KeyFile>, local: Local) -> Self {
        let Env { settings, client, place } = env;
        Self {
            settings,
            unsaved_since: None,
            receipts: None,
            exceeded_quota: None,
            client,
            member,
            key_file,
            code: None,
            local,
            known: None,
            session: None,
            key: None,
            shares: false,
            was_restored: false,
            place,
        }
    }

    fn env(&self) -> Env {
        Env {
            settings: self.settings.clone(),
            client: self.client.clone(),
            place: self.place.clone(),
        }
    }

    /// Returns a second wallet on the same local copy, without a verified state.
    fn view(&self) -> Self {
        let mut view =
            Self::new(self.env(), self.member.clone(), self.key_file.clone(), self.local.clone());
        view.was_restored = self.was_restored;
        view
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

#[cfg(test)]
pub(crate) mod tests;
