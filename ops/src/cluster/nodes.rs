//! Sends an operator's requests to the nodes of a cluster.

use super::admin::{ConnectError, connect};
use node::error::FileError;
use proto::{
    admin::{MoveSlotRequest, admin_client::AdminClient},
    convert::detail_of,
};
use rustls::ClientConfig;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use store::snapshot::format::FRAME_MAX;
use tonic::{Code, Response, Status, transport::Channel};

/// How long [`Nodes::ask_patiently`] repeats a request. An election takes less.
const PATIENCE: Duration = Duration::from_secs(30);
/// Pause between two rounds through all endpoints.
const PAUSE: Duration = Duration::from_millis(200);

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// No node could be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// A node refused the request or did not answer.
    #[error("{endpoint}: {}", status.message())]
    Status {
        /// The node's endpoint.
        endpoint: String,
        /// The gRPC status.
        status: Box<Status>,
    },
}

impl RequestError {
    pub(crate) fn code(&self) -> Option<Code> {
        match self {
            RequestError::Connect(_) => None,
            RequestError::Status { status, .. } => Some(status.code()),
        }
    }

    /// Whether the node did not answer, so that another one may.
    fn is_unanswered(&self) -> bool {
        matches!(self.code(), None | Some(Code::Unavailable | Code::Unknown))
    }

    /// Whether a retry, on this or another node, may succeed.
    pub fn is_transient(&self) -> bool {
        use Code::{Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown};
        let codes = [Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown];
        match self {
            RequestError::Connect(error) => matches!(error, ConnectError::Unreachable { .. }),
            RequestError::Status { status, .. } => {
                codes.contains(&status.code()) && !self.is_restoring()
            }
        }
    }

    /// Whether the node refused because a restore into the group is in progress.
    pub(crate) fn is_restoring(&self) -> bool {
        let RequestError::Status { status, .. } = self else { return false };
        detail_of(status).is_some_and(|detail| detail.code == "restoring")
    }
}

/// Public endpoints of one cluster, with the operator's TLS configuration.
pub struct Nodes {
    endpoints: Vec<String>,
    tls: Arc<ClientConfig>,
    clients: Mutex<HashMap<String, AdminClient<Channel>>>,
}

impl Nodes {
    /// Creates a client for these endpoints.
    pub fn new(endpoints: Vec<String>, tls: Arc<ClientConfig>) -> Nodes {
        Nodes { endpoints, tls, clients: Mutex::default() }
    }

    /// The same operator's client for other endpoints.
    pub fn at(&self, endpoints: Vec<String>) -> Nodes {
        Nodes::new(endpoints, self.tls.clone())
    }

    /// The endpoints, in the order in which requests are tried.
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
        call: impl AsyncFn(AdminClient<Channel>, Request) -> Result<Response<Reply>, Status>,
    ) -> Result<Reply, RequestError> {
        self.ask_while(RequestError::is_unanswered, request, &call).await
    }

    /// As [`Nodes::ask`], and repeats the request for 30 seconds after errors that may pass.
    ///
    /// # Errors
    /// As [`Nodes::ask`].
    pub async fn ask_patiently<Request: Clone, Reply>(
        &self,
        request: Request,
        call: impl AsyncFn(AdminClient<Channel>, Request) -> Result<Response<Reply>, Status>,
    ) -> Result<Reply, RequestError> {
        let begun = Instant::now();
        loop {
            match self.ask_while(RequestError::is_transient, request.clone(), &call).await {
                Err(error) if error.is_transient() && begun.elapsed() < PATIENCE => {
                    tokio::time::sleep(PAUSE).await;
                }
                answer => return answer,
            }
        }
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

    /// Tries the endpoints in order while `tries_next` accepts the error.
    async fn ask_while<Request: Clone, Reply>(
        &self,
        tries_next: fn(&RequestError) -> bool,
        request: Request,
        call: impl AsyncFn(AdminClient<Channel>, Request) -> Result<Response<Reply>, Status>,
    ) -> Result<Reply, RequestError> {
        let mut last = ConnectError::from(FileError::at("--endpoints", "no endpoint")).into();
        for endpoint in &self.endpoints {
            match self.ask_at(endpoint, request.clone(), &call).await {
                Err(error) if tries_next(&error) => last = error,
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
        call: impl AsyncFn(AdminClient<Channel>, Request) -> Result<Response<Reply>, Status>,
    ) -> Result<Reply, RequestError> {
        let client = self.client(endpoint).await?;
        call(client, request).await.map(Response::into_inner).map_err(|status| {
            // The connection may be broken.
            self.clients().remove(endpoint);
            RequestError::Status { endpoint: endpoint.to_owned(), status: status.into() }
        })
    }

    /// Returns the cached connection to an endpoint, or opens one.
    async fn client(&self, endpoint: &str) -> Result<AdminClient<Channel>, ConnectError> {
        let cached = self.clients().get(endpoint).cloned();
        if let Some(client) = cached {
            return Ok(client);
        }
        let client = connect(endpoint, self.tls.clone()).await?;
        let client = client.max_decoding_message_size(FRAME_MAX + (1 << 20));
        self.clients().insert(endpoint.to_owned(), client.clone());
        Ok(client)
    }

    fn clients(&self) -> MutexGuard<'_, HashMap<String, AdminClient<Channel>>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Generates a request id, which makes retries idempotent on every node.
pub fn new_request_id() -> Vec<u8> {
    rand::random::<[u8; 32]>().to_vec()
}
