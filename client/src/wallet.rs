//! A wallet on one device: records, devices and synchronization with the cluster.
//!
//! The folders are layers. Each uses only those before it in this list, and `make tidy` checks that.
//!
//! 1. [`records`]: the local copy, without a network.
//! 2. [`exchange`]: one pull and one commit, without a topic.
//! 3. The topics [`audit`], [`members`], [`heal`], `credentials` and [`history`].
//! 4. [`core`]: an open wallet, whose pull and push combine the exchange with the topics.
//! 5. [`lifecycle`] and [`recovery`]: the ways to an open wallet.
//! 6. [`api`]: the public handles.
//! 7. [`compat`]: the names of released versions.

mod api;
mod audit;
mod compat;
mod core;
#[cfg(feature = "credentials")]
mod credentials;
mod exchange;
mod heal;
mod history;
mod lifecycle;
mod members;
mod records;
mod recovery;

#[cfg(feature = "credentials")]
pub(crate) use self::credentials::CredentialStore;
#[cfg(feature = "credentials")]
pub use self::credentials::batches::BatchInfo;
#[cfg(feature = "credentials")]
pub use self::credentials::export::Imported;
#[cfg(feature = "credentials")]
pub(crate) use self::credentials::survey::{Due, Held, KeptTokens, Survey};
pub use api::shared::{Batch, Event, SharedWallet, Transaction, TransactionError, Watch};
pub(crate) use api::shared::{Target, Written};
pub use api::snapshot::Snapshot;
pub use audit::compare::Comparison;
pub use audit::history::Action;
pub use audit::residency::Residency;
pub use compat::handles::{AuditTrail, Members, Ownership, RecoverySecrets};
#[cfg(feature = "credentials")]
pub use compat::handles::{Credentials, Transfer};
pub use exchange::outcome::Doubt;
pub use exchange::push::PushReport;
pub use exchange::quota::{OverQuota, PartialPush};
pub use heal::Healed;
pub use history::device_changes::DeviceChanges;
pub use history::extract::ExtractListing;
pub use history::purge::Purged;
pub use history::undo::Replaced;
pub use history::unreadable::Unreadable;
pub use lifecycle::create::{Codes, CreateOptions, NewWallet};
pub use lifecycle::join::{JoinOptions, Joining};
pub use lifecycle::saved::SavedState;
pub use members::devices::Device;
pub use members::lost::Exposure;
pub use members::pairing::PairingRequest;
pub(crate) use records::Records;
pub use records::Summary;
pub(crate) use records::index::{Cursor, is_entry};
pub use records::store::PullReport;
pub use recovery::codes::Authority;
pub use recovery::keep::Keep;
#[cfg(feature = "passphrase")]
pub use recovery::passphrase::{PassphraseAccess, propose_passphrase};
pub use recovery::recover::{Freshness, RecoverOptions, Recovery, RecoveryReport};
pub use recovery::revoker::Revoker;

/// The open wallet of released programs, which holds its directory throughout. Its methods are in [`compat`]. It is
/// defined here because a [`Snapshot`] dereferences to it.
#[doc(hidden)]
pub struct Wallet {
    core: self::core::Core,
    /// Whether it releases its directory while it watches or pairs.
    shares: bool,
}

impl Wallet {
    fn new(core: self::core::Core) -> Self {
        Self { core, shares: false }
    }
}

#[cfg(test)]
pub(crate) mod tests;
