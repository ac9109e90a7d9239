//! A service that verifies presentations of credentials, centrally or at the edge.
//!
//! ```text
//! caller ─► api ─────┬─► sessions
//! wallet ─► wallets ─┼─► peers      another instance has the session
//! device ─► lists ◄──┘              status lists, trusted lists, and the verdict of `credentials::verify`
//! ```
//!
//! Sessions and results are in memory only, and claims reach no log, metric or disk. docs/verifier.md is the manual.

mod api;
mod callers;
mod certificates;
mod clock;
mod files;
mod input;
pub mod lists;
mod metrics;
mod peers;
mod refusal;
mod report;
mod running;
mod server;
mod service;
mod sessions;
pub mod settings;
mod wallets;

pub use files::SettingsError;
pub use report::TrustItem;
pub use running::Running;
pub use server::Verifier;
pub use settings::Settings;
