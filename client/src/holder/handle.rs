//! The handle through which apps use credentials, and the news that it reports.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use credentials::status::Check;
use tokio::sync::oneshot;
use tracing::Instrument;

use crate::openid::{Agent, Attester, HolderError, Http, check_link};
use crate::wallet::CredentialStore;
use crate::wallet::Survey;
use crate::{ClientError, SharedWallet, TransactionError, runtime};

pub(super) type Result<T> = std::result::Result<T, HolderError>;

/// Settings of a [`Holder`].
#[derive(Clone)]
pub struct HolderOptions {
    /// Reaches issuers, verifiers and the edge. WebAssembly has no default.
    pub http: Option<Arc<dyn Http>>,
    /// Supplies wallet attestations and attested keys, for issuers that demand them.
    pub attester: Option<Arc<dyn Attester>>,
    /// URL of a verifier that serves status lists. Without one, the device asks each issuer at the `ttl` of its list.
    pub edge: Option<String>,
    /// Automatic updates wait a random time, from a fifth of this to all of it, before work that is not urgent. The
    /// cluster and the issuer then do not learn when a presentation took place. Five minutes by default.
    pub delay: Duration,
}

impl Default for HolderOptions {
    fn default() -> Self {
        Self { http: None, attester: None, edge: None, delay: Duration::from_secs(300) }
    }
}

/// News about a received credential.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "`name` is the record's, and the variants describe the rest")]
pub enum Update {
    /// The issuer has suspended, resumed, changed or revoked the credential.
    Status { name: String, check: Check },
    /// This device or another has got new copies. They differ from the old ones in these claims.
    Renewed { name: String, changed_claims: Vec<String> },
    /// The issuer will deliver the copies later, or they are not valid yet.
    Deferred { name: String },
    /// Another device, or another attempt of this one, renews the credential.
    Busy { name: String },
    /// The old copies stay, and only [`Holder::offer_again`] or a new offer brings new ones.
    NeedsLogin { name: String, reason: String },
    /// A renewal or a status check has failed. Nothing is lost, and a later attempt may succeed.
    Failed { name: String, reason: String },
}

/// Receives, renews and presents the credentials of one wallet. Clones are cheap.
#[derive(Clone)]
pub struct Holder {
    pub(super) wallet: SharedWallet,
    pub(super) agent: Agent,
    pub(super) edge: Option<String>,
    pub(super) delay: Duration,
}

impl fmt::Debug for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Holder({})", self.wallet.id())
    }
}

impl SharedWallet {
    /// Returns the handle for credentials. Fails if the edge's URL is neither https nor on this machine.
    pub fn holder(&self, options: HolderOptions) -> Result<Holder> {
        let HolderOptions { http, attester, edge, delay } = options;
        if edge
            .as_ref()
            .is_some_and(|edge| check_link(edge, edge).is_err() || edge.contains(['?', '#']))
        {
            let rule = "the edge must be an https:// URL without a query, or http:// with a loopback address";
            return Err(HolderError::Usage(rule.into()));
        }
        let edge = edge.map(|edge| edge.trim_end_matches('/').to_owned());
        Ok(Holder { wallet: self.clone(), agent: Agent::new(http, attester)?, edge, delay })
    }
}

impl Holder {
    /// Runs an offline call when the directory is free, and waits until its changes are stored.
    pub(super) async fn locally<T>(
        &self,
        call: impl FnOnce(CredentialStore<'_>) -> Result<T>,
    ) -> Result<T> {
        self.wallet.edit(|core| call(core.credentials())).await
    }

    /// Commits a step once, also if the leader fails meanwhile.
    pub(super) async fn transact<T>(
        &self,
        step: impl Fn(CredentialStore<'_>) -> Result<T>,
    ) -> Result<T> {
        let ended = self
            .wallet
            .try_update(|transaction| {
                transaction.overlay(|records| step(CredentialStore::of(records)))
            })
            .await;
        ended.map_err(|error| match error {
            TransactionError::Aborted(error) => error,
            TransactionError::Failed(error) => error.into(),
            TransactionError::Unknown(doubt) => {
                ClientError::from(<TransactionError>::Unknown(doubt)).into()
            }
        })
    }

    /// Runs the last step before a code or token is spent. Fails unless the disk then has room for the issuer's answer.
    pub(super) async fn with_room<T>(
        &self,
        bytes: usize,
        step: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        self.locally(|wallet| Ok(wallet.reserve_room(bytes)?)).await?;
        let result = step.await;
        let freed = self.locally(|wallet| Ok(wallet.reserve_room(0)?)).await;
        result.and_then(|value| freed.map(|()| value))
    }

    pub(super) async fn survey(&self) -> Result<Survey> {
        self.locally(|wallet| {
            wallet.separate_batches()?;
            let mut survey = wallet.survey()?;
            survey.kept_tokens = wallet.find_kept_tokens(&survey)?;
            Ok(survey)
        })
        .await
    }

    /// Sends the changes of these records. The user's other changes keep waiting for a push.
    pub(super) async fn push(&self, mut names: Vec<String>) -> Result<()> {
        // One of these may have been a conflict of such a record, and the cluster must not lose it.
        let held = self.survey().await?.held.into_iter();
        names.extend(held.filter(|held| held.is_shared && held.is_new).map(|held| held.name));
        Ok(self.wallet.push_only(names).await?)
    }
}

/// Runs work to its end even if the caller stops waiting, because an issuer does not repeat its answers.
pub(super) async fn detached<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    let (sender, receiver) = oneshot::channel();
    runtime::spawn(async move { drop(sender.send(work.await)) }.in_current_span());
    receiver.await.unwrap_or_else(|_| Err(HolderError::Usage("the runtime has stopped".into())))
}
