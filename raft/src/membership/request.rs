//! Admin requests: cluster changes, proposed to the leader of their group.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use store::command::{SystemCommand, SystemReply};
use store::{AdminRequest, AuditLeaf, Caller, Command, Reader, Reply};
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId, Rejection, RequestId, tagged};

use crate::error::{ClusterError, ProposeError, with_causes};
use crate::membership::level;
use crate::membership::metadata::ClusterMetadata;
use crate::membership::registry::NodeRegistry;
use crate::node::env::Env;
use crate::node::groups::Groups;
use crate::transport::control::CallError;
use crate::transport::messages::ControlKind;
use crate::wire::decode;

/// Time limit for one admin request, retries included.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Time limit for one node's answer. The next node is then asked; the request still takes effect only
/// once.
const ATTEMPT: Duration = Duration::from_secs(3);
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// Identifies an admin request. A retry with the same id has no second effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OperationId {
    pub caller: Caller,
    pub request: RequestId,
}

impl OperationId {
    /// Id of a request that a node makes by itself, derived from its content: a repeated decision takes
    /// effect once.
    pub(crate) fn of_node(env: &Env, content: &[&[u8]]) -> OperationId {
        let (cluster, name) = (env.tls.cluster(), &env.config.name);
        OperationId::named(&format!("spiffe://{cluster}/node/{name}"), content)
    }

    /// As [`OperationId::of_node`], for any caller.
    pub(crate) fn named(caller: &str, content: &[&[u8]]) -> OperationId {
        let lengths: Vec<[u8; 8]> =
            content.iter().map(|part| (part.len() as u64).to_be_bytes()).collect();
        let parts = lengths.iter().zip(content);
        let parts: Vec<&[u8]> =
            parts.flat_map(|(length, part)| [length.as_slice(), part]).collect();
        OperationId {
            caller: Caller::named(caller),
            request: RequestId::from_bytes(tagged("holdfast/1 node act", &parts)),
        }
    }

    /// Id of one step of a request that has several.
    pub fn step(&self, step: &str, number: u64) -> OperationId {
        let parts = [self.request.as_bytes().as_slice(), step.as_bytes(), &number.to_be_bytes()];
        OperationId {
            caller: self.caller,
            request: RequestId::from_bytes(tagged("holdfast/1 act step", &parts)),
        }
    }

    /// Header of the command when it is proposed now. `after`: see [`AdminRequest::after`].
    pub fn admin_request(&self, after: u64) -> AdminRequest {
        let token =
            tagged("holdfast/1 act leaf", &[self.caller.as_bytes(), self.request.as_bytes()]);
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        AdminRequest {
            caller: self.caller,
            request: self.request,
            after,
            time_ms: now.map_or(0, |since| since.as_millis() as u64),
            leaf: AuditLeaf { token },
        }
    }
}

/// The last attempt of a request.
#[derive(Clone, Copy)]
struct Attempt {
    node: Option<NodeId>,
    /// The leader that this node named.
    leader: Option<NodeId>,
}

impl Groups {
    /// Proposes a command to a group's leader, on any node. Retries until there is an outcome or the
    /// time limit has passed. The command takes effect at most once.
    pub(crate) async fn submit(
        &self,
        group: GroupId,
        operation: OperationId,
        command: SystemCommand,
    ) -> Result<Result<SystemReply, Rejection>, ClusterError> {
        let until = Instant::now() + TIMEOUT;
        let after = self.requests(group, until).await.map_err(ClusterError::Unavailable)?;
        let mut command = Command::System(operation.admin_request(after), Box::new(command));
        level::check_command(&self.env, &command).map_err(ClusterError::Refused)?;
        let mut last = None;
        loop {
            if let Command::System(request, _) = &mut command {
                *request = operation.admin_request(after);
            }
            let proposed = command.encode();
            let proposed = proposed.map_err(|error| ClusterError::Refused(error.to_string()))?;
            let to = self.next_node(group, last);
            match self.propose_to(to, group, proposed.into()).await {
                Ok(Reply::System(reply)) => return Ok(Ok(reply)),
                Ok(Reply::Rejected(rejection)) => return Ok(Err(rejection)),
                Ok(Reply::Nothing | Reply::Pushed { .. }) => {
                    return Err(ClusterError::Unavailable(format!(
                        "group {group} sent an unexpected reply"
                    )));
                }
                Err(ProposeError::TooLarge(bytes)) => {
                    return Err(ClusterError::Refused(format!(
                        "the request takes {bytes} bytes, which is too much"
                    )));
                }
                Err(failure) if Instant::now() >= until => {
                    return Err(ClusterError::Unavailable(format!("group {group}: {failure}")));
                }
                Err(failure) => {
                    let leader = match failure {
                        ProposeError::NotLeader(leader) => {
                            leader.filter(|leader| Some(*leader) != to)
                        }
                        _ => None,
                    };
                    last = Some(Attempt { node: to, leader });
                    sleep(PAUSE).await;
                }
            }
        }
    }

    /// Number of admin requests that a group has applied. A remote group has until `until` to elect a leader.
    async fn requests(&self, group: GroupId, until: Instant) -> Result<u64, String> {
        while self.is_remote(group) {
            match self.summary(group).await {
                Ok(summary) => return Ok(summary.requests),
                Err(reason) if Instant::now() >= until => return Err(reason),
                Err(_) => sleep(PAUSE).await,
            }
        }
        let reader = Reader::open(self.env.engine.as_ref(), group);
        reader.and_then(|reader| reader.requests()).map_err(|fault| with_causes(&fault))
    }

    /// As [`Groups::submit`], but a rejection becomes [`ClusterError::Refused`].
    pub(crate) async fn submit_or_refuse(
        &self,
        group: GroupId,
        operation: OperationId,
        command: SystemCommand,
    ) -> Result<SystemReply, ClusterError> {
        let outcome = self.submit(group, operation, command).await?;
        outcome.map_err(|rejection| ClusterError::Refused(rejection.to_string()))
    }

    /// Cluster metadata and node registry from a linearizable read of group 0.
    pub(crate) async fn read_system(
        &self,
    ) -> Result<(ClusterMetadata, NodeRegistry), ClusterError> {
        let unavailable = |reason: String| ClusterError::Unavailable(format!("group 0: {reason}"));
        let group = self.get(GroupId::SYSTEM).ok_or_else(|| unavailable("not here".to_owned()))?;
        group.reads.barrier().await.map_err(|error| unavailable(error.to_string()))?;
        let read = Reader::open(self.env.engine.as_ref(), GroupId::SYSTEM)
            .and_then(|reader| ClusterMetadata::read(&reader));
        read.map_err(|fault| unavailable(with_causes(&fault)))
    }

    /// The node to ask next: the leader that this node follows, then the leader that the last node
    /// named, else the next node of the registry. A node that the others cannot reach hears of no
    /// leader, but can still ask them.
    fn next_node(&self, group: GroupId, last: Option<Attempt>) -> Option<NodeId> {
        let named = match last {
            None if self.is_remote(group) => self.remote.last_leader(group),
            None => self.get(group)?.report().now().current_leader.map(NodeId),
            Some(last) => last.leader,
        };
        let registry = self.env.cluster.registry.load();
        let members = || registry.members().map(|node| node.id);
        let last = last.and_then(|last| last.node);
        named.or_else(|| members().find(|id| Some(*id) > last)).or_else(|| members().next())
    }

    async fn propose_to(
        &self,
        to: Option<NodeId>,
        id: GroupId,
        command: Bytes,
    ) -> Result<Reply, ProposeError> {
        if !self.exists(id) {
            return Err(ProposeError::Stopped);
        }
        let to = to.ok_or(ProposeError::NotLeader(None))?;
        if Some(to) == self.env.cluster.id() {
            let group = self.get(id).ok_or(ProposeError::NotLeader(None))?;
            return group.propose(command, true).await;
        }
        match self.peers.call(to, id, ControlKind::Propose, command, ATTEMPT).await {
            Ok(body) => decode(&body).unwrap_or(Err(ProposeError::Unknown)),
            Err(CallError::Refused(_)) => Err(ProposeError::NotLeader(None)),
            Err(CallError::Unreachable(_) | CallError::Timeout(_)) => Err(ProposeError::Unknown),
        }
    }
}
