//! Records what each node says in its probes and its status, and whether it serves a client at the same time. The
//! checker `truth` compares them.

use super::{Context, DEADLINES, HEALED, RETRY, Running};
use crate::{
    history::{Probe, Status},
    net::probe::Prober,
    operator::Operator,
};
use client::{ClientError, Deadlines, SharedWallet};
use futures::future::{join_all, try_join_all};
use ops::cluster::group_of;
use std::{
    collections::BTreeMap,
    error::Error,
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// Pause between two probes of a node, and between two requests for its status.
const PROBE_PAUSE: Duration = Duration::from_millis(500);
const STATUS_PAUSE: Duration = Duration::from_secs(1);

/// Observes every node until the run is over. Without an operator there is no status.
pub(crate) async fn start(
    context: &Context,
    operator: Option<&Operator>,
    running: &mut Running,
) -> Result<(), Box<dyn Error>> {
    let (prober, names) = (Prober::new(&context.access.ca_pem)?, &context.access.names);
    let wallets = try_join_all((0..names.len()).map(|node| wallets_at(context, node))).await?;
    for (node, wallets) in wallets.into_iter().enumerate() {
        running.spawn(probe(context.clone(), prober.clone(), node, wallets));
        if let Some(operator) = operator {
            running.spawn(ask_status(context.clone(), operator.clone(), names[node].clone()));
        }
    }
    Ok(())
}

/// Creates a wallet in each group, with a device that uses only this node.
async fn wallets_at(context: &Context, node: usize) -> Result<Vec<SharedWallet>, ClientError> {
    let groups = context.access.wallet_groups.unwrap_or(1);
    let (mut wallets, since) = (BTreeMap::new(), Instant::now());
    while wallets.len() < groups as usize {
        match context.create(node).await {
            Ok((wallet, _)) => {
                wallet.reconnect(context.access.only(node))?;
                wallet.set_deadlines(Deadlines { overall: DEADLINES.attempt, ..DEADLINES })?;
                wallets.insert(group_of(&wallet.id(), groups), wallet);
            }
            Err(error) if since.elapsed() > HEALED.overall => return Err(error),
            Err(_) => sleep(RETRY).await,
        }
    }
    Ok(wallets.into_values().collect())
}

async fn probe(
    context: Context,
    prober: Prober,
    node: usize,
    wallets: Vec<SharedWallet>,
) -> Result<(), ClientError> {
    let (name, endpoint) = (&context.access.names[node], &context.access.endpoints[node]);
    while !context.over.is_cancelled() {
        let since = context.recorder.ns_of(Instant::now());
        let pulls = join_all(wallets.iter().map(SharedWallet::pull));
        let (ready, live, pulls) =
            tokio::join!(prober.ask(endpoint, "readyz"), prober.ask(endpoint, "livez"), pulls);
        let served = pulls.iter().flatten().count();
        let failed = pulls.len() - served;
        context
            .recorder
            .harness("probe", &Probe { node: name.clone(), since, ready, live, served, failed });
        sleep(PROBE_PAUSE).await;
    }
    Ok(())
}

async fn ask_status(context: Context, operator: Operator, node: String) -> Result<(), ClientError> {
    while !context.over.is_cancelled() {
        let since = context.recorder.ns_of(Instant::now());
        if let Some(reply) = operator.status(&node).await {
            let replicas = reply.groups.iter().flat_map(|group| &group.replicas);
            let voters = replicas.filter(|replica| replica.kind == "voter");
            let leaders = reply.groups.iter().map(|group| group.leader.clone());
            let status = Status {
                node: node.clone(),
                since,
                self_healing: reply.self_healing.is_some_and(|promise| promise.held),
                voters: voters.map(|voter| voter.name.clone()).collect(),
                leaders: leaders.filter(|leader| !leader.is_empty()).collect(),
            };
            context.recorder.harness("status", &status);
        }
        sleep(STATUS_PAUSE).await;
    }
    Ok(())
}
