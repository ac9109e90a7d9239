//! Forwards a request, once, to the node that can serve it.
//!
//! `Create` and `Push` go to the group's leader, `OpenSession` and `Recovery.Open` to the node that issued the
//! nonce. Every replica serves reads itself; other nodes relay them from the group's leader.
//!
//! Outgoing requests carry the rest of their deadline, over the peer connection. They are decoded and encoded
//! again, without fields that this node does not know. During a rolling upgrade, a client that needs such a field
//! sends the request to the leader itself, which every response names.

use bytes::Bytes;
use prost::Message;
use proto::convert::status_with_encoded_detail;
use proto::peer::forward_reply::Outcome;
use proto::peer::{ForwardReply, ForwardRequest};
use proto::v1::ErrorDetail;
use services::error::{NO_ANSWER, Result, ServiceError};
use services::methods::Method;
use services::{Connection, PeerError};
use tonic::{Code as Grpc, Request, Status};
use tracing::Instrument;
use types::{NodeId, NodeInfo, Role};

use super::deadline::Deadline;
use super::trace::outgoing;
use super::{Handlers, from_gate};

/// Paths of the methods that nodes forward.
pub(super) const CREATE: &str = "/holdfast.v1.Wallets/Create";
pub(super) const PUSH: &str = "/holdfast.v1.Wallets/Push";
pub(super) const HEAL: &str = "/holdfast.v1.Healing/Heal";
pub(super) const OPEN_SESSION: &str = "/holdfast.v1.Devices/OpenSession";
pub(super) const OPEN: &str = "/holdfast.v1.Recovery/Open";
pub(super) const PULL: &str = "/holdfast.v1.Wallets/Pull";
pub(super) const WATCH: &str = "/holdfast.v1.Wallets/Watch";
pub(super) const LINKS: &str = "/holdfast.v1.Devices/Links";
pub(super) const EXPORT: &str = "/holdfast.admin.v1.Admin/Export";
pub(super) const JOURNAL: &str = "/holdfast.admin.v1.Admin/Journal";

impl Handlers {
    /// Returns the local reply, or that of the node which can serve the request, with the public endpoint of that
    /// node. The endpoint of this node is empty.
    pub(super) async fn or_forward<R: Message + Default>(
        &self,
        path: &str,
        request: &Request<impl Message>,
        local: Result<R>,
    ) -> Result<(R, String), Status> {
        let is_other = |node: &NodeInfo| self.cx.own_id() != Some(node.id);
        // A client that gets `not_leader` at once can ask the leader itself, and knows that its request had no effect.
        let can_serve = |node: &NodeInfo| node.role == Role::Data && self.cx.node.reaches(node.id);
        let node = match local {
            Err(ServiceError::NotLeader(Some(leader)))
                if is_other(&leader) && can_serve(&leader) =>
            {
                *leader
            }
            // The nonce names the node, and a client may have forged it.
            Err(ServiceError::OtherIssuer(issuer)) => {
                let issuer = self.cx.node.node(issuer).filter(is_other);
                issuer.ok_or(ServiceError::Challenge)?
            }
            local => return Ok((local?, String::new())),
        };
        let method = Method::of(path).ok_or(ServiceError::Unimplemented)?;
        let body = request.get_ref().encode_to_vec().into();
        let reply = self.forward(node.id, method, body, from_gate(request)?);
        let reply = reply.instrument(outgoing(method)).await;
        self.cx.metrics.forwarded(reply.is_ok());
        match reply?.outcome {
            Some(Outcome::Body(body)) => match R::decode(body) {
                Ok(reply) => Ok((reply, node.endpoint)),
                Err(_) => Err(lost(method).into()),
            },
            Some(Outcome::Refusal(refusal)) => {
                let code = Grpc::from_i32(i32::try_from(refusal.status).unwrap_or(i32::MAX));
                let detail =
                    ErrorDetail::decode(&*refusal.detail).map_err(|_| ServiceError::Broken)?;
                Err(status_with_encoded_detail(code, &detail.message, &refusal.detail))
            }
            None => Err(lost(method).into()),
        }
    }

    async fn forward(
        &self,
        to: NodeId,
        method: &Method,
        body: Bytes,
        deadline: Deadline,
    ) -> Result<ForwardReply> {
        let left = deadline.left();
        let timeout_ms = u32::try_from(left.as_millis()).unwrap_or(u32::MAX);
        let reply =
            self.cx.call_peer(to, Connection::Requests, Some(left), |mut peer, hello| async move {
                let method = method.path.to_owned();
                let mut request = Request::new(ForwardRequest { hello, method, body, timeout_ms });
                proto::trace::inject(request.metadata_mut());
                peer.call(request).await
            });
        let reply = if self.cx.is_peer(to) { reply.await } else { Err(PeerError::NotSent) };
        reply.map_err(|error| match error {
            PeerError::NotSent => ServiceError::Unavailable("the node that could answer is not reachable from here"),
            PeerError::Failed(status) => {
                tracing::debug!(%to, status = status.message(), "a forwarded request got no response");
                lost(method)
            }
        })
    }
}

/// The error for a missing response. The outcome of a request that writes is unknown.
fn lost(method: &Method) -> ServiceError {
    if method.writes { ServiceError::Unknown } else { NO_ANSWER }
}
