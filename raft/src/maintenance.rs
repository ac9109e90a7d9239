//! Self-maintenance: a node monitors its disk, its peers and its state, so that no operator has to.
//!
//! | module | task |
//! |---|---|
//! | [`crate::node::health`] | nodes exchange their disk health once a second; one with a full, slow or stalled disk does not lead |
//! | [`reserve`] | the disk reserve: below it a node takes no pushes |
//! | [`log_budget`] | purges the logs above a total size |
//! | [`garbage`] | frees the space of replaced bodies, and of [`deleted_ranges`] |
//! | [`applied_marks`] | notes how far each log is applied, for a start after a crash |
//! | [`digests`] | replicas compare their states; one that differs is fenced |
//! | [`scrub`] | a node rereads its own disk and compares it with the applied state |
//! | [`fencing`] | a node that lost acknowledged data, or has been away for too long, is fenced |
//!
//! Fencing needs a majority of group 0. It takes one node at a time, and only while every group has a
//! majority of its voters without that node.

use std::sync::Arc;

use crate::node::{Inner, reach};

mod applied_marks;
mod deleted_ranges;
pub(crate) mod digests;
pub(crate) mod fencing;
mod garbage;
mod log_budget;
pub(crate) mod reserve;
mod scrub;

/// Starts the tasks of a node that runs its groups. [`reserve`] starts before them.
pub(crate) fn start(node: &Arc<Inner>) {
    node.health.start();
    reach::start(node);
    log_budget::start(node);
    garbage::start(node);
    applied_marks::start(node);
    digests::start(node);
    scrub::start(node);
    fencing::start(node);
}
