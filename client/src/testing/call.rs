//! gRPC requests to the cluster in memory, and its responses and errors.

use std::fmt::Display;
use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, stream};
use http::{Request, Response, request::Parts};
use http_body_util::BodyExt;
use prost::Message;
use proto::convert::{status_with_detail, status_with_encoded_detail};
use proto::v1::{self, error_detail::Retry};
use tonic::codec::{Codec, EncodeBody};
use tonic::{Code, ConnectError, Status, body::Body};
use tonic_prost::ProstCodec;
use types::Commit;

/// gRPC puts a flag and a length before each message.
const PREFIX_BYTES: usize = 5;

pub(crate) type Answer = Result<Response<Body>, Status>;

/// A request with its one message.
pub(crate) struct Call {
    head: Parts,
    body: Bytes,
}

impl Call {
    pub(crate) async fn read(request: Request<Body>) -> Result<Self, Status> {
        let (head, body) = request.into_parts();
        Ok(Self { head, body: body.collect().await?.to_bytes() })
    }

    pub(crate) fn path(&self) -> &str {
        self.head.uri.path()
    }

    /// Service and method, such as `Wallets/Push`.
    pub(crate) fn method(&self) -> &str {
        self.path().trim_start_matches("/holdfast.v1.")
    }

    /// Empty if the request lacks this header.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    pub(crate) fn message<M: Message + Default>(&self) -> Result<M, Status> {
        M::decode(self.body.get(PREFIX_BYTES..).unwrap_or_default()).map_err(malformed)
    }

    /// The commit of a creation or a push.
    pub(crate) fn commit(&self) -> Result<Commit, Status> {
        let commit = match self.method() {
            "Wallets/Create" => self.message::<v1::CreateRequest>()?.commit,
            _ => {
                let v1::PushRequest { commit, receipt: false } = self.message()? else {
                    let problem = "the cluster in memory signs no receipts; use `holdfast dev`";
                    return Err(refuse("unimplemented", problem));
                };
                commit
            }
        };
        Commit::try_from(&commit.unwrap_or_default()).map_err(malformed)
    }
}

pub(crate) fn answer(message: impl Message + 'static) -> Response<Body> {
    answer_stream(stream::iter([Ok(message)]))
}

pub(crate) fn answer_stream<M: Message + 'static>(
    messages: impl Stream<Item = Result<M, Status>> + Send + 'static,
) -> Response<Body> {
    let encoder = ProstCodec::<M, ()>::default().encoder();
    let body = EncodeBody::new_server(encoder, messages, None, Default::default(), None);
    Response::new(Body::new(body))
}

/// The detail of a node's error.
pub(crate) fn detail(code: &str, retry: Retry) -> v1::ErrorDetail {
    let message = format!("refused with {code}");
    v1::ErrorDetail { code: code.to_owned(), message, retry: retry.into(), ..Default::default() }
}

pub(crate) fn refusal(detail: v1::ErrorDetail) -> Status {
    let is_safe = detail.retry() == Retry::Safe;
    let code = if is_safe { Code::Unavailable } else { Code::FailedPrecondition };
    status_with_detail(code, &detail)
}

/// A refusal for good.
pub(crate) fn refuse(code: &str, problem: impl Display) -> Status {
    refusal(v1::ErrorDetail { message: problem.to_string(), ..detail(code, Retry::Never) })
}

pub(crate) fn malformed(problem: impl Display) -> Status {
    refuse("malformed", problem)
}

pub(crate) fn quota_full(limit: u64, unit: &str) -> Status {
    let mut bytes = detail("quota_full", Retry::Never).encode_to_vec();
    bytes.extend(v1::QuotaDetail { limit, unit: unit.into() }.encode_to_vec());
    status_with_encoded_detail(Code::ResourceExhausted, "", &bytes)
}

/// The error of a request that may have arrived.
pub(crate) fn lost() -> Status {
    Status::unknown("the connection broke")
}

/// The error of a request that was not sent.
pub(crate) fn unreachable() -> Status {
    let mut status = Status::unavailable("the cluster in memory is unreachable");
    status.set_source(Arc::new(ConnectError("the test has begun an outage".into())));
    status
}
