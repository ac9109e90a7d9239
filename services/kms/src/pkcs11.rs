//! The provider with a hardware security module, through PKCS#11.
//!
//! Each epoch is an AES-256 key that the token generates and never reveals. A wrapped key is `IV ‖ ciphertext 32 ‖ tag
//! 16` of `CKM_AES_GCM`, with the wallet id as associated data. Tokens differ in who makes the IV ([`IvSource`]), so
//! the first wrap tries each way.
//!
//! Calls block, and cannot be cancelled. So each runs on a thread of its own, which holds one permit of the session
//! pool, and the caller stops waiting after the timeout. A call that fails is repeated in a new session with a new
//! login, and then once more after the library was initialized again, which finds a token that has returned.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use crypto::Secret32;
use cryptoki::mechanism::{Mechanism, aead::GcmParams};
use cryptoki::object::{Attribute, KeyType, ObjectClass};
use parking_lot::Mutex;
use rand::RngExt;
use tokio::sync::{Semaphore, oneshot};
use types::{Secret, WalletId};

use crate::provider::Result;
use crate::{KeyName, KeyProvider, ProviderError};

mod module;

use module::{Call, Module, Token};

const IV_LEN: usize = 12;
const TAG_BITS: u64 = 128;
/// Ciphertext and tag of a key.
const ENCRYPTED_LEN: usize = 48;

/// The ways in which tokens get the IV of an encryption.
#[derive(Clone, Copy)]
enum IvSource {
    /// The node makes it. Some tokens replace it by their own.
    Node,
    /// The token writes it into a buffer of zeros, as AWS CloudHSM does.
    Buffer,
    /// The token takes none, and appends its own to the ciphertext, as Luna does in FIPS mode.
    Appended,
}

impl IvSource {
    fn encrypt(
        self,
        call: &mut Call<'_>,
        wallet: &WalletId,
        plain: &Secret32,
    ) -> Result<Vec<u8>, String> {
        let (key, mut iv) = (
            call.key()?,
            match self {
                Self::Node => crate::rng().random::<[u8; IV_LEN]>().to_vec(),
                Self::Buffer => vec![0; IV_LEN],
                Self::Appended => Vec::new(),
            },
        );
        let output = call.step("C_Encrypt", |session| {
            session.encrypt(&gcm(&mut iv, wallet)?, key, plain.expose())
        })?;
        let (encrypted, appended) =
            output.split_at_checked(ENCRYPTED_LEN).ok_or("the ciphertext is too short")?;
        let iv = if appended.is_empty() { &iv } else { appended };
        // Two keys under one IV would reveal each other.
        if iv.len() < IV_LEN || iv.iter().all(|byte| *byte == 0) {
            return Err("the token takes no IV from the node, and makes none of its own".into());
        }
        Ok([iv, encrypted].concat())
    }
}

/// Where a token is, and how it is used.
#[derive(Clone, Debug)]
pub struct Pkcs11Settings {
    /// The vendor's library.
    pub module: PathBuf,
    /// Label of the token.
    pub token: String,
    /// File with the PIN of its user.
    pub pin_file: PathBuf,
    /// Most sessions at once.
    pub sessions: usize,
    /// Longest wait for a session and the call together.
    pub timeout: Duration,
}

/// One token.
pub struct Pkcs11 {
    module: Arc<Module>,
    token: Arc<Token>,
    sessions: Arc<Semaphore>,
    /// The way that has worked.
    iv_source: Arc<OnceLock<IvSource>>,
}

impl Pkcs11 {
    /// Loads the library. The token may be missing yet.
    ///
    /// # Errors
    /// The file is no PKCS#11 library.
    pub fn new(settings: Pkcs11Settings) -> Result<Self, String> {
        let (module, sessions) =
            (Module::load(&settings.module)?, Arc::new(Semaphore::new(settings.sessions)));
        Ok(Self {
            module,
            token: Arc::new(Token::new(settings)),
            sessions,
            iv_source: Arc::default(),
        })
    }

    async fn run<T: Send + 'static>(
        &self,
        name: &KeyName,
        work: impl Fn(&mut Call<'_>) -> Result<T, String> + Send + 'static,
    ) -> Result<T> {
        let (step, timeout) =
            (Arc::new(Mutex::new("the wait for a session")), self.token.settings.timeout);
        let (module, token, label, shown) =
            (self.module.clone(), self.token.clone(), name.label.clone(), step.clone());
        let done = tokio::time::timeout(timeout, async {
            let (permit, (sender, result)) =
                (self.sessions.clone().acquire_owned().await, oneshot::channel());
            let thread = std::thread::Builder::new().name("pkcs11".into()).spawn(move || {
                let result = module.run(&token, &label, &shown, work);
                drop(permit);
                let _ = sender.send(result);
            });
            thread.map_err(|error| error.to_string())?;
            result.await.map_err(|_| "its thread has ended".to_owned())?
        });
        done.await
            .unwrap_or_else(|_| Err(format!("no answer within {} ms", timeout.as_millis())))
            .map_err(|problem| {
                let (token, slot) = (
                    &self.token.settings.token,
                    self.token.slot.lock().map_or("unknown".into(), |slot| slot.to_string()),
                );
                ProviderError::Failed(format!(
                    "{} failed at token {token:?}, slot {slot}, key label {:?}: {problem}",
                    step.lock(),
                    name.label
                ))
            })
    }
}

fn gcm<'a>(iv: &'a mut [u8], wallet: &'a WalletId) -> cryptoki::error::Result<Mechanism<'a>> {
    GcmParams::new(iv, wallet.as_bytes(), TAG_BITS.into()).map(Mechanism::AesGcm)
}

#[async_trait]
impl KeyProvider for Pkcs11 {
    async fn create(&self, name: &KeyName) -> Result<()> {
        let template = [
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::KeyType(KeyType::AES),
            Attribute::ValueLen(32.into()),
            Attribute::Label(name.label.clone().into_bytes()),
            Attribute::Token(true),
            Attribute::Private(true),
            Attribute::Sensitive(true),
            Attribute::Extractable(false),
            Attribute::Encrypt(true),
            Attribute::Decrypt(true),
            Attribute::Wrap(false),
            Attribute::Unwrap(false),
        ];
        self.run(name, move |call| match call.find()? {
            // The answer to an earlier attempt was lost.
            Some(_) => Ok(()),
            None => call
                .step("C_GenerateKey", |session| {
                    session.generate_key(&Mechanism::AesKeyGen, &template)
                })
                .map(drop),
        })
        .await
    }

    async fn wrap(&self, name: &KeyName, wallet: WalletId, key: &Secret32) -> Result<Vec<u8>> {
        let (plain, known) = (Secret32::new(key.expose()), self.iv_source.clone());
        self.run(name, move |call| {
            if let Some(source) = known.get() {
                return source.encrypt(call, &wallet, &plain);
            }
            let mut failures = Vec::new();
            for source in [IvSource::Node, IvSource::Buffer, IvSource::Appended] {
                match source.encrypt(call, &wallet, &plain) {
                    Ok(wrapped) => {
                        known.get_or_init(|| source);
                        return Ok(wrapped);
                    }
                    Err(failure) => failures.push(failure),
                }
            }
            failures.dedup();
            Err(failures.join("; "))
        })
        .await
    }

    async fn unwrap(&self, name: &KeyName, wallet: WalletId, wrapped: &[u8]) -> Result<Secret32> {
        let (iv, &encrypted) =
            wrapped.split_last_chunk::<ENCRYPTED_LEN>().ok_or(ProviderError::DoesNotOpen)?;
        if iv.len() < IV_LEN {
            return Err(ProviderError::DoesNotOpen);
        }
        let iv = iv.to_vec();
        let plain = self.run(name, move |call| {
            let (key, mut iv) = (call.key()?, iv.clone());
            call.step("C_Decrypt", |session| {
                session.decrypt(&gcm(&mut iv, &wallet)?, key, &encrypted)
            })
            .map(Secret::new)
        });
        Secret32::from_slice(plain.await?.expose()).ok_or(ProviderError::DoesNotOpen)
    }

    async fn destroy(&self, name: &KeyName) -> Result<()> {
        self.run(name, |call| match call.find()? {
            Some(key) => call.step("C_DestroyObject", |session| session.destroy_object(key)),
            None => Ok(()),
        })
        .await
    }
}
