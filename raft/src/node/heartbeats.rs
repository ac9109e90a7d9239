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
use tokio::time::Instant;

use crate::leadership::{commits, fitness, rule::Fitness};
use crate::membership::rule::is_majority;
use crate::node::group::Group;
use crate::node::{Inner, slow_election};

/// Outages after which the other voters have shown that they cannot elect one of themselves.
const OUTAGES: u32 = 5;

pub(crate) fn start(node: &Arc<Inner>) {
    let heartbeat = node.env.config.timing.heartbeat();
    node.env.tasks.repeat(heartbeat, node.clone(), |node| {
        // A node whose entries were stuck has the longest log, and would win each election.
        let refuses = fitness::of_node(&node) == Fitness::Refuses || commits::were_stuck(&node);
        for group in node.groups.all().values() {
            group.withdrawn.store(must_withdraw(&node, group), Ordering::Relaxed);
            let (config, campaigns) =
                (group.raft.runtime_config(), may_campaign(&node, group, refuses));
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

/// A node that refuses to lead campaigns only after a long time without a leader. Raft elects only a node that has all
/// committed entries, and after a second fault this may be the only one.
fn may_campaign(node: &Inner, group: &Group, refuses: bool) -> bool {
    let (timing, mut since) = (&node.env.config.timing, group.abstains_since.lock());
    if !refuses {
        *since = Instant::now();
    }
    let abstains = refuses && since.elapsed() < timing.outage_max() * OUTAGES;
    !(abstains || group.is_withdrawn() || slow_election::is_pending(&group.log, timing))
}
