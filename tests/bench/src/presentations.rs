//! The speed of verification: in this process, in `holdfast verifier`, for waiting devices and after a recovery.
//!
//! Rates are per second of CPU time, so they hold for one core. In each round, Holdfast and the library verify the same
//! SD-JWT VC with key binding. The verifier has default settings, and serves plain HTTP on loopback. There it has no
//! limit of connections per address, as behind a proxy.

mod edge;
mod recovery;
mod specimen;
mod verifier;

use crate::{
    holdfast::run,
    plan::Plan,
    text::{commit, machine, number},
};
use anyhow::{Context, ensure};
use credentials::verify::{self, Outcome};
use edge::{Delivery, Origin};
use ops::load::{self, Load, processes::cpu_of_all};
use serde::Serialize;
use serde_json::{Value, json};
use specimen::{CHALLENGE, Specimen, now_s, query};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{process::Command, task::block_in_place};
use verifier::{CALLERS, Verifier};

/// The settings of this part.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// tests/bench/sd-jwt/verify.ts, compiled and beside its packages. If it is missing, Holdfast is measured alone.
    #[arg(long, value_name = "FILE")]
    sd_jwt: Option<PathBuf>,
    /// Number of devices that wait on one status list.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    devices: u32,
}

/// The figures of each round.
#[derive(Serialize)]
pub(crate) struct Presentations {
    /// Empty without the library.
    library_per_s: Vec<f64>,
    in_process_per_s: Vec<f64>,
    http_per_s: Vec<f64>,
    delivery: Delivery,
    recovery_ms: Vec<f64>,
}

impl Presentations {
    pub(crate) async fn measure(
        program: &Path,
        plan: &Plan,
        options: &Options,
    ) -> anyhow::Result<Self> {
        let script = options.sd_jwt.as_ref().filter(|script| script.is_file());
        if script.is_none() {
            eprintln!("there is no SD-JWT library: Holdfast is measured alone");
        }
        let specimen = Specimen::new()?;
        let mut origin = Origin::start(&specimen).await?;
        let verifier = Arc::new(Verifier::start(program, &specimen.authority, &origin.url).await?);
        let (mut library_per_s, mut in_process_per_s, mut http_per_s) = (vec![], vec![], vec![]);
        for round in 1..=plan.rounds {
            eprintln!("verification, round {round} of {}", plan.rounds);
            let presentation = specimen.present(None)?;
            if let Some(script) = script {
                library_per_s.push(with_library(script, &presentation, plan).await?);
            }
            in_process_per_s.push(block_in_place(|| in_process(&specimen, presentation, plan))?);
            let presentation = specimen.present(Some(origin.list_uri()))?;
            http_per_s.push(over_http(&verifier, &presentation, plan).await?);
        }
        drop(verifier);

        eprintln!("{} devices wait on one list", options.devices);
        let delivery =
            edge::deliver(program, &specimen, &mut origin, options.devices, plan).await?;
        eprintln!("recovery until a presentation");
        let recovery_ms = recovery::measure(program, &specimen.authority, plan).await?;
        Ok(Self { library_per_s, in_process_per_s, http_per_s, delivery, recovery_ms })
    }

    pub(crate) fn json(&self, plan: &Plan) -> Value {
        let settings = json!({ "rounds": plan.rounds, "seconds": plan.seconds });
        json!({ "commit": commit(), "machine": machine(), "settings": settings, "figures": self })
    }

    pub(crate) fn markdown(&self) -> String {
        let library = median(&self.library_per_s);
        let shown = |value: Option<f64>| value.map_or("–".into(), number);
        let rate = |rounds: &[f64]| {
            let ratio = median(rounds).zip(library).map(|(ours, library)| ours / library);
            format!("{}/s, {} ×", shown(median(rounds)), shown(ratio))
        };
        let time = |rounds: &[f64]| {
            let longest = rounds.iter().copied().reduce(f64::max);
            format!("{} ms, at most {} ms", shown(median(rounds)), shown(longest))
        };
        let Delivery { devices, list_bytes, all_ms, peak_memory_mib } = &self.delivery;
        format!(
            "| median of the rounds | measured | target |\n|---|---:|---:|\n\
             | `@sd-jwt/sd-jwt-vc` with a cached issuer key, per core | {}/s | |\n\
             | SD-JWT VC with key binding, per core | {} | 3 × |\n\
             | the same through the HTTP API, with path and status | {} | 2 × |\n\
             | from the notice until {devices} waiting devices have a list of {list_bytes} bytes | {} | 1,000 ms |\n\
             | peak memory of that verifier | {} MiB | 256 MiB |\n\
             | recovery by code until an accepted presentation | {} | 2,000 ms |\n",
            shown(library),
            rate(&self.in_process_per_s),
            rate(&self.http_per_s),
            time(all_ms),
            number(*peak_memory_mib),
            time(&self.recovery_ms),
        )
    }
}

fn median(values: &[f64]) -> Option<f64> {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

async fn with_library(script: &Path, presentation: &str, plan: &Plan) -> anyhow::Result<f64> {
    let mut node = Command::new("node");
    node.arg(script).args([presentation, CHALLENGE.nonce, CHALLENGE.audience]);
    let output = run(node.arg(plan.seconds.to_string())).await?;
    serde_json::from_slice(&output).context("read the library's rate")
}

fn in_process(specimen: &Specimen, presentation: String, plan: &Plan) -> anyhow::Result<f64> {
    let (trust, query) = (specimen.trust()?, credentials::dcql::Query::parse(&query())?);
    let token = [("pid".to_owned(), vec![presentation])].into();
    let context = verify::Context {
        trust: &trust,
        status_lists: &|_| None,
        status_age_max_s: 0,
        trusted_list_age_max_s: 0,
        now_s: now_s(),
    };
    let cpu = || cpu_of_all(&[std::process::id()]).context("read the CPU time of this process");
    let (began, before, mut count) = (Instant::now(), cpu()?, 0.0);
    while began.elapsed().as_secs() < plan.seconds {
        let verdict = verify::verify(&token, &query, &CHALLENGE, &context);
        ensure!(verdict.result == Outcome::Valid, "{}", verdict.message);
        count += 1.0;
    }
    Ok(count / (cpu()? - before).as_secs_f64())
}

async fn over_http(
    verifier: &Arc<Verifier>,
    presentation: &str,
    plan: &Plan,
) -> anyhow::Result<f64> {
    let body = json!({
        "dcql_query": query(), "vp_token": { "pid": [presentation] },
        "nonce": CHALLENGE.nonce, "audience": CHALLENGE.audience,
    });
    let (body, nodes) = (Arc::new(body), Some(vec![verifier.pid]));
    let callers = (0..CALLERS).map(|caller| (caller, verifier.clone(), body.clone())).collect();
    let settings = Load { duration: Duration::from_secs(plan.seconds), rate: None, nodes };
    let call = |(caller, verifier, body): (usize, Arc<Verifier>, Arc<Value>)| async move {
        let verdict = verifier.call(caller, "/v1/verify", Some(&body)).await?;
        let has_status = verdict["lists"][0]["kind"] == "status_list";
        ensure!(verdict["result"] == "valid" && has_status, "{}", verdict["message"]);
        Ok((caller, verifier, body))
    };
    let figures = load::run(&settings, callers, call).await?;
    Ok(1e6 / figures.cpu_us_nodes.context("the verifier has ended")?)
}

#[test]
fn the_table_compares_medians_and_shows_the_slowest_round() {
    let delivery = Delivery {
        devices: 9,
        list_bytes: 7,
        all_ms: vec![300.0, 900.0, 200.0],
        peak_memory_mib: 1.0,
    };
    let mut figures = Presentations {
        library_per_s: vec![2_000.0],
        in_process_per_s: vec![7_000.0, 1_000.0, 6_000.0],
        http_per_s: vec![5_000.0],
        delivery,
        recovery_ms: vec![100.0],
    };
    for cell in ["| 6,000/s, 3.00 × |", "| 5,000/s, 2.50 × |", "| 300 ms, at most 900 ms |"] {
        assert!(figures.markdown().contains(cell), "{}", figures.markdown());
    }
    figures.library_per_s.clear();
    assert!(figures.markdown().contains("| 6,000/s, – × |"));
}
