//! Samples the resources that the nodes of a cluster use, across their restarts.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ops::cluster::Cluster;
use ops::load::processes::{cpu_of_all, memory_of};

use crate::disk::{disk_use, written_bytes};

const INTERVAL: Duration = Duration::from_millis(250);

/// Memory and disk are those of the largest node. The other figures are sums over all nodes.
#[derive(Default)]
pub(super) struct Usage {
    pub(super) time: Duration,
    pub(super) cpu: Duration,
    pub(super) written_bytes: u64,
    /// The peak.
    pub(super) memory_bytes: u64,
    /// Each sample.
    disk_bytes: Vec<u64>,
    /// Copies of a group's whole state that nodes have begun to receive.
    pub(super) snapshots: usize,
}

impl Usage {
    pub(super) fn peak_disk_bytes(&self) -> u64 {
        self.disk_bytes.iter().copied().max().unwrap_or(0)
    }

    pub(super) fn mean_disk_bytes(&self) -> u64 {
        self.disk_bytes.iter().sum::<u64>() / self.disk_bytes.len().max(1) as u64
    }
}

pub(super) struct Meter(Arc<Mutex<Samples>>);

struct Samples {
    /// The directory and the log file of each node.
    nodes: Vec<(PathBuf, PathBuf)>,
    /// CPU time and written bytes of each running process, at the last sample.
    processes: BTreeMap<u32, (Duration, u64)>,
    snapshots: usize,
    since: Instant,
    usage: Usage,
}

impl Meter {
    pub(super) fn start(cluster: &Cluster) -> Self {
        let meter = Self(Arc::new(Mutex::new(Samples {
            nodes: cluster.nodes().iter().map(|node| (node.dir.clone(), node.log())).collect(),
            processes: BTreeMap::new(),
            snapshots: 0,
            since: Instant::now(),
            usage: Usage::default(),
        })));
        meter.follow(cluster);
        let samples = Arc::downgrade(&meter.0);
        std::thread::spawn(move || {
            while let Some(samples) = samples.upgrade() {
                Self(samples).lock().sample();
                std::thread::sleep(INTERVAL);
            }
        });
        meter
    }

    /// Adds the nodes that have started.
    pub(super) fn follow(&self, cluster: &Cluster) {
        for pid in cluster.nodes().iter().filter_map(|node| node.pid()) {
            self.lock().processes.entry(pid).or_default();
        }
    }

    /// The usage since the last call.
    pub(super) fn take(&self) -> Usage {
        let mut samples = self.lock();
        samples.sample();
        let logs = samples.nodes.iter().flat_map(|(_, log)| fs::read_to_string(log));
        let all: usize = logs.map(|log| log.matches("receiving a snapshot").count()).sum();
        let (time, snapshots) = (samples.since.elapsed(), all.saturating_sub(samples.snapshots));
        (samples.since, samples.snapshots) = (Instant::now(), all);
        Usage { time, snapshots, ..std::mem::take(&mut samples.usage) }
    }

    fn lock(&self) -> MutexGuard<'_, Samples> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Samples {
    fn sample(&mut self) {
        let usage = &mut self.usage;
        self.processes.retain(|pid, before| {
            let Some(now) = cpu_of_all(&[*pid]).zip(written_bytes(*pid)) else { return false };
            usage.cpu += now.0.saturating_sub(before.0);
            usage.written_bytes += now.1.saturating_sub(before.1);
            usage.memory_bytes = usage.memory_bytes.max(memory_of(*pid).unwrap_or(0));
            *before = now;
            true
        });
        let disks = self.nodes.iter().flat_map(|(directory, _)| disk_use(directory));
        usage.disk_bytes.extend(disks.max());
    }
}
