//! The server's own encryption layer, on top of that of the devices.
//!
//! ```text
//!      file or passphrase ─► epoch key ─ wraps ─► data key of a wallet ─ encrypts ─► outer envelopes
//!                                └─► session MAC key                └─► audit tokens
//! ```
//!
//! Devices have already encrypted their data, and the rest belongs to the server. This layer adds two things: a
//! stolen disk is unreadable without the epoch key, and a wallet is erased when its data key can no longer be
//! unwrapped.

mod data_key;
mod epoch_key;
mod keyring;
#[cfg(not(target_family = "wasm"))]
mod root_key;

pub use data_key::{DataKey, OuterPlace};
pub use epoch_key::{EpochKey, FileCipher};
pub use keyring::{KeyringError, ServerKeyring};
#[cfg(not(target_family = "wasm"))]
pub use root_key::RootKey;

#[cfg(test)]
mod tests;
