//! Approvals of plans to force a quorum. The plan's coordinator keeps them in memory; if it restarts, the operators
//! approve again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const APPROVAL: Duration = Duration::from_secs(15 * 60);

/// Time of each approval, by plan and operator.
#[derive(Default)]
pub(super) struct Approvals(Mutex<BTreeMap<[u8; 32], BTreeMap<String, Instant>>>);

impl Approvals {
    /// Adds the approval of `operator`, if given, and returns the operators whose approvals of the plan are valid,
    /// earliest first.
    pub(super) fn add(&self, plan: [u8; 32], operator: Option<&str>, now: Instant) -> Vec<String> {
        let mut approvals = self.0.lock();
        approvals.retain(|_, approved| {
            approved.retain(|_, at| now.saturating_duration_since(*at) < APPROVAL);
            !approved.is_empty()
        });
        if let Some(operator) = operator {
            approvals.entry(plan).or_default().insert(operator.to_owned(), now);
        }
        let mut approved: Vec<_> = approvals.get(&plan).into_iter().flatten().collect();
        approved.sort_by_key(|(_, at)| **at);
        approved.into_iter().map(|(name, _)| name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approval_counts_once_for_one_plan_and_expires() {
        let (approvals, begun) = (Approvals::default(), Instant::now());
        let at = |minutes: u64| begun + Duration::from_secs(minutes * 60);
        let (one, other) = ([1; 32], [2; 32]);
        assert_eq!(approvals.add(one, Some("ann"), at(0)), ["ann"]);
        assert_eq!(approvals.add(one, Some("ann"), at(1)), ["ann"], "counts once");
        assert_eq!(approvals.add(other, Some("ben"), at(2)), ["ben"], "another plan");
        assert_eq!(approvals.add(one, None, at(3)), ["ann"]);
        assert_eq!(approvals.add(one, Some("cat"), at(15)), ["ann", "cat"]);
        assert_eq!(approvals.add(one, None, at(16)), ["cat"], "the first has expired");
        assert!(approvals.add(other, None, at(60)).is_empty());
    }
}
