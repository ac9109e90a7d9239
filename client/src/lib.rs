//! Client SDK: an end-to-end encrypted wallet on one device, replicated by a Holdfast cluster.
//!
//! ```no_run
//! # async fn example(saved: &[u8], key: &[u8; 32]) -> Result<(), Box<dyn std::error::Error>> {
//! use holdfast_client::{Client, Protection, Record, SavedState, Secret32};
//!
//! let cluster = Client::builder().endpoint("https://wallets.example:443").build()?;
//! let wallet = cluster.load(&SavedState::parse(saved)?, &Protection::Key(Secret32::new(key))).await?;
//! wallet.transact(|tx| tx.put(Record::new("opaque", "licence", *b"any bytes"))).await?;
//! # Ok(()) }
//! ```
//!
//! A [`Client`] has the connections to a cluster, and every wallet that it creates or opens shares them. A
//! [`SharedWallet`] is the handle for tasks: it has transactions and watches, and reaches all methods of a [`Wallet`].
//! [`Storage`] says where the wallet is on this device, and [`Protection`] where its keys are.
//!
//! [`SharedWallet::holder`] returns the [`Holder`], which receives credentials from issuers, keeps them current and
//! presents them to verifiers.
//!
//! [`Wallet`] itself creates and opens a wallet, reads and changes its [`Record`]s offline, and synchronizes them with
//! [`push`](Wallet::push), [`pull`](Wallet::pull) and [`watch`](Wallet::watch). Each other feature has a handle, which
//! borrows the wallet:
//!
//! | accessor | handle | purpose |
//! |---|---|---|
//! | `members()`, `members_mut()` | [`Members`] | list, pair and revoke devices; encrypt all records again |
//! | `credentials()`, `credentials_mut()` | [`Credentials`] | store credential files; check their status |
//! | `recovery()` | [`RecoverySecrets`] | renew the recovery code; set the recovery passphrase |
//! | `transfer()`, `transfer_mut()` | [`Transfer`] | export and import the wallet; Migration Objects |
//! | `audit()` | [`AuditTrail`] | history, proofs and receipts from the audit log |
//! | `ownership()` | [`Ownership`] | bind the wallet to an account; erase it |
//!
//! `members`, `credentials` and `transfer` only read, so they also work on a [`Snapshot`]. Methods of released
//! versions, such as [`Wallet::devices`], call the handles and keep working.
//!
//! ```no_run
//! # async fn example(wallet: &mut holdfast_client::Wallet) -> Result<(), holdfast_client::ClientError> {
//! let devices = wallet.members_mut().pull().await?;
//! if let Some(lost) = devices.iter().find(|device| device.active && device.has_name("phone")) {
//!     wallet.members_mut().revoke(lost.id).await?;
//!     println!("it may still read {:?}", wallet.members().exposure(lost.id)?.records);
//! }
//! # Ok(()) }
//! ```
//!
//! # Without an open wallet
//!
//! | type | purpose |
//! |---|---|
//! | [`Regions`] | lets the user choose among the clusters of several residency regions |
//! | [`Joining`] | adds this device by pairing; the other device calls [`Members::pair`] |
//! | [`Recovery`] | gets a wallet back with the recovery code or the recovery passphrase |
//! | [`Revoker`], [`Account`] | revoke devices with the revoker code, or after a login at the identity provider |
//! | [`store`], [`Transport`], [`MemberKeys`] | your own storage, network and keys |
//! | [`credential`] | parsers for SD-JWT VC, mdoc and W3C credentials |
//! | [`external`] | other crates whose types appear in signatures |
//!
//! # Features
//!
//! All are on by default.
//!
//! | feature | adds |
//! |---|---|
//! | `credentials` | the parsers of credentials, their status, the [`Holder`], exports and imports |
//! | `passphrase` | recovery passphrases |
//! | `directory` | [`Storage::Directory`], on Unix |
//! | `tracing` | spans for calls, and their context in each request |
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
mod endpoint;
mod error;
pub mod external;
#[cfg(test)]
mod fake;
mod fetch;
#[cfg(feature = "credentials")]
mod holder;
mod keys;
mod local;
mod mailbox;
mod methods;
mod naming;
#[cfg(feature = "credentials")]
mod openid;
mod place;
#[cfg(feature = "directory")]
mod profile;
mod region;
mod retry;
mod runtime;
mod session;
mod settings;
pub mod store;
#[cfg(not(target_family = "wasm"))]
pub mod tls;
mod transport;
mod wallet;

pub use account::{Account, BoundWallet, erasure_certificate, identity_provider};
pub use builder::ClientBuilder;
pub use client::{Client, Deadlines};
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
    AccessError, Class, ClientError, Found, ProfileError, Refusal, Unavailable, Usage, Violation,
};
#[cfg(feature = "credentials")]
pub use holder::{
    Access, Disclosure, Holder, HolderOptions, Presentation, ReceiveOptions, Received, Update,
    Updates, Verifier,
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
pub use place::Storage as Place;
pub use proto::v1::ProviderReply;
pub use rand::CryptoRng;
pub use region::{Region, RegionError, Regions};
pub use session::export::ExportedSession;
pub use settings::Settings;
pub use store::LocalError;
pub use sync::record::{Conflict, DATA_MAX, NAME_MAX, Record, RecordError};
pub use sync::sharing::{Scope, Sharing, SyncPolicy};
pub use transport::Transport;
pub use types::{HeadHash, Member, MemberId, MemberKind, PublicKey, RecordId, Secret, WalletId};
/// Former name of [`PairingRequest`].
pub use wallet::PairingRequest as ApprovalRequest;
pub use wallet::Residency;
#[cfg(feature = "directory")]
pub use wallet::Snapshot;
pub use wallet::{
    Action, AuditTrail, Authority, Codes, Comparison, CreateOptions, Device, Doubt, Event,
    Exposure, Freshness, Healed, JoinOptions, Joining, Keep, Members, NewWallet, OverQuota,
    Ownership, PairingRequest, PartialPush, PullReport, PushReport, RecoverOptions, Recovery,
    RecoveryReport, RecoverySecrets, Revoker, SavedState, SharedWallet, Summary, Transaction,
    TransactionError, Wallet, Watch,
};
#[cfg(feature = "credentials")]
pub use wallet::{BatchInfo, Credentials, Imported, LogEntry, Logged, Outcome, Transfer};
#[cfg(feature = "passphrase")]
pub use wallet::{PassphraseAccess, propose_passphrase};
