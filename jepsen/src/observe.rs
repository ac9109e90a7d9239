//! Records what the checkers must know besides the clients' operations: the leaders and voters of the groups, and the
//! times in which the harness itself did not run.

use crate::{
    history::{Leader, Recorder, Starved, Voters},
    operator::Operator,
};
use proto::admin::Group;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// Pause between two requests for the groups.
const GROUPS_PAUSE: Duration = Duration::from_millis(200);
/// Interval of the timer.
const TICK: Duration = Duration::from_millis(100);
/// The bounds of the checkers allow a second for a busy machine.
const LATE_MAX: Duration = Duration::from_secs(1);

/// Records the leaders and the voters whenever they change. Never returns.
pub(crate) async fn record_groups(operator: Operator, recorder: Recorder) {
    let mut known_leaders: BTreeMap<u64, Leader> = BTreeMap::new();
    let mut known_voters: BTreeMap<u64, Voters> = BTreeMap::new();
    loop {
        let known = known_leaders.keys().copied();
        for (id, group) in newest_reports(known, operator.groups_of_all().await) {
            let node = (!group.leader.is_empty()).then_some(group.leader);
            let has_leader = node.is_some();
            let leader = Leader { group: id, node, term: group.term };
            if known_leaders.get(&id) != Some(&leader) {
                recorder.harness("leader", &leader);
                known_leaders.insert(id, leader);
            }

            // A node without a leader may have missed a change of the voters.
            let replicas = group.replicas.into_iter().filter(|replica| replica.kind == "voter");
            let voters = Voters { group: id, nodes: replicas.map(|voter| voter.name).collect() };
            if has_leader && !voters.nodes.is_empty() && known_voters.get(&id) != Some(&voters) {
                recorder.harness("voters", &voters);
                known_voters.insert(id, voters);
            }
        }
        sleep(GROUPS_PAUSE).await;
    }
}

/// For each group, the report that names the leader of the highest term. A `known` group that no node reports has no
/// leader.
fn newest_reports(
    known: impl Iterator<Item = u64>,
    mut reports: Vec<Group>,
) -> BTreeMap<u64, Group> {
    let mut newest: BTreeMap<u64, Group> = known.map(|id| (id, Group::default())).collect();
    reports.sort_by_key(|group| (!group.leader.is_empty(), group.term));
    newest.extend(reports.into_iter().map(|group| (group.id.into(), group)));
    newest
}

/// Records each time that a timer fires late. It must run on the runtime of the clients. Never returns.
pub(crate) async fn record_starvation(recorder: Recorder) {
    let mut due = Instant::now();
    loop {
        let now = Instant::now();
        if now.saturating_duration_since(due) > LATE_MAX {
            recorder.harness("starved", &Starved { since: recorder.ns_of(due) });
        }
        due = now + TICK;
        sleep(TICK).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::History;

    #[test]
    fn the_newest_leader_counts_and_a_silent_group_has_none() {
        let report = |leader: &str, term| Group {
            id: 2,
            leader: leader.to_owned(),
            term,
            ..Group::default()
        };
        let reports = vec![report("", 9), report("n2", 5), report("n1", 4)];

        let newest = newest_reports([2, 3].into_iter(), reports);

        assert_eq!([&newest[&2].leader, &newest[&3].leader], ["n2", ""]);
    }

    #[tokio::test]
    async fn a_blocked_runtime_is_recorded_as_starved() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("history.jsonl");
        let recorder = Recorder::create(&file).unwrap();
        tokio::spawn(record_starvation(recorder.clone()));
        sleep(TICK).await;

        let blocked_ns = recorder.ns_of(Instant::now());
        std::thread::sleep(LATE_MAX + 3 * TICK);
        sleep(TICK).await;

        let history = History::read(&file).unwrap();
        let middle_ns = blocked_ns + 600_000_000;
        let mut periods = history.of_harness::<Starved>("starved");
        assert!(periods.any(|(ended, starved)| (starved.since..ended).contains(&middle_ns)));
    }
}
