//! Detects a disk that hangs.
//!
//! Every call that may wait for the disk is counted while it runs. A thread of its own looks at the counts, because
//! hung calls can take all others. It measures time in its own ticks, so a process that is paused or gets no processor does
//! not blame its disk. A second thread probes the disk, which covers an idle node, compactions and the small files.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{io, thread};

use prometheus_client::metrics::gauge::Gauge;

use crate::fatal::FatalSignal;

const TICK: Duration = Duration::from_millis(100);
/// Pause between two probes.
const PROBE: Duration = Duration::from_secs(1);
/// A disk is stalled while a call has waited this long.
pub(crate) const STALLED: Duration = Duration::from_secs(2);
/// After this time, a wait that began on all nodes at once shows in the report of each.
pub(crate) const VISIBLE: Duration = Duration::from_millis(1500);
/// A disk is prompt if no call has waited this long within [`VISIBLE`].
pub(crate) const PROMPT: Duration = Duration::from_millis(300);

/// The kinds of calls, by how long they may take on a working disk.
#[derive(Clone, Copy)]
pub(crate) enum Call {
    /// Waits for the device only.
    Device,
    /// A write of the engine, which holds it back while compactions lag.
    Write,
    /// Writes whole files.
    Flush,
}

impl Call {
    /// Its name, the time that does not count as waiting, and the wait that ends the node.
    fn limits(self) -> (&'static str, Duration, Duration) {
        let seconds = Duration::from_secs;
        match self {
            Call::Device => ("a read, write or sync", seconds(0), seconds(20)),
            Call::Write => ("a write of the database", seconds(0), seconds(600)),
            Call::Flush => ("a flush of the database", seconds(120), seconds(600)),
        }
    }
}

/// The running calls of one kind, in two generations. New calls join the younger one, and it becomes the older one
/// when that has emptied. So a call costs two additions, and needs neither a lock nor a clock.
#[derive(Default)]
struct Calls {
    running: [AtomicU32; 2],
    younger: AtomicUsize,
    /// Ticks for which the older generation has had a call.
    ticks: AtomicU32,
}

impl Calls {
    /// Returns a lower bound of the age of the oldest call.
    fn tick(&self) -> Duration {
        let older = 1 - self.younger.load(Relaxed);
        if self.running[older].load(Relaxed) > 0 {
            return TICK * (self.ticks.fetch_add(1, Relaxed) + 1);
        }
        self.younger.store(older, Relaxed);
        self.ticks.store(0, Relaxed);
        Duration::ZERO
    }
}

/// Counts a call until it is dropped.
pub(crate) struct Running<'a>(&'a AtomicU32);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// The calls on one node's disk.
#[derive(Default)]
pub(crate) struct StallDetector {
    calls: [Calls; 3],
    waited_ms: AtomicU32,
    /// Time until the disk counts as prompt again.
    doubt_ms: AtomicU32,
    /// Ends the process. An orderly shutdown would wait for the disk.
    pub(crate) exit: OnceLock<fn() -> !>,
}

impl StallDetector {
    pub(crate) fn begin(&self, call: Call) -> Running<'_> {
        let calls = &self.calls[call as usize];
        let count = &calls.running[calls.younger.load(Relaxed)];
        count.fetch_add(1, Relaxed);
        Running(count)
    }

    pub(crate) fn time<T>(&self, call: Call, work: impl FnOnce() -> T) -> T {
        let _running = self.begin(call);
        work()
    }

    /// The longest wait among the running calls.
    pub(crate) fn waited(&self) -> Duration {
        Duration::from_millis(self.waited_ms.load(Relaxed).into())
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.waited() >= STALLED
    }

    pub(crate) fn is_prompt(&self) -> bool {
        self.doubt_ms.load(Relaxed) == 0
    }

    /// Whether the device has used half of the time after which the node ends.
    pub(crate) fn is_hung(&self) -> bool {
        TICK * self.calls[Call::Device as usize].ticks.load(Relaxed) >= Call::Device.limits().2 / 2
    }

    /// Returns a description of a call that is over its limit.
    fn tick(&self) -> Option<String> {
        let (mut longest, mut overdue) = (Duration::ZERO, None);
        for call in [Call::Device, Call::Write, Call::Flush] {
            let ((name, grace, limit), age) = (call.limits(), self.calls[call as usize].tick());
            longest = longest.max(age.saturating_sub(grace));
            if age >= grace + limit {
                overdue = Some(format!("{name} has not returned for {} s", age.as_secs()));
            }
        }
        let ms = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        let doubt_ms = self.doubt_ms.load(Relaxed).saturating_sub(ms(TICK));
        self.doubt_ms.store(if longest >= PROMPT { ms(VISIBLE) } else { doubt_ms }, Relaxed);
        self.waited_ms.store(ms(longest), Relaxed);
        overdue
    }

    /// Starts both threads. They run as long as the engine is in use, because a shutdown can hang too.
    pub(crate) fn start(
        self: &Arc<Self>,
        directory: PathBuf,
        fatal: FatalSignal,
        stalled: Gauge,
    ) -> io::Result<()> {
        let (own, file) = (Arc::downgrade(self), probe_file(&directory)?);
        thread::Builder::new().name("disk-probe".to_owned()).spawn(move || {
            while own.upgrade().map(|disk| disk.probe(&file)).is_some() {
                thread::sleep(PROBE);
            }
        })?;
        let (own, path) = (Arc::downgrade(self), directory.display().to_string());
        let check = move |disk: Arc<Self>| {
            let overdue = disk.tick();
            match (stalled.set(disk.is_stalled().into()), disk.is_stalled()) {
                (0, true) => tracing::warn!(path, "the disk is stalled"),
                (1, false) => tracing::info!(path, "the disk answers again"),
                _ => {}
            }
            if let (Some(call), Some(exit)) = (overdue, disk.exit.get()) {
                fatal.raise(format!(
                    "the disk of {path} hangs: {call}; no acknowledged write is lost; check the device and its \
                     mount, and start the node again (docs/operating/failures.md)"
                ));
                exit();
            }
        };
        thread::Builder::new().name("disk-stall".to_owned()).spawn(move || {
            while own.upgrade().map(&check).is_some() {
                thread::sleep(TICK);
            }
        })?;
        Ok(())
    }

    /// Ignores errors: they are answers too, and the log writer reports those that matter.
    fn probe(&self, file: &File) {
        let mut sector = [1; 512];
        let _ = self.time(Call::Device, || file.write_at(&sector, 0));
        let _ = self.time(Call::Device, || file.sync_data());
        let _ = self.time(Call::Device, || file.read_at(&mut sector, 0));
    }
}

/// A file without a name, so that the directory holds only data.
fn probe_file(directory: &Path) -> io::Result<File> {
    let path = directory.join("probe");
    let file = File::options().read(true).write(true).create(true).truncate(true).open(&path)?;
    fs::remove_file(path)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pass(disk: &StallDetector, seconds: u32) -> Option<String> {
        (0..=10 * seconds).fold(None, |_, _| disk.tick())
    }

    #[test]
    fn overlapping_short_calls_are_no_stall() {
        let disk = StallDetector::default();
        let mut running = disk.begin(Call::Device);
        for _ in 0..1000 {
            drop(std::mem::replace(&mut running, disk.begin(Call::Device)));
            assert!(disk.tick().is_none() && disk.is_prompt());
        }
    }

    #[test]
    fn one_hung_call_is_a_stall_although_others_end() {
        let disk = StallDetector::default();
        let hung = disk.begin(Call::Device);
        assert_eq!(disk.time(Call::Device, || pass(&disk, 2)), None);
        assert!(disk.is_stalled() && !disk.is_hung());
        assert!(pass(&disk, 18).is_some() && disk.is_hung());
        drop(hung);
        assert!(disk.tick().is_none() && !disk.is_stalled() && !disk.is_prompt());
        assert!(pass(&disk, 2).is_none() && disk.is_prompt());
    }

    #[test]
    fn calls_that_wait_for_compactions_have_minutes() {
        let disk = StallDetector::default();
        let _flush = disk.begin(Call::Flush);
        assert!(pass(&disk, 100).is_none() && disk.is_prompt());
        let _write = disk.begin(Call::Write);
        assert!(pass(&disk, 500).is_none() && disk.is_stalled() && !disk.is_hung());
        assert!(pass(&disk, 100).is_some());
    }
}
