//! The methods of a node as gRPC calls.

use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt, TryFutureExt, stream::BoxStream};
use http::uri::PathAndQuery;
use prost::Message;
use proto::v1;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tracing::{Instrument, Span};
use types::ChallengeUse;

use super::{Attempt, Frames, LINKS, Links, Methods, Read};
use crate::endpoint::NodeIndex;
use crate::transport::Channel;

/// Maximum response size: a frame with the largest record.
const RESPONSE_MAX: usize = types::limits::PUSH_MAX;

/// Channels to all configured nodes.
pub(crate) struct Grpc {
    pub(crate) channels: Arc<[Channel]>,
    /// Deadline that the client sends with a unary request.
    pub(crate) attempt: Duration,
}

impl Grpc {
    fn unary<R: Message + Default + 'static>(
        &self,
        node: NodeIndex,
        path: &'static str,
        message: impl Message + 'static,
    ) -> Attempt<Response<R>> {
        let mut request = Request::new(message);
        let span = traced(path, &mut request);
        unary(self.channels[node].clone(), path, request, self.attempt).instrument(span).boxed()
    }
}

impl Methods for Grpc {
    fn push(
        &self,
        node: NodeIndex,
        commit: v1::Commit,
        registration_token: Option<String>,
    ) -> Attempt<v1::PushReply> {
        let commit = Some(commit);
        let reply = match registration_token {
            None => self.unary(
                node,
                "/holdfast.v1.Wallets/Push",
                v1::PushRequest { commit, receipt: false },
            ),
            Some(registration_token) => {
                let request = v1::CreateRequest { commit, registration_token };
                self.unary(node, "/holdfast.v1.Wallets/Create", request)
            }
        };
        reply.map_ok(Response::into_inner).boxed()
    }

    fn channel(&self, node: NodeIndex) -> Option<Channel> {
        self.channels.get(node).cloned()
    }

    fn with_attempt(&self, attempt: Duration) -> Arc<dyn Methods> {
        Arc::new(Self { channels: self.channels.clone(), attempt })
    }

    fn challenge(&self, node: NodeIndex, usage: ChallengeUse) -> Attempt<v1::ChallengeReply> {
        let path = match usage {
            ChallengeUse::Session => "/holdfast.v1.Devices/Challenge",
            ChallengeUse::Recovery => "/holdfast.v1.Recovery/Challenge",
        };
        self.unary(node, path, v1::ChallengeRequest {}).map_ok(Response::into_inner).boxed()
    }

    fn open(&self, node: NodeIndex, request: v1::OpenRequest) -> Attempt<Response<v1::OpenReply>> {
        if !request.locator.is_empty() {
            return self.unary(node, "/holdfast.v1.Recovery/Open", request);
        }
        let v1::OpenRequest { challenge, signature, .. } = request;
        let request = v1::OpenSessionRequest { challenge, signature };
        let reply = self.unary(node, "/holdfast.v1.Devices/OpenSession", request);
        reply.map_ok(|reply| reply.map(|session| v1::OpenReply { sessions: vec![session] })).boxed()
    }

    fn read(
        &self,
        node: NodeIndex,
        method: Read,
        request: Request<v1::PullRequest>,
    ) -> Attempt<Frames> {
        stream(self.channels[node].clone(), method.path(), request)
            .map_ok(Response::into_inner)
            .boxed()
    }

    fn links(&self, node: NodeIndex, request: Request<v1::LinksRequest>) -> Attempt<Links> {
        stream(self.channels[node].clone(), LINKS, request).map_ok(Response::into_inner).boxed()
    }
}

/// One attempt at a method.
pub(crate) async fn unary<R: Message + Default + 'static>(
    channel: Channel,
    path: &'static str,
    mut request: Request<impl Message + 'static>,
    timeout: Duration,
) -> Result<Response<R>, Status> {
    request.set_timeout(timeout);
    grpc(channel).unary(request, PathAndQuery::from_static(path), ProstCodec::default()).await
}

/// One attempt at a method that answers with a stream.
pub(crate) fn stream<R: Message + Default + 'static>(
    channel: Channel,
    path: &'static str,
    mut request: Request<impl Message + 'static>,
) -> Attempt<Response<BoxStream<'static, Result<R, Status>>>> {
    let (mut grpc, span) = (grpc(channel), traced(path, &mut request));
    let frames = async move {
        let path = PathAndQuery::from_static(path);
        let frames = grpc.server_streaming(request, path, ProstCodec::default()).await?;
        Ok(frames.map(StreamExt::boxed))
    };
    frames.instrument(span).boxed()
}

fn grpc(channel: Channel) -> tonic::client::Grpc<Channel> {
    tonic::client::Grpc::new(channel).max_decoding_message_size(RESPONSE_MAX)
}

/// Creates the span of one attempt and injects its context into the request, so that the node continues the trace.
/// Spans contain the method name only.
#[cfg(feature = "tracing")]
fn traced<T>(path: &'static str, request: &mut Request<T>) -> Span {
    let method = path.trim_start_matches("/holdfast.v1.");
    let span = tracing::info_span!(
        target: proto::trace::TARGET, "attempt", otel.name = method, otel.kind = "client", rpc.system = "grpc"
    );
    span.in_scope(|| proto::trace::inject(request.metadata_mut()));
    span
}

#[cfg(not(feature = "tracing"))]
fn traced<T>(_: &'static str, _: &mut Request<T>) -> Span {
    Span::none()
}
