//! Approvals of plans to force a quorum. The plan's coordinator keeps them in memory; if it restarts, the operators
//! approve again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::auth::operator::Operator;

const APPROVAL: Duration = Duration::from_secs(15 * 60);

struct Approval {
    by: Operator,
    at: Instant,
}

/// The approvals of each plan, earliest first.
#[derive(Default)]
pub(super) struct Approvals(Mutex<BTreeMap<[u8; 32], Vec<Approval>>>);

impl Approvals {
    /// Deletes the approvals of operators who have lost their access.
    pub(super) fn retain(&self, has_access: impl Fn(&Operator) -> bool) {
        for approved in self.0.lock().values_mut() {
            approved.retain(|approval| has_access(&approval.by));
        }
    }

    /// Adds the approval of `operator`, if given, and returns the operators whose approvals of the plan are valid,
    /// earliest first.
    pub(super) fn add(
        &self,
        plan: [u8; 32],
        operator: Option<&Operator>,
        now: Instant,
    ) -> Vec<Operator> {
        let mut approvals = self.0.lock();
        approvals.retain(|_, approved| {
            approved.retain(|approval| now.saturating_duration_since(approval.at) < APPROVAL);
            !approved.is_empty()
        });
        if let Some(operator) = operator {
            let approved = approvals.entry(plan).or_default();
            approved.retain(|approval| approval.by.caller != operator.caller);
            approved.push(Approval { by: operator.clone(), at: now });
        }
        approvals.get(&plan).into_iter().flatten().map(|approval| approval.by.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approval_counts_once_for_one_plan_and_expires() {
        let (approvals, begun) = (Approvals::default(), Instant::now());
        let at = |minutes: u64| begun + Duration::from_secs(minutes * 60);
        let add = |plan, name: Option<&str>, now| {
            let operator = name.map(|name| Operator::certified("test", name));
            Vec::from_iter(
                approvals.add(plan, operator.as_ref(), now).into_iter().map(|by| by.name),
            )
        };
        let (one, other) = ([1; 32], [2; 32]);
        assert_eq!(add(one, Some("ann"), at(0)), ["ann"]);
        assert_eq!(add(one, Some("ann"), at(1)), ["ann"], "counts once");
        assert_eq!(add(other, Some("ben"), at(2)), ["ben"], "another plan");
        assert_eq!(add(one, None, at(3)), ["ann"]);
        assert_eq!(add(one, Some("cat"), at(15)), ["ann", "cat"]);
        assert_eq!(add(one, None, at(16)), ["cat"], "the first has expired");
        approvals.retain(|operator| operator.name != "cat");
        assert_eq!(add(one, Some("dan"), at(17)), ["dan"], "the first has lost her access");
        assert!(add(other, None, at(60)).is_empty());
    }
}
