//! A minimal OpenID4VCI 1.0 issuer with made-up claims, for trials, tests and benchmarks. It is not for production:
//! it listens on loopback only, keeps its state in memory, and lets every caller log in and use the controls.
//!
//! [`Authority`] and [`Signer`] make certificates, credentials and status lists without I/O. [`Issuer`] serves the
//! protocol. It refuses what a strict issuer refuses, so that the mistakes of a wallet show.

mod authority;
mod call;
mod control;
mod credential;
mod error;
mod metadata;
mod oauth;
mod options;
mod server;
mod signer;
mod state;

pub use authority::Authority;
pub use control::Issuer;
pub use error::Error;
pub use options::{DOC_TYPE, Edge, Flow, Format, OfferOptions, Settings, VCT, specimen};
pub use server::Server;
pub use signer::{Content, Signer};
pub use state::Counters;
