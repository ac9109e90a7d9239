//! Refusals of callers with access tokens, and the headers that tell OAuth clients what to do (RFC 6750, 9449, 9470).

use http::HeaderMap;
use http::header::WWW_AUTHENTICATE;

use super::Code;
use crate::roles::Permission;

/// Why a caller with an access token is refused.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum AccessError {
    #[error("{0}")]
    Token(String),
    #[error("{0}; make a new proof")]
    Proof(String),
    #[error(
        "the DPoP proof lacks this node's nonce; repeat the request with the one in `dpop-nonce`"
    )]
    Nonce(String),
    #[error(
        "this needs a login with several factors within the last {max_age_s} s; log in again with --mfa"
    )]
    StepUp { acr_values: String, max_age_s: u64 },
    #[error("this needs the permission {}, and no role of {caller} has it; see `holdfast admin roles`", .permission.name())]
    Forbidden { caller: String, permission: Permission },
    #[error("{0} is barred; another operator can lift that with `holdfast admin unbar`")]
    Barred(String),
    #[error("your approval is recorded; a second person must run the same command within an hour")]
    Approval,
    #[error(
        "the approval of this request is used up or has expired; two people must run the command again"
    )]
    ApprovalUsed,
    #[error("the identity provider does not answer: {0}")]
    Provider(String),
}

impl AccessError {
    pub(super) fn code(&self) -> Code {
        match self {
            Self::Token(_) => Code::Token,
            Self::Proof(_) => Code::Proof,
            Self::Nonce(_) => Code::Nonce,
            Self::StepUp { .. } => Code::StepUp,
            Self::Forbidden { .. } | Self::Barred(_) => Code::Forbidden,
            Self::Approval | Self::ApprovalUsed => Code::Approval,
            Self::Provider(_) => Code::Unavailable,
        }
    }

    /// The headers that tell the client how to get a valid token or proof.
    pub fn headers(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let error = match self {
            Self::Token(_) => "\"invalid_token\"".to_owned(),
            Self::Proof(_) => "\"invalid_dpop_proof\"".to_owned(),
            Self::Nonce(nonce) => {
                headers.extend(
                    nonce.parse().map(|nonce| (http::HeaderName::from_static("dpop-nonce"), nonce)),
                );
                "\"use_dpop_nonce\"".to_owned()
            }
            Self::StepUp { acr_values, max_age_s } => {
                format!(
                    "\"insufficient_user_authentication\", acr_values={acr_values:?}, max_age=\"{max_age_s}\""
                )
            }
            Self::Forbidden { .. }
            | Self::Barred(_)
            | Self::Approval
            | Self::ApprovalUsed
            | Self::Provider(_) => {
                return headers;
            }
        };
        headers.extend(
            format!("DPoP algs=\"ES256\", error={error}")
                .parse()
                .map(|value| (WWW_AUTHENTICATE, value)),
        );
        headers
    }
}
