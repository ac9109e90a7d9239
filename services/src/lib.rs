//! The services of a node: wallets, registers, keys, the audit log and administration.
//!
//! Guarantees: a push is authenticated by its signatures, a read by its session, its proof and the current membership,
//! staff by a certificate or an access token. Stored and replicated wallet data is encrypted by the wallet's key and by
//! the server's. Each error has a stable code and says whether a retry is safe.
//!
//! Each service has its own state, shares one `Context`, and uses only services in the rows below its own:
//!
//! ```text
//! Accounts   AdminService
//! Wallets    Sessions      Passphrases   Expiry
//! History    Invitations   Mailboxes     Authenticator
//! AuditLog   Registers
//! Keys       Archives      StatusCache
//! Context: node, keyring, clock, metrics, calls to other nodes
//! ```
//!
//! Requests and replies are the protobuf messages of `proto`. [`Services`] builds the services, and the crate `api`
//! serves them.

mod accounts;
mod activity;
mod admin;
pub mod admission;
mod archives;
mod auth;
mod clock;
mod context;
pub mod error;
mod event;
mod expiry;
mod invitations;
mod keys;
mod logs;
mod mailboxes;
pub mod methods;
mod metrics;
mod passphrases;
mod registers;
mod roles;
mod services;
mod sessions;
mod status_lists;
mod wallets;

pub use admin::AdminService;
pub use admin::record::StaffRequest;
pub use admin::report::median;
pub use admission::limits::RequestLimits;
pub use admission::rate::Rate;
pub use archives::{JournalWake, has_no_wallets, open_keys};
pub use auth::oidc::OidcPolicy;
pub use auth::operator::Operator;
pub use auth::session::PASS_HEADER;
pub use clock::{Clock, ticks};
pub use context::peers::{Connection, PeerError};
pub use invitations::Registration;
pub use keys::Rotation;
pub use logs::{Cosigner, Exports, LogPolicy, ReadExport};
pub use metrics::{Metrics, StreamCount};
pub use roles::{Audit, Permission, Role, Rule, SecondPerson};
pub use services::{Parts, Policy, Services};
pub use status_lists::StatusPolicy;
pub use wallets::pull::Pull;
pub use wallets::watch::Watch;
