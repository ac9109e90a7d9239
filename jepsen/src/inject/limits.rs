//! Limits on a node's processor time and memory, by control groups (version 1 or 2). They need root.

use super::Skipped;
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU32, Ordering},
};

/// Period of the processor quota, in microseconds.
const PERIOD_US: u64 = 100_000;
const PROCESSES: &str = "cgroup.procs";

/// A control group with a limit. Dropping it removes the limit and the group.
#[derive(Debug)]
pub struct Limit {
    group: PathBuf,
    parent: PathBuf,
}

impl Limit {
    /// Limits a process with all its threads to this many hundredths of one processor.
    ///
    /// # Errors
    /// This user cannot create control groups.
    pub fn processor(pid: u32, hundredths: u64) -> Result<Limit, Skipped> {
        let quota = PERIOD_US * hundredths / 100;
        let limit = match is_version_one() {
            true => Limit::create("cpu", "cpu.cfs_quota_us", &quota.to_string()),
            false => Limit::create("", "cpu.max", &format!("{quota} {PERIOD_US}")),
        };
        limit?.with(PROCESSES, &pid.to_string())
    }

    /// Limits a process to this many MiB more than it has now, including cached pages of the files that it reads
    /// and writes. The memory that it has still counts for its former group.
    ///
    /// # Errors
    /// This user cannot create control groups.
    pub fn memory(pid: u32, mib_more: u64) -> Result<Limit, Skipped> {
        Limit::empty_with_memory(mib_more)?.with(PROCESSES, &pid.to_string())
    }

    /// A group with this much memory, including cached pages. A process enters it through [`Limit::processes_file`].
    ///
    /// # Errors
    /// This user cannot create control groups.
    pub fn empty_with_memory(mib: u64) -> Result<Limit, Skipped> {
        let bytes = (mib << 20).to_string();
        match is_version_one() {
            true => Limit::create("memory", "memory.limit_in_bytes", &bytes),
            false => Limit::create("", "memory.max", &bytes),
        }
    }

    /// The file that takes the id of a process.
    pub fn processes_file(&self) -> PathBuf {
        self.group.join(PROCESSES)
    }

    fn create(controller: &str, name: &str, value: &str) -> Result<Limit, Skipped> {
        static CREATED: AtomicU32 = AtomicU32::new(0);
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let parent = Path::new("/sys/fs/cgroup").join(controller);
        let group = parent.join(format!("holdfast-jepsen-{}-{number}", std::process::id()));
        fs::create_dir(&group).map_err(|error| refused(&group, &error))?;
        Limit { group, parent }.with(name, value)
    }

    fn with(self, name: &str, value: &str) -> Result<Limit, Skipped> {
        let file = self.group.join(name);
        fs::write(&file, value).map_err(|error| refused(&file, &error))?;
        Ok(self)
    }

    /// How often the limit took effect: periods without processor time, or allocations at the limit.
    pub fn felt(&self) -> u64 {
        let count = |file: &str, name: &str| -> u64 {
            let text = fs::read_to_string(self.group.join(file)).unwrap_or_default();
            let mut counts = text.lines().filter_map(|line| line.strip_prefix(name));
            counts.find_map(|count| count.trim().parse().ok()).unwrap_or(0)
        };
        count("cpu.stat", "nr_throttled")
            + count("memory.events", "max")
            + count("memory.failcnt", "")
    }
}

impl Drop for Limit {
    fn drop(&mut self) {
        let processes = fs::read_to_string(self.processes_file()).unwrap_or_default();
        for pid in processes.lines() {
            let _ = fs::write(self.parent.join(PROCESSES), pid);
        }
        let _ = fs::remove_dir(&self.group);
    }
}

fn refused(path: &Path, error: &io::Error) -> Skipped {
    Skipped(format!("{}: {error}", path.display()))
}

fn is_version_one() -> bool {
    Path::new("/sys/fs/cgroup/cpu/cgroup.procs").exists()
}
