//! A wallet on one device: records, devices and synchronization with the cluster.
//!
//! `put`, `delete`, `get` and `list` work offline, and changes are on disk when the call returns. A process that is
//! killed at any moment loses no change and applies none twice.
//!
//! [`Wallet`] is the core, and each folder below adds one topic to it. It is a view of the local copy and of the
//! connection. Callers use [`SharedWallet`], which gives each call its own view.

use std::fmt;
use std::sync::Arc;

use crypto::MemberKeys;
use types::ids::{HeadHash, MemberId, WalletId};

use crate::client::Client;
use crate::error::{Result, Usage};
use crate::keys::{KeyFile, Protection, Signer};
use crate::local::{Known, Local};
use crate::place::{Place, Storage};

mod api;
mod audit;
mod compat;
#[cfg(feature = "credentials")]
mod credentials;
mod exchange;
mod heal;
mod lifecycle;
mod members;
mod records;
mod recovery;

#[cfg(feature = "credentials")]
pub use self::credentials::batches::BatchInfo;
#[cfg(feature = "credentials")]
pub use self::credentials::export::Imported;
#[cfg(feature = "credentials")]
pub use self::credentials::presentations::{LogEntry, Logged, Outcome};
#[cfg(feature = "credentials")]
pub(crate) use self::credentials::survey::{Due, Held, Survey};
pub use api::handles::{AuditTrail, Members, Ownership, RecoverySecrets};
#[cfg(feature = "credentials")]
pub use api::handles::{Credentials, Transfer};
pub use api::shared::{Batch, Doubt, Event, SharedWallet, Transaction, TransactionError, Watch};
pub use api::snapshot::Snapshot;
pub use audit::compare::Comparison;
pub use audit::history::Action;
pub use audit::residency::Residency;
pub use exchange::pull::PullReport;
pub use exchange::quota::{OverQuota, PartialPush, PushReport};
pub use heal::Healed;
pub use lifecycle::create::{CreateOptions, NewWallet};
pub use lifecycle::saved::SavedState;
pub use members::devices::Device;
pub use members::join::{JoinOptions, Joining};
pub use members::lost::Exposure;
pub use members::pairing::PairingRequest;
pub use records::extract::ExtractListing;
pub(crate) use records::index::is_entry;
pub use records::undo::{DeviceChanges, Replaced};
pub use records::unreadable::Unreadable;
pub use recovery::codes::{Authority, Codes};
pub use recovery::keep::Keep;
#[cfg(feature = "passphrase")]
pub use recovery::passphrase::{PassphraseAccess, propose_passphrase};
pub use recovery::recover::{Freshness, RecoverOptions, Recovery, RecoveryReport};
pub use recovery::revoker::Revoker;

use api::steps::Steps;
use exchange::connection::Connection;
use lifecycle::open::{Env, Loaded};

/// The records of the transaction log are named `PAGES/DEVICE/NUMBER`.
const PAGES: &str = "holdfast/presentations";
const UNFINISHED: Usage = Usage::Unfinished("the creation or recovery of a wallet");

/// One view of an open wallet. Programs of released versions use it directly, and then hold its directory throughout.
#[doc(hidden)]
pub struct Wallet {
    // The device and its local state, which all views share.
    member: Signer,
    key_file: Arc<KeyFile>,
    place: Place,
    local: Local,
    steps: Steps,

    // The state of the topics, which is private to each.
    connection: Arc<Connection>,
    exchange: exchange::State,
    members: members::State,
    records: records::State,
    healing: heal::automatic::AutomaticHealing,

    // The state of this view.
    /// The client of the connection when the call began.
    client: Client,
    /// The head that this view saw last. That of the local copy may be newer.
    known: Option<Arc<Known>>,
    /// The recovery code, which reads the wallet until this device is a member.
    code: Option<Signer>,
    /// Whether it belongs to a [`SharedWallet`], and so runs in steps.
    is_shared: bool,
    /// Whether an unshared wallet releases its directory while it watches or pairs.
    shares: bool,
    /// Whether the recovery of this process has continued a restored wallet.
    was_restored: bool,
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
        let Env { client, place, .. } = env;
        Self {
            member,
            key_file,
            members: Default::default(),
            healing: Default::default(),
            steps: Steps::new(place.clone()),
            place,
            local,
            records: Default::default(),
            connection: Arc::new(Connection::new(client.clone())),
            client,
            known: None,
            code: None,
            exchange: Default::default(),
            is_shared: false,
            shares: false,
            was_restored: false,
        }
    }

    fn env(&self) -> Env {
        Env { place: self.place.clone(), ..Env::of(&self.client) }
    }

    /// Returns another view, at the same head. Copies no data.
    fn view(&self) -> Self {
        Self {
            member: self.member.clone(),
            key_file: self.key_file.clone(),
            members: self.members.clone(),
            healing: self.healing.clone(),
            place: self.place.clone(),
            local: self.local.clone(),
            records: self.records.clone(),
            steps: self.steps.clone(),
            connection: self.connection.clone(),
            client: self.client.clone(),
            known: self.known.clone(),
            code: self.code.clone(),
            exchange: Default::default(),
            ..*self
        }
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
        Ok(self.known.as_deref().ok_or(UNFINISHED)?)
    }

    fn shared_known(&self) -> Result<Arc<Known>> {
        Ok(self.known.clone().ok_or(UNFINISHED)?)
    }
}

#[cfg(test)]
pub(crate) mod tests;
