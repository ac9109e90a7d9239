//! Runs one Holdfast node.
//!
//! ```text
//! settings ─► config ─► run: engine ─► raft::Node ─► keyring ─► api::Service ─► listeners
//!                        └─► drain: leaderships away ─► open calls end ─► sync ─► exit
//! ```
//!
//! A node starts only from a configuration that was checked as a whole. Stopping a node never loses an acknowledged
//! write. After a disk failure the process exits with a message and an exit code that a supervisor can distinguish.
//!
//! `services` defines what a request means, `raft` replicates it, `store` keeps the state.

pub mod config;
pub mod epoch_key;
pub mod error;
pub mod expiry;
pub mod files;
pub mod local;
pub mod machine;
pub mod metrics;
mod reload;
pub mod run;
pub mod sd_notify;
pub mod settings;
pub mod signals;
mod support;
pub mod telemetry;
mod tls;

pub use store::formats::LEVEL as FORMAT_LEVEL;
