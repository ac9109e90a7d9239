//! `holdfast.v1`: the services `Wallets`, `Devices`, `Recovery` and `Healing`.

use std::time::Duration;

use crypto::Session;
use proto::v1::devices_server::Devices;
use proto::v1::healing_server::Healing;
use proto::v1::pull_reply::Part;
use proto::v1::recovery_server::Recovery;
use proto::v1::wallets_server::Wallets;
use proto::v1::{self, Idle, PullReply, PullRequest, PushReply, SignedLink};
use services::admission::{Admission, StreamPermit};
use services::error::{Result, ServiceError};
use services::{Pull, StreamCount, Watch};
use tokio::time::{Instant, sleep_until};
use tonic::{Request, Response};
use types::Commit;
use types::prefer::Prefer;

use super::deadline::Deadline;
use super::forward::{CREATE, HEAL, LINKS, OPEN, OPEN_SESSION, PULL, PUSH, WATCH};
use super::grant::Grant;
use super::stream::{self, Ended, Frames, Sender};
use super::{Handlers, INCOMPLETE, Reply, caller, from_gate};
use crate::grpc::deadline::preference;

/// Interval of idle frames in a watch.
const IDLE: Duration = Duration::from_secs(10);

/// A [`v1::PushRequest`] as nodes forward it, with the id from `prefer: call=ID`. Older nodes ignore that field.
#[derive(Clone, prost::Message)]
pub(super) struct PushOfCall {
    #[prost(message, optional, tag = "1")]
    commit: Option<v1::Commit>,
    #[prost(bool, tag = "2")]
    receipt: bool,
    #[prost(uint64, optional, tag = "1000")]
    call: Option<u64>,
}

#[tonic::async_trait]
impl Wallets for Handlers {
    type PullStream = Frames<PullReply>;
    type WatchStream = Frames<PullReply>;

    async fn create(&self, request: Request<v1::CreateRequest>) -> Reply<PushReply> {
        let local = self.create_here(request.get_ref(), from_gate(&request)?).await;
        let (reply, leader) = self.or_forward(CREATE, &request, local).await?;
        Ok(Response::new(PushReply { leader, ..reply }))
    }

    async fn push(&self, request: Request<v1::PushRequest>) -> Reply<PushReply> {
        let call = preference(request.metadata().as_ref(), "call=")
            .and_then(|id| u64::from_str_radix(id, 16).ok());
        let request =
            request.map(|v1::PushRequest { commit, receipt }| PushOfCall { commit, receipt, call });
        let local = self.push_here(request.get_ref(), from_gate(&request)?).await;
        let (reply, leader) = self.or_forward(PUSH, &request, local).await?;
        Ok(Response::new(PushReply { leader, ..reply }))
    }

    async fn pull(&self, request: Request<PullRequest>) -> Reply<Self::PullStream> {
        let session: Session = from_gate(&request)?;
        // Such a pull may read a stale membership, which must not open a session.
        if request.get_ref().at_least
            && matches!(request.extensions().get(), Some(Grant::Session(..)))
        {
            Box::pin(self.sessions.confirm(&session)).await?;
        }
        let prefer = Prefer::parse(caller::preferences(&request));
        match self.cx.route(self.cx.group_of(&session.wallet)?).await? {
            Some(to) => Box::pin(self.relay(to, PULL, &request, name_leader)).await,
            None => self.pull_here(session, request.get_ref(), prefer, from_gate(&request)?).await,
        }
    }

    async fn watch(&self, request: Request<PullRequest>) -> Reply<Self::WatchStream> {
        let session: Session = from_gate(&request)?;
        let prefer = Prefer::parse(caller::preferences(&request));
        match self.cx.route(self.cx.group_of(&session.wallet)?).await? {
            Some(to) => self.relay(to, WATCH, &request, name_leader).await,
            None => self.watch_here(session, request.get_ref(), prefer, from_gate(&request)?).await,
        }
    }
}

#[tonic::async_trait]
impl Devices for Handlers {
    type LinksStream = Frames<SignedLink>;

    async fn challenge(&self, _: Request<v1::ChallengeRequest>) -> Reply<v1::ChallengeReply> {
        Ok(Response::new(self.sessions.challenge()?))
    }

    async fn open_session(&self, request: Request<v1::OpenSessionRequest>) -> Reply<v1::Session> {
        let local = self.sessions.open_session(request.get_ref()).await;
        let (reply, _) = self.or_forward(OPEN_SESSION, &request, local).await?;
        Ok(Response::new(reply))
    }

    async fn links(&self, request: Request<v1::LinksRequest>) -> Reply<Self::LinksStream> {
        let session: Session = from_gate(&request)?;
        let prefer = Prefer::parse(caller::preferences(&request));
        match self.cx.route(self.cx.group_of(&session.wallet)?).await? {
            Some(to) => self.relay(to, LINKS, &request, |_, _| {}).await,
            None => self.links_here(session, request.get_ref(), prefer, from_gate(&request)?).await,
        }
    }
}

#[tonic::async_trait]
impl Recovery for Handlers {
    async fn challenge(&self, _: Request<v1::ChallengeRequest>) -> Reply<v1::ChallengeReply> {
        Ok(Response::new(self.sessions.challenge()?))
    }

    async fn open(&self, request: Request<v1::OpenRequest>) -> Reply<v1::OpenReply> {
        let local =
            self.sessions.open_by_locator(request.get_ref(), caller::address(&request)).await;
        let (opened, _) = self.or_forward(OPEN, &request, local).await?;
        let mut response = Response::new(v1::OpenReply { sessions: opened.sessions });
        if opened.is_incomplete {
            response.metadata_mut().insert(INCOMPLETE, 1.into());
        }
        Ok(response)
    }
}

#[tonic::async_trait]
impl Healing for Handlers {
    async fn heal(&self, request: Request<v1::HealRequest>) -> Reply<PushReply> {
        let local = self.heal_here(request.get_ref(), from_gate(&request)?).await;
        let (reply, leader) = self.or_forward(HEAL, &request, local).await?;
        Ok(Response::new(PushReply { leader, ..reply }))
    }
}

impl Handlers {
    pub(super) async fn heal_here(
        &self,
        request: &v1::HealRequest,
        admission: Admission,
    ) -> Result<PushReply> {
        self.wallets.heal(parse(request.commit.as_ref(), admission)?, request).await
    }

    /// Creates a wallet, if this node leads its group.
    pub(super) async fn create_here(
        &self,
        request: &v1::CreateRequest,
        admission: Admission,
    ) -> Result<PushReply> {
        let commit = parse(request.commit.as_ref(), admission)?;
        self.wallets.create(commit, &request.registration_token).await
    }

    /// Applies a push, if this node leads the wallet's group.
    pub(super) async fn push_here(
        &self,
        request: &PushOfCall,
        admission: Admission,
    ) -> Result<PushReply> {
        self.wallets
            .push(parse(request.commit.as_ref(), admission)?, request.receipt, request.call)
            .await
    }

    pub(super) async fn pull_here(
        &self,
        session: Session,
        request: &PullRequest,
        prefer: Prefer,
        deadline: Deadline,
    ) -> Reply<Frames<PullReply>> {
        if let Some(wait_ms) = prefer.commit_wait_ms {
            Box::pin(self.wallets.await_slot(&session, wait_ms)).await?;
        }
        let permit = self.admit_pull(&session, prefer.is_brief).await?;
        let pull = self.wallets.pull(&session, request).await?;
        let pull = self.wallets.shorten(pull, prefer).await?;
        Ok(self.stream_pull(session, deadline, permit, pull, to_frame))
    }

    pub(super) async fn watch_here(
        &self,
        session: Session,
        request: &PullRequest,
        mut prefer: Prefer,
        deadline: Deadline,
    ) -> Reply<Frames<PullReply>> {
        let permit = self.permits.stream(&self.permits.watches, &session)?;
        // Each pull of a watch builds on the records of the last one.
        (prefer.is_brief, prefer.resume) = (false, None);
        let (watch, first) = self.wallets.watch(session, request).await?;
        let held = permit.and(StreamCount::new(&self.cx.metrics.watches));
        let until = deadline.of_endless_stream();
        let this = self.clone();
        Ok(stream::spawn(self.limits.stall_max, until, held, |sender| async move {
            tokio::select! {
                error = this.wallets.guard(&session) => {
                    sender.discard();
                    Err(error.into())
                }
                ended = this.follow(&sender, watch, first, prefer) => ended,
            }
        }))
    }

    pub(super) async fn links_here(
        &self,
        session: Session,
        request: &v1::LinksRequest,
        prefer: Prefer,
        deadline: Deadline,
    ) -> Reply<Frames<SignedLink>> {
        let permit = self.admit_pull(&session, true).await?;
        let links = self.wallets.links(&session, request, prefer).await?;
        let to_link = |part| if let Part::Link(link) = part { Some(link) } else { None };
        Ok(self.stream_pull(session, deadline, permit, links, to_link))
    }

    /// Admits a pull or a listing of links. If others have used up the limits, a senior member has a reserve.
    pub(super) async fn admit_pull(
        &self,
        session: &Session,
        is_remedy: bool,
    ) -> Result<StreamPermit> {
        let busy = match self.permits.stream(&self.permits.pulls, session) {
            Ok(permit) => return Ok(permit),
            Err(busy) => busy,
        };
        // An overloaded node refuses without a read. The permit is not kept during that read, or others could hold all.
        let has_room = is_remedy || self.permits.reserved_pull(session, false).is_some();
        if !has_room || !Box::pin(self.wallets.is_senior(session)).await {
            return Err(busy);
        }
        self.permits.reserved_pull(session, is_remedy).ok_or(busy)
    }

    fn stream_pull<T: Send + 'static>(
        &self,
        session: Session,
        deadline: Deadline,
        permit: StreamPermit,
        pull: Pull,
        to_frame: fn(Part) -> Option<T>,
    ) -> Response<Frames<T>> {
        let held = permit.and(StreamCount::new(&self.cx.metrics.pulls));
        let until = deadline.of_stream(self.limits.pull_max);
        let this = self.clone();
        stream::spawn(self.limits.stall_max, until, held, |sender| async move {
            tokio::select! {
                // A small pull is complete before its guard begins, and then does not allocate it.
                biased;
                sent = this.send(&sender, pull, to_frame) => sent,
                error = async { Box::pin(this.wallets.guard_pull(&session)).await } => {
                    sender.discard();
                    Err(error.into())
                }
            }
        })
    }

    async fn send<T>(
        &self,
        sender: &Sender<T>,
        pull: Pull,
        to_frame: fn(Part) -> Option<T>,
    ) -> Result<(), Ended> {
        let mut left = Some(pull);
        while let Some(pull) = left {
            sender.drained().await?;
            let permit = self.permits.frames(pull.is_at_large_record, pull.is_remedy).await;
            let (parts, rest) = self.wallets.more(pull).await?;
            for frame in parts.into_iter().filter_map(to_frame) {
                sender.send(frame, Some(&permit)).await?;
            }
            left = rest;
        }
        Ok(())
    }

    /// Sends a pull for each change, and idle frames in between.
    async fn follow(
        &self,
        sender: &Sender<PullReply>,
        mut watch: Watch,
        first: Pull,
        prefer: Prefer,
    ) -> Result<(), Ended> {
        let first = self.wallets.shorten(first, prefer).await?;
        self.send(sender, first, to_frame).await?;
        loop {
            let idle_at = Instant::now() + IDLE;
            tokio::select! {
                pull = watch.next() => {
                    let pull = self.wallets.shorten(pull?, prefer).await?;
                    self.send(sender, pull, to_frame).await?;
                }
                () = sleep_until(idle_at) => {
                    let idle = Part::Idle(Idle { seq: watch.seq() });
                    sender.send(PullReply { part: Some(idle) }, None).await?;
                }
            }
        }
    }
}

/// Tells the client where a relayed pull came from, so that it can go there next time.
fn name_leader(frame: &mut PullReply, endpoint: &str) {
    if let Some(Part::End(end)) = &mut frame.part
        && end.leader.is_empty()
    {
        endpoint.clone_into(&mut end.leader);
    }
}

fn to_frame(part: Part) -> Option<PullReply> {
    Some(PullReply { part: Some(part) })
}

fn parse(commit: Option<&v1::Commit>, admission: Admission) -> Result<Commit> {
    let commit = commit.ok_or_else(|| ServiceError::malformed("the request has no commit"))?;
    let commit = Commit::try_from(commit)?;
    admission.check(&commit)?;
    Ok(commit)
}
