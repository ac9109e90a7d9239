//! Keys that stay in a KMS, an HSM or a keystore. Each call has a deadline, and each signature is verified.

use std::sync::Arc;
use std::time::Duration;

use crypto::es256::{self, Signature};
use crypto::{CryptoError, LocalKey, MemberKeys, Secret32};
use futures::future::BoxFuture;
use sync::random::rng;
use types::{Member, MemberId, MemberKind, PublicKey};

use crate::runtime;

type Result<T> = std::result::Result<T, CryptoError>;

/// Deadline of the first call, which belongs to no client.
const FIRST_CALL: Duration = Duration::from_secs(30);

/// Like [`MemberKeys`], with asynchronous calls. A device has two different P-256 keys.
///
/// Calls may be slow, and fail with [`CryptoError::KeyUnavailable`]. The SDK signs once for each commit and each session,
/// and agrees once for each generation of the wallet key.
pub trait AsyncKeys: Send + Sync {
    /// The public keys, from [`Member::device`].
    fn member(&self) -> Member;

    /// Signs with ECDSA and SHA-256. Returns DER, or the 64 bytes of `r` and `s`.
    fn sign<'a>(&'a self, message: &'a [u8]) -> BoxFuture<'a, Result<Vec<u8>>>;

    /// ECDH of the encryption key with `peer`, which is a point of P-256. Returns the x coordinate.
    fn agree<'a>(&'a self, peer: &'a PublicKey) -> BoxFuture<'a, Result<Secret32>>;
}

/// Keys whose calls block a thread.
pub(super) struct Blocking(pub(super) Arc<dyn MemberKeys>);

impl Blocking {
    fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&dyn MemberKeys) -> Result<T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        let keys = self.0.clone();
        Box::pin(async move {
            let done = runtime::run_blocking(move || call(&*keys)).await;
            done.ok_or_else(|| unavailable("the call panicked"))?
        })
    }
}

impl AsyncKeys for Blocking {
    fn member(&self) -> Member {
        *self.0.member()
    }

    fn sign<'a>(&'a self, message: &'a [u8]) -> BoxFuture<'a, Result<Vec<u8>>> {
        let message = message.to_vec();
        self.call(move |keys| Ok(keys.sign(&mut rng(), &message)?.to_vec()))
    }

    fn agree<'a>(&'a self, peer: &'a PublicKey) -> BoxFuture<'a, Result<Secret32>> {
        let peer = *peer;
        self.call(move |keys| keys.agree(&peer))
    }
}

/// The keys of [`Protection::Outside`](crate::Protection::Outside). Clones are cheap.
#[derive(Clone)]
pub struct OutsideKeys {
    keys: Arc<dyn AsyncKeys>,
    pub(super) member: Arc<Member>,
    /// The agreement with [`LocalKey::anchor`].
    root: Arc<Secret32>,
}

impl OutsideKeys {
    pub(super) async fn new(keys: Arc<dyn AsyncKeys>) -> Result<Self> {
        let member = keys.member();
        crypto::check_member(&member)?;
        if member.kind() != MemberKind::Device {
            return Err(unavailable("the keys are not those of a device"));
        }
        let root = within(FIRST_CALL, keys.agree(&LocalKey::anchor())).await?;
        Ok(Self { keys, member: member.into(), root: root.into() })
    }

    pub(super) fn id(&self) -> MemberId {
        self.member.id()
    }

    pub(super) fn local_key(&self, salt: &[u8; 32]) -> LocalKey {
        LocalKey::derive(&self.root, salt)
    }

    pub(super) async fn sign(&self, message: &[u8], limit: Duration) -> Result<Signature> {
        let signature = es256::normalize(&within(limit, self.keys.sign(message)).await?);
        let is_valid =
            |found: &Signature| es256::verify_own(self.member.sign(), message, found).is_ok();
        signature.filter(is_valid).ok_or_else(|| {
            unavailable(
                "its signature does not verify: it must be ECDSA with SHA-256, by the signing key",
            )
        })
    }

    pub(super) async fn agree(&self, peer: &PublicKey, limit: Duration) -> Result<Secret32> {
        within(limit, self.keys.agree(peer)).await
    }
}

async fn within<T>(limit: Duration, call: impl Future<Output = Result<T>>) -> Result<T> {
    let late = || unavailable(&format!("no answer within {} s", limit.as_secs()));
    runtime::timeout(limit, call).await.ok_or_else(late)?
}

fn unavailable(why: &str) -> CryptoError {
    CryptoError::KeyUnavailable(why.to_owned())
}
