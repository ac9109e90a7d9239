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
use proto::convert::status_with_detail;
use proto::peer::forward_client::ForwardClient;
use proto::peer::forward_reply::Outcome;
use proto::peer::{ForwardReply, ForwardRequest};
use proto::v1::ErrorDetail;
use tokio::time::timeout;
use tonic::{Code as Grpc, Request, Status};
use tracing::Instrument;
use types::{NodeId, NodeInfo};

use super::Handlers;
use super::deadline::Deadline;
use super::trace::outgoing;
use crate::admission::limits::{HEALING_MAX, MESSAGE_MAX};
use crate::admission::methods::Method;
use crate::error::{NO_ANSWER, Result, ServiceError};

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
        request: &impl Message,
        deadline: Deadline,
        local: Result<R>,
    ) -> Result<(R, String), Status> {
        let is_other = |node: &NodeInfo| self.wallets.own_id() != Some(node.id);
        let node = match local {
            Err(ServiceError::NotLeader(Some(leader))) if is_other(&leader) => *leader,
            // The nonce names the node, and a client may have forged it.
            Err(ServiceError::OtherIssuer(issuer)) => {
                let issuer = self.wallets.node.node(issuer).filter(is_other);
                issuer.ok_or(ServiceError::Challenge)?
            }
            local => return Ok((local?, String::new())),
        };
        let method = Method::of(path).ok_or(ServiceError::Unimplemented)?;
        let body = request.encode_to_vec().into();
        let reply = self.forward(node.id, method, body, deadline);
        let reply = reply.instrument(outgoing(method)).await;
        self.metrics.forwarded(reply.is_ok());
        match reply?.outcome {
            Some(Outcome::Body(body)) => match R::decode(body) {
                Ok(reply) => Ok((reply, node.endpoint)),
                Err(_) => Err(lost(method).into()),
            },
            Some(Outcome::Refusal(refusal)) => {
                let code = Grpc::from_i32(i32::try_from(refusal.status).unwrap_or(i32::MAX));
                let detail =
                    ErrorDetail::decode(refusal.detail).map_err(|_| ServiceError::Broken)?;
                Err(status_with_detail(code, &detail))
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
        let (channel, hello) = (self.admin.channel(to), self.wallets.node.hello(to).ok());
        let (Some(channel), Some(hello)) = (channel, hello) else {
            return Err(ServiceError::Unavailable(
                "the node that could answer is not reachable from here",
            ));
        };
        let left = deadline.left();
        let mut request = Request::new(ForwardRequest {
            hello: Some(hello),
            method: method.path.to_owned(),
            body,
            timeout_ms: u32::try_from(left.as_millis()).unwrap_or(u32::MAX),
        });
        proto::trace::inject(request.metadata_mut());
        let mut client = ForwardClient::new(channel)
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(HEALING_MAX + 1024);
        match timeout(left, client.call(request)).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            Ok(Err(status)) => {
                tracing::debug!(%to, status = status.message(), "a forwarded request got no response");
                Err(lost(method))
            }
            Err(_) => Err(lost(method)),
        }
    }
}

/// The error for a missing response. The outcome of a request that writes is unknown.
fn lost(method: &Method) -> ServiceError {
    if method.writes { ServiceError::Unknown } else { NO_ANSWER }
}
