//! Sends an operator's requests to the nodes of a cluster.

use super::admin::{ConnectError, channel};
use super::link::Link;
use bytes::Bytes;
use crypto::dpop::Login;
use node::error::{FileError, with_causes};
use proto::admin::{
    BootstrapReply, BootstrapRequest, HoldFormatLevelRequest, MoveSlotRequest, Node, RoleRequest,
    StatusReply, StatusRequest, admin_client::AdminClient,
};
use proto::v1::{ProviderReply, ProviderRequest, accounts_client::AccountsClient};
use rustls::ClientConfig;
use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use store::rows::{RoleRow, Switch};
use store::snapshot::format::FRAME_MAX;
use tonic::{Code, Response, Status, transport::Channel};
use tower::ServiceExt;

mod error;

pub use error::RequestError;

/// How long [`Nodes::ask_patiently`] repeats a request. An election takes less.
const PATIENCE: Duration = Duration::from_secs(30);
/// Time for a node to collect the status. One with a stalled disk may never answer.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two rounds through all endpoints.
const PAUSE: Duration = Duration::from_millis(200);
/// Largest file that [`Nodes::get`] accepts, in bytes.
const FILE_MAX: usize = 64 << 20;

/// Public endpoints of one cluster, with the operator's TLS configuration.
pub struct Nodes {
    endpoints: Vec<String>,
    transport: Transport,
    channels: Mutex<HashMap<String, Link>>,
    /// Endpoints whose last connection attempt has failed. Another one can take seconds.
    unreachable: Mutex<HashSet<String>>,
}

#[derive(Clone)]
enum Transport {
    Tls(Arc<ClientConfig>, Option<Arc<Login>>),
    /// To the node of this process.
    Local(Channel),
}

impl Nodes {
    /// Creates a client for these endpoints.
    pub fn new(endpoints: Vec<String>, tls: Arc<ClientConfig>) -> Nodes {
        Nodes::over(Transport::Tls(tls, None), endpoints)
    }

    fn over(transport: Transport, endpoints: Vec<String>) -> Nodes {
        Nodes { endpoints, transport, channels: Mutex::default(), unreachable: Mutex::default() }
    }

    /// As [`Nodes::new`], for a caller with an access token.
    pub fn with_login(endpoints: Vec<String>, tls: Arc<ClientConfig>, login: Login) -> Nodes {
        Nodes::over(Transport::Tls(tls, Some(Arc::new(login))), endpoints)
    }

    /// The identity provider of staff, from the first node that answers.
    ///
    /// # Errors
    /// As [`Nodes::ask`].
    pub async fn provider(&self) -> Result<ProviderReply, RequestError> {
        self.first_answer(RequestError::is_unanswered, async |endpoint| {
            let reply = AccountsClient::new(self.channel(endpoint).await?)
                .provider(ProviderRequest { for_staff: true })
                .await;
            reply.map(Response::into_inner).map_err(|status| self.failed(endpoint, status))
        })
        .await
    }

    /// A client of the node of this process.
    pub fn local(channel: Channel) -> Nodes {
        Nodes::over(Transport::Local(channel), vec!["this node".into()])
    }

    /// The same operator's client for other endpoints.
    pub fn at(&self, endpoints: Vec<String>) -> Nodes {
        Nodes::over(self.transport.clone(), endpoints)
    }

    /// The endpoints, in the caller's order.
    pub fn endpoints(&self) -> &[String] {
        &self.endpoints
    }

    /// Sends a request to one node after the other until one answers. Requests carry an id or are read-only, so a retry
    /// has no second effect.
    ///
    /// # Errors
    /// The answer is an error, or no node answers.
    pub async fn ask<Request: Clone, Reply>(
        &self,
        request: Request,
        call: impl AsyncFn(AdminClient<Link>, Request) -> Result<Response<Reply>, Status>,
    ) -> Result<Reply, RequestError> {
        self.first_answer(RequestError::is_unanswered, async |endpoint| {
            self.ask_at(endpoint, request.clone(), &call).await
        })
        .await
    }

    /// As [`Nodes::ask`], and repeats the request for 30 seconds after errors that may pass.
    ///
    /// # Errors
    /// As [`Nodes::ask`].
    pub async fn ask_patiently<Request: Clone, Reply>(
        &self,
        request: Request,
        call: impl AsyncFn(AdminClient<Link>, Request) -> Result<Response<Reply>, Status>,
    ) -> Result<Reply, RequestError> {
        let begun = Instant::now();
        loop {
            match self
                .first_answer(RequestError::is_transient, async |endpoint| {
                    self.ask_at(endpoint, request.clone(), &call).await
                })
                .await
            {
                Err(error) if error.is_transient() && begun.elapsed() < PATIENCE => {
                    tokio::time::sleep(PAUSE).await;
                }
                answer => return answer,
            }
        }
    }

    /// Sends a bootstrap to the first node that can be reached, and to no other: only the node that has begun it can
    /// finish it, and a second one could divide the nodes between two clusters.
    ///
    /// # Errors
    /// The answer is an error, or no node can be reached.
    pub async fn bootstrap(
        &self,
        request: BootstrapRequest,
    ) -> Result<BootstrapReply, RequestError> {
        let call = async |mut node: AdminClient<Link>, request| node.bootstrap(request).await;
        let was_not_sent = |error: &RequestError| matches!(error, RequestError::Connect(_));
        let ask = async |endpoint: &str| self.ask_at(endpoint, request.clone(), call).await;
        self.first_answer(was_not_sent, ask).await
    }

    /// Moves a slot to a group, and waits until it is there. `waiting` gets the reason every few seconds.
    ///
    /// # Errors
    /// As [`Nodes::ask`]. A move that has begun continues.
    pub async fn move_slot(
        &self,
        slot: u32,
        to: u32,
        waiting: impl Fn(String),
    ) -> Result<(), RequestError> {
        loop {
            let request = MoveSlotRequest { slot, to };
            let reply = self
                .ask_patiently(request, async |mut node, request| node.move_slot(request).await)
                .await?;
            if reply.waiting.is_empty() {
                return Ok(());
            }
            waiting(reply.waiting);
        }
    }

    /// Tries the endpoints in order, unreachable ones last, while `tries_next` accepts the error.
    async fn first_answer<Reply>(
        &self,
        tries_next: fn(&RequestError) -> bool,
        ask: impl AsyncFn(&str) -> Result<Reply, RequestError>,
    ) -> Result<Reply, RequestError> {
        let mut last = no_endpoint();
        let mut endpoints = Vec::from_iter(&self.endpoints);
        endpoints.sort_by_cached_key(|endpoint| self.unreachable().contains(*endpoint));
        for endpoint in endpoints {
            match ask(endpoint).await {
                Err(error) if tries_next(&error) => {
                    // The reason of a node that has answered says more than a node that is down.
                    if error.code().is_some() || last.code().is_none() {
                        last = error;
                    }
                }
                answer => return answer,
            }
        }
        Err(last)
    }

    /// Sends a request to this endpoint only.
    ///
    /// # Errors
    /// The answer is an error, or the node does not answer.
    pub async fn ask_at<Request, Reply>(
        &self,
        endpoint: &str,
        request: Request,
        call: impl AsyncFn(AdminClient<Link>, Request) -> Result<Response<Reply>, Status>,
    ) -> Result<Reply, RequestError> {
        let client = AdminClient::new(self.channel(endpoint).await?)
            .max_decoding_message_size(FRAME_MAX + (1 << 20));
        call(client, request)
            .await
            .map(Response::into_inner)
            .map_err(|status| self.failed(endpoint, status))
    }

    /// The status of the cluster, from the first node whose state a majority confirms, or else from the one that knows
    /// most.
    ///
    /// # Errors
    /// As [`Nodes::ask`].
    pub async fn status(&self) -> Result<StatusReply, RequestError> {
        let mut best = Err(no_endpoint());
        let knowledge = |status: &StatusReply| {
            let led = status.groups.iter().filter(|group| !group.leader.is_empty());
            (led.count(), !status.groups.is_empty(), status.bootstrapped)
        };
        let call = async |mut node: AdminClient<Link>, request| {
            let reply = tokio::time::timeout(STATUS_TIMEOUT, node.status(request)).await;
            reply.unwrap_or_else(|_| Err(Status::unavailable("the status did not arrive in time")))
        };
        for endpoint in &self.endpoints {
            best = match (self.ask_at(endpoint, StatusRequest { local: false }, call).await, best) {
                (Ok(status), _) if status.bootstrapped && !status.stale => return Ok(status),
                (Ok(status), Ok(best)) if knowledge(&status) > knowledge(&best) => Ok(status),
                (_, Ok(best)) => Ok(best),
                (Err(error), Err(_)) if !error.is_unanswered() => return Err(error),
                (answer, Err(_)) => answer,
            };
            // Behind a balancer, a new connection may reach a better node.
            self.channels().remove(endpoint);
        }
        best
    }

    /// Holds the format level, or releases it. It also works with nodes that know no hold: see [`Switch`].
    ///
    /// # Errors
    /// As [`Nodes::ask`].
    pub async fn hold_format_level(&self, release: bool) -> Result<(), RequestError> {
        let call = async |mut node: AdminClient<Link>, request_id: Vec<u8>| {
            let request = HoldFormatLevelRequest { release, request_id: request_id.clone() };
            match node.hold_format_level(request).await {
                Err(status) if status.code() == Code::Unimplemented => {}
                reply => return Ok(reply?.map(drop)),
            }
            let RoleRow { issuer, subject, .. } = Switch::HoldLevel.row();
            let role = RoleRequest { issuer, subject, role: Switch::ROLE.into(), request_id };
            let reply =
                if release { node.revoke_role(role).await } else { node.grant_role(role).await };
            Ok(reply?.map(drop))
        };
        self.ask_patiently(new_request_id(), call).await
    }

    /// Fetches a file from this endpoint by HTTP.
    ///
    /// # Errors
    /// As [`Nodes::ask_at`].
    pub async fn get(&self, endpoint: &str, path: &str) -> Result<Bytes, RequestError> {
        let channel = self.channel(endpoint).await?;
        let exchange = async {
            let response = channel
                .oneshot(axum::http::Request::get(path).body(tonic::body::Body::empty())?)
                .await?;
            let code = response.status();
            Ok::<_, axum::BoxError>((
                code,
                axum::body::to_bytes(axum::body::Body::new(response.into_body()), FILE_MAX).await?,
            ))
        };
        let status = match tokio::time::timeout(PATIENCE, exchange).await {
            Ok(Ok((code, body))) if code.is_success() => return Ok(body),
            Ok(Ok((code, _))) if code == 404 => {
                Status::unimplemented(format!("its program has no {path}"))
            }
            Ok(Ok((code, body))) if code == 503 && path.starts_with("/audit/") => {
                Status::unavailable(String::from_utf8_lossy(&body).trim())
            }
            Ok(Ok((code, body))) => Status::failed_precondition(format!(
                "{code}: {}",
                String::from_utf8_lossy(&body).trim()
            )),
            Ok(Err(error)) => Status::unavailable(with_causes(&*error)),
            Err(_) => Status::deadline_exceeded(format!("{path} did not arrive in time")),
        };
        Err(self.failed(endpoint, status))
    }

    fn failed(&self, endpoint: &str, status: Status) -> RequestError {
        // The connection may be broken.
        self.channels().remove(endpoint);
        RequestError::Status { endpoint: endpoint.to_owned(), status: status.into() }
    }

    /// Returns the cached connection to an endpoint, or opens one.
    async fn channel(&self, endpoint: &str) -> Result<Link, ConnectError> {
        let cached = self.channels().get(endpoint).cloned();
        let channel = match (cached, &self.transport) {
            (Some(cached), _) => return Ok(cached),
            (None, Transport::Local(channel)) => Link::new(channel.clone(), endpoint, None),
            (None, Transport::Tls(tls, login)) => {
                let connected = channel(endpoint, tls.clone()).await;
                match connected {
                    Ok(_) => self.unreachable().remove(endpoint),
                    Err(_) => self.unreachable().insert(endpoint.to_owned()),
                };
                Link::new(connected?, endpoint, login.clone())
            }
        };
        self.channels().insert(endpoint.to_owned(), channel.clone());
        Ok(channel)
    }

    fn unreachable(&self) -> MutexGuard<'_, HashSet<String>> {
        self.unreachable.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn channels(&self) -> MutexGuard<'_, HashMap<String, Link>> {
        self.channels.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn no_endpoint() -> RequestError {
    ConnectError::from(FileError::at("--endpoints", "no endpoint")).into()
}

/// The nodes that were not removed.
pub fn in_service(nodes: &[Node]) -> impl Iterator<Item = &Node> {
    nodes.iter().filter(|node| node.state != "removed")
}

/// A warning if the cluster could not survive the loss of another node once this one is drained or removed.
pub fn warning_before_leaving(name: &str, nodes: &[Node]) -> Option<String> {
    let effect = match in_service(nodes).find(|node| node.name == name)?.voters_without? {
        1 => "1 voter: the loss of that node loses all data",
        2 => "2 voters: the loss of one node stops writes until it is back",
        _ => return None,
    };
    Some(format!(
        "without {name}, each group has {effect}. To add a node first: `holdfast cluster add`, start it on its machine, \
         then `holdfast admin join HOST:PORT`"
    ))
}

/// Generates a request id, which makes retries idempotent on every node.
pub fn new_request_id() -> Vec<u8> {
    rand::random::<[u8; 32]>().to_vec()
}
