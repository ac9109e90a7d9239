//! RocksDB's threads for flushes and compactions, which all databases of a process share.
//!
//! They have a low priority, so their work flows into the time that requests leave. On an idle machine it runs at full
//! speed. On a busy one it gets about a tenth of a request's share, and writes wait for it if their buffers are full.
//!
//! RocksDB's rate limiter is no alternative: its rate cannot be changed while the database is open, and its own tuning
//! is so slow that a restore takes twice as long. RocksDB's own low priority is the lowest, at which other programs on
//! the machine could stop a flush.

use std::sync::Once;
use std::thread;

use rocksdb::Env;

/// The amount by which the threads are nicer than the process.
const NICENESS: i32 = 10;
/// RocksDB uses one of so many jobs for flushes, and the others for compactions.
const JOBS_PER_FLUSH: i32 = 4;
/// Only two write buffers of a column can wait for their flush.
const JOBS_MAX: i32 = 2 * JOBS_PER_FLUSH;

/// Starts the threads unless they run already, and returns their number.
///
/// If that fails, RocksDB starts them itself, with the priority of the process.
pub(super) fn start_threads() -> i32 {
    static START: Once = Once::new();
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let jobs = i32::try_from(cores).unwrap_or(JOBS_MAX).clamp(JOBS_PER_FLUSH, JOBS_MAX);

    // Threads inherit the priority of their parent, and a thread cannot get its former priority back.
    START.call_once(|| {
        let parent = thread::Builder::new().spawn(move || start_with_low_priority(jobs));
        let _ = parent.map(thread::JoinHandle::join);
    });
    jobs
}

fn start_with_low_priority(jobs: i32) {
    // Other systems have one priority for the whole process.
    if cfg!(target_os = "linux") {
        let _ = rustix::process::nice(NICENESS);
    }
    if let Ok(mut env) = Env::new() {
        let flushes = jobs / JOBS_PER_FLUSH;
        env.set_high_priority_background_threads(flushes);
        env.set_low_priority_background_threads(jobs - flushes);
    }
}

#[cfg(all(test, target_os = "linux"))]
#[test]
fn only_the_threads_of_flushes_and_compactions_get_a_low_priority() {
    use rustix::process::{Pid, getpriority_process};

    let own = getpriority_process(None).unwrap();
    let directory = tempfile::tempdir().unwrap();

    let _engine = super::RocksEngine::open(directory.path(), super::Memory::default()).unwrap();

    let mut priorities = Vec::new();
    for thread in std::fs::read_dir("/proc/self/task").unwrap().flatten() {
        let name = std::fs::read_to_string(thread.path().join("comm")).unwrap_or_default();
        if name.starts_with("rocksdb:") {
            let id = thread.file_name().to_str().unwrap().parse().unwrap();
            priorities.push(getpriority_process(Pid::from_raw(id)).unwrap());
        }
    }
    assert_eq!(priorities, vec![(own + NICENESS).min(19); start_threads() as usize]);
    assert_eq!(getpriority_process(None).unwrap(), own);
}
