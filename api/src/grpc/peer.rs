//! Serves the requests that other nodes forward to this one, and describes this node to them.
//!
//! Requests are accepted only from nodes of the cluster whose greeting and certificate agree, and are never
//! forwarded again. They pass the same checks as client requests, because clients wrote them.

use std::time::Duration;

use axum::extract::State;
use axum::middleware::Next;
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use net::ConnectionIdentity;
use prost::Message;
use proto::admin::ExportRequest;
use proto::peer::forward_reply::Outcome;
use proto::peer::forward_server::Forward;
use proto::peer::{
    DescribeReply, DescribeRequest, ForwardReply, ForwardRequest, Hello, MembersReply,
    MembersRequest, ReadFrame, ReadRequest, Refusal, TaskRequest,
};
use services::admission::Admission;
use services::error::{NOT_A_DATA_NODE, Result, ServiceError};
use services::methods::{Method, Priority};
use store::rows::encode_membership;
use tokio::time::{Instant, timeout};
use tonic::{Extensions, Request, Response, Status};
use tracing::{Instrument, Span};
use types::prefer::Prefer;
use types::{GroupId, NodeInfo, Role};

use super::deadline::Deadline;
use super::forward::{CREATE, EXPORT, HEAL, JOURNAL, LINKS, OPEN, OPEN_SESSION, PULL, PUSH, WATCH};
use super::stream::Frames;
use super::trace::incoming;
use super::{Handlers, Reply};
use crate::body;

/// Copies of a forwarded request in memory: as received and decoded.
const MEMORY_FACTOR: usize = 2;

type ReadFrames = BoxStream<'static, Result<ReadFrame, Status>>;

impl Handlers {
    fn check_peer(
        &self,
        extensions: &Extensions,
        hello: Option<&Hello>,
    ) -> Result<NodeInfo, Status> {
        let hello = hello.ok_or_else(|| Status::permission_denied("the greeting is missing"))?;
        let certificate = extensions.get::<ConnectionIdentity>();
        self.cx.node.check_hello(certificate, hello).map_err(|error| {
            tracing::warn!(from = hello.from, %error, "a forwarded request was rejected");
            Status::permission_denied(error.to_string())
        })
    }

    async fn serve_peer(&self, method: &str, body: Bytes, admission: Admission) -> Result<Bytes> {
        let reply = match method {
            CREATE => self.create_here(&decode(body)?, admission).await?.encode_to_vec(),
            PUSH => self.push_here(&decode(body)?, admission).await?.encode_to_vec(),
            HEAL => self.heal_here(&decode(body)?, admission).await?.encode_to_vec(),
            OPEN_SESSION => self.sessions.open_session(&decode(body)?).await?.encode_to_vec(),
            OPEN => self.sessions.open_by_locator(&decode(body)?, None).await?.encode_to_vec(),
            JOURNAL => self.admin.journal(decode(body)?).await?.encode_to_vec(),
            _ => return Err(ServiceError::Unimplemented),
        };
        Ok(reply.into())
    }
}

#[tonic::async_trait]
impl Forward for Handlers {
    type ReadStream = ReadFrames;

    async fn call(&self, request: Request<ForwardRequest>) -> Reply<ForwardReply> {
        self.check_peer(request.extensions(), request.get_ref().hello.as_ref())?;
        let found = Method::of(&request.get_ref().method);
        let span = found.map_or_else(Span::none, |method| {
            incoming("peer", method, request.metadata().as_ref())
        });
        let ForwardRequest { method, body, timeout_ms, .. } = request.into_inner();
        let left = Duration::from_millis(timeout_ms.into()).min(self.limits.deadline_max);
        let result =
            match self.permits.forwarded(found.map_or(Priority::Read, |found| found.priority)) {
                Ok((_permit, admission)) => {
                    let work = self.serve_peer(&method, body, admission).instrument(span);
                    // The forwarding node has reached the same deadline and reports it itself.
                    timeout(left, work).await.unwrap_or(Err(ServiceError::Unknown))
                }
                Err(error) => Err(error),
            };
        Ok(forward_reply(result))
    }

    async fn read(&self, request: Request<ReadRequest>) -> Reply<ReadFrames> {
        let (_, extensions, ReadRequest { request, token, prefer }) = request.into_parts();
        let ForwardRequest { hello, method, body, timeout_ms } = request.unwrap_or_default();
        let from = self.check_peer(&extensions, hello.as_ref())?;
        let _permit = self.permits.forwarded(Priority::Read)?;
        let began = Instant::now();
        let timeout = (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms.into()));
        let deadline = Deadline { began, due: began + self.limits.deadline, timeout };
        // The token comes without a proof. Data nodes can issue tokens anyway; witnesses must not use one.
        let session = match from.role {
            Role::Data => self.auth.check_token(&token).await,
            Role::Witness => Err(ServiceError::Denied),
        };
        let prefer = Prefer::parse(&prefer);
        match method.as_str() {
            PULL => {
                self.pull_here(session?, &decode(body)?, prefer, deadline).await.map(encode_frames)
            }
            WATCH => {
                self.watch_here(session?, &decode(body)?, prefer, deadline).await.map(encode_frames)
            }
            LINKS => {
                self.links_here(session?, &decode(body)?, prefer, deadline).await.map(encode_frames)
            }
            EXPORT => {
                let ExportRequest { group } = decode(body)?;
                self.export_here(GroupId(group), deadline).await.map(encode_frames)
            }
            _ => Err(ServiceError::Unimplemented.into()),
        }
    }

    async fn members(&self, request: Request<MembersRequest>) -> Reply<MembersReply> {
        self.check_peer(request.extensions(), request.get_ref().hello.as_ref())?;
        let _permit = self.permits.forwarded(Priority::Urgent)?;
        let MembersRequest { group, wallets, .. } = request.into_inner();
        let wallets =
            wallets.ok_or_else(|| ServiceError::malformed("the request names no wallet"))?;
        let found = self.cx.members_here(GroupId(group), wallets).await?;
        let memberships =
            found.memberships.iter().map(|members| encode_membership(members).into()).collect();
        let moved = found.moved.iter().map(|wallet| wallet.as_bytes().to_vec().into()).collect();
        Ok(Response::new(MembersReply { memberships, moved }))
    }

    async fn run(&self, request: Request<TaskRequest>) -> Reply<ForwardReply> {
        let from = self.check_peer(request.extensions(), request.get_ref().hello.as_ref())?;
        let result = match from.role {
            Role::Witness => Err(NOT_A_DATA_NODE),
            Role::Data => match self.permits.forwarded(Priority::Urgent) {
                Ok(_permit) => self.run_task(request.into_inner()).await,
                Err(error) => Err(error),
            },
        };
        Ok(forward_reply(result))
    }

    async fn describe(&self, request: Request<DescribeRequest>) -> Reply<DescribeReply> {
        self.check_peer(request.extensions(), request.get_ref().hello.as_ref())?;
        Ok(Response::new(self.admin.describe()))
    }
}

fn decode<T: Message + Default>(body: Bytes) -> Result<T> {
    T::decode(body).map_err(|error| ServiceError::Malformed(error.to_string()))
}

fn encode_frames(frames: Response<Frames<impl Message + 'static>>) -> Response<ReadFrames> {
    frames.map(|frames| {
        frames.map_ok(|frame| ReadFrame { body: frame.encode_to_vec().into() }).boxed()
    })
}

fn forward_reply(result: Result<Bytes>) -> Response<ForwardReply> {
    let refusal = |error: ServiceError| {
        let detail = error.encode_detail().into();
        Outcome::Refusal(Refusal { status: error.code().status() as u32, detail })
    };
    Response::new(ForwardReply { outcome: Some(result.map_or_else(refusal, Outcome::Body)) })
}

/// Counts the body of a forwarded request, from its arrival to the response.
pub(crate) async fn count_body(
    State(handlers): State<Handlers>,
    request: axum::extract::Request,
    next: Next,
) -> axum::response::Response {
    let bytes = handlers.permits.forwarded_body(MEMORY_FACTOR);
    next.run(request.map(|body| body::count(&bytes, body))).await
}
