use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::EntryPayload;
use store::rows::PlacementRow;
use types::{GroupId, NodeId};

use super::{Step, next};
use crate::fixtures::ids;
use crate::membership::bootstrap::tests::bootstrap_group_0;
use crate::node::status::CAUGHT_UP;
use crate::node::status::GroupView;
use crate::raft_types::{Membership, Metrics, Replica};

/// A leader finishes an interrupted voter change by itself.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_voter_change_is_finished() {
    let cluster = bootstrap_group_0(vec![0, 1, 2]).await;
    let node = &cluster.node;
    let group = node.inner.groups.get(GroupId::FIRST_WALLET).unwrap();
    let mut report = group.report();
    assert!(report.until(|seen| seen.state.is_leader()).await);
    // A leader can change the membership once an entry of its own term is committed.
    node.read(group.id).await.unwrap();
    // The log's membership is now the current one or a later one, regardless of the reconciler's first
    // step.
    let nodes = BTreeMap::from([(1, Replica { dc: "a".to_owned() })]);
    let joint = Membership::new(vec![[1].into(), [1].into()], nodes).unwrap();
    group.raft.append_membership(joint, EntryPayload::Blank, []).await.unwrap();
    let sets = |seen: &Metrics| seen.membership_config.membership().get_joint_config().len();
    assert!(report.until(|seen| sets(seen) == 1).await, "it stays half way");
    node.shutdown(Duration::ZERO).await;
}

fn membership(sets: &[&[u64]], learners: &[u64]) -> Membership {
    let sets = sets.iter().map(|set| set.iter().copied().collect()).collect();
    Membership::new_with_defaults(sets, learners.iter().copied())
}

fn wanted(voters: &[u64], learners: &[u64]) -> PlacementRow {
    let list = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
    PlacementRow { version: 1, voters: list(voters), learners: list(learners) }
}

fn view(lag: &[(u64, u64)]) -> GroupView {
    let lag = lag.iter().map(|(node, lag)| (NodeId(*node), *lag)).collect::<BTreeMap<_, _>>();
    GroupView { lag, ..GroupView::default() }
}

/// Replaces a node step by step: add, catch up, change the voters, drop.
#[test]
fn add_comes_before_remove() {
    let goal = wanted(&[2, 3, 4], &[]);
    let idle = view(&[]);
    assert_eq!(next(&membership(&[&[1, 2, 3]], &[]), &goal, &idle), Step::Add(ids(&[4])));
    let with = membership(&[&[1, 2, 3]], &[4]);
    assert_eq!(next(&with, &goal, &idle), Step::Wait, "its lag is not known");
    assert_eq!(next(&with, &goal, &view(&[(4, CAUGHT_UP + 1)])), Step::Wait);
    assert_eq!(next(&with, &goal, &view(&[(4, CAUGHT_UP)])), Step::Voters(ids(&[2, 3, 4])));
    let joint = membership(&[&[1, 2, 3], &[2, 3, 4]], &[]);
    assert_eq!(next(&joint, &goal, &idle), Step::Finish, "on any leader");
    let voted = membership(&[&[2, 3, 4]], &[1]);
    assert_eq!(next(&voted, &goal, &idle), Step::Drop(ids(&[1])));
    assert_eq!(next(&membership(&[&[2, 3, 4]], &[]), &goal, &idle), Step::Done);
}

#[test]
fn learners_are_added_and_kept() {
    let goal = wanted(&[1, 2, 3], &[4]);
    let idle = view(&[]);
    assert_eq!(next(&membership(&[&[1, 2, 3]], &[]), &goal, &idle), Step::Add(ids(&[4])));
    assert_eq!(next(&membership(&[&[1, 2, 3]], &[4]), &goal, &idle), Step::Done);
}

/// The steps reach the goal from every membership that a crash can leave.
#[test]
fn every_half_way_state_reaches_the_goal() {
    let goal = wanted(&[2, 3, 4], &[5]);
    let caught_up = view(&[(1, 0), (2, 0), (3, 0), (4, 0), (5, 0)]);
    let starts = [
        membership(&[&[1, 2, 3]], &[]),
        membership(&[&[1, 2, 3]], &[4]),
        membership(&[&[1, 2, 3], &[2, 3, 4]], &[]),
        membership(&[&[1, 2, 3, 4]], &[5]),
        membership(&[&[2, 3, 4]], &[1, 5]),
    ];
    for mut present in starts {
        let start = present.clone();
        for _ in 0..6 {
            let learners =
                |present: &Membership| present.non_write_voter_ids().collect::<BTreeSet<_>>();
            let sets = present.get_joint_config().clone();
            let raw =
                |set: BTreeSet<NodeId>| set.into_iter().map(|id| id.0).collect::<BTreeSet<u64>>();
            present = match next(&present, &goal, &caught_up) {
                Step::Done => break,
                Step::Wait => panic!("all replicas have caught up"),
                Step::Finish => {
                    let before: BTreeSet<u64> = sets.iter().flatten().copied().collect();
                    Membership::new_with_defaults(
                        vec![sets.last().unwrap().clone()],
                        learners(&present).into_iter().chain(before),
                    )
                }
                Step::Add(missing) => Membership::new_with_defaults(
                    sets,
                    learners(&present).into_iter().chain(raw(missing)),
                ),
                Step::Voters(voters) => Membership::new_with_defaults(
                    vec![sets[0].clone(), raw(voters)],
                    learners(&present),
                ),
                Step::Drop(left) => {
                    let left = raw(left);
                    let kept = learners(&present).into_iter().filter(|id| !left.contains(id));
                    Membership::new_with_defaults(sets, kept.collect::<Vec<_>>())
                }
            };
        }
        assert_eq!(next(&present, &goal, &caught_up), Step::Done, "from {start}");
        assert_eq!(present, membership(&[&[2, 3, 4]], &[5]), "from {start}");
    }
}
