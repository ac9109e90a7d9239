//! Reads the rows of a batch of pushes before they are applied.
//!
//! One thread applies a group's entries. If it waited for each row in turn, a follower on a network disk would fall
//! behind its leader, whose requests have read the same rows concurrently. So after the first slow read, further
//! threads share the rest. While the rows are in memory, none is woken.

use std::sync::{Arc, LazyLock, Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant};

use tokio::runtime::{Builder, Runtime};

use super::row_cache::RowCache;
use crate::command::Command;
use crate::engine::{Column, Engine};
use crate::fault::Fault;
use crate::keys::{Key, Prefix, WalletRef};

/// A read that takes this long has waited for the disk.
const SLOW: Duration = Duration::from_micros(150);
const THREADS: usize = 16;
/// Fewer rows are not worth waking a thread.
const ROWS_PER_THREAD: usize = 3;

/// Only its pool of blocking threads is used. That of the node may be busy with requests.
static POOL: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    Builder::new_current_thread()
        .max_blocking_threads(THREADS)
        .thread_name("apply-read")
        .build()
        .ok()
});

type Row = (Key, Result<Option<Vec<u8>>, Fault>);

/// The rows that no thread has begun to read.
struct Queue {
    engine: Arc<dyn Engine>,
    prefix: Prefix,
    keys: Mutex<Vec<Key>>,
}

/// Adds the rows that these commands will need to the cache.
pub(super) fn fill<'a>(
    cache: &mut RowCache,
    engine: &Arc<dyn Engine>,
    prefix: Prefix,
    commands: impl Iterator<Item = &'a Command>,
) -> Result<(), Fault> {
    let mut keys = Vec::from_iter(commands.flat_map(keys_of).filter(|key| !cache.contains(key)));
    keys.sort_unstable();
    keys.dedup();
    let count = keys.len();
    let queue = Arc::new(Queue { engine: engine.clone(), prefix, keys: Mutex::new(keys) });
    let (mut rows, mut began) = (Vec::with_capacity(count), Instant::now());
    while let Some(row) = queue.read_next() {
        rows.push(row);
        if began.elapsed() >= SLOW && engine.blocks() {
            rows.extend(queue.read_together(THREADS.min((count - rows.len()) / ROWS_PER_THREAD)));
        }
        began = Instant::now();
    }
    // A push that is rejected early may not need a lost row.
    rows.retain(|(_, value)| !matches!(value, Err(Fault::Gap)));
    rows.into_iter().try_for_each(|(key, value)| cache.get_or_read(&key, || value).map(drop))
}

fn keys_of(command: &Command) -> Vec<Key> {
    let Some(push) = command.push() else { return Vec::new() };
    let wallet = WalletRef::of(push.wallet());
    let records = push.records.iter().map(|record| &record.id).chain(&push.removed);
    let entries = records.map(|id| Key::Entry(wallet, *id));
    entries.chain([Key::Wallet(wallet), Key::Membership(wallet)]).collect()
}

impl Queue {
    fn read_next(&self) -> Option<Row> {
        let key = self.keys.lock().unwrap_or_else(PoisonError::into_inner).pop()?;
        Some((key, self.engine.get(Column::State, &key.encode(self.prefix))))
    }

    /// Gives up its share of the queue, so that no thread keeps the database open after it has answered.
    fn read_rest(self: Arc<Self>) -> Vec<Row> {
        std::iter::from_fn(|| self.read_next()).collect()
    }

    fn read_together(self: &Arc<Self>, further_threads: usize) -> Vec<Row> {
        let (sender, others) = mpsc::channel();
        if let Some(pool) = &*POOL {
            for _ in 0..further_threads {
                let (queue, sender) = (self.clone(), sender.clone());
                pool.spawn_blocking(move || drop(sender.send(queue.read_rest())));
            }
        }
        drop(sender);
        self.clone().read_rest().into_iter().chain(others.into_iter().flatten()).collect()
    }
}
