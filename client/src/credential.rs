//! Credential files: the parsers of the `holdfast-credentials` crate, and their conversion into records.
//!
//! [`Item`] reads a file in any of the forms in which users have it, and [`Item::filing`] converts it for
//! [`add_file`](crate::SharedWallet::add_file). The wallet stores the original bytes.

pub(crate) mod access;
pub(crate) mod batch;
pub mod filing;
mod item;
pub(crate) mod log;
pub(crate) mod pointer;
pub(crate) mod shares;
pub(crate) mod subject;

/// Whether a credential works on other devices.
pub mod portability {
    pub use super::filing::Prospect;
    pub use credentials::portability::*;
}

// `Item` and `portability` of this module hide those of the glob.
pub use batch::KIND as BATCH_KIND;
pub use credentials::*;
pub use crypto::typed::composed;
pub use filing::{Filed, Filing, Prospect, Refiled};
pub use item::Item;

#[cfg(test)]
mod tests;
