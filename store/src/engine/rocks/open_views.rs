//! Lets a flush of the log wait for the views that are older than a purge.
//!
//! A flush leaves out the purged entries, unless an open view can still see them. A view covers all columns, so a
//! request that reads one wallet at the wrong moment would make the flush write the whole buffer.

use std::mem;
use std::sync::{Arc, PoisonError, RwLock};
use std::thread;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(1);

/// Counts a view as open until it is dropped.
#[derive(Clone, Default)]
pub(super) struct Generation(Arc<()>);

/// The views that were opened since the last wait.
#[derive(Default)]
pub(super) struct OpenViews(RwLock<Generation>);

impl OpenViews {
    /// Call this before the snapshot is taken, and keep the result as long as the snapshot.
    pub(super) fn register(&self) -> Generation {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits until the views that are open now have closed, for at most `limit`.
    ///
    /// A long view, such as that of a backup, delays only one call. It cannot see the entries of later buffers.
    pub(super) fn await_closed(&self, limit: Duration) {
        let older = mem::take(&mut *self.0.write().unwrap_or_else(PoisonError::into_inner));
        let began = Instant::now();
        while Arc::strong_count(&older.0) > 1 && began.elapsed() < limit {
            thread::sleep(POLL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_ends_with_the_older_views_and_ignores_newer_ones() {
        let views = OpenViews::default();
        let older = views.register();

        thread::scope(|scope| {
            let waiting = scope.spawn(|| views.await_closed(Duration::MAX));
            while Arc::ptr_eq(&views.register().0, &older.0) {
                thread::sleep(POLL);
            }
            let _newer = views.register();
            thread::sleep(20 * POLL);
            assert!(!waiting.is_finished());

            drop(older);
            waiting.join().unwrap();
        });
    }

    #[test]
    fn a_long_view_delays_only_one_wait() {
        let views = OpenViews::default();
        let _long = views.register();

        views.await_closed(POLL);
        views.await_closed(Duration::MAX);
    }
}
