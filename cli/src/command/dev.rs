//! `holdfast dev`: runs a cluster of node processes on loopback until Ctrl-C, with an issuer and a verifier if asked.

use crate::{
    failure::Failure,
    output::Output,
    trial::{self, Trial},
    version,
};
use ops::cluster::{Cluster, Description, Options, Scratch, plan::PUBLIC_PORT};
use serde_json::json;
use std::{
    num::NonZeroU16,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::signal::unix::{SignalKind, signal};

/// Deadline for draining when the cluster stops.
const STOP_WITHIN: Duration = Duration::from_secs(15);
/// Interval between two checks that all nodes run.
const INTERVAL: Duration = Duration::from_millis(500);

/// Arguments of `holdfast dev`.
#[derive(Debug, clap::Args)]
pub(crate) struct DevArgs {
    /// Number of nodes of a new cluster. 3 and 5 nodes are spread over three data centres.
    #[arg(long, value_name = "N", default_value = "3", value_parser = ["1", "3", "5"])]
    nodes: String,
    /// Directory of the cluster. A cluster that is already there restarts. Default: a temporary directory below
    /// TMPDIR, which is removed at the end.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Port of the first node of a new cluster. The other nodes follow in steps of two. Free ports replace those that
    /// are taken, and all of them with 0. Default: 7600, or 0 with --json, so that scripts can run side by side.
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Also run an issuer of made-up credentials, and a verifier that is its edge. Their files are in DIR/issuer. A
    /// restart keeps only the issuer's address: keys and tokens are new, and earlier credentials no longer verify.
    #[arg(long)]
    issuer: bool,
    /// Let a new cluster fetch status lists from this origin, such as `https://issuer.example`.
    #[arg(long, value_name = "ORIGIN")]
    status_issuer: Vec<String>,
    /// Let web pages of this origin call a new cluster, such as `http://localhost:5173`.
    #[arg(long, value_name = "ORIGIN")]
    allow_origin: Vec<String>,
    /// Let the nodes of a new cluster probe for the page /status at this interval, in seconds.
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u32).range(1..=3600))]
    probe_every: Option<u32>,
}

pub(crate) async fn run(mut args: DevArgs, output: &Output) -> Result<(), Failure> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let nodes = args.nodes.parse().unwrap_or(3);
    let program = std::env::current_exe()?;
    // Declared before the cluster, so that it is dropped after the nodes that use the directory.
    let (dir, _scratch) = match &args.dir {
        Some(dir) => (dir.clone(), None),
        None => {
            let scratch = Scratch::new("holdfast-dev")?;
            (scratch.path().join("cluster"), Some(scratch))
        }
    };

    let files = std::path::absolute(dir.join("issuer"))?;
    let trial = if args.issuer { Some(Trial::start(&files).await?) } else { None };
    args.status_issuer.extend(trial.iter().map(|trial| trial.issuer.url().to_owned()));
    if args.issuer && Description::exists(&dir) && !files.exists() {
        output.warning("this cluster began without --issuer, so its nodes do not fetch the issuer's status list");
    }

    let mut cluster = tokio::select! {
        started = start(nodes, program, dir, &args, output) => started?,
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    };
    let verifier = match &trial {
        Some(trial) => Some(trial.start_verifier(&files).await?),
        None => None,
    };
    let parties = trial.as_ref().zip(verifier.as_ref());
    let urls = parties.map(|(trial, verifier)| (trial.issuer.url(), verifier.url()));
    version::warn_if_unoptimised(output);
    show(&cluster.description(), urls, &files, output);

    let mut ended = Vec::new();
    loop {
        tokio::select! {
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
            () = tokio::time::sleep(INTERVAL) => report_ended(&mut cluster, &mut ended, output)?,
        }
    }
    output.note("stopping: every node drains first; a second Ctrl-C ends them at once");
    let stopped = tokio::select! {
        stopped = cluster.stop(STOP_WITHIN) => stopped.map_err(Failure::from),
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    };
    if args.dir.is_some() {
        cluster.kill_all()?;
        cluster.keep();
    }
    stopped
}

async fn start(
    nodes: usize,
    program: PathBuf,
    dir: PathBuf,
    args: &DevArgs,
    output: &Output,
) -> Result<Cluster, Failure> {
    if Description::exists(&dir) {
        if args.port.is_some() {
            output.warning("--port applies only to a new cluster; this one keeps the ports that its devices know");
        }
        return Ok(Cluster::reopen(&dir, program).await?);
    }
    let mut options = Options::dev(nodes, program, dir)?;
    let port = args.port.unwrap_or(if output.is_json() { 0 } else { PUBLIC_PORT });
    options.first_port = NonZeroU16::new(port);
    if !args.status_issuer.is_empty() {
        options.overrides.insert("status.issuers".into(), args.status_issuer.clone().into());
    }
    if !args.allow_origin.is_empty() {
        options.overrides.insert("listen.allowed_origins".into(), args.allow_origin.clone().into());
    }
    if let Some(probe_s) = args.probe_every {
        options.overrides.insert("status_page.probe_s".into(), probe_s.into());
    }
    let cluster = Cluster::start(&options).await?;
    let first = &cluster.endpoints()[0];
    if port != 0 && !first.ends_with(&format!(":{port}")) {
        output.warning(&format!("port {port} is taken, so the first node listens on {first}"));
    }
    Ok(cluster)
}

/// Prints the next steps. `urls` are those of the issuer and the verifier, whose directory is `files`.
fn show(cluster: &Description, urls: Option<(&str, &str)>, files: &Path, output: &Output) {
    let mut text = String::new();
    for node in &cluster.nodes {
        let (pid, dir) = (node.pid.unwrap_or_default(), node.dir.display());
        text += &format!(
            "{:<4} {:<4} {}  peer {}  pid {pid}  {dir}\n",
            node.name, node.dc, node.endpoint, node.peer
        );
    }
    let (endpoints, ca) = (cluster.endpoints.join(","), cluster.ca.display());
    let dir = cluster.ca.parent().unwrap_or(&cluster.ca).display();
    text += &format!(
        "\nA wallet:    holdfast wallet create --profile ./phone --endpoints {endpoints} --ca {ca}\n\
         The cluster: holdfast admin status --dev {dir}\n"
    );
    let mut facts = json!(cluster);
    if let Some(node) = cluster.endpoints.first() {
        let (cert, key) = (cluster.operator_cert.display(), cluster.operator_key.display());
        text += &format!(
            "Status page: {node}/status (it measures in a cluster created with --probe-every)\n\
             Console:     {node}/console (import ca.pem and operator.p12 into your browser)\n\
             Its login:   openssl pkcs12 -export -in {cert} -inkey {key} -out operator.p12\n"
        );
        facts["status_page"] = json!(format!("{node}/status"));
        facts["console"] = json!(format!("{node}/console"));
    }
    if let Some((issuer, verifier)) = urls {
        let [anchor, token, query] = [trial::ANCHOR, trial::TOKEN, trial::QUERY]
            .map(|name| files.join(name).display().to_string());
        text += &format!(
            "Receive:     holdfast wallet receive --profile ./phone \"$(curl -s -X POST {issuer}/control/offers)\"\n\
             Ask for it:  curl -H \"Authorization: Bearer $(cat {token})\" --json @{query} {verifier}/v1/verifications\n\
             Present:     holdfast wallet present --profile ./phone --verifier-anchors {anchor} 'LINK'\n\
             Watch:       holdfast wallet watch --profile ./phone --edge {verifier}\n\
             Update it:   curl -d '{{\"family_name\":\"Gabler\"}}' {issuer}/control/holders/erika/update\n"
        );
        facts["issuer"] = json!({ "url": issuer, "anchor": anchor });
        facts["verifier"] = json!({ "url": verifier, "token_file": token, "query_file": query });
    }
    output.result(text + "Ctrl-C ends it.", &facts);
}

/// Reports each ended node once. Nodes are not restarted, so that users can kill one and watch the effect.
fn report_ended(
    cluster: &mut Cluster,
    ended: &mut Vec<usize>,
    output: &Output,
) -> Result<(), Failure> {
    for n in cluster.running() {
        let Some(process) = cluster.node(n)?.process() else { continue };
        if let (Err(error), false) = (process.check_running(), ended.contains(&n)) {
            output.note(error);
            ended.push(n);
        }
    }
    Ok(())
}
