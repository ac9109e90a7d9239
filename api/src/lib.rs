//! The gRPC, gRPC-Web and HTTP/JSON API of a node, in front of the crate `services`.
//!
//! Guarantees: the size of a request is limited before it is parsed. All requests pass `grpc::gate`, which admits
//! them, sets their deadline and authenticates their callers. Requests of staff also pass `record`, which adds them to
//! the audit log.
//!
//! Each HTTP route calls one gRPC method. Its handler passes the protobuf message to a service, or forwards it to the
//! node that can answer.
//!
//! [`Service`] builds the routes; its caller serves them.

mod body;
mod cors;
mod grpc;
mod http;
mod recheck;
mod record;
mod service;
mod upload;

pub use cors::allow_origins;
pub use service::Service;

/// Fuzz targets for the parsers of this crate.
#[cfg(any(fuzzing, test))]
pub mod fuzzing {
    pub use crate::http::fuzzing::request;
}
