//! The heartbeats of all groups that this node leads, sent together.
//!
//! With a timer in each group, an idle node would spend most of its processor time on waking up. This task triggers all
//! heartbeats at the same moment, so that they also share packets.
//!
//! The task also withdraws replicas that make no progress, or have diverged. A withdrawn replica sends no heartbeats, is
//! no candidate, and leaves requests to other nodes. So the others elect a leader even if the transfer hangs too.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::FutureExt;
use tokio::task::coop::unconstrained;

use crate::membership::rule::is_majority;
use crate::membership::succession::successor;
use crate::node::group::Group;
use crate::node::{Inner, slow_election};

pub(crate) fn start(node: &Arc<Inner>) {
    let heartbeat = node.env.config.timing.heartbeat();
    node.env.tasks.repeat(heartbeat, node.clone(), |node| {
        let Inner { env, groups, health, abstention, .. } = &*node;
        for group in groups.all().values() {
            let config = group.raft.runtime_config();
            let withdraws = must_withdraw(&node, group);
            let begins = !group.withdrawn.swap(withdraws, Ordering::Relaxed) && withdraws;
            if begins && let Some(to) = successor(health, group) {
                tracing::warn!(group = %group.id, %to, "handing over: this replica cannot serve");
                let _ = unconstrained(group.raft.trigger().transfer_leader(to.0)).now_or_never();
            }
            let is_able = !withdraws && !slow_election::is_pending(&group.log, &env.config.timing);
            let campaigns = is_able && abstention.may_campaign(group, &env.config.timing);
            // Each call wakes the group.
            if config.is_elect_enabled() != campaigns {
                config.elect(campaigns);
            }
            if group.is_leader() {
                // A full queue must not delay the other groups. Its entries then serve as heartbeats.
                let _ = unconstrained(group.raft.trigger().heartbeat()).now_or_never();
            }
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
