//! Single gRPC calls.

use std::time::Duration;

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::BoxStream};
use http::uri::PathAndQuery;
use prost::Message;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tracing::{Instrument, Span};

use crate::transport::Channel;

/// Maximum response size: a frame with the largest record.
const RESPONSE_MAX: usize = types::limits::PUSH_MAX;

pub(crate) type Messages<R> = BoxStream<'static, Result<R, Status>>;

/// The failure of an attempt at a node that has left the settings.
pub(crate) fn retired() -> Status {
    Status::from_error(tonic::ConnectError("the client's settings have changed".into()).into())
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
) -> BoxFuture<'static, Result<Response<Messages<R>>, Status>> {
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
pub(super) fn traced<T>(path: &'static str, request: &mut Request<T>) -> Span {
    let method = path.trim_start_matches("/holdfast.v1.");
    let span = tracing::info_span!(
        target: proto::trace::TARGET, "attempt", otel.name = method, otel.kind = "client", rpc.system = "grpc"
    );
    span.in_scope(|| proto::trace::inject(request.metadata_mut()));
    span
}

#[cfg(not(feature = "tracing"))]
pub(super) fn traced<T>(_: &'static str, _: &mut Request<T>) -> Span {
    Span::none()
}
