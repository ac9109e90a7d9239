//! Requests from a client to a single node, each for one attempt.

use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt, TryFutureExt, ready};
use futures::stream::BoxStream;
use prost::Message;
use proto::v1;
use tonic::{Request, Response, Status};
use types::ChallengeUse;

use crate::endpoint::NodeIndex;
use crate::nodes::Nodes;
use crate::transport::{Channel, WATCH};

pub(crate) mod grpc;

/// gRPC path of [`Methods::links`].
pub(crate) const LINKS: &str = "/holdfast.v1.Devices/Links";

/// One attempt: the response or the error.
pub(crate) type Attempt<T> = BoxFuture<'static, Result<T, Status>>;
/// Frames of a pull or a watch.
pub(crate) type Frames = BoxStream<'static, Result<v1::PullReply, Status>>;
/// Frames of a list of links.
pub(crate) type Links = BoxStream<'static, Result<v1::SignedLink, Status>>;

/// Methods that read a wallet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Read {
    Pull,
    Watch,
}

impl Read {
    /// gRPC path of the method, which is also the `htu` of its DPoP proof.
    pub(crate) const fn path(self) -> &'static str {
        match self {
            Read::Pull => "/holdfast.v1.Wallets/Pull",
            Read::Watch => WATCH,
        }
    }
}

/// The wallet methods of the nodes.
#[derive(Clone)]
pub(crate) struct Methods {
    pub(crate) nodes: Arc<Nodes>,
}

impl Methods {
    /// The connection, for the services beside the wallet methods. `None` if the node has left the settings.
    pub(crate) fn channel(&self, node: NodeIndex) -> Option<Channel> {
        self.nodes.channel(node)
    }

    pub(crate) fn challenge(
        &self,
        node: NodeIndex,
        usage: ChallengeUse,
    ) -> Attempt<v1::ChallengeReply> {
        let path = match usage {
            ChallengeUse::Session => "/holdfast.v1.Devices/Challenge",
            ChallengeUse::Recovery => "/holdfast.v1.Recovery/Challenge",
        };
        self.unary(node, path, v1::ChallengeRequest {}).map_ok(Response::into_inner).boxed()
    }

    /// Opens sessions for the wallets of a code, or for the wallet of a device if the request has no locator. The
    /// response headers contain the node's time.
    pub(crate) fn open(
        &self,
        node: NodeIndex,
        request: v1::OpenRequest,
    ) -> Attempt<Response<v1::OpenReply>> {
        if !request.locator.is_empty() {
            return self.unary(node, "/holdfast.v1.Recovery/Open", request);
        }
        let v1::OpenRequest { challenge, signature, .. } = request;
        let request = v1::OpenSessionRequest { challenge, signature };
        let reply = self.unary(node, "/holdfast.v1.Devices/OpenSession", request);
        reply.map_ok(|reply| reply.map(|session| v1::OpenReply { sessions: vec![session] })).boxed()
    }

    /// Reads a wallet. The request contains the session token and its proof.
    pub(crate) fn read(
        &self,
        node: NodeIndex,
        method: Read,
        request: Request<v1::PullRequest>,
    ) -> Attempt<Frames> {
        self.stream(node, method.path(), request)
    }

    /// Lists the links of a wallet. The request contains the session token and its proof.
    pub(crate) fn links(
        &self,
        node: NodeIndex,
        request: Request<v1::LinksRequest>,
    ) -> Attempt<Links> {
        self.stream(node, LINKS, request)
    }

    fn unary<R: Message + Default + 'static>(
        &self,
        node: NodeIndex,
        path: &'static str,
        message: impl Message + 'static,
    ) -> Attempt<Response<R>> {
        grpc::unary(self.channel(node), path, Request::new(message)).boxed()
    }

    fn stream<R: Message + Default + 'static>(
        &self,
        node: NodeIndex,
        path: &'static str,
        request: Request<impl Message + 'static>,
    ) -> Attempt<grpc::Messages<R>> {
        let Some(channel) = self.channel(node) else { return ready(Err(grpc::retired())).boxed() };
        grpc::stream(channel, path, request).map_ok(Response::into_inner).boxed()
    }
}
