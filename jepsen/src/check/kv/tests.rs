use super::check;
use crate::{
    check::story::{HistoryBuilder, expect},
    history::{Operation, Type},
};
use proptest::prelude::*;
use serde_json::Value::{self, Null};

/// Enough operations for a pass. The key holds `a`, then `b`.
fn two() -> HistoryBuilder {
    let mut story = HistoryBuilder::new("kv");
    for _ in 0..8 {
        story.ok(1, "get", Null, Null);
    }
    story.ok(1, "put", "a", "a").ok(2, "get", Null, "a").ok(2, "put", "b", "b");
    story
}

/// After `a` and `b` comes one more write with this outcome. The last of the reads is `final`.
#[test]
fn stale_reads_lost_writes_and_failed_writes_that_appear_are_found() {
    let [a, b, c] = ["a", "b", "c"].map(Some);
    for (write, outcome, reads, expected) in [
        (c, Type::Ok, vec![c, c], "pass"),
        (c, Type::Ok, vec![b, c], "fail: stale: `get` of lines 25 to 26 returned \"b\""),
        (c, Type::Ok, vec![b], "fail: lost: `final` of lines 25 to 26 returned \"b\""),
        (c, Type::Ok, vec![c, None], "fail: lost: `final` of lines 27 to 28 returned nothing"),
        (c, Type::Ok, vec![], "unknown: no `final` read"),
        (c, Type::Info, vec![b, b], "pass"),
        (c, Type::Info, vec![b, c], "pass"),
        (c, Type::Info, vec![c, b, c], "fail: stale"),
        (c, Type::Info, vec![a], "fail: lost"),
        (c, Type::Fail, vec![b], "pass"),
        (c, Type::Fail, vec![c], "fail: invented"),
        (None, Type::Ok, vec![None], "pass"),
        (None, Type::Ok, vec![b], "fail: lost"),
        (None, Type::Info, vec![b, None], "pass"),
        (None, Type::Info, vec![None, b], "fail: lost"),
        (None, Type::Fail, vec![None], "fail: lost"),
        (a, Type::Ok, vec![a], "unknown: `put` of a new text"),
    ] {
        let mut story = two();
        story.begin(3, write.map_or("delete", |_| "put"), write).end(3, outcome, write);
        for (number, value) in (1..).zip(&reads) {
            story.ok(1, if number == reads.len() { "final" } else { "get" }, Null, *value);
        }
        expect(&check(&story.history()), expected);
    }
}

#[test]
fn an_unknown_delete_takes_effect_once() {
    let mut story = two();
    story.begin(3, "delete", Null).end(3, Type::Info, Null).ok(1, "get", Null, Null);
    story.ok(1, "put", "c", "c").ok(1, "final", Null, Null);

    expect(&check(&story.history()), "fail: lost");
}

#[test]
fn a_swap_takes_effect_only_on_the_expected_value() {
    let [a, b, c] = ["a", "b", "c"].map(Some);
    for (old, new, outcome, last, expected) in [
        (b, c, Type::Ok, c, "pass"),
        (b, c, Type::Ok, b, "fail: lost"),
        (a, c, Type::Ok, c, "fail: swapped"),
        (None, c, Type::Ok, c, "fail: swapped"),
        (a, c, Type::Info, b, "pass"),
        (a, c, Type::Info, c, "fail: swapped"),
        (b, c, Type::Fail, c, "fail: invented"),
        (b, None, Type::Ok, None, "pass"),
        (a, None, Type::Ok, None, "fail: swapped"),
    ] {
        let mut story = two();
        story.begin_cas(3, old, new).end(3, outcome, new).ok(1, "final", Null, last);
        expect(&check(&story.history()), expected);
    }
}

#[test]
fn only_one_of_two_concurrent_swaps_succeeds() {
    let mut story = two();
    story.begin_cas(3, "b", "c").begin_cas(4, "b", "d").end(3, Type::Ok, "c").end(4, Type::Ok, "d");

    expect(&check(&story.ok(1, "final", Null, "d").history()), "fail: swapped");
}

#[test]
fn a_swap_may_follow_an_unknown_write() {
    for (op, value) in [("delete", None), ("put", Some("c"))] {
        let mut story = two();
        story.begin(3, op, value).end(3, Type::Info, value);
        story.begin_cas(4, value, "d").end(4, Type::Ok, "d").ok(1, "final", Null, "d");
        expect(&check(&story.history()), "pass");
    }
}

#[test]
fn a_history_that_proves_too_little_is_unknown() {
    let mut short = HistoryBuilder::new("kv");
    short.ok(1, "put", "a", "a").ok(1, "final", Null, "a");
    expect(&check(&short.history()), "unknown: too few operations");
    expect(&check(&two().ok(1, "final", Null, 7).history()), "unknown: line 24");
    let mut early = two();
    early.ok(1, "final", Null, "b").ok(1, "put", "c", "c");
    expect(&check(&early.history()), "unknown: no `final` read");
}

/// Tries every order: whether the remaining operations can take effect one after the other.
fn has_order(remaining: &[Operation<'_>], held: &Value) -> bool {
    remaining.iter().all(|operation| operation.ok().is_none())
        || remaining.iter().enumerate().any(|(place, next)| {
            let ended = |other: &Operation<'_>| other.ok().is_some_and(|(end, _)| end < next.begun);
            let (fits, then) = match next.invoke.op.as_str() {
                "get" => (next.ok().is_some_and(|(_, answer)| answer.value == *held), held),
                _ => (next.outcome() != Type::Fail, &next.invoke.value),
            };
            let mut rest = remaining.to_vec();
            rest.remove(place);
            fits && !remaining.iter().any(ended) && has_order(&rest, then)
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4_000, ..ProptestConfig::default() })]

    /// Small random histories fail exactly if a search through all orders finds none.
    #[test]
    fn the_verdict_is_that_of_an_exhaustive_search(
        operations in prop::collection::vec((0..5_usize, 0..12_usize, 0..6_usize), 7),
        points in prop::collection::vec(0..7_usize, 24),
    ) {
        let mut story = HistoryBuilder::new("kv");
        let mut visits = [0; 7];
        for point in points {
            let (op, about, outcome) = operations[point];
            let op = ["get", "get", "put", "put", "delete"][op];
            let text = |number: usize| {
                let is_put = operations.get(number).is_some_and(|(op, ..)| (2..4).contains(op));
                is_put.then(|| format!("v{number}"))
            };
            let kind = *[Type::Info, Type::Info, Type::Fail].get(outcome).unwrap_or(&Type::Ok);
            visits[point] += 1;
            match visits[point] {
                1 => story.begin(point as u64, op, text(point)),
                2 => story.end(point as u64, kind, text(if op == "get" { about } else { point })),
                _ => continue,
            };
        }
        let history = story.history();
        let all: Vec<_> = history.operations().collect();
        let verdict = check(&history);
        prop_assert_eq!(verdict.word() != "fail", has_order(&all, &Null), "{:?}", verdict);
    }
}
