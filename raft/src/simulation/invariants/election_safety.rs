//! Election Safety (§5.2): "at most one leader can be elected in a given term".
//!
//! openraft identifies a leadership by term and node, so one term may see several leaders, of which the
//! higher one wins. The invariant is that a leadership is won only once: a node that led and crashed may
//! have forgotten its entries, so it must never lead again with the same leader id.

use std::collections::BTreeMap;

use types::GroupId;

use super::{Cluster, Event, Invariant, Report};
use crate::raft_types::LeaderId;

#[derive(Default)]
pub(super) struct ElectionSafety {
    /// Number of ended processes, by node.
    ended: BTreeMap<u64, u64>,
    /// The process of its node, by number, in which each leadership was held.
    held: BTreeMap<(GroupId, LeaderId), u64>,
}

impl Invariant for ElectionSafety {
    fn see(&mut self, event: &Event<'_>, _: &Cluster) -> Result<(), String> {
        match event {
            Event::Ended { node } => *self.ended.entry(*node).or_default() += 1,
            Event::Reported { node, group, report: Report { leads: Some(leader), .. } } => {
                let boot = self.ended.get(node).copied().unwrap_or_default();
                let held = *self.held.entry((*group, *leader)).or_insert(boot);
                if held != boot {
                    return Err(format!(
                        "node {node} leads group {group} as {leader:?}, as in an earlier life"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
