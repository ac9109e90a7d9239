//! Conversions between protobuf messages and `types`: `TryFrom` parses, `From` encodes.
//!
//! The strict parser of each type reads its object. The maximum message size of server and client already
//! bounds all sizes.

use types::FormatError;

mod commit;
mod detail;

pub use detail::{DETAIL_KEY, detail_of, quota_of, status_with_detail, status_with_encoded_detail};

/// Reason why a message cannot be converted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ConvertError {
    #[error("{message} has no {field}")]
    Missing { message: &'static str, field: &'static str },
    #[error("read the {field}{}", at.map_or_else(String::new, |at| format!(" at {at}")))]
    Format {
        field: &'static str,
        /// Index from 0, if the field is repeated.
        at: Option<usize>,
        #[source]
        error: FormatError,
    },
}

impl ConvertError {
    /// Whether a newer version of Holdfast could read the message.
    pub const fn is_update(&self) -> bool {
        matches!(self, Self::Format { error, .. } if error.is_update())
    }

    fn format(
        field: &'static str,
        at: impl Into<Option<usize>>,
    ) -> impl FnOnce(FormatError) -> Self {
        let at = at.into();
        move |error| Self::Format { field, at, error }
    }
}
