//! A connection to one node that adds an access token and a DPoP proof to each request.

use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use axum::http::{HeaderValue, Request, Response};
use crypto::dpop::Login;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use tonic::{Status, body::Body, transport::Channel};
use tower::{Service, ServiceExt};

use crate::clock::now_ms;

/// A connection. Clones share it.
#[derive(Clone)]
pub struct Link {
    channel: Channel,
    endpoint: Arc<str>,
    /// `None` if a certificate authenticates the caller.
    login: Option<Arc<Login>>,
    /// The node's last nonce.
    nonce: Arc<Mutex<Option<String>>>,
}

impl Link {
    pub(super) fn new(channel: Channel, endpoint: &str, login: Option<Arc<Login>>) -> Link {
        let endpoint = endpoint.trim_end_matches('/').into();
        Link { channel, endpoint, login, nonce: Arc::default() }
    }

    /// A node that asks for a nonce has done nothing, so the request is sent once more.
    async fn send(self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let failed = |error: tonic::transport::Error| Status::from_error(error.into());
        let Some(login) = &self.login else {
            return self.channel.oneshot(request).await.map_err(failed);
        };
        let (head, body) = request.into_parts();
        let (body, mut is_repeated) = (body.collect().await?.to_bytes(), false);
        // A proof names the path of a gRPC method, and the whole URL of a file.
        let origin: &str = if head.method == "GET" { &self.endpoint } else { "" };
        let (method, uri) = (head.method.as_str(), format!("{origin}{}", head.uri.path()));
        loop {
            let nonce = self.nonce.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let now_s = now_ms() / 1000;
            let proof = login.proof(&mut rand::rng(), method, &uri, nonce.as_deref(), now_s);
            let mut request = Request::from_parts(head.clone(), Body::new(Full::new(body.clone())));
            for (name, value) in [
                ("authorization", format!("DPoP {}", *login.token)),
                ("dpop", proof.map_err(|error| Status::internal(error.to_string()))?),
            ] {
                let mut value = HeaderValue::try_from(value).map_err(|_| {
                    Status::unauthenticated("the access token is damaged; log in again")
                })?;
                value.set_sensitive(true);
                request.headers_mut().insert(name, value);
            }
            let response = self.channel.clone().oneshot(request).await.map_err(failed)?;
            match response.headers().get("dpop-nonce").and_then(|nonce| nonce.to_str().ok()) {
                Some(nonce) if !is_repeated => {
                    *self.nonce.lock().unwrap_or_else(PoisonError::into_inner) =
                        Some(nonce.to_owned())
                }
                _ => return Ok(response),
            }
            is_repeated = true;
        }
    }
}

impl Service<Request<Body>> for Link {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}
