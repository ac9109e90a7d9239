//! In-process cluster for tests: correct by default, faulty or hostile on request. It validates commits with the same
//! rules as a server (`types::accept`, signatures by `crypto`).

use std::collections::{HashMap, VecDeque};
use std::future::{pending, ready};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crypto::dpop;
use futures::{FutureExt, StreamExt, stream};
use prost::Message;
use proto::convert::{status_with_detail, status_with_encoded_detail};
use proto::v1::{self, error_detail::Retry};
use time::{OffsetDateTime, format_description::well_known::Rfc2822};
use tonic::{Code, Request, Response, Status, metadata::AsciiMetadataValue};
use types::{
    Accepted, Challenge, ChallengeUse, Commit, CommitRefused, HeadHash, LinkPayload, MemberId,
    MemberSignature, RecordHeader, Rejection, WalletId, accept,
};

use crate::client::{Client, Deadlines};
use crate::clock;
use crate::endpoint::{Endpoint, NodeIndex};
use crate::methods::{Attempt, Frames, Links, Methods, Read};
use crate::settings::Settings;

mod wallet_state;

pub(crate) use wallet_state::{PullContents, WalletState};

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

type Tamper = Box<dyn FnMut(&mut PullContents) + Send>;
type Hook = Arc<dyn Fn(&'static str) + Send + Sync>;

#[derive(Default)]
struct State {
    wallets: HashMap<WalletId, WalletState>,
    sessions: HashMap<String, (WalletId, MemberId)>,
    faults: VecDeque<Fault>,
    disks_full: bool,
    is_down: bool,
    tamper: Option<Tamper>,
    sends_all_entries: bool,
    pushed: Vec<(NodeIndex, HeadHash)>,
    hook: Option<Hook>,
    clock_offset_s: i64,
}

/// The cluster. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct Fake {
    state: Arc<Mutex<State>>,
}

impl Fake {
    /// Creates a client for three nodes.
    pub(crate) fn client(&self) -> Client {
        let endpoints =
            (1..=3).map(|node| Endpoint::parse(&format!("https://node{node}:7000")).unwrap());
        let [connect, attempt, overall] = [200, 200, 1500].map(Duration::from_millis);
        let deadlines = Deadlines { connect, attempt, overall };
        Client::new(
            Arc::new(self.clone()),
            endpoints.collect(),
            deadlines,
            Settings::default(),
            None,
        )
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the faults of the next pushes.
    pub(crate) fn set_faults(&self, faults: impl IntoIterator<Item = Fault>) {
        self.state().faults = faults.into_iter().collect();
    }

    /// Makes every push fail with this fault until others are set.
    pub(crate) fn fail_always(&self, fault: &Fault) {
        self.set_faults(std::iter::repeat_n(fault.clone(), 1000));
    }

    /// Sets whether the disks are full. The nodes then accept only commits that revoke a member.
    pub(crate) fn fill_disks(&self, full: bool) {
        self.state().disks_full = full;
    }

    /// Makes every later pull fail, as without a network.
    pub(crate) fn go_down(&self) {
        self.state().is_down = true;
    }

    /// Modifies the contents of every later pull.
    pub(crate) fn tamper(&self, tamper: impl FnMut(&mut PullContents) + Send + 'static) {
        self.state().tamper = Some(Box::new(tamper));
    }

    /// Makes later pulls return the complete list of entries.
    pub(crate) fn send_all_entries(&self) {
        self.state().sends_all_entries = true;
    }

    /// Sets the offset of the cluster's clock relative to the client's.
    pub(crate) fn set_clock_offset(&self, offset_s: i64) {
        self.state().clock_offset_s = offset_s;
    }

    /// Sets a hook that runs "before" and "after" every push.
    pub(crate) fn hook(&self, hook: impl Fn(&'static str) + Send + Sync + 'static) {
        self.state().hook = Some(Arc::new(hook));
    }

    fn run_hook(&self, moment: &'static str) {
        let hook = self.state().hook.clone();
        if let Some(hook) = hook {
            hook(moment);
        }
    }

    /// Copies all wallets, so that a test can restore them later.
    pub(crate) fn wallets(&self) -> HashMap<WalletId, WalletState> {
        self.state().wallets.clone()
    }

    /// Replaces all wallets, which a correct cluster never does.
    pub(crate) fn replace(&self, wallets: HashMap<WalletId, WalletState>) {
        self.state().wallets = wallets;
    }

    /// Creates another cluster with the same wallets.
    pub(crate) fn copy(&self) -> Self {
        let fake = Self::default();
        fake.replace(self.wallets());
        fake
    }

    pub(crate) fn wallet(&self, id: &WalletId) -> WalletState {
        self.state().wallets[id].clone()
    }

    /// Target node and head hash of each push, in the order of arrival.
    pub(crate) fn pushed(&self) -> Vec<(NodeIndex, HeadHash)> {
        self.state().pushed.clone()
    }

    /// Applies a commit without validation.
    pub(crate) fn force(&self, commit: &Commit) {
        let mut state = self.state();
        let id = commit.head.head().wallet;
        let before = state.wallets.remove(&id).unwrap();
        let records = commit.envelopes.iter().map(|envelope| RecordHeader::parse(envelope));
        let records: Vec<_> = records.collect::<Result<_, _>>().unwrap();
        let entries = before.entries.with(records.iter().map(RecordHeader::entry), &commit.removed);
        let (membership, mut history) = (before.membership.clone(), before.history.clone());
        history.append_heads([&commit.head.hash()]);
        let accepted = Accepted { membership, entries, history, records, created: Vec::new() };
        state.wallets.insert(id, WalletState::after(Some(before), commit, accepted));
    }
}

impl State {
    fn push(&mut self, commit: &Commit, creates_wallet: bool) -> Result<v1::PushReply, Status> {
        let (head, id) = (&commit.head, commit.head.head().wallet);
        let reply = v1::PushReply {
            seq: head.head().seq,
            head: head.hash().as_bytes().to_vec().into(),
            leader: "https://node1:7000".to_owned(),
            receipt: None,
        };
        let before = self.wallets.get(&id);
        let mut heads = before.iter().flat_map(|wallet| &wallet.heads);
        if heads.any(|stored| stored.hash() == head.hash()) {
            return Ok(reply);
        }
        assert_eq!(creates_wallet, before.is_none(), "create for new wallets, push for others");
        let stored = before.map(WalletState::stored);
        let accepted = accept(stored.as_ref(), commit).map_err(|refused| match refused {
            CommitRefused::State(Rejection::Conflict { found, found_seq, .. }) => {
                refusal(v1::ErrorDetail {
                    found_seq,
                    found_head: found.as_bytes().to_vec().into(),
                    ..detail("conflict", Retry::Never)
                })
            }
            other => panic!("a server would refuse this commit: {other}"),
        })?;
        for link in &commit.links {
            crypto::verify_link(&accepted.membership, link).unwrap();
        }
        crypto::verify_head(&accepted.membership, head).unwrap();
        let before = self.wallets.remove(&id);
        self.wallets.insert(id, WalletState::after(before, commit, accepted));
        Ok(reply)
    }

    fn read(
        &mut self,
        method: Read,
        request: &Request<v1::PullRequest>,
    ) -> Result<Vec<v1::PullReply>, Status> {
        if self.is_down {
            return Err(Status::unavailable("the connection broke"));
        }
        let header = |name: &'static str| request.metadata().get(name).unwrap().to_str().unwrap();
        let token = header("authorization").strip_prefix("DPoP ").unwrap();
        let subject = dpop::Request { method: "POST", uri: method.path(), token };
        if dpop::check(header("dpop"), &subject, self.now_s()).is_err() {
            let mut status = refusal(detail("proof", Retry::Never));
            status.metadata_mut().insert("date", self.date());
            return Err(status);
        }
        let session = self.sessions.get(token);
        let (id, member) = *session.ok_or_else(|| refusal(detail("session", Retry::Never)))?;
        assert_eq!(id.as_bytes()[..], request.get_ref().wallet[..], "a session of another wallet");
        let wallet = &self.wallets[&id];
        if wallet.membership.active(&member).is_none() {
            return Err(refusal(detail("member_inactive", Retry::Never)));
        }
        let mut contents = wallet.pull(request.get_ref(), self.sends_all_entries);
        if let Some(tamper) = &mut self.tamper {
            tamper(&mut contents);
        }
        Ok(contents.into_frames())
    }

    fn now_s(&self) -> u64 {
        clock::now_s().saturating_add_signed(self.clock_offset_s)
    }

    fn date(&self) -> AsciiMetadataValue {
        let now = OffsetDateTime::from_unix_timestamp(self.now_s().try_into().unwrap()).unwrap();
        now.format(&Rfc2822).unwrap().parse().unwrap()
    }
}

/// The detail of a server's error.
pub(crate) fn detail(code: &str, retry: Retry) -> v1::ErrorDetail {
    let message = format!("refused with {code}");
    v1::ErrorDetail { code: code.to_owned(), message, retry: retry.into(), ..Default::default() }
}

pub(crate) fn refusal(detail: v1::ErrorDetail) -> Status {
    let is_safe = detail.retry() == Retry::Safe;
    let code = if is_safe { Code::Unavailable } else { Code::FailedPrecondition };
    status_with_detail(code, &detail)
}

impl Methods for Fake {
    fn push(
        &self,
        node: NodeIndex,
        commit: v1::Commit,
        registration_token: Option<String>,
    ) -> Attempt<v1::PushReply> {
        let commit = Commit::try_from(&commit).unwrap();
        let mut payloads = commit.links.iter().map(|link| &link.link().payload);
        let revokes = payloads.any(|payload| matches!(payload, LinkPayload::Revoke(_)));
        if self.state().disks_full && !revokes {
            return ready(Err(refusal(detail("disk_full", Retry::Safe)))).boxed();
        }
        self.run_hook("before");
        self.state().pushed.push((node, commit.head.hash()));
        let fault = self.state().faults.pop_front();
        let lost = Err(Status::unknown("the connection broke"));
        ready(match fault {
            None | Some(Fault::LoseResponse) => {
                let reply = self.state().push(&commit, registration_token.is_some());
                self.run_hook("after");
                if fault.is_none() { reply } else { lost }
            }
            Some(Fault::LoseRequest) => lost,
            Some(Fault::Refuse(code)) => Err(refusal(detail(code, Retry::Never))),
            Some(Fault::Quota(limit, unit)) => {
                let mut bytes = detail("quota_full", Retry::Never).encode_to_vec();
                bytes.extend(v1::QuotaDetail { limit, unit: unit.into() }.encode_to_vec());
                Err(status_with_encoded_detail(Code::ResourceExhausted, "", &bytes))
            }
            Some(Fault::NotLeader(node)) => {
                let leader = format!("https://node{}:7000", node + 1);
                let detail = detail("not_leader", Retry::Safe);
                Err(refusal(v1::ErrorDetail { leader, ..detail }))
            }
            Some(Fault::Hang) => return pending().boxed(),
        })
        .boxed()
    }

    fn channel(&self, _: NodeIndex) -> Option<crate::transport::Channel> {
        None
    }

    fn with_attempt(&self, _: Duration) -> Arc<dyn Methods> {
        Arc::new(self.clone())
    }

    fn challenge(&self, _: NodeIndex, _: ChallengeUse) -> Attempt<v1::ChallengeReply> {
        let (nonce, cluster) = (vec![7; 32].into(), vec![9; 16].into());
        ready(Ok(v1::ChallengeReply { nonce, cluster, expires: clock::now_s() + 60 })).boxed()
    }

    fn open(&self, _: NodeIndex, request: v1::OpenRequest) -> Attempt<Response<v1::OpenReply>> {
        let challenge = Challenge::parse(&request.challenge).unwrap();
        let (member, signature) = (challenge.member, request.signature[..].try_into().unwrap());
        let signature = MemberSignature { member, signature };
        let mut state = self.state();
        let mut sessions = Vec::new();
        for (id, wallet) in &state.wallets {
            let Some(active) = wallet.membership.active(&member) else { continue };
            let locator =
                active.member.locator().map_or(&[][..], |locator| &locator.as_bytes()[..]);
            if locator == &request.locator[..]
                && (challenge.wallet == *id || challenge.usage == ChallengeUse::Recovery)
                && crypto::verify_challenge(&active.member, &challenge, &signature).is_ok()
            {
                let token = format!("token{}", state.sessions.len() + sessions.len());
                let wallet = id.as_bytes().to_vec().into();
                let data_centres = Vec::new();
                sessions.push(v1::Session { token, expires: u64::MAX, wallet, data_centres });
            }
        }
        if sessions.is_empty() {
            return ready(Err(refusal(detail("denied", Retry::Never)))).boxed();
        }
        for session in &sessions {
            let wallet = WalletId::parse(&session.wallet).unwrap();
            state.sessions.insert(session.token.clone(), (wallet, member));
        }
        let mut reply = Response::new(v1::OpenReply { sessions });
        reply.metadata_mut().insert("date", state.date());
        ready(Ok(reply)).boxed()
    }

    fn read(
        &self,
        _: NodeIndex,
        method: Read,
        request: Request<v1::PullRequest>,
    ) -> Attempt<Frames> {
        let frames = self.state().read(method, &request);
        ready(frames.map(|frames| stream::iter(frames.into_iter().map(Ok)).boxed())).boxed()
    }

    fn links(&self, _: NodeIndex, request: Request<v1::LinksRequest>) -> Attempt<Links> {
        let v1::LinksRequest { wallet, from } = request.into_inner();
        let links = self.wallet(&WalletId::parse(&wallet).unwrap()).links.into_iter();
        let links = links.skip(from as usize).map(|link| Ok((&link).into()));
        ready(Ok(stream::iter(links).boxed())).boxed()
    }
}
