//! Detects SD-JWT VC files, also if a character was changed or the end is missing, by the beginning of a JWT, a `~`
//! after it, the type in its header, and the small alphabet.

use super::TYPES;
use crate::encoding::base64url;
use crate::error::Part;
use crate::json;

/// Beginnings of a JOSE header in base64url: `{"alg":`, `{"typ":`, `{"x5c":` and `{"kid":`.
const HEADER_STARTS: [&[u8]; 4] = [b"eyJhbGciO", b"eyJ0eXAiO", b"eyJ4NWMiO", b"eyJraWQiO"];

/// Minimum percentage of characters from the SD-JWT alphabet.
const PERCENT_OF_ALPHABET: usize = 98;

/// Minimum length, below that of any signed token, so that a word with a dot and a tilde does not match.
const SHORTEST: usize = 128;

/// Whether the file looks like an SD-JWT VC, damaged or not.
pub(crate) fn resembles(file: &[u8]) -> bool {
    let token = file.trim_ascii();
    let jwt = token.split(|byte| *byte == b'~').next().unwrap_or_default();
    let header = jwt.split(|byte| *byte == b'.').next().unwrap_or_default();
    let has_dot = header.len() < jwt.len();
    let has_tilde = jwt.len() < token.len();
    has_type(header)
        || match HEADER_STARTS.iter().any(|start| token.starts_with(start)) {
            // Without a dot, the file was truncated inside the header. With one, it is a plain JWT.
            true => has_tilde || !has_dot,
            // The beginning is damaged, or the header lists its members in another order.
            false => has_tilde && has_dot && is_mostly_alphabet(token),
        }
}

fn has_type(header: &[u8]) -> bool {
    let location = Part::JwtHeader.at(0);
    let header = base64url(&location, header).and_then(|header| json::object(&location, &header));
    let has_type = |name: &serde_json::Value| TYPES.iter().any(|known| name == known);
    header.is_ok_and(|header| header.get("typ").is_some_and(has_type))
}

fn is_mostly_alphabet(token: &[u8]) -> bool {
    let fits = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_.~".contains(byte);
    token.len() >= SHORTEST
        && token.iter().filter(fits).count() * 100 >= token.len() * PERCENT_OF_ALPHABET
}
