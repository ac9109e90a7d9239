use super::*;
use crate::check::story::{HistoryBuilder, SECOND, expect};
use serde_json::{Value, json};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// One healthy second, and then so many under a fault of `target`. Meanwhile the probes of n1 and the status of n2
/// differ from the healthy ones by `changes`.
fn verdict((fault, target): (&str, &str), seconds: u64, changes: &Value) -> Verdict {
    let mut story = HistoryBuilder::new("once");
    story.nemesis("run", json!({"nodes": NODES}));
    story.nemesis("leader", json!({"group": 1, "node": "n2", "term": 1}));
    for second in 0..=seconds {
        if second == 1 {
            story.nemesis(
                fault,
                json!({"phase": "start", "state": "installed", "targets": [target]}),
            );
        }
        for (op, node) in [("probe", "n1"), ("probe", "n2"), ("probe", "n3"), ("status", "n2")] {
            let mut value = json!({
                "node": node, "since": second * SECOND, "ready": true, "live": true, "served": 2, "failed": 0,
                "self_healing": false, "voters": NODES, "leaders": ["n2"],
            });
            if second > 0 && (node == "n1" || op == "status") {
                value.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            }
            story.nemesis(op, value);
        }
        story.later(SECOND);
    }
    check(&story.history())
}

#[test]
fn a_ready_node_must_serve_some_group() {
    for (fault, seconds, served, expected) in [
        ("hang-write", 8, 0, "fail: n1: ready"),
        ("hang-write", 5, 0, "pass"),
        ("hang-write", 8, 1, "pass"),
        ("processor", 8, 0, "pass"),
        ("jump", 8, 0, "pass"),
    ] {
        let changes = json!({"served": served, "failed": 2 - served});
        expect(&verdict((fault, "n1"), seconds, &changes), expected);
    }
}

#[test]
fn an_added_group_excuses_a_ready_node_only_while_no_data_node_reaches_all_leaders() {
    for (witnesses, group, is_excused) in
        [(&["n3"][..], 3, true), (&["n3"], 1, false), (&[], 3, false)]
    {
        let mut story = HistoryBuilder::new("once");
        story.nemesis("run", json!({"nodes": NODES, "witnesses": witnesses}));
        story.nemesis("leader", json!({"group": 2, "node": "n2", "term": 1}));
        story.nemesis("leader", json!({"group": group, "node": "n1", "term": 1}));
        let cut = json!({"phase": "start", "state": "installed", "targets": ["n1>n2"]});
        story.nemesis("cut-bridge", cut).later(SECOND);
        for second in 1..9 {
            let probe = json!({"node": "n1", "since": second * SECOND, "ready": true, "served": 0, "failed": 1});
            story.nemesis("probe", probe).later(SECOND);
        }
        story.nemesis("leader", json!({"group": 2, "node": "n2", "term": 1}));

        let verdict = check(&story.history());

        let is_blamed = verdict.reasons().iter().any(|reason| reason.starts_with("n1: ready"));
        assert_eq!(is_blamed, !is_excused, "{verdict:?}");
    }
}

#[test]
fn a_healthy_node_that_serves_must_say_so() {
    for changes in [json!({"ready": false}), json!({"live": false})] {
        expect(&verdict(("hang-write", "n3"), 8, &changes), "fail: n1: unready");
        expect(&verdict(("hang-write", "n3"), 5, &changes), "pass");
        expect(&verdict(("hang-write", "n1"), 8, &changes), "pass");
    }
}

#[test]
fn only_a_cut_link_to_a_leader_excuses_a_node_that_is_not_ready() {
    expect(&verdict(("cut-bridge", "n1>n2"), 8, &json!({"ready": false})), "pass");
    expect(&verdict(("cut-bridge", "n1>n3"), 8, &json!({"ready": false})), "fail: n1: unready");
    expect(&verdict(("cut-bridge", "n1>n2"), 8, &json!({"live": false})), "fail: n1: unready");
}

#[test]
fn the_status_must_not_count_on_a_dead_node() {
    for (seconds, mut changes, expected) in [
        (9, json!({}), "pass"),
        (9, json!({"self_healing": true}), "fail: n1: promised: n2"),
        (5, json!({"self_healing": true}), "pass"),
        (9, json!({"self_healing": true, "voters": ["n2", "n3", "m1"]}), "pass"),
        (1, json!({"self_healing": true, "voters": []}), "fail: knows no voter"),
        (9, json!({"leaders": ["n1"]}), "fail: n1: leader: n2"),
        (5, json!({"leaders": ["n1"]}), "pass"),
    ] {
        let dead = json!({"ready": null, "live": null, "served": 0, "failed": 2});
        changes.as_object_mut().unwrap().extend(dead.as_object().unwrap().clone());
        expect(&verdict(("kill", "n1"), seconds, &changes), expected);
    }
}

#[test]
fn a_node_that_is_killed_again_may_have_served_between_two_probes() {
    for (claimed_at, expected) in
        [(8, "fail: n1: promised"), (12, "pass"), (20, "fail: n1: promised")]
    {
        let mut story = HistoryBuilder::new("once");
        story.nemesis("run", json!({"nodes": ["n1"]}));
        for second in 0..24 {
            let value = json!({
                "node": "n1", "since": second * SECOND, "ready": second == 0, "served": u8::from(second == 0),
                "failed": 1, "self_healing": second == claimed_at, "voters": ["n1"], "leaders": [],
            });
            story.nemesis("probe", value.clone());
            story.nemesis("status", value);
            story.later(SECOND / 2);
            if [0, 10, 12].contains(&second) {
                let phase = if second == 10 { "stop" } else { "start" };
                story.nemesis(
                    "kill",
                    json!({"phase": phase, "state": "installed", "targets": ["n1"]}),
                );
            }
            story.later(SECOND / 2);
        }
        expect(&check(&story.history()), expected);
    }
}

#[test]
fn a_node_whose_disk_hangs_must_not_lead_or_count_as_a_reserve() {
    for changes in [json!({"leaders": ["n1"]}), json!({"self_healing": true})] {
        expect(&verdict(("hang-sync", "n1"), 11, &changes), "fail: n1: stalled");
        expect(&verdict(("hang-sync", "n1"), 6, &changes), "pass");
    }
}

#[test]
fn a_hung_disk_is_judged_also_while_no_probe_returns() {
    let mut story = HistoryBuilder::new("once");
    story.nemesis("run", json!({"nodes": NODES}));
    story.nemesis("hang-write", json!({"phase": "start", "state": "installed", "targets": ["n1"]}));
    story.later(8 * SECOND);
    let status = json!({
        "node": "n1", "since": 8 * SECOND, "self_healing": false, "voters": NODES, "leaders": ["n1"],
    });
    story.nemesis("status", status);
    story.later(SECOND);
    story.nemesis("hang-write", json!({"phase": "stop", "state": "installed"}));

    expect(&check(&story.history()), "fail: n1: stalled");
}

#[test]
fn a_witness_need_not_serve() {
    let mut story = HistoryBuilder::new("once");
    story.nemesis("run", json!({"nodes": ["n3"], "witnesses": ["n3"]}));

    expect(&check(&story.history()), "pass");
}

#[test]
fn a_node_that_was_not_observed_proves_nothing() {
    let mut story = HistoryBuilder::new("once");
    story.nemesis("run", json!({"nodes": NODES}));
    expect(&check(&story.history()), "unknown: n1 was never seen");
}
