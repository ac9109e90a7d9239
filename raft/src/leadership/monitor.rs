//! The task that checks the leaderships of this node.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;

use super::hand_over::hand_over;
use super::rule::{Fitness, Preference};
use super::{balance, commits, fitness};
use crate::node::group::Group;
use crate::node::{Inner, reach};

const INTERVAL: Duration = Duration::from_millis(200);
/// Pause between the attempts of a leader that still serves. A failed transfer stops writes until the next election.
const RETRY: Duration = Duration::from_secs(5);

pub(crate) fn start(node: &Arc<Inner>) {
    let mut turn = 0_usize;
    node.env.tasks.repeat(INTERVAL, node.clone(), move |node| {
        turn = turn.wrapping_add(1);
        async move {
            let is_fit = fitness::of_node(&node) == Fitness::Fit;
            let is_apart = reach::is_apart(&node);
            node.balance.lock().note_own(is_fit);
            node.balance.lock().note_side(is_apart);
            join_all(node.groups.all().values().map(|group| check(&node, group))).await;
            if is_fit && !node.env.is_paused() {
                offer(&node, turn).await;
            }
        }
    });
}

/// Looks for a successor if this node leads the group, and is not fit to or has just lost another.
async fn check(node: &Inner, group: &Group) {
    let Ok(last_attempt) = group.hand_over.try_lock().map(|last| *last) else { return };
    commits::observe(node, group);
    let leads = group.raft.is_leader();
    let has_rested = last_attempt.is_none_or(|at| at.elapsed() >= RETRY);
    // The election after a failed transfer says nothing about this node.
    if group.has_led.swap(leads && has_rested, Ordering::Relaxed) && !leads {
        node.balance.lock().note_lost_election();
    }
    let has_lost = node.balance.lock().has_just_lost_election();
    let is_newly_apart = node.balance.lock().is_newly_apart();
    let is_due = leads
        && match fitness::of_replica(node, group) {
            // A successor would have to begin the snapshot again.
            Fitness::Fit => has_lost && has_rested && !group.state.is_sending(),
            // A neighbour may only look fitter, because it has not noticed the cut yet.
            Fitness::Degraded if is_newly_apart => false,
            own => own <= Fitness::Impaired || has_rested,
        };
    if is_due {
        hand_over(node, group, if has_lost { Preference::Steady } else { Preference::Leader })
            .await;
    }
}

/// Offers one group to the other nodes. One at a time keeps the numbers of leaderships current.
async fn offer(node: &Inner, turn: usize) {
    let mut led = fitness::leaderships(node);
    let count = led.len() as u64;
    led.retain(|group| group.preferred_at.lock().is_none_or(|at| at.elapsed() >= balance::PAUSE));
    led.retain(|group| !group.state.is_sending());
    if count > 1 && !led.is_empty() {
        hand_over(node, &led[turn % led.len()], Preference::FewerThan(count)).await;
    }
}
