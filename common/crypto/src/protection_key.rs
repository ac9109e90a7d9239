//! The key with which a back end protects the saved states and recovery codes of its users.

use rand::CryptoRng;

use crate::error::CryptoError;
use crate::hazmat::{NONCE_LEN, encrypt_gcm, hmac, open_gcm};
use crate::recovery::RecoveryCode;
use crate::secret::Secret32;

/// Yields an id and one key for each purpose, by HMAC-SHA256.
pub struct ProtectionKey(Secret32);

impl ProtectionKey {
    /// Takes 32 random bytes.
    pub fn new(key: Secret32) -> Self {
        Self(key)
    }

    /// Names the key, and does not reveal it.
    pub fn id(&self) -> [u8; 8] {
        *self.derive("id").expose().first_chunk().expect("8 is less than 32")
    }

    /// The key that encrypts the device keys in saved states.
    pub fn for_states(&self) -> Secret32 {
        self.derive("saved states")
    }

    /// Returns `ciphertext ‖ tag ‖ nonce` of AES-256-GCM, which opens only for this user.
    pub fn encrypt_code(
        &self,
        rng: &mut dyn CryptoRng,
        user: &str,
        code: &RecoveryCode,
    ) -> Vec<u8> {
        let (mut text, mut nonce) = (code.reveal().as_str().as_bytes().to_vec(), [0; NONCE_LEN]);
        rng.fill_bytes(&mut nonce);
        let tag = encrypt_gcm(self.for_codes().expose(), &nonce, user.as_bytes(), &mut text);
        [&text[..], &tag, &nonce].concat()
    }

    /// Opens the output of [`ProtectionKey::encrypt_code`]. Fails with [`CryptoError::DoesNotOpen`].
    pub fn open_code(&self, user: &str, encrypted: &[u8]) -> Result<RecoveryCode, CryptoError> {
        let open = || {
            let (encrypted, nonce) = encrypted.split_last_chunk()?;
            let text = open_gcm(self.for_codes().expose(), nonce, user.as_bytes(), encrypted)?;
            RecoveryCode::parse(str::from_utf8(text.expose()).ok()?).ok()
        };
        open().ok_or(CryptoError::DoesNotOpen)
    }

    fn for_codes(&self) -> Secret32 {
        self.derive("recovery codes")
    }

    fn derive(&self, purpose: &str) -> Secret32 {
        hmac(self.0.expose(), &[purpose.as_bytes()])
    }
}
