//! Keys of credentials and of DPoP: in software, or in the hardware of the app, which also attests them.

use crypto::es256::SoftwareKey;
use crypto::jws::{self, Segments};
use crypto::{CryptoError, Secret32};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sync::random::rng;
use types::PublicKey;
use types::text::printable;
use zeroize::Zeroizing;

use super::error::{HolderError, Result};

/// Supplies the attestations of the app's wallet provider, and signs with the attested keys. All keys are P-256.
pub trait Attester: Send + Sync {
    /// Returns a wallet attestation for an authorization server that accepts them: a JWT of the type
    /// `oauth-client-attestation+jwt`, with the client id in `sub` and a key in `cnf.jwk`. With `None`, the wallet
    /// goes on without one.
    ///
    /// Servers bind refresh tokens to that key. So use the same key for the same server, and another for each server.
    fn attest_wallet(
        &self,
        authorization_server: &str,
    ) -> BoxFuture<'static, Result<Option<String>, String>>;

    /// Creates new keys, and returns a JWT of the type `key-attestation+jwt` with them in `attested_keys`.
    fn attest_keys(&self, request: KeyRequest) -> BoxFuture<'static, Result<String, String>>;

    /// Signs with ES256 and a key of one of those attestations. The signature is DER or `r ‖ s`.
    fn sign(&self, key: &PublicKey, message: &[u8]) -> BoxFuture<'static, Result<Vec<u8>, String>>;
}

/// An issuer's demand for attested keys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyRequest {
    /// The identifier of the issuer.
    pub issuer: String,
    /// The most keys that the attestation may have. Each key gets one copy of the credential.
    pub count: usize,
    /// The issuer's nonce, for the claim `nonce`.
    pub nonce: Option<String>,
    /// The accepted values of `key_storage`, such as `iso_18045_high`. Empty if the issuer accepts any.
    pub key_storage: Vec<String>,
    /// The accepted values of `user_authentication`. Empty if the issuer accepts any.
    pub user_authentication: Vec<String>,
}

/// A secret text, wiped on drop.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(super) struct Token(Zeroizing<String>);

impl Token {
    /// 256 random bits in base64url.
    pub(super) fn random() -> Self {
        jws::encode(Secret32::random(&mut rng()).expose()).into()
    }

    /// `None` unless the value is a string that is not empty.
    pub(super) fn of(value: &Value) -> Option<Self> {
        value.as_str().filter(|text| !text.is_empty()).map(|text| text.to_owned().into())
    }

    pub(super) fn expose(&self) -> &str {
        &self.0
    }
}

impl From<String> for Token {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl From<Token> for String {
    fn from(token: Token) -> Self {
        token.expose().to_owned()
    }
}

/// A key pair, or the public half of a key that the attester holds.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Key {
    public: PublicKey,
    /// The scalar in base64url.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    private: Option<Token>,
}

impl Key {
    pub(crate) fn generate() -> Self {
        loop {
            let private = Token::random();
            // One in 2^32 draws is not below the order of the group.
            if let Ok(key) = software_key(&private) {
                return Self { public: *key.public(), private: Some(private) };
            }
        }
    }

    /// A key that an attestation names.
    pub(super) fn attested(jwk: &Value) -> Result<Self> {
        let public = crypto::jwk::decode(jwk);
        public
            .map(Self::of_app)
            .ok_or_else(|| attester_failed("an attested key is no JWK of P-256"))
    }

    pub(crate) fn of_app(public: PublicKey) -> Self {
        Self { public, private: None }
    }

    /// Reads the file of an imported holder key.
    pub(crate) fn of_jwk(file: &[u8]) -> Option<Self> {
        #[derive(Deserialize)]
        struct Jwk {
            d: Token,
        }
        let text = Zeroizing::new(
            credentials::text::unwrap(&credentials::text::decode(file)?).to_string(),
        );
        let Jwk { d } = serde_json::from_str(&text).ok()?;
        Some(Self { public: *software_key(&d).ok()?.public(), private: Some(d) })
    }

    pub(crate) fn public(&self) -> &PublicKey {
        &self.public
    }

    /// Whether only the attester of one device can sign with it.
    pub(crate) fn is_attested(&self) -> bool {
        self.private.is_none()
    }

    /// Fails for an attested key.
    pub(super) fn software(&self) -> Result<SoftwareKey, CryptoError> {
        software_key(self.private.as_ref().ok_or(BAD_KEY)?)
    }
}

const BAD_KEY: CryptoError = CryptoError::BadKey("the stored key of a credential");

fn software_key(private: &Token) -> Result<SoftwareKey, CryptoError> {
    let scalar = Zeroizing::new(jws::decode(private.expose()).or(Err(BAD_KEY))?);
    SoftwareKey::from_bytes(Secret32::from_slice(&scalar).ok_or(BAD_KEY)?)
}

pub(super) fn attester_failed(reason: impl AsRef<str>) -> HolderError {
    HolderError::Attester(printable(reason.as_ref()))
}

/// The claims of an attestation. Its recipient checks the signature.
pub(super) fn attested_claims(jwt: &str) -> Result<Value> {
    let claims =
        Segments::split(jwt.as_bytes()).ok().and_then(|jwt| jws::json(jwt.payload).ok()?);
    claims.ok_or_else(|| attester_failed("its attestation is no JWT"))
}
