//! Requests of operators while clients work: leadership transfers, and the replacement of nodes.

use super::active::{Effects, NotInjected, Remove, Repeated};
use crate::{
    cluster::{ExitReason, FIRST_GROUP, HEALS_WITHIN, HarnessError, TestCluster},
    lock,
    operator::{Operator, is_undecided},
};
use proto::admin::{JoinRequest, NodeRequest, TransferRequest, admin_client::AdminClient};
use rand::{Rng, RngExt, rngs::StdRng};
use std::{
    collections::BTreeMap,
    fs, io,
    path::Path,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};
use tonic::{Status, transport::Channel};

/// Time limit of a transfer, including the search for the leader.
const TRANSFERS_WITHIN: Duration = Duration::from_secs(5);
/// Delay before a request is retried.
const RETRY: Duration = Duration::from_millis(200);

/// A random wallet group.
pub(super) fn random_group(wallet_groups: u32, random: &mut StdRng) -> u32 {
    FIRST_GROUP + random.random_range(0..wallet_groups)
}

/// Transfers random groups to other nodes, one after the other.
pub(super) fn transfer(cluster: &TestCluster, mut random: StdRng) -> Remove {
    let results = Arc::new(Mutex::new((0, BTreeMap::<String, u64>::new())));
    let (operator, runtime, counts) =
        (cluster.operator.clone(), Handle::current(), results.clone());
    let groups = cluster.wallet_groups;
    let transferring = Repeated::start(move || {
        let transferred =
            runtime.block_on(transfer_once(&operator, random_group(groups, &mut random), ""));
        let mut results = lock(&counts);
        match transferred {
            Ok(()) => results.0 += 1,
            Err(reason) => *results.1.entry(reason).or_default() += 1,
        }
        // Long enough for a write.
        Duration::from_millis(random.random_range(300..900))
    });
    Box::new(move |_| {
        drop(transferring);
        let (transfers, refused) = std::mem::take(&mut *lock(&results));
        Ok(Effects { refused, ..Effects::felt("transfers", transfers) })
    })
}

/// Lets one side lead group 0, and the other side group 1 and the first wallet group. A cut between the sides does no
/// harm while one of them has all leaders.
pub(super) async fn spread_leaders(cluster: &TestCluster, [one, other]: [Vec<usize>; 2]) {
    for (group, side) in [(0, &one), (1, &other), (FIRST_GROUP, &other)] {
        for node in side {
            // A node without a vote in the group refuses.
            if transfer_once(&cluster.operator, group, &cluster.name(*node)).await.is_ok() {
                break;
            }
        }
    }
}

/// Transfers a group to a node, or to any node if `to` is empty.
async fn transfer_once(operator: &Operator, group: u32, to: &str) -> Result<(), String> {
    let transferring = async {
        let leader = operator.leader(group, TRANSFERS_WITHIN).await.ok_or("no leader")?;
        let mut admin = operator.connect(&leader).await.map_err(|error| error.to_string())?;
        let answer = admin.transfer(TransferRequest { group, to: to.to_owned() }).await;
        answer.map(drop).map_err(|status| format!("{:?}: {}", status.code(), status.message()))
    };
    timeout(TRANSFERS_WITHIN, transferring).await.unwrap_or_else(|_| Err("too slow".to_owned()))
}

/// Drains a node, removes it permanently, wipes its machine, and adds it as a new node.
pub(super) async fn replace(
    cluster: &mut TestCluster,
    node: usize,
    step: usize,
    random: &mut StdRng,
) -> Result<Remove, NotInjected> {
    let (name, peer) = (cluster.name(node), cluster.cluster.nodes()[node].peer.clone());
    let mut request_id = || {
        let mut id = vec![0; 32];
        random.fill_bytes(&mut id);
        id
    };
    let drain = NodeRequest { name: name.clone(), request_id: request_id() };
    let remove = NodeRequest { name, request_id: request_id() };
    let join = JoinRequest { peer, request_id: request_id() };
    ask(cluster, node, async |mut admin| admin.drain(drain.clone()).await).await?;
    cluster.permit_exit(node, step, ExitReason::Removed);
    let removed = ask(cluster, node, async |mut admin| admin.remove(remove.clone()).await).await;
    cluster.take_down(&[node], step)?;
    if removed.is_ok() {
        let data = cluster.data(node);
        wipe(&data).map_err(HarnessError::file(&data))?;
    }
    cluster.release(&[node], step)?;
    removed?;
    let answering = cluster.cluster.wait_answering(node, HEALS_WITHIN).await;
    answering.map_err(HarnessError::from)?;
    ask(cluster, node, async |mut admin| admin.join(join.clone()).await).await?;
    Ok(Box::new(|_| Ok(Effects::felt("changes", 3))))
}

/// Asks the other nodes in turn, with the same request id, until the change is decided.
async fn ask<R>(
    cluster: &TestCluster,
    node: usize,
    request: impl AsyncFn(AdminClient<Channel>) -> Result<R, Status>,
) -> Result<(), NotInjected> {
    let since = Instant::now();
    let mut last = "no other node answers".to_owned();
    for other in (0..cluster.count()).cycle().filter(|other| *other != node) {
        if since.elapsed() > HEALS_WITHIN {
            break;
        }
        if let Ok(admin) = cluster.operator.connect(&cluster.name(other)).await {
            match request(admin).await {
                Ok(_) => return Ok(()),
                Err(status) => {
                    last = format!("{:?}: {}", status.code(), status.message());
                    if !is_undecided(&status) {
                        break;
                    }
                }
            }
        }
        sleep(RETRY).await;
    }
    Err(NotInjected::Refused(last))
}

/// Empties a directory.
fn wipe(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}
