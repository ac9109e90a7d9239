//! Requests with the authority of an operator.

use net::{ConnectionIdentity, IdentityKind};
use testkit::certificates::CLUSTER;
use tonic::Request;

/// The identity of a connection with this operator's certificate.
pub fn operator(name: &str) -> ConnectionIdentity {
    let (kind, cluster, name) = (IdentityKind::Operator, CLUSTER.to_owned(), name.to_owned());
    ConnectionIdentity { cluster, kind, name, dc: String::new() }
}

/// A request from an operator.
pub fn as_operator<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(operator("ada"));
    request
}
