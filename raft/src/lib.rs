//! The Raft groups of one node: log, peers, membership, reads.
//!
//! Guarantees:
//!
//! * A command that [`Node::propose`] acknowledged is on disk on a majority of the group's voters and stays
//!   in the group's history.
//! * [`Node::read`] sees everything that was acknowledged before it began, on any replica.
//! * No voter set has a majority in one data centre, unless the cluster allows it.
//! * A node that lost part of its log, or returns with another directory, neither votes nor acknowledges.
//!
//! | module | contents |
//! |---|---|
//! | `node` | [`Node`], the public API: propose, read, admin requests, status, shutdown; the running groups |
//! | `log` | the logs of all groups, with one writer thread and one sync for all |
//! | `state_machine` | openraft's state machine and snapshots on [`store::Machine`] |
//! | `transport` | authenticated connections between nodes |
//! | `membership` | bootstrap, join, drain, remove; replica placement and the changes towards it |
//! | `leadership` | which replica leads a group |
//! | `room` | which writes and copies fit on the disks |
//! | `slots` | moves of slots between groups |
//! | `background` | the pause of background work |
//! | `repair` | repair of damaged directories, and quarantine |
//! | `force_quorum` | going on without lost data centres |
//! | `maintenance` | checks of disks, replicas and peers |
//!
//! Not here: the meaning of commands (`store`) and authorization (`services`). No openraft type leaves this crate.

#![allow(missing_docs, reason = "docs add only what names, types and messages do not say")]

mod background;
mod config;
mod disk;
mod error;
mod fatal;
#[cfg(test)]
mod fixtures;
mod force_quorum;
#[cfg(test)]
mod frozen;
#[cfg(fuzzing)]
pub mod fuzzing;
mod leadership;
mod log;
mod maintenance;
mod membership;
mod metrics;
mod node;
pub mod offline;
mod raft_types;
mod repair;
mod room;
#[cfg(test)]
mod simulation;
mod slots;
mod state_machine;
mod transport;
mod wire;

pub use config::{MaintenanceConfig, NodeConfig, PROPOSAL_BYTES, Timing, TimingError};
pub use error::{ClusterError, ProposeError, ReadError, StartError};
pub use fatal::End;
pub use force_quorum::plan::{GroupQuorum, QuorumPlan};
pub use leadership::rule::Fitness;
pub use log::open::LogError;
pub use membership::bootstrap::NewCluster;
pub use membership::request::OperationId;
pub use node::Node;
pub use node::identity::{Assignment, Identity, IdentityError};
pub use node::status::{GroupStatus, NodeStatus, ReplicaStatus};
pub use repair::directory::{Opened, open};
pub use room::space::Space;
pub use slots::Slots;
pub use transport::handshake::HelloError;

use axum::Router;
use net::metrics::Registry;
use proto::peer::peer_server::PeerServer;

use transport::messages::MESSAGE_BYTES;

/// Registers all metrics of this crate at zero, for tools that list the metrics of a node.
pub fn show_metrics(registry: &mut Registry) {
    metrics::NodeMetrics::register(registry);
}

/// The gRPC routes for peers. Add further peer routes if needed, and serve them with
/// [`net::listener::serve`], [`net::listener::ConnectionLimits::PEER`] and [`net::PeerTls::server`].
pub fn peer_routes(node: &Node) -> Router {
    let service = PeerServer::new(transport::server::PeerServer { node: node.inner.clone() })
        .max_decoding_message_size(MESSAGE_BYTES)
        .max_encoding_message_size(MESSAGE_BYTES);
    tonic::service::Routes::new(service).prepare().into_axum_router()
}
