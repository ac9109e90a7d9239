//! Chooses the next leader of a group.
//!
//! While the inputs stay the same, the moves come to an end. Each move raises the fitness of a leader, leaves
//! an unsteady node for a steady one, or lowers the sum of the squared numbers of leaderships.
//!
//! A fitness depends on the place of one leader only, that of group 0. That leader is always linked with itself, so its
//! own moves end first. The other leaders then gather among the nodes that are linked with it.

use types::NodeId;

/// How well a replica can lead, the worst first. Peers exchange these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Fitness {
    /// It takes no leadership.
    Refuses = 0,
    /// It leads only until a voter with data has caught up.
    LastResort = 1,
    /// It cannot serve wallets now.
    Impaired = 2,
    /// It may have its quorum, but most nodes cannot forward requests to it, or its entries do not commit.
    CutOff = 3,
    /// It serves everything but pushes.
    LowDisk = 4,
    /// It serves everything, but another node would serve better.
    Degraded = 5,
    Fit = 6,
}

impl Fitness {
    pub(crate) const ALL: [Fitness; 7] = {
        use Fitness::*;
        [Refuses, LastResort, Impaired, CutOff, LowDisk, Degraded, Fit]
    };

    /// The possible causes, to follow the name of a node.
    pub(crate) fn causes(self) -> &'static str {
        match self {
            Fitness::Refuses => {
                "is stopping or fenced, or has a stalled disk, a diverged replica or another key than the cluster"
            }
            Fitness::LastResort => "is a witness, or has no vote",
            Fitness::Impaired => "is locked, or has a stalled disk or a damaged replica",
            Fitness::CutOff => {
                "lacks a working link with most nodes, or has just failed to commit its entries"
            }
            Fitness::LowDisk => "is below its disk reserve",
            Fitness::Degraded => {
                "is leaving the group, has a slow disk, or lacks a working link with the leader of group 0"
            }
            Fitness::Fit => "is fit",
        }
    }
}

/// A voter that has just answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) id: NodeId,
    pub(crate) fitness: Fitness,
    /// Whether it could take over at once. A transfer stops writes until the successor has stored the whole log.
    pub(crate) is_ready: bool,
    /// Whether its node has been well for long enough to take a share of the groups.
    pub(crate) is_steady: bool,
    /// The wallet groups that its node leads.
    pub(crate) leaderships: u64,
}

/// What decides among equally fit replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preference {
    /// The leader stays.
    Leader,
    /// An operator has named a node.
    Node(NodeId),
    /// A steady node that leads at least two groups fewer than these of the leader.
    FewerThan(u64),
    /// Any steady node, because the leader's own is not.
    Steady,
}

/// The voter to which a leader of this fitness hands over, if any. Ties go to the first candidate.
pub(crate) fn choose(
    leader: Fitness,
    candidates: &[Candidate],
    preference: Preference,
) -> Option<NodeId> {
    let able = candidates.iter().filter(|it| it.is_ready && it.fitness > Fitness::Refuses);
    let best = able.clone().map(|it| it.fitness).max().filter(|best| *best >= leader)?;
    let mut fittest = able.filter(|it| it.fitness == best);
    let is_preferred = |it: &&Candidate| match preference {
        Preference::Leader => false,
        Preference::Node(id) => it.id == id,
        Preference::FewerThan(own) => it.is_steady && own.saturating_sub(it.leaderships) >= 2,
        Preference::Steady => it.is_steady,
    };
    let preferred = fittest.clone().filter(is_preferred).min_by_key(|it| it.leaderships);
    preferred.or_else(|| fittest.next().filter(|_| best > leader)).map(|it| it.id)
}

#[cfg(test)]
mod tests;
