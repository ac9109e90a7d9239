//! Signatures of the files in an archive: backup manifests and segments of the journal stream.
//!
//! `Sig("holdfast/1 archive", bytes)`; the bytes include kind, content and certificates.
//!
//! The caller must check first that the cluster's CA issued the certificate of the key.

use rand::CryptoRng;
use types::PublicKey;
use types::hash::signed_message;

use crate::error::CryptoError;
use crate::es256::{self, Signature, SoftwareKey};
#[cfg(not(target_family = "wasm"))]
use crate::hazmat::MessageHash;

const TAG: &str = "holdfast/1 archive";

/// Signs the part of an archive file that precedes the signature.
///
/// # Errors
/// [`CryptoError::KeyUnavailable`].
pub fn sign(
    rng: &mut dyn CryptoRng,
    key: &SoftwareKey,
    covered: &[u8],
) -> Result<Signature, CryptoError> {
    key.sign(rng, &signed_message(TAG, covered))
}

/// Verifies the signature of an archive file.
///
/// # Errors
/// [`CryptoError::BadSignature`].
pub fn verify(
    public: &PublicKey,
    covered: &[u8],
    signature: &Signature,
) -> Result<(), CryptoError> {
    es256::verify_own(public, &signed_message(TAG, covered), signature)
}

/// Hashes an archive file that arrives in parts, for its name and for its signature.
#[cfg(not(target_family = "wasm"))]
pub struct FileHasher {
    file: MessageHash,
    message: MessageHash,
    /// The bytes before the signature that have not arrived yet.
    missing_bytes: u64,
}

#[cfg(not(target_family = "wasm"))]
impl FileHasher {
    /// Begins a file of this length.
    pub fn new(length: u64) -> Self {
        let mut message = MessageHash::new();
        message.update(&signed_message(TAG, &[]));
        let missing_bytes = length.saturating_sub(size_of::<Signature>() as u64);
        FileHasher { file: MessageHash::new(), message, missing_bytes }
    }

    /// Adds the next part.
    pub fn update(&mut self, part: &[u8]) {
        let covered = self.missing_bytes.min(part.len() as u64);
        self.missing_bytes -= covered;
        self.message.update(&part[..covered as usize]);
        self.file.update(part);
    }

    /// SHA-256 of the file.
    pub fn hash(&self) -> [u8; 32] {
        self.file.hash()
    }

    /// As [`verify`].
    ///
    /// # Errors
    /// [`CryptoError::BadSignature`].
    pub fn verify(&self, public: &PublicKey, signature: &Signature) -> Result<(), CryptoError> {
        let is_valid =
            es256::is_low(signature) && self.message.verify(public.as_bytes(), signature);
        is_valid.then_some(()).ok_or(CryptoError::BadSignature)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;

    use super::*;

    #[test]
    #[cfg(not(target_family = "wasm"))]
    fn a_file_verifies_in_parts_of_any_length() {
        let mut rng = StdRng::seed_from_u64(1);
        let key = SoftwareKey::generate(&mut rng);
        let [signature, other] =
            [b"a manifest", b"other text"].map(|text| sign(&mut rng, &key, text).unwrap());
        let file = [&b"a manifest"[..], &signature].concat();
        for length in 1..=file.len() {
            let mut hasher = FileHasher::new(file.len() as u64);
            file.chunks(length).for_each(|part| hasher.update(part));
            assert_eq!(hasher.hash(), types::hash::sha256([&file[..]]));
            let signatures = [signature, other, es256::other_form(signature)];
            assert_eq!(
                signatures.map(|it| hasher.verify(key.public(), &it).is_ok()),
                [true, false, false]
            );
        }
    }

    #[test]
    fn only_the_bytes_that_were_signed_verify_under_the_key_that_signed_them() {
        let mut rng = StdRng::seed_from_u64(1);
        let (key, other) = (SoftwareKey::generate(&mut rng), SoftwareKey::generate(&mut rng));
        let signature = sign(&mut rng, &key, b"a manifest").unwrap();
        assert_eq!(verify(key.public(), b"a manifest", &signature), Ok(()));
        assert_eq!(verify(key.public(), b"another", &signature), Err(CryptoError::BadSignature));
        assert_eq!(
            verify(other.public(), b"a manifest", &signature),
            Err(CryptoError::BadSignature)
        );
        let bare = key.sign(&mut rng, b"a manifest").unwrap();
        assert_eq!(verify(key.public(), b"a manifest", &bare), Err(CryptoError::BadSignature));
        let high = es256::other_form(signature);
        assert_eq!(verify(key.public(), b"a manifest", &high), Err(CryptoError::BadSignature));
    }
}
