//! The exchange with the cluster: pulls, commits and watches.

pub(super) mod ancestry;
pub(super) mod commit;
pub(super) mod connection;
pub(super) mod head;
pub(super) mod pull;
mod push;
pub(super) mod quota;
mod sent;
pub(super) mod watch;
pub(super) mod whole;
