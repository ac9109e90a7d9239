//! The messages of OpenID4VP 1.0 for wallets and verifiers, without I/O.
//!
//! A request is signed under a client id with the prefix `x509_hash` or `x509_san_dns`, or by a pre-registered
//! verifier. Or it is unsigned, with the prefix `redirect_uri`.
//! It asks with DCQL, and gets its response by `direct_post` or `direct_post.jwt`.
//!
//! Refused by name: other prefixes and response modes, `scope`, `transaction_data` and Presentation Exchange. Not
//! checked: `aud` of a request object, which verifiers fill differently, `verifier_info`, and the algorithms in
//! `vp_formats_supported`.

mod link;
mod registered;
mod request;
mod response;
mod wire;

use crypto::CryptoError;
use crypto::ecdh_es::DecryptError;

pub use link::{Link, Received, link, wallet_nonce, x509_hash};
pub use registered::RegisteredVerifier;
pub use request::{Request, dc_api_transcript, transcript};
pub use response::{Answer, Response, redirect_uri};
pub use wire::{is_safe_redirect, secure_host};

/// The media type of a request object.
pub const REQUEST_MEDIA_TYPE: &str = "application/oauth-authz-req+jwt";
/// Maximum length of a link or a request object in bytes.
pub const REQUEST_MAX: usize = 128 << 10;
/// Maximum length of a response in bytes.
pub const RESPONSE_MAX: usize = 4 << 20;

/// `typ` of a request object.
const REQUEST_TYPE: &str = "oauth-authz-req+jwt";

type Result<T, E = ProtocolError> = std::result::Result<T, E>;

/// Why a message is refused, or cannot be made. Texts of the other party are escaped and short.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
#[non_exhaustive]
pub enum ProtocolError {
    #[error("the message is malformed: {0}")]
    Malformed(String),
    #[error("{0} is not supported")]
    Unsupported(String),
    #[error("the request does not prove who sent it: {0}")]
    Unauthentic(String),
    #[error("the request has expired; ask the verifier for a new one")]
    Expired,
    #[error("the response cannot be decrypted: {0}")]
    Undecryptable(DecryptError),
    #[error(transparent)]
    Key(#[from] CryptoError),
}

fn malformed(problem: impl ToString) -> ProtocolError {
    ProtocolError::Malformed(problem.to_string())
}
