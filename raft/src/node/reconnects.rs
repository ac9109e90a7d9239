//! Resumes replication as soon as a peer is connected again.
//!
//! openraft backs off from a peer that is down, and would leave it behind for up to two seconds after its return. If a
//! rolling restart stops the next follower in that time, no write has a quorum.

use std::sync::Arc;

use futures::future::join_all;

use crate::node::Inner;

pub(crate) fn start(node: &Arc<Inner>) {
    let this = node.clone();
    node.env.tasks.spawn(async move {
        loop {
            this.peers.events.connected.notified().await;
            let groups = this.groups.all();
            // An empty list means all followers. Only a group that has stopped fails.
            join_all(
                groups.values().map(|group| async { group.raft.trigger().reset_backoff([]).await }),
            )
            .await;
        }
    });
}
