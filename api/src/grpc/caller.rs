//! Facts about the caller of a request that handlers pass to the services.

use std::net::IpAddr;

use net::listener::{PeerAddress, limit_key};
use tonic::Request;
use types::prefer::Prefer;

/// The client's address, if known; for IPv6, its /64 network.
pub(super) fn address<M>(request: &Request<M>) -> Option<IpAddr> {
    request.extensions().get::<PeerAddress>().map(|PeerAddress(address)| limit_key(address.ip()))
}

/// The header `prefer`; empty without one.
pub(super) fn preferences<M>(request: &Request<M>) -> &str {
    request.metadata().get(Prefer::HEADER).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
