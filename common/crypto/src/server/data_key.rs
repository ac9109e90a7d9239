//! Data key of a wallet: encrypts the wallet's data on the servers.

use rand::CryptoRng;
use types::hash::tagged_16;
use types::{Ciphertext, EnvelopeHeader, Purpose, RecordId, WalletId};

use crate::error::CryptoError;
use crate::hazmat::NONCE_LEN;
use crate::kdf::derive;
use crate::secret::Secret32;
use crate::{envelope, hazmat};

/// Storage location of an outer envelope. The envelope does not open at another location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OuterPlace<'a> {
    /// Table in the store.
    pub table: u8,
    /// Key within the table and the wallet.
    pub key: &'a [u8],
    /// Version of the content, or 0.
    pub version: u64,
}

/// Random key of one wallet on the servers, wiped on drop.
pub struct DataKey {
    key: Secret32,
    outer: Secret32,
    audit: Secret32,
}

impl DataKey {
    /// Generates the key of a new wallet.
    pub fn generate(rng: &mut dyn CryptoRng) -> Self {
        Self::from_key(Secret32::random(rng))
    }

    /// The data key with these bytes.
    pub fn from_key(key: Secret32) -> Self {
        let (outer, audit) = (derive(&key, &[b"outer"]), derive(&key, &[b"audit"]));
        Self { key, outer, audit }
    }

    /// Its bytes, to be wrapped.
    pub fn key(&self) -> &Secret32 {
        &self.key
    }

    /// Encrypts content for one location, without padding (purpose 3).
    pub fn encrypt(
        &self,
        rng: &mut dyn CryptoRng,
        wallet: &WalletId,
        place: &OuterPlace<'_>,
        content: &[u8],
    ) -> Ciphertext {
        envelope::encrypt(rng, &self.outer, &header(wallet, place), content).into()
    }

    /// As [`DataKey::encrypt`], for content with a known hash, so that it is not hashed again. Any
    /// collision-resistant hash of the whole content will do.
    pub fn encrypt_hashed(
        &self,
        rng: &mut dyn CryptoRng,
        wallet: &WalletId,
        place: &OuterPlace<'_>,
        content: &[u8],
        content_hash: &[u8; 32],
    ) -> Ciphertext {
        let header = header(wallet, place);
        envelope::encrypt_hashed(rng, &self.outer, &header, content, content_hash).into()
    }

    /// Opens data that was encrypted for this wallet and location. The result is public data or ciphertext,
    /// because servers hold no plaintext.
    ///
    /// # Errors
    /// [`CryptoError::Format`] if the bytes are not an envelope, [`CryptoError::DoesNotOpen`] otherwise.
    pub fn open(
        &self,
        wallet: &WalletId,
        place: &OuterPlace<'_>,
        encrypted: &Ciphertext,
    ) -> Result<Vec<u8>, CryptoError> {
        let content = envelope::open(&self.outer, &header(wallet, place), encrypted.as_bytes())?;
        Ok(content.into_public())
    }

    /// Encrypts the description of an action at the head `seq`: `nonce 16 ‖ ciphertext ‖ tag 16`. Also returns the
    /// salt with which its audit leaf hides it.
    pub fn encrypt_activity(
        &self,
        rng: &mut dyn CryptoRng,
        seq: u64,
        content: &[u8],
    ) -> (Ciphertext, [u8; 16]) {
        // The nonce also depends on the content, so a cloned random generator repeats only identical messages.
        let hedged =
            hazmat::hmac(self.audit.expose(), &[&[0], Secret32::random(rng).expose(), content]);
        let nonce = &hedged.expose()[..16];
        let ((key, salt), mut encrypted) =
            (self.activity_keys(nonce, seq), [nonce, content].concat());
        let tag = hazmat::encrypt_gcm(key.expose(), &[0; NONCE_LEN], &[], &mut encrypted[16..]);
        encrypted.extend_from_slice(&tag);
        (encrypted.into(), salt)
    }

    /// Opens the description of an action, and returns it with its salt.
    ///
    /// # Errors
    /// [`CryptoError::DoesNotOpen`].
    pub fn open_activity(
        &self,
        seq: u64,
        encrypted: &Ciphertext,
    ) -> Result<(Vec<u8>, [u8; 16]), CryptoError> {
        let (nonce, rest) =
            encrypted.as_bytes().split_at_checked(16).ok_or(CryptoError::DoesNotOpen)?;
        let (key, salt) = self.activity_keys(nonce, seq);
        let content = hazmat::open_gcm(key.expose(), &[0; NONCE_LEN], &[], rest)
            .ok_or(CryptoError::DoesNotOpen)?;
        Ok((content.into_public(), salt))
    }

    fn activity_keys(&self, nonce: &[u8], seq: u64) -> (Secret32, [u8; 16]) {
        let both = derive::<48>(&self.audit, &[b"activity", nonce, &seq.to_be_bytes()]);
        let (key, salt) = both.expose().split_at(32);
        (Secret32::filled(|out| out.copy_from_slice(key)), std::array::from_fn(|at| salt[at]))
    }

    /// Token for the audit leaf of a request on this wallet. With the data key, the wallet's requests can be
    /// found. Without it, two requests on one wallet look like requests on two wallets.
    ///
    /// `HMAC(KDF(data key, "audit", 32), kind u8 ‖ request id 32)`.
    pub fn audit_token(&self, kind: u8, request: &[u8; 32]) -> [u8; 32] {
        *hazmat::hmac(self.audit.expose(), &[&[kind], request]).expose()
    }
}

fn header(wallet: &WalletId, place: &OuterPlace<'_>) -> EnvelopeHeader {
    let id = tagged_16("holdfast/1 outer", &[&[place.table], place.key]);
    let (id, version) = (RecordId::from_bytes(id), place.version);
    EnvelopeHeader { id, version, ..EnvelopeHeader::new(Purpose::Outer, *wallet) }
}
