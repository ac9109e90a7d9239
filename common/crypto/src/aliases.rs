//! Former names, for programs that still use them. They say "seal" for encryption, and "approval" for pairing.
//!
//! `export::seal` and `jwe::seal` stand in their modules, because their paths must stay.
#![expect(missing_docs, reason = "each alias calls the item that has the docs")]

use rand::CryptoRng;
use types::{Argon2Cost, Ciphertext, KeyGrant, Member, RecordId, RegisterId, Secret, WalletId};

use crate::pairing::Pairing;
use crate::{
    CryptoError, DataKey, DeviceKeys, EpochKey, FileCipher, KeyringError, LocalKey, MemberKeys,
    OuterPlace, ServerKeyring, WalletKey,
};

pub use crate::{CryptoError as SealError, FileCipher as FileSeal, pairing as approval};

impl Pairing {
    pub fn seal(&self, number: u32, message: &[u8]) -> Vec<u8> {
        self.encrypt(number, message)
    }

    pub fn seal_grant(
        &self,
        rng: &mut dyn CryptoRng,
        to: &Member,
        grant: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        self.encrypt_grant(rng, to, grant)
    }
}

impl DeviceKeys {
    pub fn seal(&self, rng: &mut dyn CryptoRng, passphrase: &Secret, cost: Argon2Cost) -> Vec<u8> {
        self.encrypt(rng, passphrase, cost)
    }
}

impl LocalKey {
    pub fn seal(
        &self,
        rng: &mut dyn CryptoRng,
        wallet: &WalletId,
        id: &RecordId,
        version: u64,
        data: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        self.encrypt(rng, wallet, id, version, data)
    }
}

impl WalletKey {
    pub fn seal_record(
        &self,
        rng: &mut dyn CryptoRng,
        id: &RecordId,
        version: u64,
        data: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        self.encrypt_record(rng, id, version, data)
    }

    pub fn seal_to(&self, rng: &mut dyn CryptoRng, to: &Member) -> Result<KeyGrant, CryptoError> {
        self.grant_to(rng, to)
    }

    pub fn open_seal(
        keys: &dyn MemberKeys,
        wallet: WalletId,
        generation: u32,
        wk_commit: &[u8; 32],
        grant: &KeyGrant,
    ) -> Result<Self, CryptoError> {
        Self::open_grant(keys, wallet, generation, wk_commit, grant)
    }
}

impl DataKey {
    pub fn seal(
        &self,
        rng: &mut dyn CryptoRng,
        wallet: &WalletId,
        place: &OuterPlace<'_>,
        content: &[u8],
    ) -> Ciphertext {
        self.encrypt(rng, wallet, place, content)
    }

    pub fn seal_hashed(
        &self,
        rng: &mut dyn CryptoRng,
        wallet: &WalletId,
        place: &OuterPlace<'_>,
        content: &[u8],
        content_hash: &[u8; 32],
    ) -> Ciphertext {
        self.encrypt_hashed(rng, wallet, place, content, content_hash)
    }

    pub fn seal_activity(
        &self,
        rng: &mut dyn CryptoRng,
        seq: u64,
        content: &[u8],
    ) -> (Ciphertext, [u8; 16]) {
        self.encrypt_activity(rng, seq, content)
    }
}

impl EpochKey {
    pub fn to_sealed_file(
        &self,
        rng: &mut dyn CryptoRng,
        passphrase: &Secret,
        cost: Argon2Cost,
    ) -> Vec<u8> {
        self.to_encrypted_file(rng, passphrase, cost)
    }

    pub fn from_sealed_file(passphrase: &Secret, file: &[u8]) -> Result<Self, CryptoError> {
        Self::from_encrypted_file(passphrase, file)
    }

    pub fn is_sealed_file(file: &[u8]) -> bool {
        Self::is_encrypted_file(file)
    }
}

impl FileCipher {
    pub fn seal(&self, rng: &mut dyn CryptoRng, key: &EpochKey) -> Vec<u8> {
        self.encrypt(rng, key)
    }
}

impl ServerKeyring {
    pub fn seal_register(
        &self,
        rng: &mut dyn CryptoRng,
        id: RegisterId,
        version: u64,
        value: &[u8],
    ) -> Result<Vec<u8>, KeyringError> {
        self.encrypt_register(rng, id, version, value)
    }
}
