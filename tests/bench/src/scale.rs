//! A cluster with default settings: empty, with many wallets, and after six more nodes have joined.
//!
//! Prints a table of docs/performance.md. All nodes share this machine, so more of them serve no higher rate
//! here. CPU time and disk per node show what separate machines gain.

use crate::{holdfast::Holdfast, plan::Plan};
use anyhow::{Context, ensure};
use ops::cluster::{Cluster, NodePlan, Options, Scratch};
use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

/// Time limit for a start, and for moving the replicas.
const WITHIN: Duration = Duration::from_secs(1_800);

pub(crate) async fn measure(program: PathBuf, plan: &Plan, wallets: u32) -> anyhow::Result<()> {
    let mut system = bootstrap(program.clone(), plan).await?;
    println!(
        "| nodes | wallets | pushes/s | µs per push and node | pulls/s | µs per pull and node | idle, % of a core per node \
         | memory, MiB | disk, MiB | start, s |\n|{}",
        "---:|".repeat(10)
    );
    print_row(&mut system, plan, 0).await?;

    system
        .bench(&Plan { seconds: 1, ..*plan }, "push", 1, &[&format!("--wallets={wallets}")])
        .await?;
    eprintln!("{wallets} wallets are stored");
    let [pushes, pulls] = compare(&system, &bootstrap(program, plan).await?, plan).await?;
    eprintln!("relative to an empty cluster: {pushes:.2} × the pushes, {pulls:.2} × the pulls");
    print_row(&mut system, plan, wallets).await?;

    let since = Instant::now();
    for n in 3..9 {
        let peer = start(&mut system.cluster, n).await?;
        system.admin("join", &[peer]).await?;
    }
    while !is_spread(&system.cluster).await?
        || !system.admin("slots", &[]).await?["resizing_to"].is_null()
    {
        ensure!(since.elapsed() < WITHIN, "the replicas did not move within {WITHIN:?}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let moved = since.elapsed();
    print_row(&mut system, plan, wallets).await?;
    println!("\nThe replicas and slots moved within {moved:.0?}.");
    Ok(())
}

/// A cluster of three nodes, with files for six more.
async fn bootstrap(program: PathBuf, plan: &Plan) -> anyhow::Result<Holdfast> {
    let scratch = Scratch::new("holdfast-bench")?;
    let mut options = Options::dev(3, program.clone(), scratch.path().join("cluster"))?;
    for n in 3..9 {
        options.nodes.push(NodePlan::new(
            &format!("n{}", n + 1),
            &format!("dc{}", n % 3 + 1),
            "127.0.0.1",
        )?);
    }
    let mut system = Holdfast { program, cluster: Cluster::create(&options)?, _scratch: scratch };
    let mut peers = Vec::new();
    for n in 0..3 {
        peers.push(start(&mut system.cluster, n).await?);
    }
    let groups =
        (plan.wallet_groups > 0).then(|| format!("--wallet-groups={}", plan.wallet_groups));
    system.admin("bootstrap", &Vec::from_iter(peers.into_iter().chain(groups))).await?;
    Ok(system)
}

/// Rates of pushes and pulls relative to an empty cluster: the medians of paired rounds.
async fn compare(full: &Holdfast, empty: &Holdfast, plan: &Plan) -> anyhow::Result<[f64; 2]> {
    empty.cluster.wait_settled(WITHIN).await?;
    let mut medians = [0.0; 2];
    for (workload, median) in ["push", "changes"].into_iter().zip(&mut medians) {
        let mut ratios = Vec::new();
        for _ in 0..plan.rounds {
            let rate = full.bench(plan, workload, 64, &[]).await?.per_second;
            ratios.push(rate / empty.bench(plan, workload, 64, &[]).await?.per_second);
        }
        ratios.sort_by(f64::total_cmp);
        *median = ratios[ratios.len() / 2];
    }
    Ok(medians)
}

/// Starts a node, and returns its peer address.
async fn start(cluster: &mut Cluster, n: usize) -> anyhow::Result<String> {
    cluster.start_node(n)?;
    cluster.wait_answering(n, WITHIN).await?;
    Ok(cluster.nodes()[n].peer.clone())
}

/// Whether the cluster has added its groups, and every node has the state of a third of them.
async fn is_spread(cluster: &Cluster) -> anyhow::Result<bool> {
    for n in cluster.running() {
        let groups = cluster.status(n).await?.groups;
        let all = groups.len().saturating_sub(2);
        let held = groups.iter().skip(2).filter(|group| !group.digest.is_empty()).count();
        if all < 9 || !(all / 3..=all.div_ceil(3)).contains(&held) {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn print_row(system: &mut Holdfast, plan: &Plan, wallets: u32) -> anyhow::Result<()> {
    system.cluster.wait_settled(WITHIN).await?;
    let nodes = system.cluster.running().len() as f64;
    let idle = system.idle_percent(plan).await? / nodes;
    let disk_mib = system.disk_mib()?;
    let (mut row, mut memory_mib) = (format!("| {nodes} | {wallets} |"), 0.0);
    for workload in ["push", "changes"] {
        let figures = system.bench(plan, workload, 64, &[]).await?;
        let cpu_us = figures.cpu_us_nodes.context("the CPU time of the nodes is not known")?;
        row += &format!(" {:.0} | {:.0} |", figures.per_second, cpu_us / nodes);
        memory_mib = figures.memory_mib_nodes.into_iter().flatten().fold(memory_mib, f64::max);
    }
    // A restart moves leaderships, so the empty cluster is left alone.
    let mut start_s = "–".to_owned();
    if wallets > 0 {
        system.cluster.kill(1)?;
        let since = Instant::now();
        start(&mut system.cluster, 1).await?;
        system.cluster.wait_equal(WITHIN).await?;
        start_s = format!("{:.1}", since.elapsed().as_secs_f64());
    }
    println!("{row} {idle:.1} | {memory_mib:.0} | {disk_mib:.0} | {start_s} |");
    Ok(())
}
