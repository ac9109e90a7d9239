//! Pushes fill disks of unequal size. The operator then enlarges one disk at a time, as the runbook says.
//!
//! Each stage has a load of large pushes. The cluster must refuse it before the first disk grows, and must accept it
//! once at most one disk is small. Revocations and erasures must succeed during and after each load.

use super::active::{Effects, NotInjected, Remove};
use crate::{
    cluster::{DISK_MIB, HEALS_WITHIN, HarnessError, TestCluster},
    workload::{DEADLINES, recover},
};
use client::{
    Client, ClientError, CreateOptions, Deadlines, Keep, Protection, Record, RecoveryCode, Refusal,
    Settings, SharedWallet, Storage,
};
use rand::{rngs::StdRng, seq::SliceRandom};
use std::{
    fs,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use types::ids::MemberId;

const RESERVE_MIB: u32 = 24;
/// A reserve that a run can use up, and write buffers in proportion to it.
pub(super) const SETTINGS: [(&str, i64); 3] = [
    ("disk.reserve_mib", RESERVE_MIB as i64),
    ("disk.reserve_percent", 90),
    ("memory.write_buffer_mib", 4),
];
/// Room above the reserve on the smallest disk. The second disk has twice as much, and so on.
const ROOM_MIB: u32 = 6;
const RECORD_BYTES: usize = 750_000;
/// The pushes of one load. They exceed the reserve.
const PUSHES: usize = 40;
/// A load ends after so many refusals.
const REFUSALS: u64 = 4;
/// Time limit of a push. The SDK repeats a refused one for so long.
const PUSH_WITHIN: Duration = Duration::from_secs(5);
/// Time limit of a revocation or an erasure.
const REMEDY_WITHIN: Duration = Duration::from_secs(10);

/// How the cluster must answer a load.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    Refused,
    /// The placement of the voters decides.
    Either,
    Accepted,
}

pub(super) async fn fill(
    cluster: &mut TestCluster,
    mut nodes: Vec<usize>,
    random: &mut StdRng,
) -> Result<Remove, NotInjected> {
    nodes.iter().try_for_each(|node| cluster.small_disk(*node).map(drop))?;
    let ca = cluster.cluster.ca();
    let ca_pem = fs::read_to_string(&ca).map_err(HarnessError::file(&ca))?;
    let settings = Settings { endpoints: cluster.cluster.endpoints(), ca_pem };
    let refused = |error| NotInjected::Refused(format!("create a wallet: {error}"));
    let client = Client::from_settings(&settings).map_err(refused)?;
    let mut stages = Vec::new();
    for _ in 0..=nodes.len() {
        let owner = || Owner::new(&client, &settings);
        stages.push(tokio::try_join!(owner(), owner()).map_err(refused)?);
    }
    nodes.shuffle(random);
    for (node, rank) in nodes.iter().zip(1..) {
        resize(cluster, *node, RESERVE_MIB + rank * ROOM_MIB)?;
    }
    nodes.shuffle(random);
    let client = client.with_deadlines(Deadlines { overall: PUSH_WITHIN, ..Deadlines::default() });
    let (mut load, mut wrong) = (Load { client, wallets: Vec::new(), refusals: 0 }, Vec::new());
    for (enlarged, (during, after)) in stages.into_iter().enumerate() {
        let expected = match (enlarged, nodes.len() - enlarged) {
            (0, _) => Expected::Refused,
            (_, 2..) => Expected::Either,
            _ => Expected::Accepted,
        };
        let (loaded, remedied) =
            tokio::join!(load.run(cluster, expected), during.revoke_and_erase());
        let problems = [loaded?, remedied, after.revoke_and_erase().await];
        let problems = problems.into_iter().filter_map(Result::err);
        wrong.extend(problems.map(|problem| format!("with {enlarged} enlarged disks, {problem}")));
        if let Some(node) = nodes.get(enlarged) {
            resize(cluster, *node, DISK_MIB)?;
        }
    }
    // This only keeps the rest of the run small, so it may fail.
    let erase = |(wallet, code): (SharedWallet, _)| async move { wallet.erase(&code).await };
    JoinSet::from_iter(load.wallets.into_iter().map(erase)).join_all().await;
    let effects = Effects { wrong, ..Effects::felt("pushes_refused", load.refusals) };
    Ok(Box::new(|_| Ok(effects)))
}

fn resize(cluster: &TestCluster, node: usize, free_mib: u32) -> Result<(), HarnessError> {
    Ok(cluster.small_disk(node)?.leave_free(free_mib)?)
}

struct Load {
    client: Client,
    /// Each push has its own wallet, so the load reaches all groups and no quota.
    wallets: Vec<(SharedWallet, RecoveryCode)>,
    refusals: u64,
}

impl Load {
    /// Pushes until the cluster has answered as expected. The inner error says that it has not.
    async fn run(
        &mut self,
        cluster: &mut TestCluster,
        expected: Expected,
    ) -> Result<Result<(), String>, HarnessError> {
        let (mut progressed, exits) = (Instant::now(), cluster.unexpected_exits.len());
        let (mut accepted, mut refused, mut last) = (0, 0, "none".to_owned());
        while progressed.elapsed() < HEALS_WITHIN && cluster.unexpected_exits.len() == exits {
            let pushes = tokio::join!(self.push(), self.push(), self.push(), self.push());
            for pushed in <[_; 4]>::from(pushes) {
                match pushed {
                    Ok(wallet) => {
                        self.wallets.push(wallet);
                        (accepted, progressed) = (accepted + 1, Instant::now());
                    }
                    Err(error) => {
                        last = error.to_string();
                        // The SDK repeats the push until its deadline, and keeps only the text of the last answer.
                        refused += u64::from(last.contains("disk"));
                    }
                }
            }
            cluster.supervise()?;
            if (accepted >= PUSHES && expected != Expected::Refused)
                || (refused >= REFUSALS && expected != Expected::Accepted)
            {
                self.refusals += refused;
                return Ok(Ok(()));
            }
        }
        Ok(Err(format!(
            "the load stops after {accepted} accepted and {refused} refused pushes; the last error: {last}"
        )))
    }

    async fn push(&self) -> Result<(SharedWallet, RecoveryCode), ClientError> {
        let (wallet, code) = create(&self.client).await?;
        wallet.put(Record::new("opaque", "scan", vec![7; RECORD_BYTES])).await?;
        wallet.push().await?;
        Ok((wallet, code))
    }
}

/// A wallet with a device to revoke.
struct Owner {
    wallet: SharedWallet,
    code: RecoveryCode,
    lost: MemberId,
}

impl Owner {
    async fn new(client: &Client, settings: &Settings) -> Result<Owner, ClientError> {
        let (lost, code) = create(client).await?;
        let wallet = recover(settings.clone(), &code, Keep::All).await?;
        wallet.set_deadlines(Deadlines { overall: REMEDY_WITHIN, ..DEADLINES })?;
        Ok(Owner { wallet, code, lost: lost.device() })
    }

    async fn revoke_and_erase(self) -> Result<(), String> {
        let revoked = self.wallet.revoke(self.lost).await;
        revoked.map_err(|error| format!("a revocation fails: {error}"))?;
        self.wallet.erase(&self.code).await.map_err(|error| format!("an erasure fails: {error}"))
    }
}

async fn create(client: &Client) -> Result<(SharedWallet, RecoveryCode), ClientError> {
    let options = CreateOptions::new("phone", Protection::FileMode);
    let new = client.new_wallet(Storage::Memory, options).await?;
    let code = new.codes().and_then(|codes| codes.recovery.as_ref());
    let code = code.and_then(|code| RecoveryCode::parse(code.reveal().as_str()).ok());
    Ok((new.create().await?, code.ok_or(Refusal::NoWalletForCode)?))
}
