//! Single gRPC calls.

use std::time::Duration;

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::BoxStream};
use http::uri::PathAndQuery;
use prost::Message;
use proto::convert::detail_of;
use tonic::{Request, Response, Status, metadata::MetadataMap};
use tonic_prost::ProstCodec;
use tracing::{Instrument, Span};

use crate::deadline::Deadline;
use crate::retry::{Failure, is_from_proxy};
use crate::transport::Channel;

pub(crate) mod upload;

/// Maximum response size: a frame with the largest record.
const RESPONSE_MAX: usize = types::limits::PUSH_MAX;

/// Nodes reduce longer timeouts to this.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);

pub(crate) type Messages<R> = BoxStream<'static, Result<R, Status>>;

/// The failure of an attempt at a node that has left the settings.
pub(crate) fn retired() -> Status {
    Status::from_error(tonic::ConnectError("the client's settings have changed".into()).into())
}

/// One attempt at a method. The node gets as much time as the attempt may be silent.
pub(crate) async fn unary<R: Message + Default + 'static>(
    channel: Option<Channel>,
    path: &'static str,
    mut request: Request<impl Message + 'static>,
) -> Result<Response<R>, Status> {
    let (channel, span) = (channel.ok_or_else(retired)?, traced(path, &mut request));
    let silence = Deadline::silence_max().unwrap_or(TIMEOUT_MAX).min(TIMEOUT_MAX);
    match request.get_ref().encoded_len() > upload::FRAME_BYTES {
        true => {
            Box::pin(upload::send_paced(channel, path, request, silence)).instrument(span).await
        }
        false => send(channel, path, request, silence).instrument(span).await,
    }
}

/// Asks whether a node is ready. Returns `None` without an answer.
pub(crate) async fn probe(
    channel: Channel,
    request: Request<()>,
    timeout: Duration,
) -> Option<(bool, MetadataMap)> {
    const NOT_SERVING: i32 = 2;
    let reply = if cfg!(target_family = "wasm") {
        // gRPC-Web has no health service.
        let reply = send::<()>(channel, "/holdfast.v1.Accounts/Provider", request, timeout);
        reply.await.map(|reply| reply.map(|()| true))
    } else {
        // prost reads a message whose only field is a number as that number.
        let reply = send::<i32>(channel, "/grpc.health.v1.Health/Check", request, timeout);
        reply.await.map(|reply| reply.map(|state| state != NOT_SERVING))
    };
    match reply.map(Response::into_parts) {
        Ok((headers, is_ready, _)) => Some((is_ready, headers)),
        // A refusal is an answer, also that of a proxy which passes only the methods of wallets.
        Err(status)
            if detail_of(&status).is_some()
                || Failure::of(&status).is_err()
                || is_from_proxy(&status) =>
        {
            Some((true, status.metadata().clone()))
        }
        Err(_) => None,
    }
}

async fn send<R: Message + Default + 'static>(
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
