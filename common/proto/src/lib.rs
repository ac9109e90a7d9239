//! The protobuf schema, its generated code, and conversions to `types`.
//!
//! This crate contains no logic. Signed and encrypted objects are opaque bytes in the messages. `convert` parses
//! them on input and cannot fail on output.
//!
//! `api` authorises calls, and `raft` defines the opaque bodies of peer messages.

pub mod convert;
mod secret;
pub mod trace;

/// `holdfast.v1`: services for wallets.
#[allow(
    missing_docs,
    clippy::all,
    unreachable_pub,
    reason = "generated from wallets.proto and its siblings"
)]
pub mod v1 {
    tonic::include_proto!("holdfast.v1");
}

/// `holdfast.admin.v1`: service for operators.
#[allow(missing_docs, clippy::all, unreachable_pub, reason = "generated from admin.proto")]
pub mod admin {
    tonic::include_proto!("holdfast.admin.v1");
}

/// `holdfast.peer.v1`: messages between nodes.
#[allow(missing_docs, clippy::all, unreachable_pub, reason = "generated from peer.proto")]
pub mod peer {
    tonic::include_proto!("holdfast.peer.v1");
}

/// The file descriptors of the public services, for reflection.
pub const PUBLIC_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public.bin"));

/// File descriptors of the operators' service. Not for reflection, but for code that needs the list of all
/// methods.
pub const ADMIN_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/admin.bin"));
