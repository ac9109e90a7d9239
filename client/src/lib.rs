//! Client SDK: an end-to-end encrypted wallet on one device, replicated by a Holdfast cluster.
//!
//! ```no_run
//! # async fn example() -> Result<(), holdfast_client::ClientError> {
//! let store = holdfast_client::KeyValue::open("secret.json").await?; // from `holdfast kv create`
//! store.put("licence", "any bytes").await?;
//! # Ok(()) }
//! ```
//!
//! A service needs only [`KeyValue`], and [`Users`] if it keeps a wallet for each user.
//!
//! A [`Client`] has the connections to a cluster, and every wallet that it creates or opens shares them. A
//! [`SharedWallet`] is an open wallet, which any number of tasks use at once. [`Storage`] says where it is on this
//! device, and [`Protection`] where its keys are.
//!
//! | to | use |
//! |---|---|
//! | read and write values in the cluster | [`SharedWallet::key_value`] |
//! | change several [`Record`]s at once | [`SharedWallet::update`] |
//! | work offline, and synchronize later | [`SharedWallet::put`], [`SharedWallet::push`], [`SharedWallet::pull`] |
//! | get a replaced or deleted value back | [`SharedWallet::replaced`], [`SharedWallet::undo`] |
//! | follow other devices | [`SharedWallet::watch`] |
//! | receive, renew and present credentials | [`SharedWallet::holder`] |
//! | add and remove devices | [`SharedWallet::pair`], [`SharedWallet::revoke`] |
//!
//! ```no_run
//! # async fn example(wallet: holdfast_client::SharedWallet) -> Result<(), holdfast_client::ClientError> {
//! let devices = wallet.present_devices().await?;
//! if let Some(lost) = devices.iter().find(|device| device.active && device.has_name("phone")) {
//!     wallet.revoke(lost.id).await?;
//!     println!("it may still read {:?}", wallet.exposure(lost.id)?.records);
//! }
//! # Ok(()) }
//! ```
//!
//! # Without an open wallet
//!
//! | type | purpose |
//! |---|---|
//! | [`Regions`] | lets the user choose among the clusters of several residency regions |
//! | [`Joining`] | adds this device by pairing; the other device calls [`SharedWallet::pair`] |
//! | [`Recovery`] | gets a wallet back with the recovery code or the recovery passphrase |
//! | [`Revoker`], [`Account`] | revoke devices with the revoker code, or after a login at the identity provider |
//! | [`store`], [`Transport`], [`MemberKeys`] | your own storage, network and keys |
//! | [`credential`] | parsers for SD-JWT VC, mdoc and W3C credentials |
//! | [`external`] | other crates whose types appear in signatures |
//!
//! # Features
//!
//! All but `testing` are on by default.
//!
//! | feature | adds |
//! |---|---|
//! | `credentials` | the parsers of credentials, their status, the [`Holder`], exports and imports |
//! | `passphrase` | recovery passphrases |
//! | `directory` | [`Storage::Directory`], on Unix |
//! | `tracing` | spans for calls, and their context in each request |
//! | `testing` | a cluster in memory, for the unit tests of a service |
//!
//! # Errors and guarantees
//!
//! Every [`ClientError`] and [`AccessError`] has a [`Class`], which tells the caller whether to retry. The example
//! `back_end` shows that, with a registration token and a second device.
//!
//! The device encrypts all wallet data before it sends it. It stores data from the cluster only if members of the
//! wallet signed it. A lost response or a killed process never applies a change twice.

mod account;
mod builder;
mod client;
mod clock;
#[cfg(feature = "credentials")]
pub mod credential;
mod deadline;
mod endpoint;
mod error;
pub mod external;
#[cfg(test)]
mod fake;
mod fetch;
#[cfg(feature = "credentials")]
mod holder;
mod key_value;
mod keys;
mod local;
mod mailbox;
mod methods;
mod naming;
mod nodes;
#[cfg(feature = "credentials")]
mod openid;
mod place;
#[cfg(feature = "directory")]
mod profile;
mod progress;
mod region;
mod retry;
mod runtime;
mod session;
mod settings;
mod span;
pub mod store;
#[cfg(all(any(test, feature = "testing"), not(target_family = "wasm")))]
pub mod testing;
#[cfg(not(target_family = "wasm"))]
pub mod tls;
mod transport;
mod users;
mod wallet;

pub use account::{Account, BoundWallet, erasure_certificate, identity_provider};
pub use builder::ClientBuilder;
pub use client::{Client, Deadlines};
#[cfg(feature = "credentials")]
pub use credential::log::{LogEntry, Logged, Outcome};
#[cfg(feature = "credentials")]
pub use credential::shares::CopyUse;
pub use crypto::dpop::Login;
pub use crypto::es256::Signature;
pub use crypto::export::Password;
#[cfg(feature = "passphrase")]
pub use crypto::opaque::Handle;
pub use crypto::{
    CodeError, CodeText, CryptoError, MemberKeys, RecoveryCode, RevokerCode, Secret32,
};
pub use endpoint::Endpoint;
pub use error::{
    AccessError, Class, ClientError, Found, ProfileError, Refusal, StateProblem, Unavailable,
    Usage, Violation,
};
#[cfg(feature = "credentials")]
pub use holder::{
    Access, Disclosure, Holder, HolderOptions, Presentation, ReceiveOptions, Received, Update,
    Updates, Verifier,
};
pub use key_value::{
    Entry, KeyValue, KeyValueEvent, KeyValueTransaction, Page, SecretFile, Version, WriteError,
};
pub use keys::{AsyncKeys, OutsideKeys, Protection};
pub use local::{MergeReport, RecordInfo};
#[cfg(feature = "credentials")]
#[doc(hidden)]
pub use openid::replay_issuance;
#[cfg(feature = "credentials")]
pub use openid::{
    Attester, Authorization, HolderError, Http, KeyRequest, Offer, Offered, TransactionCode,
};
pub use place::Storage;
/// Former name of [`Storage`].
#[doc(hidden)]
pub use place::Storage as Place;
pub use progress::Progress;
pub use proto::v1::ProviderReply;
pub use rand::CryptoRng;
pub use region::{Region, RegionError, Regions};
pub use session::export::ExportedSession;
pub use settings::Settings;
pub use store::LocalError;
pub use sync::record::{Conflict, DATA_MAX, NAME_MAX, Record, RecordError};
pub use sync::sharing::{Scope, Sharing, SyncPolicy};
pub use transport::{Transport, note_received};
pub use types::{HeadHash, Member, MemberId, MemberKind, PublicKey, RecordId, Secret, WalletId};
pub use users::{LostHeads, UserRow, UserStore, Users, UsersError, UsersOptions};
/// Former name of [`PairingRequest`].
#[doc(hidden)]
pub use wallet::PairingRequest as ApprovalRequest;
pub use wallet::Residency;
pub use wallet::{
    Action, AuditTrail, Authority, Codes, Comparison, CreateOptions, Device, Doubt, Event,
    Exposure, Freshness, Healed, JoinOptions, Joining, Keep, Members, NewWallet, OverQuota,
    Ownership, PairingRequest, PartialPush, PullReport, PushReport, RecoverOptions, Recovery,
    RecoveryReport, RecoverySecrets, Revoker, SavedState, SharedWallet, Summary, Transaction,
    TransactionError, Unreadable, Wallet, Watch,
};
pub use wallet::{Batch, DeviceChanges, ExtractListing, Purged, Replaced, Snapshot};
#[cfg(feature = "credentials")]
pub use wallet::{BatchInfo, Credentials, Imported, Transfer};
#[cfg(feature = "passphrase")]
pub use wallet::{PassphraseAccess, propose_passphrase};
