//! Restores of the day's backup, each paired with the time that the disk alone needs for three copies.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use super::memory::MemoryLimits;
use super::meter::Meter;
use super::stages::Stages;
use super::start_cluster;
use super::table::{mib, print_row};
use crate::{holdfast::Holdfast, plan::Plan, workload::random_bytes};

pub(super) struct Backup<'a> {
    pub(super) archive: &'a str,
    pub(super) epoch_key: &'a str,
    pub(super) bytes: u64,
}

/// Destroys the cluster, and restores it once in each round.
pub(super) async fn measure(
    lost: &mut Holdfast,
    backup: Backup<'_>,
    plan: &Plan,
    limits: &MemoryLimits,
) -> anyhow::Result<()> {
    let journal = format!("{}-journal", backup.archive);
    lost.admin("journal", &[format!("--to={journal}")]).await?;
    lost.cluster.kill_all()?;
    for node in lost.cluster.nodes() {
        fs::remove_dir_all(node.dir.join("data"))?;
    }
    let arguments = [
        format!("--from={}", backup.archive),
        format!("--journal={journal}"),
        format!("--backup-ca={}", lost.cluster.ca().display()),
    ];
    let mut rounds = Vec::new();
    let mut all_stages = Vec::new();
    for _ in 0..plan.rounds {
        let new = start_cluster(&lost.program, plan, limits, Some(backup.epoch_key)).await?;
        let copies = time_to_write(&new.cluster.dir().join("copies"), 3 * backup.bytes)?;
        let meter = Meter::start(&new.cluster);
        let nodes = new.cluster.nodes().iter().filter_map(|node| node.pid()).collect();
        let (restored, stages) = Stages::during(nodes, new.admin("restore", &arguments)).await;
        restored?;
        all_stages.push(stages);
        let usage = meter.take();
        print_row("Restore", &usage, None);
        rounds.push(format!("{:.2} × {copies:.1?}", usage.time.div_duration_f64(copies)));
    }
    println!(
        "\nThe backup has {} MiB. Relative to the disk's time for three copies, its restores take {}.",
        mib(backup.bytes),
        rounds.join(", ")
    );
    all_stages.iter().for_each(|stages| stages.print(backup.bytes));
    Ok(())
}

/// The file stays until the round ends, because freeing its blocks would keep the disk busy.
fn time_to_write(path: &Path, bytes: u64) -> anyhow::Result<Duration> {
    let (mut file, block) = (File::create(path)?, random_bytes(1 << 20));
    rustix::fs::syncfs(&file)?;
    let began = Instant::now();
    (0..bytes >> 20).try_for_each(|_| file.write_all(&block))?;
    file.sync_all()?;
    Ok(began.elapsed())
}
