//! An access token of an identity provider, with the key to which it is bound.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64URL;
use rand::CryptoRng;
use types::Secret;
use zeroize::Zeroizing;

use super::{Request, build_with_nonce};
use crate::error::CryptoError;
use crate::es256::SoftwareKey;
use crate::secret::Secret32;

const FIRST_LINE: &str = "holdfast login 1";

/// A login. It begins without a token, and proves its key to the provider to get one.
pub struct Login {
    key: SoftwareKey,
    /// The access token; empty until the provider has issued it.
    pub token: Zeroizing<String>,
}

impl Login {
    /// Begins a login with a new key.
    pub fn begin(rng: &mut dyn CryptoRng) -> Self {
        Self { key: SoftwareKey::generate(rng), token: Zeroizing::default() }
    }

    /// The value of the `dpop` header for one request, at Unix time `now_s`.
    ///
    /// # Errors
    /// [`CryptoError::KeyUnavailable`] if signing fails inside the library.
    pub fn proof(
        &self,
        rng: &mut dyn CryptoRng,
        method: &str,
        uri: &str,
        nonce: Option<&str>,
        now_s: u64,
    ) -> Result<String, CryptoError> {
        build_with_nonce(rng, &self.key, &Request { method, uri, token: &self.token }, nonce, now_s)
    }

    /// Encodes three lines: the format, the token, and the private key in base64url.
    pub fn to_file(&self) -> Secret {
        let key = Zeroizing::new(BASE64URL.encode(self.key.scalar().expose()));
        Secret::new([FIRST_LINE, &self.token, &key, ""].join("\n").into_bytes())
    }

    /// Reads a file of [`Login::to_file`]; `None` if it is another one.
    pub fn from_file(file: &Secret) -> Option<Self> {
        let mut lines = str::from_utf8(file.expose())
            .ok()?
            .strip_prefix(FIRST_LINE)?
            .strip_prefix('\n')?
            .lines();
        let (token, key) = (lines.next()?, Secret::new(BASE64URL.decode(lines.next()?).ok()?));
        let key = SoftwareKey::from_bytes(Secret32::from_slice(key.expose())?).ok()?;
        Some(Self { key, token: token.to_owned().into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_file_is_read_and_written_as_frozen() {
        let frozen = b"holdfast login 1\ntoken\nAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE\n";
        let login = Login::from_file(&Secret::new(frozen.to_vec())).unwrap();
        assert_eq!((login.token.as_str(), login.to_file().expose()), ("token", &frozen[..]));
        assert!(Login::from_file(&Secret::new(frozen[..frozen.len() - 2].to_vec())).is_none());
    }
}
