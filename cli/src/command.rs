//! One module per command.

pub(crate) mod admin;
pub(crate) mod audit;
pub(crate) mod cluster;
pub(crate) mod dev;
pub(crate) mod kv;
pub(crate) mod node;
pub(crate) mod verifier;
pub(crate) mod wallet;
