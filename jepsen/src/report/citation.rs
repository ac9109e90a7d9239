//! Reads the places that the reason of a verdict cites.
//!
//! A reason begins with its subject: a key, a wallet, `group N` or a node. It cites lines as `line N` or `lines N to M`,
//! times as `second N`, `from second N to M` or `for D s from second N`, and values in double quotes. A reason in other
//! words is still shown, with less evidence.

use super::period::{Period, SECOND_NS};
use crate::history::{Event, History, WalletGroup};
use std::collections::BTreeSet;

/// The places that a reason cites.
pub(super) struct Citation<'a> {
    reason: &'a str,
    /// The wallets of the group that the reason is about.
    wallets: BTreeSet<String>,
    /// Of an operation, only the first line is listed.
    pub(super) lines: Vec<usize>,
    pub(super) period: Option<Period>,
}

impl<'a> Citation<'a> {
    pub(super) fn new(reason: &'a str, history: &History) -> Citation<'a> {
        let mut wallets = BTreeSet::new();
        for (_, WalletGroup { key, group }) in history.of_harness("wallet") {
            if is_subject(reason, &format!("group {group}")) {
                wallets.insert(key);
            }
        }

        let words: Vec<&str> = reason
            .split_whitespace()
            .map(|word| word.trim_matches(['(', ')', ',', ':', ';']))
            .collect();
        let cited = words.windows(2).filter(|pair| matches!(pair[0], "line" | "lines"));
        let lines = cited.filter_map(|pair| pair[1].parse().ok()).collect();
        Citation { reason, wallets, lines, period: period(&words) }
    }

    /// Whether an event belongs to the subject of the reason.
    pub(super) fn is_about(&self, event: &Event) -> bool {
        if event.key.is_empty() {
            return event.value["node"].as_str().is_some_and(|node| is_subject(self.reason, node));
        }
        // A key of `kv` is WALLET/NAME.
        let wallet = event.key.split('/').next().unwrap_or_default();
        is_subject(self.reason, &event.key)
            || is_subject(self.reason, wallet)
            || self.wallets.contains(wallet)
    }

    /// Whether the reason quotes this value.
    pub(super) fn quotes(&self, text: &str) -> bool {
        self.reason.contains('"') && self.reason.contains(&format!("{text:?}"))
    }
}

fn is_subject(reason: &str, name: &str) -> bool {
    reason.strip_prefix(name).is_some_and(|rest| rest.starts_with(": ") || rest.starts_with(", "))
}

/// The cited time. Checkers round seconds down, so it ends one second after the cited end.
fn period(words: &[&str]) -> Option<Period> {
    let place = words.iter().position(|word| *word == "second")?;
    let (before, after) = (&words[..place], &words[place + 1..]);
    let from_ns = nanoseconds(after.first()?)?;
    let to_ns = match (before, after) {
        (_, [_, "to", end, ..]) => nanoseconds(end)?,
        ([.., "for", length, "s", "from"], _) => from_ns.saturating_add(nanoseconds(length)?),
        _ => from_ns,
    };
    Some(Period { from_ns, to_ns: to_ns.max(from_ns).saturating_add(SECOND_NS) })
}

fn nanoseconds(seconds: &str) -> Option<u64> {
    let seconds: f64 = seconds.parse().ok()?;
    Some((seconds * SECOND_NS as f64) as u64)
}
