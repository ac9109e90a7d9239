//! Total outages that are planted into the histories of healthy clusters. None of them may pass.

use super::{
    story::{HistoryBuilder, SECOND, expect},
    *,
};
use serde_json::json;

const TENTH: u64 = SECOND / 10;
/// The voters of groups 0, 1 and 2 among six nodes, which stand in pairs in three data centres.
const SPREAD: [&[&str]; 3] =
    [&["n1", "n2", "n3", "n4", "n5"], &["n1", "n2", "n3", "n4", "n5"], &["n1", "n3", "n6"]];

/// A run with one wallet in group 2.
struct Planted(HistoryBuilder);

impl Planted {
    fn new(nodes: usize, voters: &[&[&str]]) -> Planted {
        let mut story = HistoryBuilder::new("once");
        let nodes: Vec<String> = (1..=nodes).map(|node| format!("n{node}")).collect();
        story.nemesis("run", json!({"nodes": nodes, "nemesis": "none", "workloads": ["once"]}));
        story.nemesis("wallet", json!({"key": "once-1", "group": 2}));
        for (group, nodes) in voters.iter().enumerate() {
            story.nemesis("voters", json!({"group": group, "nodes": nodes}));
        }
        Planted(story).pushes(Type::Ok, 100, TENTH / 10)
    }

    /// Starts a fault, which lasts to the end.
    fn fault(mut self, name: &str, targets: &[impl AsRef<str>]) -> Planted {
        let targets: Vec<&str> = targets.iter().map(AsRef::as_ref).collect();
        self.0.nemesis(name, json!({"phase": "start", "state": "installed", "targets": targets}));
        self
    }

    /// Adds pushes that follow one another.
    fn pushes(mut self, outcome: Type, count: u64, each_ns: u64) -> Planted {
        for _ in 0..count {
            self.0.begin(1, "push", "p").later(each_ns).end(1, outcome, "p");
        }
        self
    }

    /// Records that the harness did not run in the last seconds.
    fn starved(mut self, seconds: u64) -> Planted {
        let since = self.0.history().end_ns() - seconds * SECOND;
        self.0.nemesis("starved", json!({"since": since}));
        self
    }

    fn verdict(&self, checker: &str) -> Option<Verdict> {
        let mut checks = history(&self.0.history()).into_iter();
        checks.find(|check| check.name == checker).map(|check| check.verdict)
    }

    #[track_caller]
    fn expect(&self, checker: &str, expected: &str) {
        expect(&self.verdict(checker).unwrap(), expected);
    }
}

/// The links between the first data centre and the other two.
fn first_data_centre() -> Vec<String> {
    let pairs = [1, 2].into_iter().flat_map(|inner| (3..=6).map(move |outer| (inner, outer)));
    pairs
        .flat_map(|(inner, outer)| [format!("n{inner}>n{outer}"), format!("n{outer}>n{inner}")])
        .collect()
}

#[test]
fn seven_seconds_without_writes_fail_when_six_nodes_lose_a_data_centre() {
    let cut = Planted::new(6, &SPREAD).fault("cut-data-centre", &first_data_centre());

    cut.pushes(Type::Fail, 7, SECOND).expect("service", "fail: group 2: not served");
}

#[test]
fn the_same_outage_is_unknown_in_a_history_without_voters() {
    let cut = Planted::new(6, &[]).fault("cut-data-centre", &first_data_centre());

    cut.pushes(Type::Fail, 7, SECOND).expect("service", "unknown: does not show whether");
}

#[test]
fn ten_seconds_without_writes_fail_when_one_node_loses_packets() {
    let lossy = Planted::new(3, &[]).fault("loss", &["n1"]);

    lossy.pushes(Type::Fail, 5, 2 * SECOND).expect("service", "fail: group 2: not served");
}

#[test]
fn eleven_seconds_without_writes_fail_although_each_request_overruns_its_deadline() {
    let killed = Planted::new(3, &[]).fault("kill", &["n1"]);

    let outage = killed.pushes(Type::Fail, 2, 45 * TENTH).pushes(Type::Fail, 1, 2 * SECOND);

    outage.expect("service", "fail: group 2: not served");
    outage.expect("liveness", "fail: once-1: stuck");
}

#[test]
fn an_outage_of_a_starved_harness_is_unknown() {
    let killed = Planted::new(3, &[]).fault("kill", &["n1"]);

    let outage = killed.pushes(Type::Fail, 4, 3 * SECOND).starved(8);

    outage.expect("service", "unknown: the harness was starved");
    outage.expect("liveness", "unknown: the harness was starved");
}

#[test]
fn only_the_voters_of_a_group_make_its_majority() {
    for (killed, expected) in [
        (["n2", "n4"], "fail: once-1: stuck"),
        (["n1", "n3"], "pass: 0.0 of 12.0 s with faults judged"),
    ] {
        let outage =
            Planted::new(6, &SPREAD).fault("kill", &killed).pushes(Type::Fail, 4, 3 * SECOND);

        outage.expect("liveness", expected);
    }
}

#[test]
fn a_group_without_a_majority_does_not_excuse_another_group() {
    let voters = [SPREAD[0], SPREAD[1], SPREAD[2], &["n2", "n4", "n5"]];
    let killed = Planted::new(6, &voters).fault("kill", &["n2", "n4"]);

    killed.pushes(Type::Fail, 4, 3 * SECOND).expect("liveness", "fail: once-1: stuck");
}

#[test]
fn a_new_voter_counts_from_its_event_on() {
    let mut lost =
        Planted::new(6, &SPREAD).fault("kill", &["n1", "n3"]).pushes(Type::Fail, 4, 3 * SECOND);

    lost.0.nemesis("voters", json!({"group": 2, "nodes": ["n2", "n3", "n6"]}));

    lost.pushes(Type::Fail, 4, 3 * SECOND).expect("liveness", "fail: from second 13 to 25");
}

#[test]
fn service_gives_no_pass_if_it_has_judged_nothing() {
    let lost = Planted::new(3, &[]).fault("kill", &["n1", "n2"]).pushes(Type::Fail, 4, 3 * SECOND);

    assert_eq!(lost.verdict("service"), None);
}

#[test]
fn a_run_is_unknown_if_it_has_judged_none_of_its_promised_time() {
    let killed = Planted::new(3, &[]).fault("kill", &["n1"]);

    let starved = killed.pushes(Type::Ok, 6, SECOND).starved(7);

    starved.expect("liveness", "unknown: no fault was judged");
}

#[test]
fn the_verdicts_say_how_many_seconds_of_each_fault_were_judged() {
    let run = Planted::new(3, &[]).fault("kill", &["n1"]).pushes(Type::Ok, 6, SECOND).starved(2);
    let run = run.fault("pause", &["n2"]).pushes(Type::Fail, 1, 3 * SECOND);

    let kill = "kill at 1.0 s: 4.0 of 9.0 s judged; 2.0 s starved; 3.0 s without a promise";
    run.expect("coverage", &format!("pass: {kill}"));
    run.expect("coverage", "pass: pause at 7.0 s: 0.0 of 3.0 s judged");
    run.expect("service", "pass: 4.0 of 9.0 s with faults judged");
    let written = json!(run.verdict("liveness"));
    assert_eq!(written, json!({"verdict": "pass", "reasons": ["4.0 of 9.0 s with faults judged"]}));
}
