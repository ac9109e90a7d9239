//! [`ErrorDetail`] in the metadata of a gRPC status.
//!
//! A [`QuotaDetail`] may follow it in the same bytes, with field numbers of its own. It is a separate message because a
//! new field would break programs that construct an `ErrorDetail`.

use prost::Message;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use crate::v1::{ErrorDetail, QuotaDetail};

/// Metadata key of the [`ErrorDetail`] that every refusal carries.
pub const DETAIL_KEY: &str = "holdfast-error-bin";

/// Creates a status with this detail. Both have the same message.
pub fn status_with_detail(code: Code, detail: &ErrorDetail) -> Status {
    status_with_encoded_detail(code, &detail.message, &detail.encode_to_vec())
}

/// Creates a status with the bytes of a detail, which may have more fields than [`ErrorDetail`].
pub fn status_with_encoded_detail(code: Code, message: &str, detail: &[u8]) -> Status {
    let mut status = Status::new(code, message);
    status.metadata_mut().insert_bin(DETAIL_KEY, MetadataValue::from_bytes(detail));
    status
}

/// Returns the detail of a status, if it has a readable one.
///
/// A status without a detail comes from a proxy or from the transport.
pub fn detail_of(status: &Status) -> Option<ErrorDetail> {
    decode(status)
}

/// Returns the limit that a wallet would exceed, if the status names one. Nodes of earlier versions name none.
pub fn quota_of(status: &Status) -> Option<QuotaDetail> {
    decode(status).filter(|quota: &QuotaDetail| !quota.unit.is_empty())
}

fn decode<M: Message + Default>(status: &Status) -> Option<M> {
    let bytes = status.metadata().get_bin(DETAIL_KEY)?.to_bytes().ok()?;
    M::decode(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::error_detail::Retry;

    #[test]
    fn a_detail_survives_in_the_metadata_of_a_status() {
        let detail = ErrorDetail {
            code: "conflict".to_owned(),
            message: "the head has moved on".to_owned(),
            retry: Retry::Never.into(),
            leader: "https://127.0.0.1:7000".to_owned(),
            retry_after_ms: 0,
            found_seq: 7,
            found_head: vec![7; 32].into(),
        };
        let status = status_with_detail(Code::Aborted, &detail);
        assert_eq!(status.code(), Code::Aborted);
        assert_eq!(status.message(), detail.message);
        assert_eq!(detail_of(&status), Some(detail));
        assert_eq!(quota_of(&status), None);
    }

    #[test]
    fn a_status_from_elsewhere_has_no_detail() {
        assert_eq!(detail_of(&Status::unavailable("connection refused")), None);
        let mut garbled = Status::internal("");
        garbled.metadata_mut().insert_bin(DETAIL_KEY, MetadataValue::from_bytes(&[0xff; 9]));
        assert_eq!(detail_of(&garbled), None);
    }
}
