//! Faults of nodes: their processes, disks, clocks and resources.

use super::active::{Effects, NotInjected, Remove, Repeated};
use crate::{
    cluster::{ExitReason, HarnessError, TestCluster},
    inject::{
        Skipped,
        calls::{self, SYNCS},
        disk::Ballast,
        limits::Limit,
    },
};
use ops::cluster::Signal;
use std::{
    fs, thread,
    time::{Duration, Instant},
};

/// An unsynced file on each disk. It must be gone after the power loss.
const UNSYNCED: &str = "unsynced";
/// Interval between two changes of a clock.
const CLOCK_STEP: Duration = Duration::from_millis(50);
/// What a node logs about a full disk. After a failed write, its exit can take longer than the fault lasts.
const DISK_FULL: [&str; 2] = ["the disk is below its reserve", "No space left on device"];
/// Time in which a node must end after a failed sync.
const ENDS_WITHIN: Duration = Duration::from_secs(10);

pub(super) fn kill(
    cluster: &mut TestCluster,
    nodes: Vec<usize>,
    step: usize,
) -> Result<Remove, NotInjected> {
    let killed = cluster.take_down(&nodes, step)?;
    Ok(Box::new(move |cluster| {
        cluster.release(&nodes, step)?;
        Ok(Effects::felt("killed", killed))
    }))
}

pub(super) fn pause(cluster: &mut TestCluster, nodes: Vec<usize>) -> Result<Remove, NotInjected> {
    cluster.signal(&nodes, Signal::STOP)?;
    Ok(Box::new(move |cluster| {
        // Field 3 of proc(5): `T` for a stopped process.
        let is_stopped = |pid: &u32| {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            stat.rsplit_once(')').is_some_and(|(_, rest)| rest.trim_start().starts_with('T'))
        };
        let paused = pids(cluster, &nodes).filter(is_stopped).count();
        cluster.signal(&nodes, Signal::CONT)?;
        Ok(Effects::felt("paused", paused as u64))
    }))
}

fn pids(cluster: &TestCluster, nodes: &[usize]) -> impl Iterator<Item = u32> {
    nodes.iter().filter_map(|node| cluster.pid(*node))
}

pub(super) fn power(
    cluster: &mut TestCluster,
    nodes: Vec<usize>,
    step: usize,
) -> Result<Remove, NotInjected> {
    nodes.iter().try_for_each(|node| cluster.disk(*node).map(drop))?;
    // Pause the processes first, so that all disks lose power at one moment.
    cluster.signal(&nodes, Signal::STOP)?;
    for node in &nodes {
        let file = cluster.disk(*node)?.path().join(UNSYNCED);
        fs::write(&file, [7; 1 << 10]).map_err(HarnessError::file(&file))?;
    }
    // Some disks may have lost power if this fails, so the fault does not count as skipped.
    let lost = nodes.iter().try_for_each(|node| cluster.disk(*node)?.lose_power());
    cluster.take_down(&nodes, step)?;
    lost.map_err(HarnessError::from)?;
    Ok(Box::new(move |cluster| {
        let mut lost = 0;
        for node in &nodes {
            let disk = cluster.disk(*node)?;
            disk.power_up()?;
            // Syncs of other files may have saved its name, but not its content.
            let file = disk.path().join(UNSYNCED);
            lost += u64::from(fs::read(&file).unwrap_or_default().is_empty());
            let _ = fs::remove_file(file);
        }
        cluster.release(&nodes, step)?;
        Ok(Effects::felt("lost_power", lost))
    }))
}

/// Sets wall clocks off by a number of milliseconds, which depends on the time since then.
pub(super) fn clock(
    cluster: &mut TestCluster,
    nodes: Vec<usize>,
    offset_ms: impl Fn(i64) -> i64 + Send + 'static,
) -> Result<Remove, NotInjected> {
    let clocks = nodes.iter().map(|node| cluster.clock(*node).cloned());
    let clocks = clocks.collect::<Result<Vec<_>, _>>()?;
    let (began, turned) = (Instant::now(), clocks.clone());
    let turning = Repeated::start(move || {
        let elapsed_ms = i64::try_from(began.elapsed().as_millis()).unwrap_or(i64::MAX);
        // If a change fails, the next one tries again.
        turned.iter().for_each(|clock| drop(clock.turn(offset_ms(elapsed_ms))));
        CLOCK_STEP
    });
    Ok(Box::new(move |cluster| {
        drop(turning);
        let reads_it = |pid: &u32| {
            let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap_or_default();
            maps.contains("libfaketime")
        };
        let wrong = pids(cluster, &nodes).filter(reads_it).count() as u64;
        for clock in &clocks {
            clock.turn(0).map_err(HarnessError::file("the file of a clock".as_ref()))?;
        }
        Ok(Effects::felt("wrong_clocks", wrong))
    }))
}

pub(super) fn disk_full(
    cluster: &mut TestCluster,
    nodes: Vec<usize>,
    step: usize,
) -> Result<Remove, NotInjected> {
    let mut disks = Vec::new();
    for node in nodes {
        let ballast = Ballast::on(cluster.disk(node)?.path());
        ballast.fill_up().map_err(|error| Skipped(format!("fill the disk: {error}")))?;
        cluster.permit_exit(node, step, ExitReason::Refused);
        disks.push((node, ballast, cluster.log_length(node)));
    }
    Ok(Box::new(move |cluster| {
        cluster.supervise()?;
        let mut noticed = 0;
        for (node, ballast, logged) in disks {
            let log = cluster.log_after(node, logged);
            let is_logged = DISK_FULL.iter().any(|text| log.contains(text));
            noticed += u64::from(is_logged || cluster.pid(node).is_none());
            ballast.free().map_err(|error| Skipped(format!("free the disk: {error}")))?;
            cluster.release(&[node], step)?;
        }
        Ok(Effects::felt("full_disks_noticed", noticed))
    }))
}

/// Changes the syncs of the nodes that run, each with its process.
fn change_syncs(
    cluster: &TestCluster,
    nodes: &[usize],
    change: &str,
) -> Result<Vec<(usize, u32, calls::Injected)>, NotInjected> {
    let mut injected = Vec::new();
    for node in nodes {
        if let Some(pid) = cluster.pid(*node) {
            injected.push((*node, pid, calls::Injected::into(pid, SYNCS, change)?));
        }
    }
    Ok(injected)
}

pub(super) fn slow_sync(
    cluster: &mut TestCluster,
    nodes: &[usize],
    ms: u64,
) -> Result<Remove, NotInjected> {
    let slow = change_syncs(cluster, nodes, &format!("delay_enter={}", ms * 1_000))?;
    Ok(Box::new(move |_| {
        let late = slow.into_iter().map(|(_, _, injected)| injected.detach()).sum();
        Ok(Effects::felt("late_syncs", late))
    }))
}

pub(super) fn fail_sync(
    cluster: &mut TestCluster,
    nodes: Vec<usize>,
    step: usize,
) -> Result<Remove, NotInjected> {
    let failing = change_syncs(cluster, &nodes, "error=EIO")?;
    nodes.iter().for_each(|node| cluster.permit_exit(*node, step, ExitReason::Refused));
    Ok(Box::new(move |cluster| {
        let (mut failed, mut wrong) = (0, Vec::new());
        for (node, pid, injected) in failing {
            let count = injected.detach();
            failed += count;
            let since = Instant::now();
            while count > 0 && cluster.pid(node) == Some(pid) {
                if since.elapsed() > ENDS_WITHIN {
                    let name = cluster.name(node);
                    wrong.push(format!("{name} continues although {count} of its syncs failed"));
                    break;
                }
                thread::sleep(CLOCK_STEP);
                cluster.supervise()?;
            }
        }
        cluster.release(&nodes, step)?;
        Ok(Effects { wrong, ..Effects::felt("failed_syncs", failed) })
    }))
}

pub(super) fn processor(
    cluster: &mut TestCluster,
    nodes: &[usize],
    hundredths: u64,
) -> Result<Remove, NotInjected> {
    let limits = pids(cluster, nodes).map(|pid| Limit::processor(pid, hundredths));
    let limits = limits.collect::<Result<Vec<_>, _>>()?;
    Ok(Box::new(move |_| Ok(Effects::felt("throttled", limits.iter().map(Limit::felt).sum()))))
}

/// The kernel kills a process that exceeds the limit, as by SIGKILL.
pub(super) fn memory(
    cluster: &mut TestCluster,
    nodes: Vec<usize>,
    step: usize,
    mib: u64,
) -> Result<Remove, NotInjected> {
    let limits = pids(cluster, &nodes).map(|pid| Limit::memory(pid, mib));
    let limits = limits.collect::<Result<Vec<_>, _>>()?;
    nodes.iter().for_each(|node| cluster.permit_exit(*node, step, ExitReason::Memory));
    Ok(Box::new(move |cluster| {
        cluster.supervise()?;
        let ended = nodes.iter().filter(|node| cluster.pid(**node).is_none()).count() as u64;
        let felt = ended + limits.iter().map(Limit::felt).sum::<u64>();
        drop(limits);
        cluster.release(&nodes, step)?;
        Ok(Effects::felt("out_of_memory", felt))
    }))
}
