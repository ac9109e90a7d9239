//! The keys of this device, their protection, and their file. docs/internals/formats/stored.md has the layouts.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use crypto::{CryptoError, DeviceKeys, LocalKey, MemberKeys, Secret32, StateKey};
use parking_lot::Mutex;
use rand::RngExt;
use sync::random::rng;
use types::{Argon2Cost, Envelope, MemberId, PassphraseFront, Secret};

use crate::error::state::WRONG_PROTECTION;
use crate::error::{ClientError, ProfileError, Refusal, Result, Usage};

mod outside;
mod signer;

pub use outside::{AsyncKeys, OutsideKeys};
pub(crate) use signer::Signer;

/// First lines of a key file. They are part of the stored format.
pub(crate) const PLAIN: &[u8] = b"holdfast device keys, in clear: keep this file to yourself\n";
const BY_PASSPHRASE: &[u8] = b"holdfast device keys, sealed by a passphrase\n";
const BY_KEY: &[u8] = b"holdfast device keys, encrypted with a key\n";
const OUTSIDE: &[u8] = b"holdfast device keys, outside this file\n";

/// How the device's private keys are kept: in a profile, in a store, and in a [`SavedState`](crate::SavedState).
pub enum Protection {
    /// Encrypted with a profile passphrase. Each opening runs Argon2id with 64 MiB.
    Passphrase(Secret),
    /// Unencrypted. In a profile, only the owner of the file can read them.
    FileMode,
    /// Encrypted with 32 random bytes, such as a data key from a KMS. Many wallets can share this key.
    Key(Secret32),
    /// The keys never leave a KMS, an HSM or a keystore. [`Protection::outside`] creates this value.
    Outside(OutsideKeys),
}

impl Protection {
    /// Uses keys whose calls block. The SDK makes them on other threads, and accepts signatures with a high `s`.
    ///
    /// Makes one key agreement, so keep the result for further wallets. Fails with [`ClientError::Keys`].
    pub async fn outside(keys: Arc<dyn MemberKeys>) -> Result<Self> {
        Self::outside_async(Arc::new(outside::Blocking(keys))).await
    }

    /// Like [`Protection::outside`], for keys with asynchronous calls.
    pub async fn outside_async(keys: Arc<dyn AsyncKeys>) -> Result<Self> {
        Ok(Self::Outside(OutsideKeys::new(keys).await?))
    }
}

impl Clone for Protection {
    fn clone(&self) -> Self {
        match self {
            Self::Passphrase(text) => Self::Passphrase(copy(text)),
            Self::FileMode => Self::FileMode,
            Self::Key(key) => Self::Key(Secret32::new(key.expose())),
            Self::Outside(keys) => Self::Outside(keys.clone()),
        }
    }
}

/// Shows the kind only.
impl fmt::Debug for Protection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Passphrase(_) => "Passphrase",
            Self::FileMode => "FileMode",
            Self::Key(_) => "Key",
            Self::Outside(_) => "Outside",
        })
    }
}

/// The opened keys of a device.
pub(crate) struct Keys {
    pub(crate) signer: Signer,
    pub(crate) local: LocalKey,
    pub(crate) file: KeyFile,
}

/// The keys as they are stored.
#[derive(Default)]
pub(crate) struct KeyFile {
    bytes: Mutex<Option<Secret>>,
    /// The keys in clear, for another protection. `None` if they are outside.
    plain: Option<Secret>,
    /// `None` for a member that is no device.
    pub(crate) state_key: Option<StateKey>,
}

impl Keys {
    /// Generates the keys of a new device, unless they come from outside.
    pub(crate) fn generate(protection: &Protection) -> Result<Self> {
        if let Protection::Outside(keys) = protection {
            return Ok(Self::outside(keys, &rng().random()));
        }
        let keys = DeviceKeys::generate(&mut rng());
        let bytes = encode(&keys, protection)?;
        Ok(Self::software(keys, bytes))
    }

    /// Generates the keys of a reader, with [`Protection::FileMode`].
    pub(crate) fn generate_reader() -> Result<Self> {
        let keys = DeviceKeys::generate_reader(&mut rng());
        let bytes = encode(&keys, &Protection::FileMode)?;
        Ok(Self::software(keys, bytes))
    }

    /// Opens a key file. `path` names it in errors.
    pub(crate) fn open(file: &[u8], protection: &Protection, path: &Path) -> Result<Self> {
        let damaged = || {
            let problem = "is not a device key file";
            ClientError::from(ProfileError::Damaged { path: path.to_owned(), problem })
        };
        let mut kinds = [PLAIN, BY_PASSPHRASE, BY_KEY, OUTSIDE].into_iter();
        let kind = kinds.find(|kind| file.starts_with(kind)).ok_or_else(damaged)?;
        let content = &file[kind.len()..];
        let device = |envelope: &[u8]| match Envelope::parse(envelope) {
            Ok(envelope) => Ok(MemberId::from_bytes(*envelope.header.id.as_bytes())),
            Err(_) => Err(damaged()),
        };
        let keys = match (kind, protection) {
            (PLAIN, Protection::FileMode | Protection::Passphrase(_)) => {
                DeviceKeys::from_plain(&Secret::new(content.to_vec())).map_err(|_| damaged())?
            }
            (BY_PASSPHRASE, Protection::FileMode) => {
                return Err(ProfileError::PassphraseNeeded.into());
            }
            (BY_PASSPHRASE, Protection::Passphrase(passphrase)) => {
                let (_, envelope) = PassphraseFront::split(content).map_err(|_| damaged())?;
                let opened = DeviceKeys::open(passphrase, &device(envelope)?, content);
                opened.map_err(|error| match error {
                    CryptoError::DoesNotOpen => Refusal::WrongPassphrase.into(),
                    _ => damaged(),
                })?
            }
            (BY_KEY, Protection::Key(key)) => {
                let opened = DeviceKeys::open_with_key(key, &device(content)?, content);
                opened.map_err(|_| WRONG_PROTECTION)?
            }
            (OUTSIDE, Protection::Outside(keys)) => {
                let salt = content.strip_prefix(keys.id().as_bytes()).ok_or(WRONG_PROTECTION)?;
                return Ok(Self::outside(keys, salt.try_into().map_err(|_| damaged())?));
            }
            _ => return Err(WRONG_PROTECTION.into()),
        };
        Ok(Self::software(keys, Secret::new(file.to_vec())))
    }

    fn software(keys: DeviceKeys, bytes: Secret) -> Self {
        let state_key = Some(StateKey::of(&keys.local));
        let file = KeyFile { bytes: Some(bytes).into(), plain: Some(keys.to_plain()), state_key };
        Self { signer: keys.member.into(), local: keys.local, file }
    }

    fn outside(keys: &OutsideKeys, salt: &[u8; 32]) -> Self {
        let bytes = Secret::new([OUTSIDE, keys.id().as_bytes(), salt].concat());
        let local = keys.local_key(salt);
        let file = KeyFile {
            bytes: Some(bytes).into(),
            plain: None,
            state_key: Some(StateKey::of(&local)),
        };
        Self { signer: Signer::outside(keys.clone()), local, file }
    }
}

impl KeyFile {
    pub(crate) fn bytes(&self) -> Secret {
        self.bytes.lock().as_ref().map_or_else(|| Secret::new(Vec::new()), copy)
    }

    /// Replaces the bytes by others with the same keys.
    pub(crate) fn replace(&self, bytes: Secret) {
        *self.bytes.lock() = Some(bytes);
    }

    pub(crate) fn is_plain(&self) -> bool {
        self.bytes().expose().starts_with(PLAIN)
    }

    /// Encodes the same keys with another protection.
    pub(crate) fn encode(&self, protection: &Protection) -> Result<Secret> {
        encode(&DeviceKeys::from_plain(self.plain.as_ref().ok_or(OTHER_DEVICE)?)?, protection)
    }
}

const OTHER_DEVICE: Usage = Usage::Invalid(
    "keys cannot move into or out of a keystore: add a device with the new keys, and revoke this one",
);

fn encode(keys: &DeviceKeys, protection: &Protection) -> Result<Secret> {
    Ok(Secret::new(match protection {
        Protection::FileMode => [PLAIN, keys.to_plain().expose()].concat(),
        Protection::Passphrase(passphrase) => {
            [BY_PASSPHRASE, &keys.encrypt(&mut rng(), passphrase, Argon2Cost::FLOOR)].concat()
        }
        Protection::Key(key) => [BY_KEY, &keys.encrypt_with_key(&mut rng(), key)].concat(),
        Protection::Outside(_) => return Err(OTHER_DEVICE.into()),
    }))
}

fn copy(secret: &Secret) -> Secret {
    Secret::new(secret.expose().to_vec())
}
