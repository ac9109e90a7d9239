//! Opens a group's log and checks it against its watermark.

use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use store::engine::Direction;
use store::{Column, Damage, Engine, device};
use tokio::time::Instant;
use types::{FormatError, GroupId};

use crate::log::entry::decode_entry;
use crate::log::entry_cache::EntryCache;
use crate::log::keys;
use crate::log::watermarks::{DurableWatermarks, Watermark};
use crate::raft_types::{LogId, Vote};
use crate::wire::{Format, decode};

/// Bytes of entries cached by groups 0 and 1. Followers that lag less than this are served without disk reads.
pub(super) const CACHE_BYTES: usize = 2 << 20;
/// Bytes of entries cached by all wallet groups together.
const ALL_CACHES_BYTES: usize = 8 << 20;

/// Why a log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error(
        "the log of group {group} regressed: {what} on disk is older than the one that this node acknowledged"
    )]
    LogRegression {
        group: GroupId,
        /// The vote or the last entry.
        what: &'static str,
    },
    #[error("read {path}, which shows whether this node's log regressed")]
    DurableWatermarks {
        path: String,
        #[source]
        source: io::Error,
    },
    #[error("read the log of group {group}")]
    Read {
        group: GroupId,
        #[source]
        source: io::Error,
    },
}

impl LogError {
    /// The damage that the error shows or suggests. `None` for other I/O errors, and for a newer format.
    pub(crate) fn damage(&self) -> Option<Damage> {
        let is_damaged = match self {
            LogError::LogRegression { .. } => true,
            LogError::Read { source, .. } => {
                let inner = source.get_ref()?;
                if let Some(fault) = inner.downcast_ref::<store::Fault>() {
                    return fault.damage();
                }
                inner.downcast_ref::<FormatError>().is_some_and(|error| !error.is_update())
            }
            LogError::DurableWatermarks { source, .. } => device::is_damage(source),
        };
        is_damaged.then_some(Damage::Log)
    }
}

/// One group's log, shared by its writer and its readers.
pub(crate) struct SharedLog {
    pub(crate) group: GroupId,
    pub(super) engine: Arc<dyn Engine>,
    pub(super) cache: Mutex<EntryCache>,
    pub(super) vote: Mutex<Option<Vote>>,
    /// When this run last began to store a vote, and how long that took.
    pub(crate) vote_sync: Mutex<Option<(Instant, Option<Duration>)>>,
}

impl SharedLog {
    /// Gives a wallet group's cache its share among this many groups.
    pub(crate) fn share_cache(&self, groups: u32) {
        if self.group.holds_wallets() {
            self.cache.lock().limit_bytes = ALL_CACHES_BYTES / groups.max(1) as usize;
        }
    }

    /// The last entry.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.cache.lock().last()
    }

    /// Estimated bytes of all entries.
    pub(crate) fn bytes(&self) -> u64 {
        self.cache.lock().size().bytes()
    }

    /// Estimated bytes of the entries below `end`.
    pub(crate) fn bytes_below(&self, end: u64) -> u64 {
        self.cache.lock().size().bytes_below(end)
    }

    /// Bytes of the entries appended since the start.
    pub(crate) fn counted_bytes(&self) -> u64 {
        self.cache.lock().size().counted_bytes()
    }

    /// Index of the first entry to keep, so that about `bytes` remain.
    pub(crate) fn first_to_keep(&self, bytes: u64) -> u64 {
        self.cache.lock().size().first_to_keep(bytes)
    }

    /// The term of the stored vote.
    pub(crate) fn term(&self) -> u64 {
        self.vote.lock().map_or(0, |vote| vote.leader_id.term)
    }
}

/// Opens the watermark file.
pub(crate) fn open_watermarks(path: &Path) -> Result<DurableWatermarks, LogError> {
    device::confirm(path, || DurableWatermarks::open(path))
        .map_err(|source| LogError::DurableWatermarks { path: path.display().to_string(), source })
}

/// Reads one group's log state from disk and checks it against the watermark.
pub(crate) fn open_log(
    engine: &Arc<dyn Engine>,
    group: GroupId,
    watermark: Watermark,
) -> Result<Arc<SharedLog>, LogError> {
    let read = |source| LogError::Read { group, source };
    let vote: Option<Vote> = value(engine.as_ref(), &keys::vote(group)).map_err(read)?;
    let purged: Option<LogId> = value(engine.as_ref(), &keys::purged(group)).map_err(read)?;
    let last = last_entry(engine.as_ref(), group).map_err(read)?.max(purged);
    if watermark.vote.is_some() && vote < watermark.vote {
        return Err(LogError::LogRegression { group, what: "the vote" });
    }
    if last < watermark.last {
        return Err(LogError::LogRegression { group, what: "the last entry" });
    }
    Ok(Arc::new(SharedLog {
        group,
        engine: engine.clone(),
        cache: Mutex::new(EntryCache::new(last, purged, CACHE_BYTES)),
        vote: Mutex::new(vote),
        vote_sync: Mutex::default(),
    }))
}

fn value<T: Format>(engine: &dyn Engine, key: &[u8]) -> io::Result<Option<T>> {
    let value = engine.get(Column::Log, key).map_err(io::Error::other)?;
    value.map(|value| decode(&value)).transpose().map_err(io::Error::other)
}

fn last_entry(engine: &dyn Engine, group: GroupId) -> io::Result<Option<LogId>> {
    let mut found = None;
    let mut visit = |key: &[u8], value: &[u8]| {
        found = Some((keys::index(key), Bytes::copy_from_slice(value)));
        ControlFlow::Break(())
    };
    let (from, to) = (keys::entry(group, 0), keys::entries_end(group));
    engine
        .scan(Column::Log, &from, &to, Direction::Reverse, &mut visit)
        .map_err(io::Error::other)?;
    let Some((index, value)) = found else { return Ok(None) };
    let index = index.ok_or_else(|| io::Error::other("decode log key: not an entry's"))?;
    Ok(Some(decode_entry(index, value).map_err(io::Error::other)?.log_id))
}
