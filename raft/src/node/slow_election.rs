//! Elections among slow disks.
//!
//! openraft waits one election timeout for a vote, and a voter syncs its vote first. If the syncs of a needed voter take
//! longer, no election would ever end. So a candidate whose disk is slow, or whose last candidacy stayed undecided, asks
//! for the votes while it stores its own, and waits for a majority of them. These answers elect no leader, but openraft's
//! request then finds the votes on disk. The voters give the candidate that time.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use openraft::raft::{VoteRequest, VoteResponse};
use types::{GroupId, NodeId};

use crate::config::Timing;
use crate::log::OnVote;
use crate::log::open::SharedLog;
use crate::membership::rule::is_majority;
use crate::node::report::Report;
use crate::raft_types::TypeConfig;
use crate::transport::messages::ControlKind;
use crate::transport::peers::Peers;
use crate::wire::{decode, encode};

/// The log gives up sooner.
const DEADLINE: Duration = Duration::from_secs(20);
/// Syncs of the candidate and the voters between a vote and the first heartbeat, with those queued before them.
const SYNCS: u32 = 6;

pub(super) fn request_votes(
    peers: Arc<Peers>,
    report: Arc<OnceLock<Report>>,
    group: GroupId,
) -> OnVote {
    Arc::new(move |vote, last_log_id, is_repeated| {
        let (env, own) = (&peers.env, vote.leader_id.node_id);
        let is_slow = !env.disk.is_prompt()
            || env.metrics.log.times.median() > Some(env.config.timing.heartbeat());
        if vote.committed || env.cluster.id() != Some(NodeId(own)) || !(is_slow || is_repeated) {
            return None;
        }
        let members = report.get()?.now().membership_config.clone();
        let request = VoteRequest::<TypeConfig>::new(vote, last_log_id);
        let (peers, body) = (peers.clone(), encode(&request));
        let asking = async move {
            let ask = |id| {
                let answer = peers.call(id, group, ControlKind::Vote, body.clone(), DEADLINE);
                async move {
                    let answer: VoteResponse<TypeConfig> = decode(&answer.await.ok()?).ok()?;
                    Some((id, answer.vote_granted))
                }
            };
            let mut answers: FuturesUnordered<_> =
                members.voter_ids().filter(|id| *id != own).map(NodeId).map(ask).collect();
            let mut granted = vec![NodeId(own)];
            while !is_majority(members.membership(), |id| granted.contains(&id))
                && let Some(answer) = answers.next().await
            {
                match answer {
                    Some((id, true)) => granted.push(id),
                    // There is a leader or a better candidate, and this wait would keep it from being answered.
                    Some((_, false)) => return,
                    None => {}
                }
            }
        };
        Some(asking.boxed())
    })
}

/// Whether the election in which this replica last voted may still be waiting for disks.
pub(super) fn is_pending(log: &SharedLog, timing: &Timing) -> bool {
    let Some((began, took)) = *log.vote_sync.lock() else { return false };
    let took = took.unwrap_or_else(|| began.elapsed());
    took > timing.heartbeat() && began.elapsed() < took * SYNCS + timing.outage_max() * 2
}
