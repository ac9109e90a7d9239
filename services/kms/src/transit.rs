//! The provider with the transit engine of Vault or OpenBao. Each epoch is a key of its own there.
//!
//! A standby that does not forward requests redirects them to the active server. The node follows it there.

use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use crypto::Secret32;
use net::outbound::{self, Options};
use reqwest::header::HeaderValue;
use reqwest::{Client, Method, StatusCode};
use serde_json::{Value, json};
use types::{Secret, WalletId};

use crate::provider::Result;
use crate::{KeyName, KeyProvider, Lease, ProviderError};

mod token;

use token::Tokens;
pub use token::{Credential, Login};

/// A transit engine.
pub struct Transit {
    server: Server,
    tokens: Tokens,
}

struct Server {
    client: Client,
    /// The URL of the engine.
    url: String,
}

/// A request that has failed.
struct Refusal {
    /// `None` without an answer.
    status: Option<StatusCode>,
    text: String,
}

impl Server {
    /// The URL of a path below `/v1/`.
    fn url_of(&self, path: &str) -> String {
        format!("{}/v1/{path}", self.url.split_once("/v1/").map_or(&*self.url, |(base, _)| base))
    }

    /// Returns the answer, or null for status 404 without a reason: a missing key.
    async fn send(
        &self,
        method: Method,
        url: &str,
        token: Option<&Secret>,
        body: Value,
    ) -> Result<Value, Refusal> {
        let refusal =
            |status, problem: &str| Refusal { status, text: format!("{method} {url}: {problem}") };
        let mut request = self.client.request(method.clone(), url);
        if let Some(token) = token {
            let mut token = HeaderValue::from_bytes(token.expose())
                .map_err(|_| refusal(None, "the token is not one line of text"))?;
            token.set_sensitive(true);
            request = request.header("x-vault-token", token);
        }
        if !body.is_null() {
            request = request.body(body.to_string());
        }
        let answer =
            outbound::send(request).await.map_err(|error| refusal(None, &error.to_string()))?;
        let json: Value =
            serde_json::from_slice(Secret::new(answer.body).expose()).unwrap_or_default();
        let reason = json["errors"][0]
            .as_str()
            .map(|reason| reason.escape_debug().take(200).collect::<String>());
        match (answer.status, reason) {
            (status, _) if status.is_success() => Ok(if json.is_null() { json!({}) } else { json }),
            (StatusCode::NOT_FOUND, None) => Ok(Value::Null),
            (status, reason) => {
                Err(refusal(Some(status), &format!("{status}: {}", reason.unwrap_or_default())))
            }
        }
    }
}

impl Transit {
    /// The engine at a URL such as `https://vault.example:8200/v1/transit`. Does not connect yet.
    ///
    /// # Errors
    /// As [`outbound::client`].
    pub fn new(
        url: &str,
        ca_pem: Option<&[u8]>,
        credential: Credential,
        timeout: Duration,
    ) -> Result<Self, String> {
        let follows = |url: &reqwest::Url| outbound::parse_url(url.as_str()).is_some();
        let client = Options { ca_pem, timeout, proxy: None }.build(follows, |builder| builder)?;
        let server = Server { client, url: url.trim_end_matches('/').to_owned() };
        Ok(Self { server, tokens: Tokens::new(credential) })
    }

    /// Returns the member `data` of the answer, or `None` for a missing key.
    async fn call(&self, method: Method, path: &str, body: Value) -> Result<Option<Value>> {
        let (server, url) = (&self.server, format!("{}/{path}", self.server.url));
        let token = self.tokens.current(server).await.map_err(ProviderError::Failed)?;
        let mut sent = server.send(method.clone(), &url, Some(&token), body.clone()).await;
        if matches!(sent, Err(Refusal { status: Some(StatusCode::FORBIDDEN), .. }))
            && let Some(new) = self.tokens.replace(server, &token).await
        {
            sent =
                server.send(method, &url, Some(&new.map_err(ProviderError::Failed)?), body).await;
        }
        let mut answer = sent.map_err(|refusal| ProviderError::Failed(refusal.text))?;
        Ok((!answer.is_null()).then(|| answer.get_mut("data").map(Value::take).unwrap_or_default()))
    }

    /// Encrypts or decrypts, and returns the text in the member `result`.
    async fn transform(
        &self,
        operation: &str,
        name: &KeyName,
        wallet: WalletId,
        mut body: Value,
        result: &str,
    ) -> Result<Secret> {
        body["associated_data"] = BASE64.encode(wallet).into();
        let path = format!("{operation}/{}", name.label);
        match self
            .call(Method::POST, &path, body)
            .await?
            .and_then(|mut data| data.get_mut(result).map(Value::take))
        {
            Some(Value::String(text)) => Ok(Secret::new(text.into_bytes())),
            _ => Err(ProviderError::Failed(format!(
                "POST {}/{path}: the answer has no {result}",
                self.server.url
            ))),
        }
    }
}

#[async_trait]
impl KeyProvider for Transit {
    async fn create(&self, name: &KeyName) -> Result<()> {
        let body =
            json!({ "type": "aes256-gcm96", "exportable": false, "allow_plaintext_backup": false });
        self.call(Method::POST, &format!("keys/{}", name.label), body).await.map(drop)
    }

    async fn wrap(&self, name: &KeyName, wallet: WalletId, key: &Secret32) -> Result<Vec<u8>> {
        let body = json!({ "plaintext": BASE64.encode(key.expose()) });
        Ok(self.transform("encrypt", name, wallet, body, "ciphertext").await?.into_public())
    }

    async fn unwrap(&self, name: &KeyName, wallet: WalletId, wrapped: &[u8]) -> Result<Secret32> {
        let body = json!({ "ciphertext": String::from_utf8_lossy(wrapped) });
        let text = self.transform("decrypt", name, wallet, body, "plaintext").await?;
        let key = BASE64.decode(text.expose()).map(Secret::new).ok();
        key.and_then(|key| Secret32::from_slice(key.expose())).ok_or(ProviderError::DoesNotOpen)
    }

    async fn destroy(&self, name: &KeyName) -> Result<()> {
        let key = format!("keys/{}", name.label);
        if self.call(Method::GET, &key, Value::Null).await?.is_some() {
            self.call(Method::POST, &format!("{key}/config"), json!({ "deletion_allowed": true }))
                .await?;
            self.call(Method::DELETE, &key, Value::Null).await?;
        }
        Ok(())
    }

    async fn renew(&self) -> Result<()> {
        self.tokens.renew(&self.server).await.map_err(ProviderError::Failed)
    }

    fn lease(&self) -> Option<Lease> {
        self.tokens.lease()
    }
}
