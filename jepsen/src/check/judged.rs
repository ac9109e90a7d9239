//! How much of each fault the checkers have judged, and why not the rest.

use super::{harm::SECOND_NS, periods::Periods, promise::Promise};
use crate::{
    faults::{Fault, faults},
    history::{History, State},
};
use serde::Serialize;
use std::{collections::BTreeMap, fmt};

/// The judged time of one fault.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct JudgedFault {
    fault: String,
    /// Its start, since the run began.
    start_s: f64,
    lasted_s: f64,
    judged_s: f64,
    /// The other seconds, by reason.
    not_judged_s: BTreeMap<&'static str, f64>,
}

impl fmt::Display for JudgedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let JudgedFault { fault, start_s, lasted_s, judged_s, not_judged_s } = self;
        write!(f, "{fault} at {start_s:.1} s: {judged_s:.1} of {lasted_s:.1} s judged")?;
        not_judged_s.iter().try_for_each(|(reason, time_s)| write!(f, "; {time_s:.1} s {reason}"))
    }
}

/// The judged time of each installed fault. `asked` is the time in which clients sent requests.
pub(super) fn of_faults(history: &History, asked: &Periods) -> Vec<JudgedFault> {
    let promise = Promise::of(history, None);
    let judged = promise.judged();
    let conditions = [
        ("without a promise", &promise.may_hold),
        ("of unknown health", &promise.holds),
        ("starved", &judged),
        ("without requests", asked),
    ];

    let mut all = Vec::new();
    for fault in installed(history) {
        let mut rest: Periods = std::iter::once(fault.start_ns..fault.stop_ns).collect();
        let lasted_s = seconds(rest.total_ns());
        let mut not_judged_s = BTreeMap::new();
        for (reason, condition) in conditions {
            let excluded_s = seconds(rest.without(condition).total_ns());
            not_judged_s.extend((excluded_s > 0.0).then_some((reason, excluded_s)));
            rest = rest.and(condition);
        }
        let start_s = seconds(fault.start_ns);
        let judged_s = seconds(rest.total_ns());
        all.push(JudgedFault { fault: fault.name, start_s, lasted_s, judged_s, not_judged_s });
    }
    all
}

/// The part of the time with faults that one checker has judged.
pub(super) struct Share {
    judged_s: f64,
    faults_s: f64,
}

impl Share {
    pub(super) fn of(history: &History, judged: &Periods) -> Share {
        let faults: Periods =
            installed(history).map(|fault| fault.start_ns..fault.stop_ns).collect();
        let judged_s = seconds(faults.and(judged).total_ns());
        Share { judged_s, faults_s: seconds(faults.total_ns()) }
    }

    /// Whether there were faults, and none was judged.
    pub(super) fn is_nothing(&self) -> bool {
        self.faults_s > 0.0 && self.judged_s == 0.0
    }

    /// The scope of a pass; empty without faults.
    pub(super) fn scope(&self) -> Vec<String> {
        let Share { judged_s, faults_s } = self;
        let text = format!("{judged_s:.1} of {faults_s:.1} s with faults judged");
        (*faults_s > 0.0).then_some(text).into_iter().collect()
    }
}

fn installed(history: &History) -> impl Iterator<Item = Fault> {
    faults(history).into_iter().filter(|fault| fault.state == State::Installed)
}

/// Rounds to a tenth of a second.
fn seconds(ns: u64) -> f64 {
    (ns as f64 / SECOND_NS as f64 * 10.0).round() / 10.0
}
