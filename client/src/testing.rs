//! A cluster in memory, for unit tests that need no server.
//!
//! ```
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = holdfast_client::testing::Cluster::new();
//! let records = cluster.wallet().await?.key_value();
//! cluster.lose_responses(1);
//! records.put_if("ticket", "unused", None).await?;
//! assert!(records.get("ticket").await?.is_some());
//! # Ok(()) }
//! ```
//!
//! It replaces only the network and the nodes, so the client encrypts, signs and verifies as always. It checks commits
//! with the rules and default quotas of a node, and serves wallets, watches, pairing, revocation, recovery by code and
//! erasure. Registration is open, and no session or invitation expires. Calls for recovery passphrases, accounts,
//! status lists and the audit log fail with the code `unimplemented`.

use std::fmt;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::{Mutex, MutexGuard};
use proto::v1;
use tonic::{Status, body::Body};

use crate::client::Client;
use crate::endpoint::Endpoint;
use crate::error::Result;
use crate::keys::Protection;
use crate::place::Storage;
use crate::transport::Transport;
use crate::wallet::{CreateOptions, SharedWallet};

pub(crate) mod call;
mod commits;
pub(crate) mod state;
pub(crate) mod wallet_state;

use call::{Answer, Call, answer, answer_stream, lost, refuse, unreachable};
use state::{LEADER, State};

/// A cluster in the memory of this process. Clones share their wallets.
#[derive(Clone, Default)]
pub struct Cluster(Arc<Mutex<State>>);

impl Cluster {
    /// Returns a cluster without wallets.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a new client. Its deadlines follow Tokio's clock, so pausing that shortens the tests of outages.
    pub fn client(&self) -> Client {
        let builder = Client::builder().endpoint(LEADER).transport(Arc::new(self.clone()));
        builder.build().expect("the endpoint is valid")
    }

    /// Creates a wallet in memory, whose keys have [`Protection::FileMode`].
    pub async fn wallet(&self) -> Result<SharedWallet> {
        let options = CreateOptions::new("test", Protection::FileMode);
        self.client().new_wallet(Storage::Memory, options).await?.create().await
    }

    /// Begins or ends an outage, in which no request arrives and all watches are offline.
    pub fn set_reachable(&self, is_reachable: bool) {
        self.state().set_reachable(is_reachable);
    }

    /// Executes the next `count` pushes, but loses their responses. A retry counts as a push.
    pub fn lose_responses(&self, count: usize) {
        self.state().responses_to_lose = count;
    }

    /// Begins an outage in the middle of the next commit, which the cluster stores or not. The outcome of its call is
    /// unknown if the outage lasts until the deadline.
    pub fn interrupt_next_commit(&self, is_stored: bool) {
        self.state().interruption = Some(is_stored);
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(crate) fn serve(&self, call: &Call) -> Answer {
        let mut state = self.state();
        if state.is_unreachable {
            return Err(unreachable());
        }
        let mut response = match call.method() {
            "Wallets/Create" | "Wallets/Push" => {
                let (commit, may_create) = (call.commit()?, call.method() == "Wallets/Create");
                if let Some(is_stored) = state.interruption.take() {
                    let _unanswered = is_stored.then(|| state.push(&commit, may_create));
                    state.set_reachable(false);
                    return Err(lost());
                }
                let reply = state.push(&commit, may_create);
                if state.responses_to_lose > 0 {
                    state.responses_to_lose -= 1;
                    return Err(lost());
                }
                answer(reply?)
            }
            "Healing/Heal" => {
                let commit = call.message::<v1::HealRequest>()?.commit.unwrap_or_default();
                answer(
                    state
                        .push(&types::Commit::try_from(&commit).map_err(call::malformed)?, true)?,
                )
            }
            "Wallets/Pull" => {
                let reader = state.authenticate(call)?;
                let frames = state.pull(reader, &call.message()?)?;
                answer_stream(stream::iter(frames).map(Ok))
            }
            "Wallets/Watch" => self.watch(&state, call)?,
            "Devices/Links" => {
                let v1::LinksRequest { from, .. } = call.message()?;
                let links = state.wallet_of(state.authenticate(call)?)?.links.iter();
                let links = links.chain(&state.quirks.journal);
                let links = Vec::from_iter(links.skip(from as usize).map(v1::SignedLink::from));
                answer_stream(stream::iter(links).map(Ok))
            }
            "Devices/Challenge" | "Recovery/Challenge" => answer(state.challenge()),
            "Devices/OpenSession" => {
                let v1::OpenSessionRequest { challenge, signature } = call.message()?;
                let request = v1::OpenRequest { challenge, signature, ..Default::default() };
                answer(state.open_sessions(&request)?.swap_remove(0))
            }
            "Recovery/Open" => {
                answer(v1::OpenReply { sessions: state.open_sessions(&call.message()?)? })
            }
            "Approvals/Open" => {
                state.wallet_of(state.authenticate(call)?)?;
                let v1::OpenMailboxRequest { mailbox, message, .. } = call.message()?;
                answer(state.deliver(v1::SendRequest { mailbox, number: 0, message })?)
            }
            "Approvals/Send" => answer(state.deliver(call.message()?)?),
            "Approvals/Receive" => answer(state.receive(&call.message()?)),
            method => {
                let problem = format!("the cluster in memory lacks {method}; use `holdfast dev`");
                return Err(refuse("unimplemented", problem));
            }
        };
        response.headers_mut().extend(state.date());
        Ok(response)
    }

    /// Answers with a pull at once, and with another one for each later head.
    fn watch(&self, state: &State, call: &Call) -> Answer {
        let reader = state.authenticate(call)?;
        state.wallet_of(reader)?;
        let held: v1::PullRequest = call.message()?;
        let start = (self.clone(), state.changes.subscribe(), held, true);
        let pulls = stream::try_unfold(
            start,
            move |(cluster, mut changes, mut held, is_first)| async move {
                loop {
                    let news = cluster.state().follow(reader, &mut held, is_first)?;
                    if let Some(frames) = news {
                        let frames = stream::iter(frames).map(Ok::<_, Status>);
                        return Ok::<_, Status>(Some((frames, (cluster, changes, held, false))));
                    }
                    changes.changed().await.map_err(|_| lost())?;
                }
            },
        );
        Ok(answer_stream(pulls.try_flatten()))
    }
}

impl Transport for Cluster {
    fn send(
        &self,
        _: &Endpoint,
        request: http::Request<Body>,
    ) -> BoxFuture<'static, Result<http::Response<Body>, Status>> {
        let cluster = self.clone();
        Box::pin(async move {
            // Concurrent calls then overlap as on a network, also in a test with one thread.
            tokio::task::yield_now().await;
            cluster.serve(&Call::read(request).await?)
        })
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cluster({} wallets)", self.state().wallets.len())
    }
}
