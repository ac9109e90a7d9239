//! The CPU time that each stage of a restore takes for a byte, from the times of its threads in `/proc`.
//!
//! The sending program is the only child of this process that is no node. It checks until the nodes begin to write.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::disk::written_bytes;
use crate::text::number;

const INTERVAL: Duration = Duration::from_millis(100);
/// Idle nodes write less than this during a check.
const IDLE_BYTES: u64 = 16 << 20;

pub(super) struct Stages {
    nodes: Vec<u32>,
    written_at_start: u64,
    /// The CPU time of each thread at the last sample, by its directory.
    seen: BTreeMap<PathBuf, Duration>,
    /// The CPU time of each stage, in each process.
    spent: BTreeMap<&'static str, BTreeMap<u32, Duration>>,
}

impl Stages {
    /// Samples the threads until `restore` ends.
    pub(super) async fn during<T>(nodes: Vec<u32>, restore: impl Future<Output = T>) -> (T, Self) {
        let written_at_start = written_by(&nodes);
        let mut stages =
            Self { nodes, written_at_start, seen: BTreeMap::new(), spent: BTreeMap::new() };
        stages.sample();
        stages.spent.clear();

        let mut restore = std::pin::pin!(restore);
        loop {
            if let Ok(outcome) = tokio::time::timeout(INTERVAL, &mut restore).await {
                return (outcome, stages);
            }
            stages.sample();
        }
    }

    /// Prints a table. For a stage of the nodes, it shows the node that has spent the most.
    pub(super) fn print(&self, bytes: u64) {
        println!("\n| stage | CPU s per GB | MB/s on one core |\n|---|---:|---:|");
        for (stage, by_process) in &self.spent {
            let seconds = by_process.values().max().map_or(0.0, Duration::as_secs_f64);
            let per_gb = seconds * 1e9 / bytes as f64;
            println!("| {stage} | {} | {} |", number(per_gb), number(1e3 / per_gb));
        }
    }

    fn sample(&mut self) {
        let is_checking =
            written_by(&self.nodes).saturating_sub(self.written_at_start) < IDLE_BYTES;
        for pid in children() {
            for thread in threads_of(&pid.to_string()) {
                let Some(thread_time) = cpu_of(&thread) else { continue };
                let name = fs::read_to_string(thread.join("comm")).unwrap_or_default();
                let stage = match self.nodes.contains(&pid) {
                    true => stage_of_node(&name),
                    false => stage_of_sender(is_checking, thread.ends_with(pid.to_string())),
                };
                let before = self.seen.insert(thread, thread_time).unwrap_or_default();
                *self.spent.entry(stage).or_default().entry(pid).or_default() +=
                    thread_time.saturating_sub(before);
            }
        }
    }
}

fn stage_of_node(thread_name: &str) -> &'static str {
    match thread_name.trim_end() {
        "log-writer" => "node: log writer",
        "rocksdb:high" => "node: flushes",
        "rocksdb:low" => "node: compactions",
        name if name.starts_with("apply") => "node: apply",
        _ => "node: network and Raft",
    }
}

fn stage_of_sender(is_checking: bool, is_main_thread: bool) -> &'static str {
    match (is_checking, is_main_thread) {
        (true, true) => "check: main thread",
        (true, false) => "check: other threads",
        (false, true) => "send: main thread",
        (false, false) => "send: other threads",
    }
}

fn written_by(nodes: &[u32]) -> u64 {
    nodes.iter().copied().filter_map(written_bytes).sum()
}

fn children() -> Vec<u32> {
    let lists =
        threads_of("self").filter_map(|thread| fs::read_to_string(thread.join("children")).ok());
    let lists: Vec<String> = lists.collect();
    lists.iter().flat_map(|list| list.split_whitespace()).flat_map(str::parse).collect()
}

fn threads_of(process: &str) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(format!("/proc/{process}/task"))
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
}

fn cpu_of(thread: &Path) -> Option<Duration> {
    let times = fs::read_to_string(thread.join("schedstat")).ok()?;
    Some(Duration::from_nanos(times.split(' ').next()?.parse().ok()?))
}
