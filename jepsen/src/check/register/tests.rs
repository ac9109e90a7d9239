use super::check;
use crate::{
    check::story::{HistoryBuilder, expect},
    history::{Operation, Type},
    verdict::Verdict,
};
use proptest::prelude::*;
use serde_json::Value;

/// The wallet is empty, then holds `a`, then `b`.
fn two() -> HistoryBuilder {
    let mut story = HistoryBuilder::new("register");
    story.ok(1, "read", Value::Null, Value::Null);
    story.begin_cas(1, Value::Null, "a").end(1, Type::Ok, "a");
    story.begin_cas(2, "a", "b").end(2, Type::Ok, "b");
    story
}

#[test]
fn a_history_passes_if_an_order_explains_every_answer() {
    type Change = fn(&mut HistoryBuilder) -> &mut HistoryBuilder;
    let cases: [(Change, &str); 7] = [
        (|story| story, "pass"),
        (|story| story.begin_cas(1, "a", "c").end(1, Type::Ok, "c"), "fail: the same text"),
        (|story| story.begin_cas(1, "x", "c").end(1, Type::Ok, "c"), "fail: no write of \"x\""),
        (|story| story.begin_cas(3, "b", "c").end(3, Type::Info, "c"), "pass"),
        (|story| story.begin_cas(3, "b", "c"), "pass"),
        (|story| story.begin(1, "read", Value::Null), "pass"),
        (|story| story.ok(1, "read", Value::Null, 7), "unknown: line 8"),
    ];
    for (change, expected) in cases {
        expect(&check(&change(&mut two()).history()), expected);
    }
}

/// `c` replaces `b`, with this outcome. Then the wallet is read.
#[test]
fn reads_never_go_back_and_show_no_failed_write() {
    for (outcome, reads, expected) in [
        (Type::Info, vec!["b"], "pass"),
        (Type::Info, vec!["b", "c"], "pass"),
        (Type::Info, vec!["c", "b"], "fail: `read` of lines 11 to 12 must come first"),
        (Type::Ok, vec!["b"], "fail: `read` of lines 9 to 10 must come first"),
        (Type::Fail, vec!["b"], "pass"),
        (Type::Fail, vec!["c"], "fail: no write of \"c\" can have happened"),
    ] {
        let mut story = two();
        story.begin_cas(3, "b", "c").end(3, outcome, "c");
        for value in reads {
            story.ok(1, "read", Value::Null, value);
        }
        expect(&check(&story.history()), expected);
    }
}

/// Tries every order: whether the remaining operations can take their steps one after the other.
fn has_order(remaining: &[Operation<'_>], held: &Value) -> bool {
    remaining.iter().all(|operation| operation.ok().is_none())
        || remaining.iter().enumerate().any(|(place, next)| {
            let ended = |other: &Operation<'_>| other.ok().is_some_and(|(end, _)| end < next.begun);
            let (fits, then) = match next.invoke.op.as_str() {
                "cas" => (next.invoke.old == *held, &next.invoke.value),
                _ => (next.ok().is_some_and(|(_, answer)| answer.value == *held), held),
            };
            let mut rest = remaining.to_vec();
            rest.remove(place);
            fits && !remaining.iter().any(ended) && has_order(&rest, then)
        })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4_000, ..ProptestConfig::default() })]

    /// The verdict on small random histories is that of a search through all orders.
    #[test]
    fn the_verdict_is_that_of_an_exhaustive_search(
        operations in prop::collection::vec((0..8_u8, any::<bool>(), 0..4_u8), 1..7),
        points in prop::collection::vec(0..7_usize, 14),
    ) {
        let text = |number: u8| match number {
            0 => Value::Null,
            number => format!("v{number}").into(),
        };
        let mut story = HistoryBuilder::new("register");
        let mut begun = vec![false; operations.len()];
        let mut ended = begun.clone();
        for point in points {
            let Some(&(about, is_read, outcome)) = operations.get(point) else { continue };
            let process = point as u64;
            let value = text(point as u8 + 1);
            if !begun[point] {
                begun[point] = true;
                match is_read {
                    true => story.begin(process, "read", Value::Null),
                    false => story.begin_cas(process, text(about), value),
                };
            } else if !ended[point] {
                ended[point] = true;
                let kind = if outcome == 0 { Type::Info } else { Type::Ok };
                story.end(process, kind, if is_read { text(about) } else { value });
            }
        }
        let history = story.history();
        let all: Vec<_> = history.operations().collect();
        let expected = has_order(&all, &Value::Null);
        prop_assert_eq!(check(&history) == Verdict::Pass, expected, "{:?}", check(&history));
    }
}
