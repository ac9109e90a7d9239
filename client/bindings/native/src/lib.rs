//! The client for other languages: one asynchronous facade over [`client::SharedWallet`].
//!
//! UniFFI exports it to Python, Kotlin and Swift. The crate `wasm` reads UniFFI's attributes, and exports the same items to
//! JavaScript. It converts types and holds no logic. The module `platform` has the rest: where work runs, and how callbacks
//! are called. Work stops when its caller drops the future.
//!
//! Ids and codes are text. Methods that are not `async` only read the local copy, and never wait for the network.

#![allow(missing_docs, reason = "the methods of `client` with the same names have the details")]
// The packages have the tests, and `cargo test --lib` would compile this crate again for none.
#![cfg(not(test))]

pub mod account;
pub mod audit;
pub mod callbacks;
pub mod cluster;
#[cfg(feature = "full")]
pub mod credentials;
pub mod error;
mod events;
pub mod extract;
#[cfg(not(target_family = "wasm"))]
pub mod files;
#[cfg(feature = "full")]
pub mod holder;
#[cfg(feature = "full")]
pub mod issuance;
pub mod key_value;
pub mod keys;
#[cfg(not(target_family = "wasm"))]
mod legacy;
pub mod members;
pub mod pairing;
#[cfg(not(target_family = "wasm"))]
pub mod platform;
#[cfg(feature = "full")]
pub mod presentation;
pub mod records;
pub mod recovery;
pub mod regions;
pub mod saved;
pub mod session;
pub mod storage;
pub mod synchronization;
pub mod transaction;
#[cfg(feature = "full")]
pub mod transfer;
pub mod undo;
pub mod unreadable;
#[cfg(feature = "full")]
pub mod updates;
pub mod users;
pub mod wallet;
mod warning;
#[cfg(target_family = "wasm")]
pub mod wasm;
pub mod watch;

#[cfg(target_family = "wasm")]
pub use wasm as platform;

#[cfg(not(target_family = "wasm"))]
uniffi::setup_scaffolding!("holdfast");
