//! The holder, which receives, renews and presents the credentials of a wallet.

use std::sync::Arc;
use std::time::Duration;

use client::PublicKey;
use futures::future::BoxFuture;

use crate::callbacks::{Attester, KeyRequest};
use crate::error::{Result, SdkError, of_holder};
use crate::platform;
use crate::wallet::SharedWallet;

/// Speaks to issuers and verifiers for a wallet. Other modules add the methods of their topics.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Holder(pub(crate) client::Holder);

/// Runs a call of [`client::Holder`] on the platform.
macro_rules! holding {
    ($this:expr, |$holder:ident| $call:expr) => {{
        let $holder = $this.0.clone();
        $crate::platform::run(async move { $call.await.map_err($crate::error::of_holder) }).await
    }};
}
pub(crate) use holding;

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct HolderOptions {
    /// The URL of an edge, at which `updates` waits for status lists. Without one, it polls the issuers.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub edge: Option<String>,
    /// The longest random delay of work that is not urgent.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub delay_ms: Option<u32>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Issuers that demand attestations or attested keys need an `attester`.
    pub fn holder(
        &self,
        options: Option<HolderOptions>,
        attester: Option<Box<dyn Attester>>,
    ) -> Result<Holder, SdkError> {
        let attester = attester.map(|it| Arc::new(ForeignAttester(it.into())) as _);
        let mut all =
            client::HolderOptions { http: platform::http(), attester, ..Default::default() };
        if let Some(HolderOptions { edge, delay_ms }) = options {
            all.edge = edge;
            all.delay = delay_ms.map_or(all.delay, |ms| Duration::from_millis(ms.into()));
        }
        self.0.holder(all).map(Holder).map_err(of_holder)
    }
}

struct ForeignAttester(Arc<dyn Attester>);

impl client::Attester for ForeignAttester {
    fn attest_wallet(&self, server: &str) -> BoxFuture<'static, Result<Option<String>, String>> {
        let (attester, server) = (self.0.clone(), server.to_owned());
        Box::pin(async move { attester.attest_wallet(server).await.map_err(|it| it.to_string()) })
    }

    fn attest_keys(
        &self,
        request: client::KeyRequest,
    ) -> BoxFuture<'static, Result<String, String>> {
        let client::KeyRequest { issuer, count, nonce, key_storage, user_authentication, .. } =
            request;
        let request =
            KeyRequest { issuer, count: count as u32, nonce, key_storage, user_authentication };
        let attester = self.0.clone();
        Box::pin(async move { attester.attest_keys(request).await.map_err(|it| it.to_string()) })
    }

    fn sign(&self, key: &PublicKey, message: &[u8]) -> BoxFuture<'static, Result<Vec<u8>, String>> {
        let (attester, key, message) = (self.0.clone(), key.as_bytes().to_vec(), message.to_vec());
        Box::pin(async move { attester.sign(key, message).await.map_err(|it| it.to_string()) })
    }
}
