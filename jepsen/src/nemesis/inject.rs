//! Injects faults, and removes them.

use super::{
    FaultKind, Step, Target,
    active::{ActiveFault, Effects, NotInjected, Remove, Repeated},
    admin::{self, random_group},
    damage, fill, firewall, hang, nodes, reads,
};
use crate::{
    cluster::{HEALS_WITHIN, HarnessError, TestCluster},
    net::{
        Harm,
        relay::{ClientFault, Relay},
        shapes::{Links, Shape, around, sides},
    },
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::time::{Duration, Instant};

/// How long to wait for the leader that a fault targets.
const LED_WITHIN: Duration = Duration::from_secs(5);
/// How long clients use a repaired cluster before all its nodes stop again, however long the repair took.
const USED_FOR: Duration = Duration::from_secs(6);

/// Injects the fault of a step, the one with this number in the plan.
pub(super) async fn inject(
    cluster: &mut TestCluster,
    step: &Step,
    number: usize,
) -> Result<ActiveFault, NotInjected> {
    let mut random = StdRng::seed_from_u64(step.seed);
    if step.kind.destroys_data() {
        // Together with the damage of an earlier step, this one could destroy the last copy of a row.
        let healed = cluster.wait_healed(HEALS_WITHIN).await?;
        healed.map_err(|missing| NotInjected::Refused(format!("not complete: {missing}")))?;
        if matches!(step.kind, FaultKind::Rot(_)) && number > 0 {
            tokio::time::sleep(USED_FOR).await;
        }
    }
    let since = Instant::now();
    let nodes = resolve(cluster, step.target, &mut random).await?;
    let mut targets: Vec<String> = nodes.iter().map(|node| cluster.name(*node)).collect();
    let links = around(&nodes, cluster.count());
    let remove = match step.kind {
        FaultKind::Cut(shape) => {
            let dcs: Vec<&str> =
                cluster.cluster.nodes().iter().map(|node| node.plan.dc.as_str()).collect();
            if shape == Shape::BetweenDataCentres {
                admin::spread_leaders(cluster, sides(&dcs)).await;
            }
            let links = shape.links(&dcs, nodes[0], &mut random);
            let name = |(from, to): &(usize, usize)| {
                format!("{}>{}", cluster.name(*from), cluster.name(*to))
            };
            targets = links.iter().map(name).collect();
            let harm = if random.random_bool(0.7) { Harm::Dropped } else { Harm::Refused };
            harm_links(cluster, &[(harm, links)])?
        }
        FaultKind::Loss => harm_links(cluster, &[(Harm::Lossy, links)])?,
        FaultKind::Narrow => harm_links(cluster, &[(Harm::Narrow, links)])?,
        FaultKind::Firewall(filter) => {
            harm_links(cluster, &firewall::rules(cluster, filter, nodes[0]))?
        }
        FaultKind::Flap => flap(cluster, links, random)?,
        FaultKind::Kill => nodes::kill(cluster, nodes, number)?,
        FaultKind::Pause => nodes::pause(cluster, nodes)?,
        FaultKind::Power => nodes::power(cluster, nodes, number)?,
        FaultKind::Jump(seconds) => nodes::clock(cluster, nodes, move |_| seconds * 1_000)?,
        FaultKind::Drift(speed) => {
            nodes::clock(cluster, nodes, move |elapsed_ms| elapsed_ms * (speed - 100) / 100)?
        }
        FaultKind::DiskFull => nodes::disk_full(cluster, nodes, number)?,
        FaultKind::Fill => fill::fill(cluster, nodes, &mut random).await?,
        FaultKind::SlowSync(ms) => nodes::slow_sync(cluster, &nodes, ms)?,
        FaultKind::FailSync => nodes::fail_sync(cluster, nodes, number)?,
        FaultKind::Corrupt(kind, ending) => {
            damage::corrupt(cluster, nodes[0], number, kind, ending, &mut random).await?
        }
        FaultKind::FailReads(kind, ending) => {
            reads::fail(cluster, nodes[0], number, kind, ending, &mut random).await?
        }
        FaultKind::Rot(rot) => damage::rot(cluster, nodes, number, rot, &mut random).await?,
        FaultKind::Image => damage::image(cluster, nodes[0], number, &mut random).await?,
        FaultKind::Hang(calls) => hang::hang(cluster, nodes[0], number, calls).await?,
        FaultKind::SlowDisks(ms) => hang::slow_disks(cluster, nodes, ms)?,
        FaultKind::Processor(share) => nodes::processor(cluster, &nodes, share)?,
        FaultKind::Memory(mib) => nodes::memory(cluster, nodes, number, mib)?,
        FaultKind::Replace => admin::replace(cluster, nodes[0], number, &mut random).await?,
        FaultKind::Transfer => admin::transfer(cluster, random),
        FaultKind::Client(fault) => harm_clients(cluster, fault, &nodes),
    };
    Ok(ActiveFault { targets, since, remove })
}

/// The nodes that a target refers to now.
async fn resolve(
    cluster: &TestCluster,
    target: Target,
    random: &mut StdRng,
) -> Result<Vec<usize>, NotInjected> {
    let all = 0..cluster.count();
    let any = random.random_range(all.clone());
    Ok(match target {
        Target::All => all.collect(),
        Target::One => vec![any],
        Target::DataCentre => {
            let dc = |node: usize| &cluster.cluster.nodes()[node].plan.dc;
            all.filter(|node| dc(*node) == dc(any)).collect()
        }
        Target::Leader => {
            let group = random_group(cluster.wallet_groups, random);
            let leader = cluster.operator.leader(group, LED_WITHIN).await;
            let leader = leader.and_then(|name| cluster.cluster.find(&name));
            let lacking = || NotInjected::Unclear(format!("group {group} has no leader"));
            vec![leader.ok_or_else(lacking)?]
        }
    })
}

fn harm_links(cluster: &TestCluster, rules: &[(Harm, Links)]) -> Result<Remove, NotInjected> {
    let before = cluster.net.harmed();
    for (harm, links) in rules {
        cluster.net.harm(*harm, links)?;
    }
    Ok(Box::new(move |cluster| heal(cluster, before)))
}

fn harm_clients(cluster: &TestCluster, fault: ClientFault, nodes: &[usize]) -> Remove {
    let relays = nodes.iter().filter_map(|node| cluster.relays.get(*node).cloned());
    let relays: Vec<Relay> = relays.collect();
    relays.iter().for_each(|relay| relay.harm(fault));
    Box::new(move |_| Ok(Effects::felt("reads_harmed", relays.iter().map(Relay::heal).sum())))
}

fn heal(cluster: &TestCluster, before: u64) -> Result<Effects, HarnessError> {
    let harmed = cluster.net.harmed() - before;
    let what = "restore the links".to_owned();
    cluster.net.heal().map_err(|source| HarnessError::System { what, source })?;
    Ok(Effects::felt("packets_harmed", harmed))
}

fn flap(cluster: &TestCluster, links: Links, mut random: StdRng) -> Result<Remove, NotInjected> {
    let (before, net) = (cluster.net.harmed(), cluster.net.clone());
    net.harm(Harm::Dropped, &links)?;
    let mut is_cut = true;
    let flapping = Repeated::start(move || {
        is_cut = !is_cut;
        // If a change fails, the next one tries again.
        match is_cut {
            true => drop(net.harm(Harm::Dropped, &links)),
            false => drop(net.heal()),
        }
        Duration::from_millis(random.random_range(50..700))
    });
    Ok(Box::new(move |cluster| {
        drop(flapping);
        heal(cluster, before)
    }))
}
