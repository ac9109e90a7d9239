//! Other crates whose types appear in the client's signatures, in the versions that it uses.
//!
//! A program can name all those types through this module, without further dependencies.

pub use futures::{Stream, future::BoxFuture};
pub use proto::convert::ConvertError;
pub use zeroize::Zeroizing;
pub use {bytes, crypto, http, serde_json, sync, tonic, types};
