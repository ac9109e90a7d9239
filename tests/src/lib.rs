//! Support for whole-system tests: real clusters of `holdfast node` processes, and devices that use them through
//! the public client.
//!
//! Tests know only what a user, an operator, or a thief with the disk can know.

#![allow(clippy::expect_used, clippy::unwrap_used, clippy::panic, missing_docs, reason = "tests")]

pub mod backend;
mod backups;
mod certificates;
mod cluster;
pub mod collector;
pub mod damage;
pub mod grpc_web;
pub mod http;
pub mod link;
mod operator;
mod plan;
pub mod postgres;
pub mod s3;
pub mod tools;
pub mod vault;
mod writers;

pub use cluster::{
    TestCluster, create_wallet, is_healthy, push_record, recover_options, set_passphrase,
    spawn_watch, voters,
};
pub use operator::{Finished, admin, run, text, two_operators};
pub use plan::{ClusterPlan, free_port, write_script};
pub use testkit::server as binary;
pub use testkit::wait::{PATIENCE, eventually, until};
pub use writers::{Writers, Written, verify};

/// Id of the first wallet group.
pub const GROUP: u32 = 2;

// Compiles the examples in the READMEs and the guides to the SDK.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}

#[cfg(doctest)]
#[doc = include_str!("../../client/README.md")]
mod client_readme {}

#[cfg(doctest)]
#[doc = include_str!("../../docs/sdk.md")]
mod sdk {}

#[cfg(doctest)]
#[doc = include_str!("../../docs/back-ends.md")]
mod back_ends {}
