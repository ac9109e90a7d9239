use proptest::prelude::*;

use super::*;
use crate::raft_types::{LogId, Replica, leader_id};

const NODES: [u64; 4] = [1, 2, 3, 4];
const MAJORITY: usize = 3;

/// Events among four voters, two in each data centre.
#[derive(Clone, Debug)]
enum Event {
    /// A node asks the nodes in the set for their votes.
    Campaign(usize, [bool; 4]),
    /// A node appends an entry if it believes that it is the leader.
    Append(usize),
    /// A leader sends a follower its log up to some length.
    Send(usize, usize, usize),
    /// A leader advances its commit index.
    Commit(usize),
}

fn event() -> impl Strategy<Value = Event> {
    let node = 0..4_usize;
    prop_oneof![
        2 => (node.clone(), any::<[bool; 4]>()).prop_map(|(node, set)| Event::Campaign(node, set)),
        3 => node.clone().prop_map(Event::Append),
        6 => (node.clone(), node.clone(), 0..12_usize)
            .prop_map(|(from, to, length)| Event::Send(from, to, length)),
        3 => node.prop_map(Event::Commit),
    ]
}

#[derive(Clone, Default)]
struct Replicated {
    term: u64,
    leads: bool,
    /// The term of each entry. A term has only one leader, so term and index identify an entry.
    log: Vec<u64>,
}

/// Raft as in figure 2 of its paper, without timers.
#[derive(Default)]
struct Cluster {
    nodes: [Replicated; 4],
    voted: BTreeMap<u64, u64>,
    committed: Vec<u64>,
}

impl Cluster {
    fn happen(&mut self, event: Event) {
        match event {
            Event::Campaign(node, set) => self.campaign(node, set),
            Event::Append(node) => {
                let node = &mut self.nodes[node];
                if node.leads {
                    node.log.push(node.term);
                }
            }
            Event::Send(from, to, length) => self.send(from, to, length),
            Event::Commit(node) => self.commit(node),
        }
    }

    fn campaign(&mut self, node: usize, set: [bool; 4]) {
        let term = self.nodes[node].term + 1;
        let end = |log: &[u64]| (log.last().copied(), log.len());
        let own = end(&self.nodes[node].log);
        let mut votes = 0;
        for (number, voter) in self.nodes.iter_mut().enumerate() {
            if (number == node || set[number]) && voter.term < term {
                (voter.term, voter.leads) = (term, false);
                votes += usize::from(end(&voter.log) <= own);
            }
        }
        if votes >= MAJORITY {
            assert_eq!(self.voted.insert(term, node as u64), None, "one leader per term");
            self.nodes[node].leads = true;
        }
    }

    fn send(&mut self, from: usize, to: usize, length: usize) {
        let leader = self.nodes[from].clone();
        if from == to || !leader.leads || self.nodes[to].term > leader.term {
            return;
        }
        let follower = &mut self.nodes[to];
        (follower.term, follower.leads) = (leader.term, false);
        let sent = &leader.log[..length.min(leader.log.len())];
        let same = sent.iter().zip(&follower.log).take_while(|(a, b)| a == b).count();
        if same < sent.len() {
            follower.log.truncate(same);
            follower.log.extend_from_slice(&sent[same..]);
        }
    }

    fn commit(&mut self, node: usize) {
        let leader = &self.nodes[node];
        if !leader.leads {
            return;
        }
        for length in (1..=leader.log.len()).rev() {
            let has = |other: &&Replicated| {
                other.term == leader.term && other.log.get(..length) == Some(&leader.log[..length])
            };
            let replicated = self.nodes.iter().filter(has).count() >= MAJORITY;
            if replicated && leader.log[length - 1] == leader.term && length > self.committed.len()
            {
                self.committed = leader.log[..length].to_vec();
                return;
            }
        }
    }

    fn logs(&self, of: [usize; 2]) -> BTreeMap<NodeId, LogStatus> {
        let nodes = BTreeMap::from(NODES.map(|id| (id, Replica { dc: "a".to_owned() })));
        let membership = Membership::new(vec![NODES.into()], nodes).unwrap();
        let log = |at: usize| {
            let node = &self.nodes[at];
            let last = node.log.last().map(|term| {
                LogId::new(leader_id(*term, self.voted[term] + 1), node.log.len() as u64 - 1)
            });
            (NodeId(NODES[at]), LogStatus { term: node.term, last, membership: membership.clone() })
        };
        of.map(log).into()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_000))]

    /// The claim of the plan that operators approve: of two survivors out of four, the chosen one has
    /// every committed entry, and no leader ever had a term above the highest in which they voted.
    #[test]
    fn the_most_advanced_survivor_has_everything_committed(
        events in prop::collection::vec(event(), 0..80),
    ) {
        let mut cluster = Cluster::default();
        for event in events {
            cluster.happen(event);
        }
        for survivors in [[0, 1], [2, 3]] {
            let logs = cluster.logs(survivors);
            let (chosen, _) = most_advanced(&logs).unwrap();
            let log = &cluster.nodes[chosen.0 as usize - 1].log;
            prop_assert_eq!(log.get(..cluster.committed.len()), Some(&cluster.committed[..]));
            let highest = logs.values().map(|log| log.term).max().unwrap();
            prop_assert!(cluster.voted.keys().all(|term| *term <= highest));
        }
    }
}

/// A membership with these voter sets.
fn sets(list: &[&[u64]]) -> Membership {
    let sets = list.iter().map(|ids| ids.iter().copied().collect()).collect();
    Membership::new_with_defaults(sets, [])
}

#[test]
fn a_majority_that_is_lost_may_have_committed_alone() {
    let lost = |list: &[&[u64]], left: [u64; 2]| check_no_loss(&sets(list), &left.into()).is_err();
    assert!(!lost(&[&[1, 2, 3, 4]], [1, 2]));
    assert!(lost(&[&[1, 2, 3, 4]], [1, 5]));
    assert!(lost(&[&[1, 2, 3]], [1, 4]));
    assert!(!lost(&[&[1, 2, 3]], [1, 2]));
    // During a voter change, each set alone may become decisive.
    assert!(lost(&[&[1, 2, 3, 4], &[1, 3, 4]], [1, 2]));
    assert!(!lost(&[&[1, 2, 3, 4], &[1, 2, 3]], [1, 2]));
    let continues = |list: &[&[u64]]| continues(&sets(list), &[1, 2].into());
    assert!(!continues(&[&[1, 2, 3, 4]]));
    assert!(continues(&[&[1, 2, 3]]));
    assert!(!continues(&[&[1, 2, 3], &[1, 2, 3, 4]]));
}

#[test]
fn a_voter_that_missed_the_move_of_its_group_is_not_chosen() {
    let log = |index, membership| LogStatus {
        term: 1,
        last: Some(LogId::new(leader_id(1, 1), index)),
        membership,
    };
    let replicas: BTreeMap<_, _> = (1..=3).map(|id| (id, Replica { dc: id.to_string() })).collect();
    let old = Membership::new(vec![BTreeSet::from([1, 2, 3])], replicas).unwrap();
    let logs = |deleted_at| {
        BTreeMap::from([
            (NodeId(1), log(5, old.clone())),
            (NodeId(4), log(deleted_at, Membership::default())),
        ])
    };

    assert_eq!(most_advanced(&logs(5)).unwrap().0, NodeId(1));
    assert!(most_advanced(&logs(6)).unwrap_err().contains("has moved from node 4"));
}
