//! The cluster in memory for the client's own tests: three nodes that are faulty or hostile on request.

use std::collections::{HashMap, VecDeque};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use proto::v1::{self, error_detail::Retry};
use tokio::sync::OwnedMutexGuard;
use tonic::{Status, body::Body};
use types::{Accepted, Commit, HeadHash, LinkPayload, RecordHeader, WalletId};

use crate::client::{Client, Deadlines};
use crate::endpoint::{Endpoint, NodeIndex};
use crate::testing::Cluster;
use crate::testing::call::{Answer, Call, lost, quota_full};
pub(crate) use crate::testing::call::{detail, refusal};
pub(crate) use crate::testing::wallet_state::{PullContents, WalletState};
use crate::transport::Transport;

const NODES: [&str; 3] = ["https://node1:7000", "https://node2:7000", "https://node3:7000"];

/// Fault of one push.
#[derive(Clone, Debug)]
pub(crate) enum Fault {
    /// The push succeeds, but its response is lost.
    LoseResponse,
    LoseRequest,
    /// The cluster refuses the commit for good, with this error code.
    Refuse(&'static str),
    /// The cluster refuses the commit for this limit and unit, which its message does not name.
    Quota(u64, &'static str),
    /// The node refuses the commit and names the leader.
    NotLeader(NodeIndex),
    /// The call never returns.
    Hang,
}

type Hook = Arc<dyn Fn(&'static str) + Send + Sync>;

/// The faults to come, and the calls so far.
#[derive(Default)]
struct Script {
    faults: VecDeque<Fault>,
    disks_full: bool,
    is_down: bool,
    lacks_a_group: bool,
    proxy_status: Option<u16>,
    hook: Option<Hook>,
    before_pull: Option<Box<dyn Fn() + Send>>,
    pushed: Vec<(NodeIndex, HeadHash)>,
    calls: HashMap<String, usize>,
}

/// The cluster. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Fake {
    cluster: Cluster,
    script: Arc<Mutex<Script>>,
    pull_gate: Arc<tokio::sync::Mutex<()>>,
}

impl Fake {
    /// Creates a client for three nodes.
    pub(crate) fn client(&self) -> Client {
        let [connect, attempt, overall] = [200, 200, 1500].map(Duration::from_millis);
        let builder = Client::builder().endpoints(NODES).transport(Arc::new(self.clone()));
        builder.deadlines(Deadlines { connect, attempt, overall }).build().unwrap()
    }

    /// Replaces the faults of the next pushes.
    pub(crate) fn set_faults(&self, faults: impl IntoIterator<Item = Fault>) {
        self.script.lock().faults = faults.into_iter().collect();
    }

    /// Makes every push fail with this fault until others are set.
    pub(crate) fn fail_always(&self, fault: &Fault) {
        self.set_faults(std::iter::repeat_n(fault.clone(), 1000));
    }

    /// Sets whether the disks are full. The nodes then accept only commits that revoke a member.
    pub(crate) fn fill_disks(&self, full: bool) {
        self.script.lock().disks_full = full;
    }

    /// Makes every later pull fail, as without a network.
    pub(crate) fn go_down(&self) {
        self.script.lock().is_down = true;
        self.end_streams();
    }

    /// Lets a proxy answer all requests with this HTTP status.
    pub(crate) fn intercept(&self, status: Option<u16>) {
        self.script.lock().proxy_status = status;
    }

    /// Breaks the stream of every watch after its first pull, as in a network that blocks streams.
    pub(crate) fn end_streams(&self) {
        let mut state = self.cluster.state();
        state.quirks.ends_streams = true;
        state.changes.send_replace(());
    }

    /// Holds back the responses to pulls, after they are built, until the guard is dropped.
    pub(crate) async fn hold_pulls(&self) -> OwnedMutexGuard<()> {
        self.pull_gate.clone().lock_owned().await
    }

    /// How often a method, such as `Wallets/Pull`, was called.
    pub(crate) fn calls(&self, method: &str) -> usize {
        self.script.lock().calls.get(method).copied().unwrap_or(0)
    }

    /// Modifies the contents of every later pull.
    pub(crate) fn tamper(&self, tamper: impl FnMut(&mut PullContents) + Send + 'static) {
        self.cluster.state().quirks.tamper = Some(Box::new(tamper));
    }

    /// Makes later pulls return the complete list of entries.
    pub(crate) fn send_all_entries(&self) {
        self.cluster.state().quirks.sends_all_entries = true;
    }

    /// Sets the offset of the cluster's clock relative to the client's.
    pub(crate) fn set_clock_offset(&self, offset_s: i64) {
        self.cluster.state().quirks.clock_offset_s = offset_s;
    }

    /// Sets a hook that runs "before" and "after" every push.
    pub(crate) fn hook(&self, hook: impl Fn(&'static str) + Send + Sync + 'static) {
        self.script.lock().hook = Some(Arc::new(hook));
    }

    /// Sets a hook that runs before every pull. It must not change the faults.
    pub(crate) fn before_pulls(&self, hook: impl Fn() + Send + 'static) {
        self.script.lock().before_pull = Some(Box::new(hook));
    }

    fn run_hook(&self, moment: &'static str) {
        let hook = self.script.lock().hook.clone();
        if let Some(hook) = hook {
            hook(moment);
        }
    }

    /// Copies all wallets, so that a test can restore them later.
    pub(crate) fn wallets(&self) -> HashMap<WalletId, WalletState> {
        self.cluster.state().wallets.clone()
    }

    /// Replaces all wallets, which a correct cluster never does.
    pub(crate) fn replace(&self, wallets: HashMap<WalletId, WalletState>) {
        let mut state = self.cluster.state();
        state.wallets = wallets;
        state.changes.send_replace(());
    }

    /// Creates another cluster with the same wallets.
    pub(crate) fn copy(&self) -> Self {
        let fake = Self::default();
        fake.replace(self.wallets());
        fake
    }

    pub(crate) fn wallet(&self, id: &WalletId) -> WalletState {
        self.cluster.state().wallets[id].clone()
    }

    /// Target node and head hash of each push, in the order of arrival.
    pub(crate) fn pushed(&self) -> Vec<(NodeIndex, HeadHash)> {
        self.script.lock().pushed.clone()
    }

    /// Lists these links beyond the head, until a commit covers them.
    pub(crate) fn set_journal(&self, links: &[types::SignedLink]) {
        self.cluster.state().quirks.journal = links.to_vec();
    }

    /// Marks the results of searches by locator as incomplete.
    pub(crate) fn lose_a_group(&self) {
        self.script.lock().lacks_a_group = true;
    }

    /// Pushes a commit without faults and hooks. Returns whether it was accepted.
    pub(crate) fn offer(&self, commit: &Commit) -> bool {
        self.cluster.state().push(commit, false).is_ok()
    }

    /// Applies a commit without validation.
    pub(crate) fn force(&self, commit: &Commit) {
        let mut state = self.cluster.state();
        let id = commit.head.head().wallet;
        let before = state.wallets.remove(&id).unwrap();
        let records = commit.envelopes.iter().map(|envelope| RecordHeader::parse(envelope));
        let records: Vec<_> = records.collect::<Result<_, _>>().unwrap();
        let entries = before.entries.with(records.iter().map(RecordHeader::entry), &commit.removed);
        let (membership, mut history) = (before.membership.clone(), before.history.clone());
        history.append_heads([&commit.head.hash()]);
        let accepted = Accepted { membership, entries, history, records, created: Vec::new() };
        state.wallets.insert(id, WalletState::after(Some(before), commit, accepted));
        state.changes.send_replace(());
    }

    async fn serve(self, node: NodeIndex, request: http::Request<Body>) -> Answer {
        let call = Call::read(request).await?;
        *self.script.lock().calls.entry(call.method().to_owned()).or_default() += 1;
        if let Some(status) = self.script.lock().proxy_status {
            return Ok(http::Response::builder().status(status).body(Body::empty()).unwrap());
        }
        let is_down = self.script.lock().is_down;
        match call.method() {
            "Wallets/Create" | "Wallets/Push" => self.push(node, &call).await,
            "Wallets/Pull" | "Wallets/Watch" if is_down => {
                Err(Status::unavailable("the connection broke"))
            }
            "Wallets/Pull" => {
                if let Some(hook) = &self.script.lock().before_pull {
                    hook();
                }
                let answer = self.cluster.serve(&call);
                drop(self.pull_gate.lock().await);
                answer
            }
            "Recovery/Open" if self.script.lock().lacks_a_group => {
                let mut answer = self.cluster.serve(&call)?;
                answer.headers_mut().insert("holdfast-incomplete", 1.into());
                Ok(answer)
            }
            _ => self.cluster.serve(&call),
        }
    }

    async fn push(&self, node: NodeIndex, call: &Call) -> Answer {
        let commit = call.commit()?;
        let revokes =
            commit.links.iter().any(|link| matches!(link.link().payload, LinkPayload::Revoke(_)));
        if self.script.lock().disks_full && !revokes {
            return Err(refusal(detail("disk_full", Retry::Safe)));
        }
        self.run_hook("before");
        self.script.lock().pushed.push((node, commit.head.hash()));
        let fault = self.script.lock().faults.pop_front();
        match fault {
            None | Some(Fault::LoseResponse) => {
                let answer = self.cluster.serve(call);
                self.run_hook("after");
                if fault.is_none() { answer } else { Err(lost()) }
            }
            Some(Fault::LoseRequest) => Err(lost()),
            Some(Fault::Refuse(code)) => Err(refusal(detail(code, Retry::Never))),
            Some(Fault::Quota(limit, unit)) => Err(quota_full(limit, unit)),
            Some(Fault::NotLeader(node)) => {
                let leader = NODES[node].to_owned();
                Err(refusal(v1::ErrorDetail { leader, ..detail("not_leader", Retry::Safe) }))
            }
            Some(Fault::Hang) => pending().await,
        }
    }
}

impl Transport for Fake {
    fn send(&self, node: &Endpoint, request: http::Request<Body>) -> BoxFuture<'static, Answer> {
        let url = node.to_string();
        let node = NODES.iter().position(|known| *known == url).unwrap_or(0);
        Box::pin(self.clone().serve(node, request))
    }
}
