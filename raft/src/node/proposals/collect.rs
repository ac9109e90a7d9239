//! Collects commands under load, so that they share log writes, syncs and messages to the followers.
//!
//! While many commands of the node are pending, the next ones wait for up to a quarter of the time that replies take.
//! All groups end their wait at the same moment. No command waits while replies are fast.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// Maximum number of commands that are collected.
const BATCH: usize = 1024;
/// With fewer other commands pending, slow replies mean distant peers and not a busy node.
const BUSY: usize = 16;
/// The part of the time until a reply that commands may wait.
const PART: u64 = 4;
/// Shorter waits are skipped: timers are too coarse.
const WAIT_MIN: Duration = Duration::from_millis(2);
const WAIT_MAX: Duration = Duration::from_millis(10);

/// The load of a node, as its callers see it.
#[derive(Default)]
pub(super) struct Load {
    /// Number of callers that wait for a reply.
    pending: AtomicUsize,
    /// Smoothed time until a reply.
    reply_us: AtomicU64,
    /// End of the present or last wait.
    until: Mutex<Option<Instant>>,
}

/// A caller that waits for a reply.
pub(super) struct Pending<'a> {
    load: &'a Load,
    since: Instant,
}

impl Load {
    pub(super) fn begin(&self) -> Pending<'_> {
        self.pending.fetch_add(1, Ordering::Relaxed);
        Pending { load: self, since: Instant::now() }
    }

    /// The end of the wait that other groups have begun, or of a new one.
    fn end_of(&self, wait: Duration) -> Instant {
        let (now, mut until) = (Instant::now(), self.until.lock());
        until.take_if(|until| *until <= now);
        *until.get_or_insert(now + wait)
    }

    /// How long to wait for more commands when `collected` are there.
    fn wait(&self, collected: usize) -> Duration {
        let is_busy = self.pending.load(Ordering::Relaxed) >= collected + BUSY;
        let wait = Duration::from_micros(self.reply_us.load(Ordering::Relaxed) / PART);
        if is_busy && wait >= WAIT_MIN { wait.min(WAIT_MAX) } else { Duration::ZERO }
    }
}

impl Pending<'_> {
    /// Records the time until the reply.
    pub(super) fn replied(self) {
        let took = self.since.elapsed().as_micros() as u64;
        let before = self.load.reply_us.load(Ordering::Relaxed);
        // Of two simultaneous updates one may be lost, which does not matter.
        self.load.reply_us.store((7 * before + took) / 8, Ordering::Relaxed);
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        self.load.pending.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Waits for the next commands, and under load for more of them. Returns false if the queue has ended.
pub(super) async fn collect<T>(
    queue: &mut mpsc::Receiver<T>,
    batch: &mut Vec<T>,
    load: &Load,
) -> bool {
    if queue.recv_many(batch, BATCH).await == 0 {
        return false;
    }
    let wait = load.wait(batch.len());
    if !wait.is_zero() {
        sleep_until(load.end_of(wait)).await;
        while batch.len() < BATCH
            && let Ok(command) = queue.try_recv()
        {
            batch.push(command);
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn commands_wait_for_others_only_under_load() {
        let (sender, mut queue) = mpsc::channel(8);
        let (load, mut batch, began) = (Load::default(), Vec::new(), Instant::now());
        load.reply_us.store(64_000, Ordering::Relaxed);
        let _few: Vec<_> = (0..BUSY).map(|_| load.begin()).collect();
        sender.send(1).await.unwrap();
        assert!(collect(&mut queue, &mut batch, &load).await);
        assert_eq!((batch.as_slice(), began.elapsed()), ([1].as_slice(), Duration::ZERO));

        let _more = [load.begin(), load.begin(), load.begin()];
        batch.clear();
        sender.send(2).await.unwrap();
        let later = async {
            tokio::time::sleep(Duration::from_millis(2)).await;
            sender.send(3).await.unwrap();
        };
        let (is_open, ()) = tokio::join!(collect(&mut queue, &mut batch, &load), later);
        assert!(is_open && batch == [2, 3], "{batch:?}");

        load.reply_us.store(3_000, Ordering::Relaxed);
        let began = Instant::now();
        sender.send(4).await.unwrap();
        assert!(collect(&mut queue, &mut batch, &load).await);
        assert_eq!(began.elapsed(), Duration::ZERO, "replies are fast");
        drop(sender);
        assert!(!collect(&mut queue, &mut batch, &load).await);
    }
}
