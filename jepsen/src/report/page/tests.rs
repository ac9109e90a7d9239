//! The page, with the reasons of the real checkers.

use super::{Judgement, page};
use crate::{check, history::History, report::period::SECOND_NS, verdict::Verdict};
use serde_json::{Value, json};

const MS: u64 = 1_000_000;

/// Events in any order.
#[derive(Default)]
struct Story(Vec<Value>);

impl Story {
    /// Adds an operation of its own process. `request` has its workload, op and key, and `answer` overrides fields of it.
    fn operation(&mut self, [from_ns, to_ns]: [u64; 2], request: Value, answer: Value) {
        let mut event = request;
        event["process"] = self.0.len().into();
        event["type"] = "invoke".into();
        event["time"] = from_ns.into();
        self.0.push(event.clone());

        event["type"] = "ok".into();
        event["time"] = to_ns.into();
        event.as_object_mut().unwrap().extend(answer.as_object().unwrap().clone());
        self.0.push(event);
    }

    fn harness(&mut self, time_ns: u64, op: &str, value: Value) {
        self.0.push(json!({
            "process": "nemesis", "type": "info", "workload": "nemesis", "op": op, "value": value, "time": time_ns,
        }));
    }

    fn history(mut self) -> History {
        self.0.sort_by_key(|event| event["time"].as_u64());
        History::from_events(self.0.into_iter().map(|event| serde_json::from_value(event).unwrap()))
    }

    /// The page with the verdict of one real checker, which must fail.
    fn judged_by(self, checker: &str) -> String {
        let history = self.history();
        let checks = check::history(&history);
        let verdict = &checks.iter().find(|check| check.name == checker).unwrap().verdict;
        assert_eq!(verdict.word(), "fail", "{verdict:?}");
        page("title", "command", &[Judgement { checker, verdict, note: "" }], &history)
    }

    fn with_reason(self, reason: &str) -> String {
        let verdict = Verdict::fail(reason);
        let judgement = Judgement { checker: "service", verdict: &verdict, note: "" };
        page("title", "command", &[judgement], &self.history())
    }
}

fn request(workload: &str, op: &str, key: &str, value: impl Into<Value>) -> Value {
    json!({"workload": workload, "op": op, "key": key, "value": value.into()})
}

/// Role, operation and outcome of each row of the first violation.
fn proof(page: &str) -> Vec<String> {
    let table = page.split("class=\"proof\"").nth(1).unwrap().split("</table>").next().unwrap();
    let mut rows = Vec::new();
    for row in table.split("<tr").skip(2) {
        let cells: Vec<&str> =
            row.split("</td>").map(|cell| cell.rsplit('>').next().unwrap()).collect();
        rows.push([cells[0], cells[6], cells[7]].join(" | ").replace("&quot;", "'"));
    }
    rows
}

/// The positions of the dots of an outcome in the first latency plot.
fn dots(page: &str, outcome: &str) -> Vec<(u32, u32)> {
    let path = page.split(&format!("class=\"dots {outcome}\" d=\"M")).nth(1).unwrap();
    let position = |dot: &str| {
        let (x, y) = dot.trim_end_matches("h0").split_once(' ').unwrap();
        (x.parse().unwrap(), y.parse().unwrap())
    };
    path.split('"').next().unwrap().split('M').map(position).collect()
}

/// One push of `once-1` begins in each of 30 seconds. Those from second 5 to 19 fail.
fn outage() -> Story {
    let mut story = Story::default();
    story.harness(0, "wallet", json!({"key": "once-1", "group": 2}));
    for second in 0..30 {
        let from_ns = second * SECOND_NS;
        let push = request("once", "push", "once-1", format!("p{second}"));
        if (5..20).contains(&second) {
            story.operation(
                [from_ns, from_ns + 900 * MS],
                push,
                json!({"type": "fail", "error": "late"}),
            );
        } else {
            story.operation([from_ns, from_ns + MS], push, json!({}));
        }
        story.operation(
            [from_ns, from_ns + MS],
            request("once", "push", "once-2", "other"),
            json!({}),
        );
    }
    story
}

#[test]
fn a_stale_read_is_drawn_with_the_write_of_its_value_and_the_write_that_replaced_it() {
    let mut story = Story::default();
    for (place, value) in
        (0..).zip(["v0", "v1", "v2", "a prefix that all values of the run share-v3"])
    {
        story.operation(
            [place * 10, place * 10 + 5],
            request("kv", "put", "a: b", value),
            json!({}),
        );
    }
    story.operation([36, 38], request("kv", "put", "other", "v1"), json!({}));
    story.operation([40, 50], request("kv", "get", "a: b", ()), json!({"value": "v1"}));
    story.operation([45, 55], request("kv", "put", "a: b", "v4"), json!({"type": "info"}));
    story.operation([60, 65], request("kv", "put", "a: b", "v5"), json!({}));

    let page = story.judged_by("kv");

    let expected = [
        "source of a value | put 'v1' | ok",
        "last before | put 'a pr…e run share-v3' | ok",
        "cited | get | ok: 'v1'",
        "concurrent | put 'v4' | unknown",
    ];
    assert_eq!(proof(&page), expected);
    assert!(page.contains("href=\"#violation-1\"") && page.contains("id=\"violation-1\""));
}

#[test]
fn a_lost_push_is_drawn_with_its_acknowledgement_and_the_final_read() {
    let mut story = Story::default();
    for seq in 1..=3 {
        let id = format!("p{seq}");
        let answer = json!({"value": {"id": id, "seq": seq}});
        story.operation([seq * 10, seq * 10 + 5], request("once", "push", "once-1", id), answer);
    }
    let content = json!({"value": {"elements": ["p2", "p3"], "first": 0, "seq": 3}});
    story.operation([50, 55], request("once", "final", "once-1", ()), content);

    let rows = proof(&story.judged_by("once"));

    assert!(rows[0].starts_with("source of a value | push 'p1' | ok"), "{rows:#?}");
    assert!(rows.last().unwrap().starts_with("cited | final | ok"), "{rows:#?}");
}

#[test]
fn an_outage_is_drawn_with_its_failures_and_the_successes_around_them() {
    for reason in [
        "group 2: not served: no write is acknowledged for 15 s from second 5 on, in spite of a majority",
        "once-1: stuck: no write succeeds from second 5 to 20, in spite of a majority",
    ] {
        let page = outage().with_reason(reason);

        let rows = proof(&page);
        assert_eq!(rows[0], "last before | push 'p4' | ok");
        assert_eq!(rows[1], "during | push 'p5' | failed: late");
        assert_eq!(
            rows[8..],
            ["during | push 'p19' | failed: late", "first after | push 'p20' | ok"]
        );
        assert_eq!(
            page.matches("<title>1: 5.0 to 21.0 s</title>").count(),
            2,
            "overview and close-up"
        );
    }
}

#[test]
fn operations_stand_at_their_time_and_latency_below_named_faults_and_leaders() {
    let mut story = outage();
    let fault = |phase: &str| json!({"phase": phase, "state": "installed", "targets": ["n1>n2"]});
    story.harness(5 * SECOND_NS, "any-new-fault", fault("start"));
    story.harness(20 * SECOND_NS, "any-new-fault", fault("stop"));
    for (second, node) in [(0, json!("n1")), (6, Value::Null), (20, json!("n3"))] {
        story.harness(second * SECOND_NS, "leader", json!({"group": 2, "node": node, "term": 1}));
    }

    let page = page("title", "command", &[], &story.history());

    for text in
        ["any-new-fault", "n1&gt;n2", "group 2", "n1", "none", "n3", "once push", "25 s", "100 ms"]
    {
        assert!(page.contains(&format!(">{text}</text>")), "{text} is not visible");
    }
    let (successes, failures) = (dots(&page, "ok"), dots(&page, "failed"));
    assert_eq!((successes.len(), failures.len()), (30, 15));
    assert_eq!(failures[0].0, successes[5].0, "both began in second 5");
    assert!(failures[0].1 < successes[5].1, "the slower operation stands higher");
    for class in ["line ok", "line failed", "area ok", "area failed"] {
        assert!(page.contains(&format!("class=\"{class}\"")), "no {class}");
    }
}

#[test]
fn the_page_of_many_operations_is_small_and_keeps_a_single_failure() {
    let mut story = Story::default();
    for number in 0..60_000 {
        let from_ns = number * 2 * MS;
        let latency_ns = MS + number * 7_919 % 100 * MS / 10;
        let answer = if number == 30_000 { json!({"type": "fail"}) } else { json!({}) };
        story.operation([from_ns, from_ns + latency_ns], request("kv", "get", "key", ()), answer);
    }

    let page = page("title", "command", &[], &story.history());

    assert!(page.len() < 400_000, "{} bytes", page.len());
    assert_eq!(dots(&page, "failed").len(), 1);
}

#[test]
fn texts_of_a_history_stay_text_and_the_page_loads_nothing() {
    const MARKUP: &str = "\"><script src=x>";
    let mut story = Story::default();
    story.harness(
        0,
        MARKUP,
        json!({"phase": "start", "state": "refused", "reason": MARKUP, "targets": [MARKUP]}),
    );
    story.harness(0, "leader", json!({"group": 2, "node": MARKUP, "term": 1}));
    story.operation(
        [1, 2],
        request(MARKUP, MARKUP, MARKUP, MARKUP),
        json!({"type": "fail", "error": MARKUP}),
    );

    let page = story.with_reason(&format!("{MARKUP}: wrong at line 3, from second 0 to 1"));

    assert_eq!(proof(&page).len(), 2, "the leader and the operation");
    for forbidden in ["<script", "<link", "<img", "url(", "@import", "://"] {
        assert!(!page.contains(forbidden), "{forbidden}");
    }
}

#[test]
fn extreme_times_and_reasons_are_drawn_with_finite_numbers() {
    for times in [[0, 0], [0, u64::MAX], [u64::MAX, u64::MAX]] {
        for reason in ["line 0", "line 99", "key: lines 1 to 2", "from second 1e99 to -4", "second"]
        {
            let mut story = Story::default();
            story.operation(times, request("kv", "get", "key", ()), json!({"type": "info"}));

            let page = story.with_reason(reason);

            assert!(
                page.contains(reason) && !page.contains("NaN") && !page.contains("inf"),
                "{page}"
            );
        }
    }
    assert!(Story::default().with_reason("no history").contains("no history"));
}
