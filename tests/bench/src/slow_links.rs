//! A push, a pull and a recovery of 1 MB over a phone's link, compared with the time that their bytes need.
//!
//! The bytes are those of the encrypted, padded records. Each call has default settings, and begins without a
//! connection or a session. All cases run at the same time on links of their own, because they mostly wait.

use crate::{
    plan::Plan,
    text::{commit, machine, number},
    workload::random_bytes,
};
use anyhow::{Context, ensure};
use client::{
    Client, CreateOptions, Keep, Protection, Record, RecoverOptions, RecoveryCode, Settings,
    SharedWallet, Storage,
};
use futures::future::try_join_all;
use jepsen::net::link::{LinkShape, ShapedLink};
use ops::cluster::{Cluster, Scratch};
use serde::Serialize;
use serde_json::{Value, json};
use std::{fs, path::Path, time::Instant};
use types::{Envelope, padding::padded_size};

const WALLET_BYTES: usize = 1_000_000;
const ROUND_TRIP_MS: u64 = 300;
/// The rate in kbit/s, and the number of records. They need little padding, which would add to the allowed time.
const CASES: [(u32, usize); 4] = [(200, 125), (200, 1), (1_000, 125), (1_000, 1)];
const RATIO_MAX: f64 = 1.5;
const BUILD: &str = if cfg!(debug_assertions) { "unoptimised" } else { "optimised" };

pub(crate) struct SlowLinks(Vec<Case>);

impl SlowLinks {
    pub(crate) async fn measure(program: &Path, plan: &Plan) -> anyhow::Result<Self> {
        eprintln!("moving 1 MB over slow links");
        let scratch = Scratch::new("holdfast-bench")?;
        let cluster = Cluster::start(&plan.cluster(program, &scratch)?).await?;
        let direct =
            Settings { endpoints: cluster.endpoints(), ca_pem: fs::read_to_string(cluster.ca())? };
        let cases =
            CASES.map(|(rate, records)| tokio::spawn(Case::measure(direct.clone(), rate, records)));
        Ok(Self(try_join_all(cases).await?.into_iter().collect::<anyhow::Result<_>>()?))
    }

    pub(crate) fn json(&self) -> Value {
        let settings =
            json!({ "round_trip_ms": ROUND_TRIP_MS, "ratio_max": RATIO_MAX, "build": BUILD });
        json!({ "commit": commit(), "machine": machine(), "settings": settings, "figures": self.0 })
    }

    pub(crate) fn markdown(&self) -> String {
        let mut text = format!(
            "1 MB at a round trip of {ROUND_TRIP_MS} ms, {BUILD} build. The target is at most {RATIO_MAX} ×.\n\n\
             | kbit/s | records | the bytes need | push | pull | recovery |\n|---:|---:|---:|---:|---:|---:|\n"
        );
        for Case { kbit_per_s, records, needed_s, push, pull, recovery, .. } in &self.0 {
            let cells = [push, pull, recovery].map(|Timing { time_s, ratio, is_met }| {
                format!(
                    "{time_s:.1} s, {ratio:.2} ×, {}",
                    if *is_met { "met" } else { "**missed**" }
                )
            });
            let (rate, cells) = (number((*kbit_per_s).into()), cells.join(" | "));
            text += &format!("| {rate} | {records} | {needed_s:.1} s | {cells} |\n");
        }
        text
    }
}

#[derive(Serialize)]
struct Case {
    kbit_per_s: u32,
    records: usize,
    encrypted_bytes: usize,
    needed_s: f64,
    push: Timing,
    pull: Timing,
    recovery: Timing,
}

#[derive(Serialize)]
struct Timing {
    time_s: f64,
    ratio: f64,
    is_met: bool,
}

impl Timing {
    async fn of<T, E>(
        call: impl Future<Output = Result<T, E>>,
        needed_s: f64,
    ) -> Result<(Self, T), E> {
        let began = Instant::now();
        let result = call.await?;
        let time_s = began.elapsed().as_secs_f64();
        let ratio = time_s / needed_s;
        Ok((Self { time_s, ratio, is_met: ratio <= RATIO_MAX }, result))
    }
}

impl Case {
    async fn measure(direct: Settings, kbit_per_s: u32, records: usize) -> anyhow::Result<Self> {
        let options = CreateOptions::new("phone", Protection::FileMode);
        let new = Client::from_settings(&direct)?.new_wallet(Storage::Memory, options).await?;
        let code = new.codes().and_then(|codes| codes.recovery.as_ref()).context("get the code")?;
        let code = RecoveryCode::parse(code.reveal().as_str())?;
        let writer = new.create().await?;
        let reader = recover(&direct, &code, Keep::All).await?;
        writer.pull().await?;
        let mut encrypted_bytes = 0;
        for number in 0..records {
            let record =
                Record::new("opaque", number.to_string(), random_bytes(WALLET_BYTES / records));
            encrypted_bytes +=
                padded_size(record.encode().len()).context("pad a record")? + Envelope::OVERHEAD;
            writer.put(record).await?;
        }
        let shape = LinkShape { kbit_per_s, round_trip_ms: ROUND_TRIP_MS, lifetime_ms: None };
        let (mut link, needed_s) =
            (ShapedLink::new(shape), shape.transfer_time(encrypted_bytes).as_secs_f64());

        writer.reconnect(link.route(direct.clone()).await?)?;
        let (push, _) = Timing::of(writer.push(), needed_s).await.context("push")?;
        reader.reconnect(link.route(direct.clone()).await?)?;
        let (pull, _) = Timing::of(reader.pull(), needed_s).await.context("pull")?;
        let settings = link.route(direct).await?;
        let (recovery, recovered) =
            Timing::of(recover(&settings, &code, Keep::None), needed_s).await?;

        for name in (0..records).map(|number| number.to_string()) {
            let written = writer.get(&name)?;
            ensure!(
                reader.get(&name)? == written && recovered.get(&name)? == written,
                "record {name} differs"
            );
        }
        Ok(Self { kbit_per_s, records, encrypted_bytes, needed_s, push, pull, recovery })
    }
}

async fn recover(
    settings: &Settings,
    code: &RecoveryCode,
    keep: Keep,
) -> anyhow::Result<SharedWallet> {
    let (device_name, protection) = ("new phone".to_owned(), Protection::FileMode);
    let options = RecoverOptions { device_name, protection, keep, wallet: None };
    let recovery = Client::from_settings(settings)?.recovery(Storage::Memory, code);
    Ok(recovery.open(options).await.context("recover")?.0)
}
