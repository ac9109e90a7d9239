//! The costs of a back end: many open wallets, their watches, and the opening of a wallet on another replica.
//!
//! This process is the back end, with one `Client`. The cluster has three nodes and default settings. Memory and file
//! descriptors are those of the whole process, so they include the control of the cluster.

use crate::{
    plan::Plan,
    tasks::for_each,
    text::{commit, machine, number},
    workload::random_bytes,
};
use anyhow::{Context, bail, ensure};
use client::{
    Client, CreateOptions, Event, Protection, Record, SavedState, Secret32, SharedWallet, Storage,
    Watch,
};
use futures::{FutureExt, StreamExt, TryStreamExt};
use ops::cluster::{Cluster, Scratch};
use ops::load::{self, Figures, Load, processes::memory_of};
use serde::Serialize;
use serde_json::{Value, json};
use std::{fs, path::Path, sync::Arc, time::Duration};
use tokio::time::timeout;

const RECORD_BYTES: usize = 2_000;
/// Records of the wallet whose `load` is measured.
const RECORDS: usize = 10;
/// Concurrent creations, loads and starts of watches; well below `limits.requests_per_address`.
const AT_ONCE: usize = 32;
const WATCH_STARTS_WITHIN: Duration = Duration::from_secs(60);

#[derive(Serialize)]
pub(crate) struct Embedding {
    wallets: u32,
    /// With all wallets open.
    open: Usage,
    /// With a watch of each too.
    watching: Usage,
    push: Figures,
    push_beside_watches: Figures,
    /// Watches that were offline or had ended after the pushes.
    interrupted_watches: usize,
    /// Includes the challenge and the session.
    load: Figures,
}

#[derive(Serialize)]
struct Usage {
    memory_mib: f64,
    file_descriptors: usize,
}

impl Usage {
    fn now() -> anyhow::Result<Usage> {
        let memory = memory_of(std::process::id()).context("read the memory of this process")?;
        let file_descriptors = fs::read_dir("/proc/self/fd")?.count();
        Ok(Usage { memory_mib: memory as f64 / f64::from(1 << 20), file_descriptors })
    }
}

/// The connections and the data key of a back end.
struct Replica {
    client: Client,
    protection: Protection,
}

impl Replica {
    fn new(cluster: &Cluster, key: &[u8; 32]) -> anyhow::Result<Arc<Replica>> {
        let client = Client::builder().endpoints(cluster.endpoints()).ca_file(cluster.ca())?;
        let protection = Protection::Key(Secret32::new(key));
        Ok(Arc::new(Replica { client: client.build()?, protection }))
    }

    async fn create(self: Arc<Self>, records: usize) -> anyhow::Result<SavedState> {
        let options = CreateOptions::new("bench", self.protection.clone());
        let wallet = self.client.new_wallet(Storage::Memory, options).await?.create().await?;
        for number in 0..records {
            wallet.put(record(&number.to_string(), RECORD_BYTES)).await?;
        }
        wallet.push().await?;
        Ok(wallet.save()?)
    }

    async fn load(&self, saved: &SavedState, records: usize) -> anyhow::Result<SharedWallet> {
        let wallet = self.client.load(saved, &self.protection).await?;
        let last = wallet.get(&(records - 1).to_string())?;
        ensure!(last.body.len() == RECORD_BYTES, "a loaded wallet has a wrong record");
        Ok(wallet)
    }
}

impl Embedding {
    pub(crate) async fn measure(program: &Path, plan: &Plan, count: u32) -> anyhow::Result<Self> {
        let scratch = Scratch::new("holdfast-bench")?;
        let options = plan.cluster(program, &scratch)?;
        let (cluster, key) = (Cluster::start(&options).await?, rand::random());
        let settings = Load {
            duration: Duration::from_secs(plan.seconds),
            rate: None,
            nodes: cluster.nodes().iter().map(|node| node.pid()).collect(),
        };

        eprintln!("creating {count} wallets");
        let creator = Replica::new(&cluster, &key)?;
        let states = for_each(AT_ONCE, 0..count, |_| creator.clone().create(1)).await?;
        let larger = creator.create(RECORDS).await?;

        eprintln!("loading them on another replica");
        let replica = Replica::new(&cluster, &key)?;
        let wallets = for_each(AT_ONCE, states, |saved| {
            let replica = replica.clone();
            async move { replica.load(&saved, 1).await }
        });
        let (wallets, open) = (wallets.await?, Usage::now()?);

        let unwatched = replica.load(&larger, RECORDS).await?;
        let reopen = |(replica, saved): (Arc<Replica>, SavedState)| async move {
            replica.load(&saved, RECORDS).await?;
            anyhow::Ok((replica, saved))
        };
        let load = load::run(&settings, vec![(replica, larger)], reopen).await?;

        let size = plan.size as usize;
        let change = move |wallet: SharedWallet| async move {
            wallet.put(record("changing", size)).await?;
            wallet.push().await?;
            anyhow::Ok(wallet)
        };
        let push = load::run(&settings, vec![unwatched.clone()], change).await?;
        eprintln!("starting {count} watches");
        let mut watches = for_each(AT_ONCE, wallets, start_watch).await?;
        let push_beside_watches = load::run(&settings, vec![unwatched], change).await?;
        let watching = Usage::now()?;
        // No watched wallet has changed, so any event means a failure.
        watches.retain_mut(|watch| watch.next().now_or_never().is_none());
        let interrupted_watches = count as usize - watches.len();

        let wallets = count;
        Ok(Self { wallets, open, watching, push, push_beside_watches, interrupted_watches, load })
    }

    pub(crate) fn json(&self, plan: &Plan) -> Value {
        let settings = json!({ "seconds": plan.seconds, "size": plan.size });
        json!({ "commit": commit(), "machine": machine(), "settings": settings, "figures": self })
    }

    pub(crate) fn markdown(&self) -> String {
        let usage = |usage: &Usage| {
            format!("{} MiB, {} file descriptors", number(usage.memory_mib), usage.file_descriptors)
        };
        let (without, beside) = (self.push.p50_ms, self.push_beside_watches.p50_ms);
        format!(
            "| one process, {} wallets | measured |\n|---|---:|\n\
             | all open, each with a record of 2 KB | {} |\n\
             | the same with a watch of each | {} |\n\
             | p50 of a push without watches | {} ms |\n\
             | p50 of a push beside the watches | {} ms, {:.2} × |\n\
             | watches that were offline after those pushes | {} |\n\
             | p50 of `load` with {RECORDS} records, with its session | {} ms |\n",
            self.wallets,
            usage(&self.open),
            usage(&self.watching),
            number(without),
            number(beside),
            beside / without,
            self.interrupted_watches,
            number(self.load.p50_ms),
        )
    }
}

async fn start_watch(wallet: SharedWallet) -> anyhow::Result<Watch> {
    let mut watch = wallet.watch();
    loop {
        match timeout(WATCH_STARTS_WITHIN, watch.try_next()).await.context("start a watch")?? {
            Some(Event::Online) => return Ok(watch),
            Some(_) => {}
            None => bail!("a watch has ended"),
        }
    }
}

fn record(name: &str, bytes: usize) -> Record {
    Record::new("opaque", name, random_bytes(bytes))
}
