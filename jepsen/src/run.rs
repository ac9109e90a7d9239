//! One run: starts a cluster, runs clients and faults, lets the cluster heal, reads every wallet again, and runs the
//! checkers.

use crate::{
    check,
    cluster::{HEALS_WITHIN, HarnessError, TestCluster},
    existing::Existing,
    history::{FaultEvent, History, Phase, RecordError, Recorder, Run},
    inject::disk::IMAGE,
    nemesis::{self, Nemesis, Plan},
    net::{Net, balancer},
    node_checks, observe,
    operator::Operator,
    options::Options,
    report,
    result::{HISTORY, RunResult},
    setup::cluster_options,
    verdict::Verdict,
    workload::{
        Access, Context, DEADLINES, Running, Workload, control,
        erase::erase_wallets,
        lifecycle::{self, Lifecycle},
        probes, slots,
    },
};
use std::{
    fs, io,
    net::Ipv4Addr,
    path::PathBuf,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

/// Time limit of the final reads of all wallets.
const FINAL_READS_WITHIN: Duration = Duration::from_secs(180);

/// Why a run has no result.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A file of the run cannot be written.
    #[error("{}: {source}; name a new directory with --out", file.display())]
    Out {
        /// The file or directory.
        file: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The clients cannot be started.
    #[error("start the runtime of the clients: {0}")]
    Clients(io::Error),
    /// The history cannot be written.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// There is no cluster.
    #[error(transparent)]
    Cluster(#[from] HarnessError),
    /// Ctrl-C came before the cluster served.
    #[error("interrupted before the cluster served")]
    Interrupted,
}

/// Runs to the end, or until `stop` is cancelled; the verdict is then unknown. Do not call it on a thread of an
/// async runtime: the clients get a runtime of their own, inside the network.
///
/// # Errors
/// The run could not begin.
pub fn run(options: &Options, stop: &CancellationToken) -> Result<RunResult, RunError> {
    let out = |source| RunError::Out { file: options.out.clone(), source };
    fs::create_dir_all(&options.out).map_err(out)?;
    let net = match options.against {
        Some(_) => Net::start(0, true),
        // One more for the machines that join.
        None => Net::start(options.nodes + 1, options.loopback),
    };
    let net = Arc::new(net);
    let inside = net.clone();
    let run = || {
        let runtime = tokio::runtime::Runtime::new().map_err(RunError::Clients)?;
        runtime.block_on(within(options, inside, stop))
    };
    net.inside_clients(run).map_err(RunError::Clients)?
}

async fn within(
    options: &Options,
    net: Arc<Net>,
    stop: &CancellationToken,
) -> Result<RunResult, RunError> {
    let mut result = RunResult::new(options, net.kind());
    let file = options.out.join(HISTORY);
    let recorder = Recorder::create(&file)?;
    let mut plan = Plan::default();
    let (mut cluster, (operator, access)) = match &options.against {
        Some(existing) => {
            "none".clone_into(&mut result.network);
            (None, existing.load()?)
        }
        None => {
            plan = Plan::new(options.nemesis, options.seed, options.length);
            let cluster = tokio::select! {
                cluster = start(options, net) => cluster?,
                () = stop.cancelled() => return Err(RunError::Interrupted),
            };
            let access = access(&cluster, options).await?;
            let operator = cluster.operator.clone();
            (Some(cluster), (Some(operator), access))
        }
    };
    let witnesses: Vec<String> = match &cluster {
        Some(cluster) => {
            (access.names.len()..cluster.count()).map(|node| cluster.name(node)).collect()
        }
        None => Vec::new(),
    };
    recorder.harness(
        "run",
        &Run {
            seed: options.seed,
            nemesis: options.nemesis.name(),
            plan: plan.written(),
            network: result.network.clone(),
            commit: result.commit.clone(),
            nodes: [&access.names[..], &witnesses].concat(),
            witnesses,
            round_trip_ms: options.layout.round_trip.as_millis() as u64,
            workloads: options.workloads.iter().map(|workload| workload.name()).collect(),
        },
    );
    let has_faults = options.nemesis != Nemesis::None;
    let context =
        Context::new(recorder.clone(), access, options.seed, options.move_slots, has_faults);
    let mut verdicts = vec![tokio::select! {
        verdict = exercise(options, &plan, cluster.as_mut(), operator.as_ref(), &context) => verdict,
        () = stop.cancelled() => ("harness", Verdict::unknown("interrupted")),
    }];
    if let Some(Existing::Deployment { .. }) = options.against {
        verdicts.push(("erasure", erase_wallets(&context, &options.out).await));
    }
    if let Some(cluster) = &mut cluster {
        // Search the disks only when no node writes to them any more.
        cluster.cluster.kill_all().map_err(HarnessError::from)?;
        cluster.reset_disks();
        verdicts.extend(node_checks::check_nodes(cluster, &plan, &context.secrets()));
    }
    recorder.finish()?;
    let history = History::read(&file).unwrap_or_else(|error| {
        verdicts.push(("history", Verdict::unknown(error.to_string())));
        History::default()
    });
    verdicts.extend(check::history(&history).into_iter().map(|check| (check.name, check.verdict)));
    for (checker, verdict) in verdicts {
        result = result.with(checker, verdict);
    }
    result.count(&history);
    if options.allow_skipped {
        result.allow_skipped();
    }
    if let Some(cluster) = cluster.filter(|_| result.verdict() != Verdict::Pass)
        && let Err(error) = keep_nodes(options, &cluster)
    {
        result =
            result.with("harness", Verdict::unknown(format!("keep the nodes' files: {error}")));
    }
    let written = result.write(options).and_then(|()| report::run(options, &result, &history));
    written.map_err(|source| RunError::Out { file: options.out.clone(), source })?;
    Ok(result)
}

async fn start(options: &Options, net: Arc<Net>) -> Result<TestCluster, HarnessError> {
    let (program, dir) = (options.program.clone(), options.out.join("cluster"));
    let mut cluster = cluster_options(options.nodes, options.wallet_groups(), program, dir)?;
    options.layout.apply(&mut cluster, &net)?;
    cluster.overrides.extend(options.nemesis.settings());
    if options.nemesis == Nemesis::Balancer || options.workloads.contains(&Workload::Mobile) {
        cluster.aliases.push(Ipv4Addr::LOCALHOST.to_string());
    }
    if options.workloads.contains(&Workload::Lifecycle) {
        cluster.overrides.extend(lifecycle::settings(&cluster.dir));
    }
    TestCluster::start(net, cluster, options.nemesis.equipment()).await
}

async fn access(cluster: &TestCluster, options: &Options) -> Result<Access, HarnessError> {
    let data_nodes = options.layout.data_nodes(cluster.count());
    let ca = cluster.cluster.ca();
    let mut access = Access {
        names: (0..data_nodes).map(|node| cluster.name(node)).collect(),
        endpoints: cluster.cluster.endpoints()[..data_nodes].to_vec(),
        ca_pem: fs::read_to_string(&ca).map_err(HarnessError::file(&ca))?,
        wallet_groups: Some(cluster.wallet_groups),
        ..Access::default()
    };
    if options.nemesis == Nemesis::Balancer {
        let started = balancer::start(access.endpoints.clone(), &access.ca_pem).await;
        let what = "start the balancer".to_owned();
        access.balancer = Some(started.map_err(|source| HarnessError::System { what, source })?);
    }
    Ok(access)
}

/// Runs everything from the first client to the final reads. Returns the verdict about the cluster's healing, or
/// that the harness failed: then the state of the cluster is uncertain.
async fn exercise(
    options: &Options,
    plan: &Plan,
    mut cluster: Option<&mut TestCluster>,
    operator: Option<&Operator>,
    context: &Context,
) -> (&'static str, Verdict) {
    // Clients repeat a failed creation silently, which would hide a wrong endpoint, CA or token.
    if operator.is_none()
        && let Err(error) = context.create(0).await
    {
        let remedy = "check --endpoints, --ca and --registration-token-file";
        return ("harness", Verdict::unknown(format!("create a wallet: {error}; {remedy}")));
    }
    if let Some(cluster) = cluster.as_deref()
        && options.workloads.contains(&Workload::Control)
        && let Err(error) = control::lower_limits(cluster, options.length).await
    {
        return ("harness", Verdict::unknown(format!("lower the limits of wallets: {error}")));
    }
    let (mut running, mut lifecycle) = (Running::new(), None);
    if let Some(cluster) = cluster.as_deref_mut()
        && options.workloads.contains(&Workload::Lifecycle)
    {
        match Lifecycle::new(context, cluster, options) {
            Ok(new) => lifecycle.insert(new).start(cluster, &mut running).await,
            Err(error) => return ("harness", Verdict::unknown(error.to_string())),
        }
    }
    if let Err(error) = probes::start(context, operator, &mut running).await {
        return ("harness", Verdict::unknown(format!("start the probes: {error}")));
    }
    options.workloads.iter().for_each(|workload| workload.start(context, &mut running));
    let slot_mover = operator.filter(|_| options.move_slots);
    if let Some(operator) = slot_mover {
        tokio::spawn(slots::run(context.clone(), operator.clone()));
    }
    let mut observers = JoinSet::new();
    observers.spawn(observe::record_starvation(context.recorder.clone()));
    if let Some(operator) = operator {
        observers.spawn(observe::record_groups(operator.clone(), context.recorder.clone()));
    }
    if cluster.is_some() && options.workloads.contains(&Workload::Watch) {
        // If it never begins, the checker `coverage` reports that.
        let _ = timeout(HEALS_WITHIN, context.watching.cancelled()).await;
    }
    let began = Instant::now();
    if let Some(cluster) = cluster.as_deref_mut() {
        let driven = nemesis::drive(cluster, plan, &context.recorder, began).await;
        if let Err(error) = driven {
            return ("harness", Verdict::unknown(error.to_string()));
        }
    }
    sleep(options.length.saturating_sub(began.elapsed())).await;
    context.over.cancel();
    context.recorder.fault("heal", &FaultEvent::new(Phase::Heal));
    let mut healed = heal(cluster.as_deref_mut(), operator, context, &mut running).await;
    if let (Some(operator), Ok(())) = (slot_mover, &healed) {
        healed = slots::check(context, operator).await;
    }
    observers.shutdown().await;
    running.shutdown().await;
    match healed {
        Ok(()) => {
            context.recorder.fault("heal", &FaultEvent::new(Phase::Healed));
            if let (Some(lifecycle), Some(cluster)) = (lifecycle, cluster) {
                // Its checker judges how far it came.
                lifecycle.finish(cluster).await;
            }
            ("itself", Verdict::Pass)
        }
        Err(reason) => ("itself", Verdict::fail(format!("after all faults had ended, {reason}"))),
    }
}

/// The cluster must repair itself without help, serve every wallet, and agree on its state. Only an operator
/// sees that state.
async fn heal(
    cluster: Option<&mut TestCluster>,
    operator: Option<&Operator>,
    context: &Context,
    running: &mut Running,
) -> Result<(), String> {
    if let Some(cluster) = cluster {
        let complete = cluster.wait_healed(HEALS_WITHIN).await.map_err(|it| it.to_string())?;
        complete.map_err(|missing| format!("the cluster did not heal: {missing}"))?;
    }
    // Let clients end their pending operations.
    sleep(DEADLINES.overall).await;
    context.healed.cancel();
    let reads = async {
        while let Some(ended) = running.join_next().await {
            let ended = ended.map_err(|error| format!("a client ended: {error}"))?;
            ended.map_err(|error| format!("a wallet was not served: {error}"))?;
        }
        Ok(())
    };
    let reads = timeout(FINAL_READS_WITHIN, reads).await;
    reads.unwrap_or_else(|_| Err("the final reads of all wallets were too slow".to_owned()))?;
    let Some(operator) = operator else { return Ok(()) };
    operator.wait_equal(HEALS_WITHIN).await
}

/// Copies the nodes' logs, settings and data, and the archives, to `nodes/`.
fn keep_nodes(options: &Options, cluster: &TestCluster) -> io::Result<()> {
    let kept = options.out.join("nodes");
    fs::create_dir_all(&kept)?;
    for dir in cluster.directories() {
        // The files on disk images are copied from their mount points.
        let _ = fs::remove_file(dir.join("data").with_extension(IMAGE));
        let copied = Command::new("cp").arg("-r").arg(&dir).arg(&kept).output()?;
        if !copied.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&copied.stderr).into_owned()));
        }
    }
    Ok(())
}
