//! The interface of key providers.

use std::any::Any;
use std::time::Duration;

use async_trait::async_trait;
use crypto::Secret32;
use types::WalletId;

pub(crate) type Result<T, E = ProviderError> = std::result::Result<T, E>;

/// Names the key of an epoch at a provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyName {
    /// Number of the epoch.
    pub epoch: u32,
    /// Unique among all clusters that share a provider.
    pub label: String,
}

/// Why a provider did not do its work. The text names no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ProviderError {
    #[error("it is locked; run `holdfast admin unlock`")]
    Locked,
    #[error("the wrapped key does not open: it is damaged, or was wrapped by another key")]
    DoesNotOpen,
    #[error(
        "the key file has another key than the cluster; move it aside, copy that of a node which serves, and restart"
    )]
    OtherKey,
    #[error("{0}")]
    Failed(String),
}

/// The life of the credential with which a node uses a provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Time until it expires, unless it is renewed.
    pub remaining: Duration,
    /// The time that it had when it was new.
    pub full: Duration,
}

/// Holds one key for each epoch, and wraps other keys with it. Every call ends within a bounded time.
#[async_trait]
pub trait KeyProvider: Any + Send + Sync {
    /// Creates the key of an epoch.
    async fn create(&self, name: &KeyName) -> Result<()>;

    /// Wraps a key so that it unwraps for this wallet only.
    async fn wrap(&self, name: &KeyName, wallet: WalletId, key: &Secret32) -> Result<Vec<u8>>;

    /// Reverses [`KeyProvider::wrap`].
    async fn unwrap(&self, name: &KeyName, wallet: WalletId, wrapped: &[u8]) -> Result<Secret32>;

    /// Destroys the key of an epoch, if it exists. A key file also destroys all earlier ones.
    async fn destroy(&self, name: &KeyName) -> Result<()>;

    /// Renews the node's credential, if it expires and that is due.
    async fn renew(&self) -> Result<()> {
        Ok(())
    }

    /// The life of the node's credential, if it has an end.
    fn lease(&self) -> Option<Lease> {
        None
    }
}
