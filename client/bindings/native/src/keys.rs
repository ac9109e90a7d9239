//! How a device's private keys are kept.

use std::sync::Arc;

use client::{AsyncKeys, CryptoError, Member, PublicKey, Secret, Secret32};
use futures::future::BoxFuture;

use crate::callbacks::DeviceKeys;
use crate::error::{CallbackError, Result, SdkError, invalid};
use crate::platform::run;

/// The protection of a device's keys, in its storage and in saved states.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Protection(pub(crate) client::Protection);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Protection {
    /// Unencrypted. In a directory, only the owner of the file can read them.
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn file_mode() -> Self {
        Self(client::Protection::FileMode)
    }

    /// Each opening runs Argon2id with 64 MiB.
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn passphrase(passphrase: String) -> Self {
        Self(client::Protection::Passphrase(Secret::new(passphrase.into())))
    }

    /// Encrypted with 32 random bytes, such as a data key from a KMS.
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub fn key(key: Vec<u8>) -> Result<Self, SdkError> {
        let key = secret(key).ok_or_else(|| invalid("a key has 32 bytes"))?;
        Ok(Self(client::Protection::Key(key)))
    }

    /// The keys stay outside. Takes their public halves. Makes one key agreement, so keep the result.
    #[cfg_attr(not(target_family = "wasm"), uniffi::constructor)]
    pub async fn outside(
        keys: Box<dyn DeviceKeys>,
        signing_key: Vec<u8>,
        encryption_key: Vec<u8>,
    ) -> Result<Protection, SdkError> {
        let [sign, encryption] =
            [signing_key, encryption_key].map(|key| PublicKey::parse(&key).map_err(invalid));
        let member = Member::device(sign?, encryption?).map_err(invalid)?;
        let keys = Arc::new(ForeignKeys { keys, member });
        run(async { Ok(Self(client::Protection::outside_async(keys).await?)) }).await
    }
}

/// Wipes the bytes.
fn secret(bytes: Vec<u8>) -> Option<Secret32> {
    Secret32::from_slice(Secret::new(bytes).expose())
}

struct ForeignKeys {
    keys: Box<dyn DeviceKeys>,
    member: Member,
}

impl AsyncKeys for ForeignKeys {
    fn member(&self) -> Member {
        self.member
    }

    fn sign<'a>(&'a self, message: &'a [u8]) -> BoxFuture<'a, Result<Vec<u8>, CryptoError>> {
        Box::pin(async { self.keys.sign(message.to_vec()).await.map_err(unavailable) })
    }

    fn agree<'a>(&'a self, peer: &'a PublicKey) -> BoxFuture<'a, Result<Secret32, CryptoError>> {
        Box::pin(async {
            let shared = self.keys.agree(peer.as_bytes().to_vec()).await.map_err(unavailable)?;
            secret(shared)
                .ok_or_else(|| CryptoError::KeyUnavailable("`agree` must return 32 bytes".into()))
        })
    }
}

fn unavailable(error: CallbackError) -> CryptoError {
    CryptoError::KeyUnavailable(error.to_string())
}
