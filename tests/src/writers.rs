//! Clients that push one record after the other, and remember the acknowledged ones.

use crate::{TestCluster, eventually};
use client::{ClientError, Record, Wallet};
use crypto::RecoveryCode;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tokio::task::JoinHandle;
use types::WalletId;

/// Time between the pushes of a client after [`Writers::slow_down`].
const PAUSE: Duration = Duration::from_millis(30);

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    is_slow: AtomicBool,
    acknowledged: AtomicU64,
}

/// Running clients, each with a wallet of its own.
pub struct Writers {
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<Written>>,
    pub wallets: Vec<WalletId>,
}

pub struct Written {
    pub wallet: Wallet,
    pub code: RecoveryCode,
    /// Bodies of all acknowledged pushes by record name. For a record that was pushed more than once, the last
    /// body.
    pub records: BTreeMap<String, Vec<u8>>,
    /// The longest time between two acknowledgements.
    pub longest: Duration,
    /// Number of acknowledged pushes.
    pushes: u64,
    /// Numbers of the head before the first and after the last push.
    heads: [u64; 2],
}

impl Writers {
    /// Starts `count` clients. Each pushes a record of `size` bytes, waits for the acknowledgement, and pushes the
    /// next.
    pub async fn start(cluster: &TestCluster, count: usize, size: usize) -> Self {
        Writers::start_with(cluster, count, size, u32::MAX).await
    }

    /// The same, with only `names` records per client, pushed again and again. A push takes longer the more
    /// records its wallet has, so only these clients are as fast at the end as at the beginning.
    pub async fn start_with(cluster: &TestCluster, count: usize, size: usize, names: u32) -> Self {
        let mut writers =
            Writers { shared: Arc::default(), clients: Vec::new(), wallets: Vec::new() };
        for client in 0..count {
            let (wallet, code) = cluster.create_wallet(&format!("client {client}")).await;
            writers.wallets.push(wallet.id());
            let client = write(wallet, code, size, names, writers.shared.clone());
            writers.clients.push(tokio::spawn(client));
        }
        writers
    }

    /// Lets the clients pause after each push, and so leave the processors to a cluster that has other work.
    pub fn slow_down(&self) {
        self.shared.is_slow.store(true, Relaxed);
    }

    pub fn acknowledged(&self) -> u64 {
        self.shared.acknowledged.load(Relaxed)
    }

    /// Waits until `more` further pushes are acknowledged.
    pub async fn await_pushes(&self, more: u64) {
        let goal = self.acknowledged() + more;
        eventually("pushes go on", async || self.acknowledged() >= goal).await;
    }

    /// Lets every client finish its present push. Returns their results.
    pub async fn stop(self) -> Vec<Written> {
        self.shared.stop.store(true, Relaxed);
        let mut all = Vec::new();
        for client in self.clients {
            all.push(client.await.unwrap());
        }
        all
    }

    /// Stops, verifies the results of all clients, and waits until all running nodes have the same state.
    pub async fn stop_and_verify(self, cluster: &TestCluster) {
        verify(cluster, &self.stop().await).await;
        cluster.await_equal_state().await;
    }
}

async fn write(
    mut wallet: Wallet,
    code: RecoveryCode,
    size: usize,
    names: u32,
    shared: Arc<Shared>,
) -> Written {
    let mut heads = [wallet.summary().unwrap().seq; 2];
    let (mut records, mut pushes) = (BTreeMap::new(), 0);
    let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
    for number in 0_u32.. {
        if shared.stop.load(Relaxed) {
            break;
        }
        let name = format!("record {}", number % names);
        let body = number.to_be_bytes().repeat(size.div_ceil(4));
        wallet.put(Record::new("opaque", &name, body.clone())).unwrap();
        heads[1] = loop {
            match wallet.push().await {
                Ok(report) => break report.seq,
                // The next call sends the same request.
                Err(ClientError::Unavailable(_)) => {}
                Err(error) => panic!("push: {error}"),
            }
        };
        records.insert(name, body);
        pushes += 1;
        shared.acknowledged.fetch_add(1, Relaxed);
        longest = longest.max(last.elapsed());
        if shared.is_slow.load(Relaxed) {
            tokio::time::sleep(PAUSE).await;
        }
        last = Instant::now();
    }
    Written { wallet, code, records, longest, pushes, heads }
}

/// Verifies the results of all clients, as [`Written::verify`].
pub async fn verify(cluster: &TestCluster, written: &[Written]) {
    for client in written {
        client.verify(cluster, &cluster.endpoints()).await;
    }
}

impl Written {
    /// Checks on a new device, which knows only these endpoints, that every acknowledged record is there byte for
    /// byte, and that each push was applied once: the number of the head rose by one for each.
    pub async fn verify(&self, cluster: &TestCluster, endpoints: &[String]) {
        assert_eq!(self.heads[1] - self.heads[0], self.pushes, "one head for each push");
        let device = cluster.try_add_device(&self.code, "verifier", endpoints).await;
        let device = device.unwrap_or_else(|error| panic!("recover: {error}"));
        for (name, body) in &self.records {
            let record = device.get(name);
            let record = record.unwrap_or_else(|error| panic!("{name:?} is lost: {error}"));
            assert_eq!(record.body.as_slice(), body.as_slice(), "{name:?}");
        }
    }
}
