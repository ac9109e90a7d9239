//! Requests from a client to a single node, each for one attempt. Tests replace [`grpc`] with a simulated cluster.

use std::sync::Arc;
use std::time::Duration;

use futures::{future::BoxFuture, stream::BoxStream};
use proto::v1;
use tonic::{Request, Response, Status};
use types::ChallengeUse;

use crate::endpoint::NodeIndex;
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

/// The wallet methods of a node.
pub(crate) trait Methods: Send + Sync {
    /// Sends a commit. The first one of a wallet creates it and comes with a registration token, empty if the cluster
    /// needs none.
    fn push(
        &self,
        node: NodeIndex,
        commit: v1::Commit,
        registration_token: Option<String>,
    ) -> Attempt<v1::PushReply>;
    /// The connection, for the services beside the wallet methods.
    fn channel(&self, node: NodeIndex) -> Option<Channel>;
    /// The same connections, with another deadline for a unary request.
    fn with_attempt(&self, attempt: Duration) -> Arc<dyn Methods>;

    fn challenge(&self, node: NodeIndex, usage: ChallengeUse) -> Attempt<v1::ChallengeReply>;
    /// Opens sessions for the wallets of a code, or for the wallet of a device if the request has no locator. The
    /// response headers contain the node's time.
    fn open(&self, node: NodeIndex, request: v1::OpenRequest) -> Attempt<Response<v1::OpenReply>>;
    /// Reads a wallet. The request contains the session token and its proof.
    fn read(
        &self,
        node: NodeIndex,
        method: Read,
        request: Request<v1::PullRequest>,
    ) -> Attempt<Frames>;
    /// Lists the links of a wallet. The request contains the session token and its proof.
    fn links(&self, node: NodeIndex, request: Request<v1::LinksRequest>) -> Attempt<Links>;
}
