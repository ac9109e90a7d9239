//! Each invariant by itself: it accepts valid events and reports violations.
//!
//! Events go through the checker, as in a run, and the disks have the content that the events describe. So
//! the tests also find an invariant that the checker does not call, or that another one hides.

use std::sync::Arc;

use openraft::EntryPayload;
use store::engine::memory::Crash;
use store::{Batch, Column, Durability, Engine, Machine, StateDigest};
use types::GroupId;

use super::{Cluster, InvariantChecker};
use crate::log::{entry, keys};
use crate::raft_types::{CommandBytes, Entry, LogId, Payload, Vote, leader_id, position};
use crate::simulation::disk::Disk;
use crate::simulation::event::{Event, Report, content};
use crate::simulation::stage::Stage;
use crate::wire::encode;

mod logs;
mod promises;

const GROUP: GroupId = GroupId(2);

/// Three nodes with disks, and the checker of their events.
struct Bench {
    checker: InvariantChecker,
    disks: Vec<Arc<Disk>>,
}

type Verdict = Result<(), String>;

fn id(term: u64, node: u64, index: u64) -> LogId {
    LogId::new(leader_id(term, node), index)
}

/// A vote for a node in this term, which is not won yet.
fn vote(term: u64, node: u64) -> Vote {
    Vote { leader_id: leader_id(term, node), committed: false }
}

/// The same vote, won.
fn won(term: u64, node: u64) -> Vote {
    Vote { committed: true, ..vote(term, node) }
}

fn carries(what: &str) -> Payload {
    EntryPayload::Normal(CommandBytes::from(bytes::Bytes::copy_from_slice(what.as_bytes())))
}

/// The report of this term's leader, in a group with three voters.
fn leads(term: u64, node: u64, committed: Option<LogId>) -> Report {
    Report {
        leads: Some(leader_id(term, node)),
        committed,
        voters: vec![[1, 2, 3].into()],
        voters_at: Some(id(1, 1, 1)),
        ..Report::default()
    }
}

fn has_applied(at: LogId, state: StateDigest) -> Report {
    Report { applied: Some((at, state)), ..Report::default() }
}

/// Asserts that the event violated this invariant, and no other one before it.
#[track_caller]
fn broke(name: &str, verdict: Verdict) {
    let reason = verdict.expect_err(name);
    assert!(reason.starts_with(&format!("{name}: ")), "{reason}");
}

impl Bench {
    /// Nodes in these data centres.
    fn of(dcs: [&'static str; 3]) -> Bench {
        let stage = Stage::new(0);
        let disks: Vec<_> = (1..=3).map(|node| Disk::new(node, stage.clone())).collect();
        let records = disks.iter().map(|disk| disk.records.clone()).collect();
        let cluster = Cluster { disks: records, dcs: dcs.to_vec(), ..Cluster::default() };
        let checker = InvariantChecker { cluster, ..InvariantChecker::default() };
        Bench { checker, disks }
    }

    fn new() -> Bench {
        Bench::of(["a", "b", "c"])
    }

    fn disk(&self, node: u64) -> &Arc<Disk> {
        &self.disks[node as usize - 1]
    }

    fn put(&self, node: u64, key: &[u8], value: &[u8]) {
        let mut batch = Batch::new();
        batch.put(Column::Log, key, value);
        self.disk(node).handle().write(batch, Durability::Buffered).unwrap();
    }

    fn sync(&self, node: u64) {
        self.disk(node).handle().sync().unwrap();
    }

    fn writes(&mut self, node: u64, id: LogId, what: &str) -> Verdict {
        let content = content(&carries(what));
        let verdict = self.checker.see(&Event::Wrote { node, group: GROUP, id, content });
        let value = entry::encode_entry(&Entry { log_id: id, payload: carries(what) });
        self.put(node, &keys::entry(GROUP, id.index), &value);
        verdict
    }

    fn truncates(&mut self, node: u64, first: u64) -> Verdict {
        let verdict = self.checker.see(&Event::Truncated { node, group: GROUP, first });
        let mut batch = Batch::new();
        let (from, to) = (keys::entry(GROUP, first), keys::entries_end(GROUP));
        batch.delete_range(Column::Log, &from, &to);
        self.disk(node).handle().write(batch, Durability::Buffered).unwrap();
        verdict
    }

    /// A node purges its log up to `upto`. The state has applied these entries, and is on disk if
    /// `flushed`.
    fn purges(&mut self, node: u64, upto: LogId, flushed: bool) -> Verdict {
        let handle = self.disk(node).handle();
        let mut machine = Machine::open(handle.clone(), GROUP).unwrap();
        for index in 1..=upto.index {
            let position = position(&LogId::new(upto.leader_id, index));
            let blank = store::Entry { position, payload: store::Payload::Blank };
            machine.apply(&[blank]).unwrap();
        }
        if flushed {
            handle.flush(Column::State).unwrap();
        }
        let verdict = self.checker.see(&Event::Purged { node, group: GROUP, upto });
        let mut batch = Batch::new();
        let (from, to) = (keys::entry(GROUP, 0), keys::entry(GROUP, upto.index + 1));
        batch.delete_range(Column::Log, &from, &to);
        batch.put(Column::Log, &keys::purged(GROUP), &encode(&upto));
        handle.write(batch, Durability::Buffered).unwrap();
        self.sync(node);
        verdict
    }

    fn votes(&mut self, node: u64, vote: Vote) -> Verdict {
        let verdict = self.checker.see(&Event::Voted { node, group: GROUP, vote });
        self.put(node, &keys::vote(GROUP), &encode(&vote));
        verdict
    }

    fn reports(&mut self, node: u64, report: &Report) -> Verdict {
        self.checker.see(&Event::Reported { node, group: GROUP, report })
    }

    /// A node loses power, and with it all data that is not synced.
    fn dies(&mut self, node: u64) -> Verdict {
        self.disk(node).lose_all(Crash::Power);
        self.checker.see(&Event::Ended { node })
    }
}
