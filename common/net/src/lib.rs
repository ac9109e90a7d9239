//! Network access of a node: the TLS listener, certificates and the metrics registry.
//!
//! | module | contents |
//! |---|---|
//! | [`listener`] | accepts and serves connections, with limits against abuse |
//! | [`certificate`] | identities of nodes and operators in their certificates |
//! | [`PeerTls`] | mutual TLS between nodes |
//! | [`metrics`] | the node's metrics with their descriptions |

#![allow(missing_docs, reason = "docs add only what names, types and messages do not say")]

pub mod certificate;
pub mod listener;
pub mod metrics;
pub mod outbound;
pub mod secret_file;
mod tls;

pub use certificate::{ConnectionIdentity, IdentityKind};
pub use tls::{CertificateExpiry, PeerTls, TlsError};
