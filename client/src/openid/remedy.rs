//! The meaning of each error code of issuers (OpenID4VCI, 8.3.1 and 9.3; RFC 6749, 6750, 7009 and 9449).
//!
//! Only a code in this table ends a token or an issuance. After any other error, the wallet keeps all that it has.

use super::error::HolderError;

/// The step that can follow an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remedy {
    /// The credential is not ready.
    Wait,
    NewDpopNonce,
    NewNonce,
    /// The issuer may want an attested key to be named in the other way.
    OtherProof,
    /// The issuer may have replaced its key for encrypted requests.
    NewMetadata,
    /// The server does not take this request from this client.
    OtherClient,
    NewAccessToken,
    /// The code or the refresh token has ended.
    NewGrant,
    /// The grant does not cover the credential. A transaction that has begun may still deliver it.
    OtherGrant,
    /// The issuer's refusal is final.
    NewIssuance,
    /// The error is passing or unknown.
    Retry,
}

impl Remedy {
    pub(crate) fn of(error: &HolderError) -> Self {
        let HolderError::Refused { code, .. } = error else { return Self::Retry };
        match code.as_str() {
            // A code of the drafts, which EUDIPLO sends.
            "issuance_pending" => Self::Wait,
            "use_dpop_nonce" => Self::NewDpopNonce,
            "invalid_nonce" => Self::NewNonce,
            "invalid_proof" => Self::OtherProof,
            "invalid_encryption_parameters" => Self::NewMetadata,
            "invalid_client" | "unauthorized_client" | "unsupported_token_type" => {
                Self::OtherClient
            }
            "invalid_token" => Self::NewAccessToken,
            "invalid_grant" => Self::NewGrant,
            "unknown_credential_configuration"
            | "unknown_credential_identifier"
            | "insufficient_scope" => Self::OtherGrant,
            "credential_request_denied" | "invalid_transaction_id" => Self::NewIssuance,
            _ => Self::Retry,
        }
    }
}
