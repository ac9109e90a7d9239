//! Concurrent key-value puts to one wallet: their rate, their memory, and overload.
//!
//! The cluster has three nodes, and the client has default settings.

use crate::{
    peer::{Peer, Product},
    plan::Plan,
    system::System,
    tasks::for_each,
    text::{commit, machine, number},
    workload::{PUSH_64, Spread, random_bytes},
    writers::Writers,
};
use anyhow::Context;
use client::{Client, CreateOptions, KeyValue, Protection, Settings, Storage, WriteError};
use jepsen::net::link::{LinkShape, ShapedLink};
use ops::cluster::{Cluster, Scratch};
use ops::load::{self, Load};
use serde::Serialize;
use serde_json::{Value, json};
use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::sleep};

const NAMES: usize = 1_000;
const TASKS: usize = PUSH_64.clients;
const ROUND_TRIP_MS: u64 = 20;
/// Longer than a put may wait.
const OVERLOAD: Duration = Duration::from_secs(40);

#[derive(Serialize)]
pub(crate) struct Puts {
    /// Growth of this process while all names are overwritten at once.
    burst_mib: f64,
    loopback_per_s: f64,
    etcd_per_s: Option<f64>,
    distant_per_s: f64,
    /// With a task for each name, over the same link.
    possible_per_s: f64,
    overload: Overload,
    writers: Writers,
}

#[derive(Default, Serialize)]
struct Overload {
    offered_per_s: f64,
    stored_per_s: f64,
    refused: usize,
    unknown: usize,
}

impl Puts {
    pub(crate) async fn measure(
        program: &Path,
        etcd: Option<&Path>,
        plan: &Plan,
    ) -> anyhow::Result<Self> {
        eprintln!("concurrent puts to one wallet");
        let load = Load { duration: Duration::from_secs(plan.seconds), rate: None, nodes: None };
        let mut figures = Self::of_holdfast(program, plan, &load).await?;
        if let Some(etcd) = etcd.filter(|etcd| etcd.is_file()) {
            let spread = Spread { wallets: NAMES as u32, records: 1 };
            let etcd = Peer::start(Product::Etcd, etcd, plan, spread).await?;
            figures.etcd_per_s = etcd.run(PUSH_64, load).await?.map(|figures| figures.per_second);
        }
        Ok(figures)
    }

    async fn of_holdfast(program: &Path, plan: &Plan, load: &Load) -> anyhow::Result<Self> {
        let scratch = Scratch::new("holdfast-bench")?;
        let cluster = Cluster::start(&plan.cluster(program, &scratch)?).await?;
        let direct =
            Settings { endpoints: cluster.endpoints(), ca_pem: fs::read_to_string(cluster.ca())? };
        let client = Client::from_settings(&direct)?;
        let create = async || {
            let options = CreateOptions::new("bench", Protection::FileMode);
            client.new_wallet(Storage::Memory, options).await?.create().await
        };
        let writers =
            Writers::measure(&create().await?, direct.clone(), scratch.path(), plan).await?;

        let wallet = create().await?;
        let writer = Writer { store: wallet.key_value(), size: plan.size as usize };

        writer.put_all(8).await?;
        let burst_mib = writer.burst_mib().await?;
        let loopback_per_s = writer.rate(load, TASKS).await?;
        let mut link =
            ShapedLink::new(LinkShape { round_trip_ms: ROUND_TRIP_MS, ..LinkShape::default() });
        wallet.reconnect(link.route(direct).await?)?;
        let distant_per_s = writer.rate(load, TASKS).await?;
        let possible_per_s = writer.rate(load, NAMES).await?;
        let overload = writer.offer(2.0 * possible_per_s).await;
        Ok(Self {
            burst_mib,
            loopback_per_s,
            etcd_per_s: None,
            distant_per_s,
            possible_per_s,
            overload,
            writers,
        })
    }

    pub(crate) fn json(&self, plan: &Plan) -> Value {
        let settings =
            json!({ "seconds": plan.seconds, "size": plan.size, "round_trip_ms": ROUND_TRIP_MS });
        json!({ "commit": commit(), "machine": machine(), "settings": settings, "figures": self })
    }

    pub(crate) fn markdown(&self) -> String {
        let [distant, loopback, burst, possible] =
            [self.distant_per_s, self.loopback_per_s, self.burst_mib, self.possible_per_s]
                .map(number);
        let etcd = self.etcd_per_s.map_or("not measured".into(), number);
        let (percent, unknown) =
            (100.0 * self.overload.stored_per_s / self.possible_per_s, self.overload.unknown);
        format!(
            "| one wallet | measured | target |\n|---|---:|---:|\n\
             | puts/s of {TASKS} tasks, round trip of {ROUND_TRIP_MS} ms | {distant} | 1,000 |\n\
             | puts/s of {TASKS} tasks, loopback | {loopback} | etcd's: {etcd} |\n\
             | memory for {NAMES} concurrent overwrites | {burst} MiB | 64 MiB |\n\
             | twice the possible {possible} puts/s are offered | {percent:.0} % of that rate, {unknown} unknown | 80 %, none |\n"
        ) + &self.writers.markdown()
    }
}

#[derive(Clone)]
struct Writer {
    store: KeyValue,
    size: usize,
}

impl Writer {
    async fn put(self, number: usize) -> Result<(), WriteError> {
        self.store.put(&(number % NAMES).to_string(), random_bytes(self.size)).await.map(drop)
    }

    async fn put_all(&self, at_once: usize) -> anyhow::Result<()> {
        let put = |number| {
            let put = self.clone().put(number);
            async { Ok(put.await?) }
        };
        for_each(at_once, 0..NAMES, put).await.map(drop)
    }

    async fn burst_mib(&self) -> anyhow::Result<f64> {
        fs::write("/proc/self/clear_refs", "5").context("reset the peak memory")?;
        let before = peak_mib()?;
        self.put_all(NAMES).await?;
        Ok(peak_mib()? - before)
    }

    /// Each task has its own name, so that no write of a commit replaces another.
    async fn rate(&self, load: &Load, tasks: usize) -> anyhow::Result<f64> {
        let put = |(writer, number): (Writer, usize)| async move {
            writer.clone().put(number).await?;
            anyhow::Ok((writer, number))
        };
        let tasks = (0..tasks).map(|number| (self.clone(), number)).collect();
        Ok(load::run(load, tasks, put).await?.per_second)
    }

    async fn offer(&self, offered_per_s: f64) -> Overload {
        let (began, mut puts) = (Instant::now(), JoinSet::new());
        while began.elapsed() < OVERLOAD {
            for number in puts.len()..(began.elapsed().as_secs_f64() * offered_per_s) as usize {
                puts.spawn(Box::pin(self.clone().put(number)));
            }
            sleep(Duration::from_millis(5)).await;
        }
        let (mut figures, mut stored) = (Overload { offered_per_s, ..Overload::default() }, 0);
        for outcome in puts.join_all().await {
            match outcome {
                Ok(()) => stored += 1,
                Err(WriteError::Unknown(_)) => figures.unknown += 1,
                Err(_) => figures.refused += 1,
            }
        }
        Overload { stored_per_s: f64::from(stored) / began.elapsed().as_secs_f64(), ..figures }
    }
}

fn peak_mib() -> anyhow::Result<f64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .context("find the peak memory")?;
    Ok(line.trim_end_matches("kB").trim().parse::<f64>()? / 1024.0)
}
