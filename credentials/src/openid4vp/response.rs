//! The form that a wallet posts to the response URI, and the verifier's answer (OpenID4VP 1.0, section 8).

use std::fmt;

use crypto::ecdh_es;
use crypto::es256::SoftwareKey;
use rand::CryptoRng;
use serde_json::{Value, json};

use super::request::Request;
use super::wire::{is_safe_redirect, optional, read_form, without_nulls, write_form};
use super::{ProtocolError, REQUEST_MAX, RESPONSE_MAX, Result, malformed};
use crate::claim::excerpt;
use crate::dcql::VpToken;

/// Maximum number of presentations in a response. Each costs the verifier two signature checks.
const PRESENTATIONS_MAX: usize = 64;

/// A wallet's answer to a request.
#[derive(Clone, PartialEq, Eq)]
pub enum Answer {
    /// The presentations.
    Presentations(VpToken),
    /// A refusal.
    Error {
        /// An OAuth error code, such as `access_denied`.
        code: String,
        /// A text for developers.
        description: Option<String>,
    },
}

/// Omits the presentations.
impl fmt::Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Presentations(token) => write!(f, "Presentations({:?})", token.keys()),
            Self::Error { code, .. } => write!(f, "Error({code:?})"),
        }
    }
}

/// A response as a verifier has received it. Its presentations are unchecked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The caller compares it with the state of the request.
    pub state: Option<String>,
    /// The answer. The texts of an error are short and on one line.
    pub answer: Answer,
}

impl Request {
    /// The form to post to the response URI. Presentations are encrypted if the request has a key. An error is not,
    /// because verifiers must accept that, and some accept nothing else.
    pub fn respond(&self, rng: &mut dyn CryptoRng, answer: &Answer) -> Result<String> {
        let parameters = without_nulls(match answer {
            Answer::Presentations(token) => json!({ "vp_token": token, "state": self.state }),
            Answer::Error { code, description } => {
                json!({ "error": code, "error_description": description, "state": self.state })
            }
        });
        let (Some(recipient), Answer::Presentations(_)) = (&self.encryption, answer) else {
            return Ok(write_form(&parameters));
        };
        let (nonce, content) = (self.nonce.as_bytes(), parameters.to_string());
        let jwe = ecdh_es::encrypt(rng, recipient, &[], nonce, content.as_bytes())?;
        Ok(format!("response={jwe}"))
    }
}

impl Response {
    /// Reads a form. `key` is the private key of a request for `direct_post.jwt`; then only an error may be unencrypted.
    pub fn read(form: &[u8], key: Option<&SoftwareKey>) -> Result<Self> {
        let form = read_form(form, RESPONSE_MAX)?;
        let mut parameters = match (optional(&form, "response")?, key) {
            (Some(jwe), Some(key)) => {
                let text = ecdh_es::decrypt(key, jwe).map_err(ProtocolError::Undecryptable)?;
                let json = crypto::json::parse(text.expose()).ok().filter(Value::is_object);
                json.ok_or_else(|| malformed("the encrypted content is no JSON object"))?
            }
            (Some(_), None) => return Err(malformed("the request asked for no encryption")),
            (None, Some(_)) if form.get("vp_token").is_some() => {
                return Err(malformed("the request asked for an encrypted response"));
            }
            (None, _) => form,
        };
        let token = parameters.get_mut("vp_token").map(Value::take);
        let answer = match (token, optional(&parameters, "error")?) {
            (Some(token), None) => Answer::Presentations(presentations(token)?),
            (None, Some(code)) => Answer::Error {
                code: excerpt(code),
                description: optional(&parameters, "error_description")?.map(excerpt),
            },
            _ => return Err(malformed("it must have either vp_token or error")),
        };
        Ok(Self { state: optional(&parameters, "state")?.map(str::to_owned), answer })
    }
}

fn presentations(token: Value) -> Result<VpToken> {
    // The error of serde would quote a presentation.
    let token: VpToken = serde_json::from_value(token)
        .map_err(|_| malformed("vp_token must map ids to arrays of texts"))?;
    if token.values().map(Vec::len).sum::<usize>() > PRESENTATIONS_MAX {
        return Err(malformed(format!("it has more than {PRESENTATIONS_MAX} presentations")));
    }
    Ok(token)
}

/// The page that the verifier's answer to a response names, if [`is_safe_redirect`] accepts it.
pub fn redirect_uri(body: &[u8]) -> Option<String> {
    let answer = crypto::json::parse((body.len() <= REQUEST_MAX).then_some(body)?).ok()?;
    answer["redirect_uri"].as_str().filter(|url| is_safe_redirect(url)).map(str::to_owned)
}
