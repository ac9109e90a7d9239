//! The progress of the snapshots that a node sends and receives.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct Transfers {
    running: Mutex<Vec<Weak<Progress>>>,
    waiting: Mutex<Vec<Weak<str>>>,
}

/// One transfer. It is listed until it is dropped.
#[derive(Default)]
pub(crate) struct Progress {
    title: String,
    bytes: AtomicU64,
    /// An estimate; 0 if there is none.
    total: u64,
    began: Option<Instant>,
}

impl Transfers {
    pub(crate) fn begin(&self, title: String, total: u64) -> Arc<Progress> {
        let progress = Arc::new(Progress {
            title,
            bytes: AtomicU64::new(0),
            total,
            began: Some(Instant::now()),
        });
        let mut all = self.running.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&progress));
        progress
    }

    /// Lists the reason why a snapshot waits, until the result is dropped.
    pub(crate) fn wait(&self, reason: &str) -> Arc<str> {
        let (reason, mut all) = (Arc::from(reason), self.waiting.lock());
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&reason));
        reason
    }

    pub(crate) fn waiting(&self) -> Vec<String> {
        self.waiting.lock().iter().filter_map(|one| Some(one.upgrade()?.to_string())).collect()
    }

    pub(crate) fn describe(&self) -> Vec<String> {
        self.running.lock().iter().filter_map(|one| Some(one.upgrade()?.describe())).collect()
    }
}

impl Progress {
    pub(crate) fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn describe(&self) -> String {
        let (title, mib) = (&self.title, self.bytes.load(Ordering::Relaxed) >> 20);
        match self.total.div_ceil(1 << 20) {
            0 => format!("{title}: {mib} MiB so far"),
            total if (1..total).contains(&mib) => {
                let taken_s = self.began.map_or(0, |began| began.elapsed().as_secs());
                let left_min = (taken_s.saturating_mul(total - mib) / mib).div_ceil(60).max(1);
                format!("{title}: {mib} of about {total} MiB, about {left_min} min left")
            }
            total => format!("{title}: {mib} of about {} MiB", total.max(mib)),
        }
    }
}
