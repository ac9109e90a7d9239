//! Presentations of SD-JWT VC and mdoc: a holder makes them, and a verifier reads them.
//!
//! Both sides work in two steps. A holder signs between [`Selection::prepare`] and [`Unsigned::finish`], so its key can
//! be in hardware. A verifier finds the issuer's key between [`Unverified::read`] and [`Unverified::verify`].
//!
//! Holder keys are P-256 keys. An index in a claims path counts decoys for a verifier and not for a holder, so an array
//! element behind a decoy can be requested with `null` only.

mod holder;
mod reader;

use serde_json::{Map, Value};

use crate::claim::Claim;

pub use holder::{Presentable, Selection, Unsigned};
pub use reader::{BINDING_AGE_MAX_S, TOKEN_MAX, Unverified, Verified, VerifyError};

/// `typ` of a key binding JWT.
const KB_JWT: &str = "kb+jwt";

/// The values that bind a presentation to one request.
#[derive(Clone, Copy, Debug)]
pub struct Challenge<'a> {
    /// The verifier's client id, with its prefix.
    pub audience: &'a str,
    /// The nonce of the request.
    pub nonce: &'a str,
    /// The encoded `SessionTranscript`. Only an mdoc needs it, and needs nothing else.
    pub transcript: &'a [u8],
}

/// The elements of an mdoc as JSON, by name space.
fn elements(claims: &[Claim]) -> Value {
    let mut spaces = Value::Object(Map::new());
    for claim in claims {
        spaces[claim.space.as_deref().unwrap_or_default()][&claim.name] = claim.value.to_json();
    }
    spaces
}
