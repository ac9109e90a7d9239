//! The heartbeats of all groups that this node leads, sent together.
//!
//! openraft has a timer in every group, which wakes it fifty times a second to send heartbeats and to look for a lost
//! leader. With many groups, these timers would take most of an idle node's processor time. Therefore this task does
//! their work, and they run only while it cannot:
//!
//! * In groups that this node leads, it triggers the heartbeats. The groups do so at the same moment, and share
//!   packets.
//! * In other groups there is nothing to do while heartbeats arrive.
//!
//! The timers run again after two missing heartbeats. An election begins after three at the earliest
//! ([`crate::config::Timing`]), so it is not delayed.
//!
//! The task also withdraws replicas that make no progress, or have diverged. A withdrawn replica sends no heartbeats, is
//! no candidate, and leaves requests to other nodes. So the others elect a leader even if the transfer hangs too.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use tokio::task::coop::unconstrained;

use crate::membership::rule::is_majority;
use crate::membership::succession::successor;
use crate::node::group::Group;
use crate::node::{Inner, slow_election};
use crate::state_machine::Raft;

pub(crate) fn start(node: &Arc<Inner>) {
    let heartbeat = node.env.config.timing.heartbeat();
    let timers = Arc::new(Timers { node: node.clone() });
    node.env.tasks.repeat(heartbeat, timers, move |timers| {
        let Inner { env, groups, health, abstention, .. } = &*timers.node;
        for group in groups.all().values() {
            let config = group.raft.runtime_config();
            let withdraws = must_withdraw(&timers.node, group);
            let begins = !group.withdrawn.swap(withdraws, Ordering::Relaxed) && withdraws;
            if begins && let Some(to) = successor(health, group) {
                tracing::warn!(group = %group.id, %to, "handing over: this replica cannot serve");
                let _ = unconstrained(group.raft.trigger().transfer_leader(to.0)).now_or_never();
            }
            let is_able = !withdraws && !slow_election::is_pending(&group.log, &env.config.timing);
            config.elect(is_able && abstention.may_campaign(group, &env.config.timing));
            config.tick(!withdraws && !is_served(group, 2 * heartbeat));
        }
        ready(())
    });
}

/// A stalled replica withdraws only in favour of a majority with better disks. If all disks are slow, it goes on.
fn must_withdraw(node: &Inner, group: &Group) -> bool {
    let others_are_better = || {
        let members = group.report().now().membership_config.clone();
        is_majority(members.membership(), |id| node.health.has_better_disk(id))
    };
    node.health.divergence.has(group.id)
        || (node.env.disk.is_stalled() && (group.is_withdrawn() || others_are_better()))
}

/// Whether a group needs no timer until the next call. Sends the heartbeats of a leader.
fn is_served(group: &Group, silence: Duration) -> bool {
    if group.raft.is_leader() {
        return send_heartbeats(&group.raft);
    }
    group.last_heartbeat.lock().is_some_and(|at| at.elapsed() < silence)
}

/// Returns false if the group's queue is full. Waiting for it would delay the other groups.
fn send_heartbeats(raft: &Raft) -> bool {
    let sent = unconstrained(raft.trigger().heartbeat()).now_or_never();
    matches!(sent, Some(Ok(())))
}

/// Restarts the timers when the task ends.
struct Timers {
    node: Arc<Inner>,
}

impl Drop for Timers {
    fn drop(&mut self) {
        for group in self.node.groups.all().values() {
            group.raft.runtime_config().tick(true);
        }
    }
}
