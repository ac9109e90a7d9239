//! Wallets of real size, and devices that replace their records at random.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use client::{Client, CreateOptions, Protection, Record, SharedWallet, Storage};
use ops::cluster::Cluster;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval_at};

use crate::{tasks::for_each, workload::random_bytes};

pub(super) const RECORDS: usize = 10;
const RECORD_BYTES: usize = 5_000;
const CLIENTS: u32 = 64;

/// Each client has its own.
pub(super) struct Wallets(Vec<Arc<Vec<SharedWallet>>>);

pub(super) struct Pushes {
    pub(super) count: usize,
    pub(super) failed: usize,
    /// From the start of each push. A client that waits sends no other, so read it together with the rate.
    pub(super) p99: Duration,
}

impl Pushes {
    fn of(all: &[Option<Duration>]) -> Self {
        let mut times = Vec::from_iter(all.iter().flatten().copied());
        times.sort_unstable();
        let p99 = times.get(times.len() * 99 / 100).copied().unwrap_or_default();
        Pushes { count: times.len(), failed: all.len() - times.len(), p99 }
    }
}

impl Wallets {
    pub(super) async fn create(cluster: &Cluster, count: u32) -> anyhow::Result<Self> {
        let client =
            Client::builder().endpoints(cluster.endpoints()).ca_file(cluster.ca())?.build()?;
        let create = |number| create(client.clone(), (count + number) / CLIENTS);
        Ok(Self(for_each(CLIENTS as usize, 0..CLIENTS, create).await?))
    }

    /// Makes so many pushes for each wallet, on average and without a pause.
    pub(super) async fn push_each(&self, times: usize) -> anyhow::Result<Pushes> {
        let client = |wallets: Arc<Vec<SharedWallet>>| async move {
            let mut pushes = Vec::new();
            for _ in 0..wallets.len() * times {
                pushes.push(push_any(&wallets).await);
            }
            anyhow::Ok(pushes)
        };
        Ok(Pushes::of(&for_each(CLIENTS as usize, self.0.clone(), client).await?.concat()))
    }

    /// Pushes at up to `rate` per second until `work` ends.
    pub(super) async fn push_beside<T>(
        &self,
        rate: u32,
        work: impl Future<Output = T>,
    ) -> anyhow::Result<(T, Pushes)> {
        let (running, mut clients) = (watch::Sender::new(()), JoinSet::new());
        let gap = Duration::from_secs(1) / rate;
        for (number, wallets) in (0..).zip(self.0.clone()) {
            let (mut ticks, mut end) =
                (interval_at(Instant::now() + gap * number, gap * CLIENTS), running.subscribe());
            clients.spawn(async move {
                let mut pushes = Vec::new();
                loop {
                    tokio::select! {
                        biased;
                        _ = end.changed() => return pushes,
                        _ = ticks.tick() => pushes.push(push_any(&wallets).await),
                    }
                }
            });
        }
        let done = work.await;
        drop(running);
        let mut all = Vec::new();
        while let Some(pushes) = clients.join_next().await {
            all.extend(pushes?);
        }
        Ok((done, Pushes::of(&all)))
    }
}

async fn create(client: Client, count: u32) -> anyhow::Result<Arc<Vec<SharedWallet>>> {
    let mut wallets = Vec::new();
    for _ in 0..count {
        let options = CreateOptions::new("bench", Protection::FileMode);
        let options = CreateOptions { recovery_code: false, ..options };
        let wallet = client.new_wallet(Storage::Memory, options).await?.create().await?;
        push(&wallet, 0..RECORDS).await?;
        wallets.push(wallet);
    }
    Ok(Arc::new(wallets))
}

/// Returns the time of the push, or `None` if it has failed.
async fn push_any(wallets: &[SharedWallet]) -> Option<Duration> {
    let (wallet, record) = (rand::random_range(..wallets.len()), rand::random_range(..RECORDS));
    let began = Instant::now();
    let pushed = push(&wallets[wallet], record..record + 1).await;
    pushed.map(|()| began.elapsed()).map_err(|error| eprintln!("a push has failed: {error:#}")).ok()
}

async fn push(wallet: &SharedWallet, records: Range<usize>) -> anyhow::Result<()> {
    for number in records {
        wallet.put(Record::new("opaque", number.to_string(), random_bytes(RECORD_BYTES))).await?;
    }
    Ok(wallet.push().await.map(drop)?)
}
