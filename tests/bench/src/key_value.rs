//! Key-value calls in a large wallet, after a long history, and with a frozen leader.
//!
//! The cluster has three nodes and one wallet group, so that one node leads all wallets.

use crate::{
    plan::Plan,
    text::{commit, machine, number},
    workload::random_bytes,
};
use anyhow::{Context, ensure};
use client::{
    Client, CreateOptions, KeyValue, Protection, Record, Settings, SharedWallet, Storage,
};
use futures::future::join_all;
use jepsen::net::link::{LinkShape, ShapedLink};
use ops::cluster::{Cluster, Options, Scratch, Signal, group_of};
use ops::load::{self, Load};
use serde::Serialize;
use serde_json::{Value, json};
use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};

const RECORDS: [usize; 2] = [500, 5_000];
const RECORD_BYTES: usize = 2_000;
const PAGE: usize = 50;
const FEW_COMMITS: u64 = 10;
const READERS: usize = 6;
const CALLER_TIMEOUT: Duration = Duration::from_millis(1_500);
const FROZEN_FOR: Duration = Duration::from_secs(30);

/// Each pair has the figure of the small case, then that of the large one.
#[derive(Serialize)]
pub(crate) struct KeyValueFigures {
    get_present_p50_ms: [f64; 2],
    get_missing_p50_ms: [f64; 2],
    page_p50_ms: [f64; 2],
    commits: [u64; 2],
    /// Received by a new client, with its TLS handshake.
    load_bytes: [usize; 2],
    /// From the freeze until each wallet has the first of its unbroken successes. `None` if a last read failed.
    reads_resume_s: Option<f64>,
}

impl KeyValueFigures {
    pub(crate) async fn measure(program: &Path, plan: &Plan, commits: u64) -> anyhow::Result<Self> {
        let scratch = Scratch::new("holdfast-bench")?;
        let mut options = Options { wallet_groups: 1, ..plan.cluster(program, &scratch)? };
        options.overrides.insert("raft.group_mib".to_owned(), 0_i64.into());
        let mut cluster = Cluster::start(&options).await?;
        let client = Client::builder().endpoints(cluster.endpoints()).ca_file(cluster.ca())?;
        let client = client.build()?;

        eprintln!("reading among {RECORDS:?} records");
        let wallets = [create(&client, RECORDS[0]).await?, create(&client, RECORDS[1]).await?];
        let get_present_p50_ms = Read::Present.p50_ms(plan, &wallets).await?;
        let get_missing_p50_ms = Read::Missing.p50_ms(plan, &wallets).await?;
        let page_p50_ms = Read::Page.p50_ms(plan, &wallets).await?;

        eprintln!("making {commits} commits");
        let (wallet, commits) = (create(&client, 1).await?, [FEW_COMMITS, commits]);
        let mut load_bytes = [0; 2];
        for (commits, bytes) in commits.into_iter().zip(&mut load_bytes) {
            for seq in wallet.save()?.seq()..commits {
                wallet.key_value().put(&name(0), seq.to_be_bytes()).await?;
            }
            *bytes = count_load(&cluster, &wallet).await?;
        }

        eprintln!("freezing the leader");
        let reads_resume_s = freeze_leader(&mut cluster, &client).await?;
        Ok(Self {
            get_present_p50_ms,
            get_missing_p50_ms,
            page_p50_ms,
            commits,
            load_bytes,
            reads_resume_s,
        })
    }

    pub(crate) fn json(&self, plan: &Plan) -> Value {
        let settings = json!({ "seconds": plan.seconds, "records": RECORDS, "page": PAGE });
        json!({ "commit": commit(), "machine": machine(), "settings": settings, "figures": self })
    }

    pub(crate) fn markdown(&self) -> String {
        let growth = |label: String, [small, large]: [f64; 2], unit: &str| {
            let figures = format!("{} and {} {unit}", number(small), number(large));
            format!("| {label} | {figures}, {:.2} × | at most 2 × |\n", large / small)
        };
        let among = format!("among {} and {} records", RECORDS[0], RECORDS[1]);
        let [few, many] = self.commits;
        let resumed = self.reads_resume_s.map_or("never".into(), |s| format!("{} s", number(s)));
        [
            "| key-value calls | measured | target |\n|---|---:|---:|\n".into(),
            growth(format!("p50 of `get`, {among}"), self.get_present_p50_ms, "ms"),
            growth(format!("p50 of `get` of a missing name, {among}"), self.get_missing_p50_ms, "ms"),
            growth(format!("p50 of a page of {PAGE}, {among}"), self.page_p50_ms, "ms"),
            growth(
                format!("`load` after {few} and {many} commits"),
                self.load_bytes.map(|bytes| bytes as f64),
                "bytes",
            ),
            format!(
                "| leader frozen: all reads with a caller's timeout of {CALLER_TIMEOUT:?} succeed again after \
                 | {resumed} | at most 5 s |\n"
            ),
        ]
        .concat()
    }
}

/// Not ASCII, because such a name has several spellings to look for.
fn name(number: usize) -> String {
    format!("schlüssel/{number:05}")
}

async fn create(client: &Client, records: usize) -> anyhow::Result<SharedWallet> {
    let options = CreateOptions::new("bench", Protection::FileMode);
    let wallet = client.new_wallet(Storage::Memory, options).await?.create().await?;
    for number in 0..records {
        wallet.put(Record::new("opaque", name(number), random_bytes(RECORD_BYTES))).await?;
    }
    wallet.push().await?;
    Ok(wallet)
}

#[derive(Clone, Copy, Debug)]
enum Read {
    Present,
    Missing,
    Page,
}

impl Read {
    async fn p50_ms(self, plan: &Plan, wallets: &[SharedWallet; 2]) -> anyhow::Result<[f64; 2]> {
        let load = Load { duration: Duration::from_secs(plan.seconds), rate: None, nodes: None };
        let mut medians = [0.0; 2];
        for (at, wallet) in wallets.iter().enumerate() {
            let read = move |records| self.at_random(records, RECORDS[at]);
            medians[at] = load::run(&load, vec![wallet.key_value()], read).await?.p50_ms;
        }
        Ok(medians)
    }

    async fn at_random(self, records: KeyValue, count: usize) -> anyhow::Result<KeyValue> {
        let name = name(rand::random_range(0..count - PAGE));
        let is_right = match self {
            Read::Present => records.get(&name).await?.is_some(),
            Read::Missing => records.get(&format!("{name}x")).await?.is_none(),
            Read::Page => {
                records.list("schlüssel/", Some(&name), PAGE).await?.entries.len() == PAGE
            }
        };
        ensure!(is_right, "the read {self:?} has a wrong result");
        Ok(records)
    }
}

/// Loads a wallet through a relay, and returns the bytes that the node has sent.
async fn count_load(cluster: &Cluster, wallet: &SharedWallet) -> anyhow::Result<usize> {
    let mut link = ShapedLink::new(LinkShape::default());
    let (endpoints, ca_pem) =
        (cluster.endpoints()[..1].to_vec(), fs::read_to_string(cluster.ca())?);
    let client = Client::from_settings(&link.route(Settings { endpoints, ca_pem }).await?)?;
    client.load(&wallet.save()?, &Protection::FileMode).await?;
    Ok(link.downloaded_bytes())
}

async fn freeze_leader(cluster: &mut Cluster, client: &Client) -> anyhow::Result<Option<f64>> {
    let mut wallets = Vec::new();
    for _ in 0..READERS {
        let wallet = create(client, 1).await?;
        wallet.pull().await?;
        wallets.push(wallet);
    }
    let leader = cluster.wait_leader(group_of(&wallets[0].id(), 1), FROZEN_FOR).await?;
    let leader = cluster.find(&leader).context("find the leader")?;
    let process = cluster.node(leader)?.process().context("find the leader's process")?;

    process.signal(Signal::STOP)?;
    let resumed = join_all(wallets.iter().map(|wallet| keep_reading(wallet.key_value()))).await;
    process.signal(Signal::CONT)?;
    Ok(resumed.into_iter().try_fold(0.0, |latest: f64, own| Some(latest.max(own?))))
}

/// Returns the seconds until the first success that no failure follows.
async fn keep_reading(records: KeyValue) -> Option<f64> {
    let (started, name, mut resumed_s) = (Instant::now(), name(0), None);
    while started.elapsed() < FROZEN_FOR {
        resumed_s = match timeout(CALLER_TIMEOUT, records.get(&name)).await {
            Ok(Ok(Some(_))) => resumed_s.or(Some(started.elapsed().as_secs_f64())),
            _ => None,
        };
        sleep(Duration::from_millis(100)).await;
    }
    resumed_s
}
