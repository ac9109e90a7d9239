//! Keeps the memory for a backlog of committed entries independent of its length.
//!
//! openraft loads all entries that it is about to apply, however many and large they are. It needs them only to find
//! the callers that wait for a reply. So it gets an *outline*: the first entries and the latest ones, without their
//! commands. The state machine then reads the whole range from the log, one batch at a time.

use std::io;

use openraft::EntryPayload;

use crate::fatal::FatalSignal;
use crate::log::RUN_BYTES;
use crate::log::open::SharedLog;
use crate::raft_types::Entry;

/// Far more entries than a group has proposals under way. A caller of an earlier entry learns that its outcome is
/// unknown, and so do the later callers.
const LATEST_ENTRIES: u64 = 1 << 16;

impl SharedLog {
    /// Returns the outline of the entries from `start` up to `end`.
    pub(super) async fn outline(
        &self,
        start: u64,
        end: u64,
        fatal: &FatalSignal,
    ) -> io::Result<Vec<Entry>> {
        let mut outline = Vec::new();
        let mut next = start;
        while next < end {
            let entries = self.read(next, end, RUN_BYTES, fatal).await?;
            let Some(last) = entries.last() else { break };
            next = end.saturating_sub(LATEST_ENTRIES).max(last.log_id.index + 1);
            outline.extend(entries.into_iter().map(without_command));
        }
        Ok(outline)
    }
}

/// A membership stays, because the reply to its caller has it.
fn without_command(entry: Entry) -> Entry {
    match entry.payload {
        EntryPayload::Normal(_) => Entry { log_id: entry.log_id, payload: EntryPayload::Blank },
        _ => entry,
    }
}
