//! The gRPC services: middleware, and thin handlers that call the crate `services`.

use std::ops::Deref;
use std::sync::Arc;

use services::Services;
use services::error::{Result, ServiceError};
use tonic::{Request, Response, Status};

mod accounts;
mod admin;
mod caller;
mod commit_size;
pub(crate) mod deadline;
mod devices;
mod forward;
pub(crate) mod gate;
mod grant;
pub(crate) mod peer;

mod relay;
mod stream;
pub(crate) mod trace;
mod wallets;
pub(crate) mod web;

/// The header of a response whose search has missed a group.
pub(crate) const INCOMPLETE: &str = "holdfast-incomplete";

/// Implements the gRPC services of one node. Clones share their state.
#[derive(Clone)]
pub(crate) struct Handlers(pub(crate) Arc<Services>);

impl Deref for Handlers {
    type Target = Services;

    fn deref(&self) -> &Services {
        &self.0
    }
}

/// Result of a handler.
type Reply<T> = Result<Response<T>, Status>;

/// The response to a request that a service has answered.
fn reply<T>(result: Result<T>) -> Reply<T> {
    Ok(Response::new(result?))
}

/// A value that the gate added to a request: its deadline, admission, session or operator.
fn from_gate<T, M>(request: &Request<M>) -> Result<T>
where
    T: Clone + Send + Sync + 'static,
{
    request.extensions().get::<T>().cloned().ok_or_else(|| {
        tracing::error!(missing = std::any::type_name::<T>(), "a request did not pass the gate");
        ServiceError::Broken
    })
}
