//! Finds the leaders of groups that this node has no replica of.
//!
//! The node asks the last leader, and then all nodes: while replicas move, the leader need not be in the placement.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use types::{GroupId, NodeId};

use crate::node::status::GroupSummary;
use crate::transport::messages::ControlKind;
use crate::transport::peers::Peers;

/// The known leaders of groups on other nodes.
pub(crate) struct RemoteGroups {
    peers: Arc<Peers>,
    known: Mutex<BTreeMap<GroupId, Known>>,
}

#[derive(Default)]
struct Known {
    leader: Option<NodeId>,
    /// When the last search ended.
    searched: Option<Instant>,
    /// Held during a search, so that concurrent requests share it.
    search: Arc<tokio::sync::Mutex<()>>,
}

impl RemoteGroups {
    pub(crate) fn new(peers: Arc<Peers>) -> Self {
        RemoteGroups { peers, known: Mutex::default() }
    }

    /// The result of the last search, however old.
    pub(crate) fn last_leader(&self, group: GroupId) -> Option<NodeId> {
        self.known.lock().get(&group)?.leader
    }

    /// The leader of a group, as of at most one election timeout ago.
    pub(crate) async fn leader(&self, group: GroupId) -> Option<NodeId> {
        let search = self.known.lock().entry(group).or_default().search.clone();
        let _search = search.lock().await;
        let searched = self.known.lock().get(&group).and_then(|known| known.searched);
        if searched.is_none_or(|at| at.elapsed() > self.peers.env.config.timing.election_max()) {
            self.ask(group).await;
        }
        self.last_leader(group)
    }

    /// Asks a group's leader for its summary. `None` if no leader answers in time.
    pub(crate) async fn ask(&self, group: GroupId) -> Option<(NodeId, GroupSummary)> {
        let (timing, last) = (&self.peers.env.config.timing, self.last_leader(group));
        let ask = |id: NodeId| async move {
            if last.is_some_and(|last| last != id) {
                sleep(timing.heartbeat()).await;
            }
            let summary =
                self.peers.ask(id, group, ControlKind::Summary, timing.outage_max()).await;
            Some((id, summary.ok()?))
        };
        let mut asked: FuturesUnordered<_> =
            self.peers.env.cluster.others().iter().map(|node| ask(node.id)).collect();
        let mut found = None;
        while found.is_none()
            && let Some(answer) = asked.next().await
        {
            found = answer;
        }
        let mut known = self.known.lock();
        let known = known.entry(group).or_default();
        (known.leader, known.searched) = (found.as_ref().map(|(id, _)| *id), Some(Instant::now()));
        found
    }
}
