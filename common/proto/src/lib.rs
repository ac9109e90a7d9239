//! The protobuf schema, its generated code, and conversions to `types`.
//!
//! This crate contains no logic. Signed and encrypted objects are opaque bytes in the messages. `convert` parses
//! them on input and cannot fail on output.
//!
//! `api` authorises calls, and `raft` defines the opaque bodies of peer messages.
//!
//! The client needs only the messages of [`v1`]. Their generator has some 30 crates, so a copy of its output is in
//! `generated/`, and serves builds without the feature `services`.

pub mod convert;
mod secret;
#[cfg(feature = "trace")]
pub mod trace;

/// `holdfast.v1`: services for wallets.
#[allow(
    missing_docs,
    clippy::all,
    unreachable_pub,
    reason = "generated from wallets.proto and its siblings"
)]
pub mod v1 {
    #[cfg(feature = "services")]
    tonic::include_proto!("holdfast.v1");
    #[cfg(not(feature = "services"))]
    include!("../generated/holdfast.v1.rs");
}

/// `holdfast.admin.v1`: service for operators.
#[cfg(feature = "services")]
#[allow(missing_docs, clippy::all, unreachable_pub, reason = "generated from admin.proto")]
pub mod admin {
    tonic::include_proto!("holdfast.admin.v1");
}

/// `holdfast.peer.v1`: messages between nodes.
#[cfg(feature = "services")]
#[allow(missing_docs, clippy::all, unreachable_pub, reason = "generated from peer.proto")]
pub mod peer {
    tonic::include_proto!("holdfast.peer.v1");
}

/// The file descriptors of the public services, for reflection.
#[cfg(feature = "services")]
pub const PUBLIC_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public.bin"));

/// File descriptors of the operators' service. Not for reflection, but for code that needs the list of all
/// methods.
#[cfg(feature = "services")]
pub const ADMIN_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/admin.bin"));

#[cfg(feature = "services")]
#[test]
fn the_copy_of_the_messages_matches_the_schema() {
    let generated = include_str!(concat!(env!("OUT_DIR"), "/messages/holdfast.v1.rs"));
    let copy = concat!(env!("CARGO_MANIFEST_DIR"), "/generated/holdfast.v1.rs");
    if std::env::var_os("HOLDFAST_BLESS").is_some() {
        std::fs::write(copy, generated).unwrap();
    }
    assert!(std::fs::read_to_string(copy).unwrap() == generated, "run with HOLDFAST_BLESS=1");
}
