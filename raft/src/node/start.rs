//! Node startup.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use futures::future::BoxFuture;
use net::PeerTls;
use net::metrics::Registry;
use parking_lot::Mutex;
use store::{Damage, Engine};

use crate::config::NodeConfig;
use crate::disk::monitored::MonitoredEngine;
use crate::disk::stall::StallDetector;
use crate::error::{StartError, with_causes};
use crate::fatal::{End, FatalSignal};
use crate::force_quorum::record::{self, ForcedQuorum};
use crate::leadership::rule::Fitness;
use crate::log::open::{LogError, open_watermarks};
use crate::log::watermarks::DurableWatermarks;
use crate::log::writer::LogQueue;
use crate::maintenance::reserve;
use crate::membership::cluster_view::ClusterView;
use crate::membership::discovery::Discovery;
use crate::membership::registry::NodeRegistry;
use crate::membership::{level, registration, rejoin};
use crate::metrics::NodeMetrics;
use crate::node::env::{Env, Tasks};
use crate::node::groups::Groups;
use crate::node::health::Health;
use crate::node::identity::{Identity, IdentityError, IdentityFile};
use crate::node::outbox::Outbox;
use crate::node::start_groups::restart_groups;
use crate::node::{Inner, Node};
use crate::repair::directory::{Opened, io_error, leave_note};
use crate::repair::note::last_damage;
use crate::repair::state::RepairState;
use crate::state_machine::apply_threads::ApplyThreads;
use crate::transport::host::{Host, TcpHost};
use crate::transport::peers::Peers;

impl Node {
    /// Starts a node on an open engine. Then serve [`crate::peer_routes`] on its peer port.
    ///
    /// A node that belongs to a cluster first asks its seeds whether it still does; seeds that do not answer
    /// are skipped. A node that must not vote or acknowledge starts in quarantine and works on its return
    /// under a new id. A node that lost the state of a group fetches it before it starts that group.
    ///
    /// [`StartError`] says what is wrong and what to do. A node does not start if an operator removed it or
    /// if its directory is damaged.
    pub fn start(
        config: NodeConfig,
        opened: impl Into<Opened>,
        tls: PeerTls,
        registry: &mut Registry,
    ) -> BoxFuture<'_, Result<Node, StartError>> {
        let host = Arc::new(TcpHost { tls: tls.clone() });
        Node::start_on(host, config, opened.into(), tls, registry)
    }

    /// As [`Node::start`], on the given host.
    pub(crate) fn start_on(
        host: Arc<dyn Host>,
        config: NodeConfig,
        opened: Opened,
        tls: PeerTls,
        registry: &mut Registry,
    ) -> BoxFuture<'_, Result<Node, StartError>> {
        Box::pin(async move {
            let (directory, fatal) = (config.directory.clone(), FatalSignal::new());
            let failed = |error| note_damage(&directory, &fatal, error);
            let inner = open(host, config, opened, tls, fatal.clone(), registry).map_err(failed)?;
            let node = Node { inner: Arc::new(inner) };
            let inner = Arc::downgrade(&node.inner);
            registry.refresh_with(move || {
                if let Some(node) = inner.upgrade() {
                    node.groups.update_metrics();
                    node.env.metrics.repairing.set(node.repairs.is_repairing().into());
                    node.env.metrics.gaps.set(node.env.engine.gaps().iter().len() as i64);
                }
            });
            reserve::start(&node.inner).await;
            let Err(error) = run(&node.inner).await else { return Ok(node) };
            node.shutdown(Duration::ZERO).await;
            Err(failed(error))
        })
    }
}

/// Leaves a note for the next start if this one has failed on damage. Returns the error to report.
fn note_damage(directory: &Path, fatal: &FatalSignal, error: StartError) -> StartError {
    // openraft reports a failed read as text only; the fatal signal has the cause.
    match (error.damage(), fatal.raised()) {
        (Some(damage), _) => leave_note(directory, damage, with_causes(&error)),
        (None, Some(End::Damaged(damage, found))) => leave_note(directory, damage, found),
        (None, _) => error,
    }
}

/// Opens the node's files and creates its components. Starts the log writer only.
fn open(
    host: Arc<dyn Host>,
    config: NodeConfig,
    opened: Opened,
    tls: PeerTls,
    fatal: FatalSignal,
    registry: &mut Registry,
) -> Result<Inner, StartError> {
    let Opened { engine, quarantine } = opened;
    let metrics = NodeMetrics::register(registry);
    metrics.damage_found.set(last_damage(&config.directory));
    let disk = Arc::new(StallDetector::default());
    if engine.blocks() {
        disk.start(config.directory.clone(), fatal.clone(), metrics.disk_stalled.clone())
            .map_err(|source| io_error("probe the disk of", &config.directory, source))?;
    }
    let engine: Arc<dyn Engine> =
        Arc::new(MonitoredEngine::new(engine, fatal.clone(), disk.clone()));
    let (identity, watermarks, queue, writer) = match &quarantine {
        Some(_) => {
            let identity = IdentityFile::new(&config.directory).read();
            (identity.unwrap_or(Identity::UNKNOWN), BTreeMap::new(), LogQueue::stopped(), None)
        }
        None => {
            let (identity, mut watermarks) = open_identity(&config)?;
            watermarks.disk = disk.clone();
            let known = watermarks.all().clone();
            let log = metrics.log.clone();
            let (queue, writer) = LogQueue::new(engine.clone(), watermarks, log, fatal.clone());
            (identity, known, queue, host.write_log(writer).map_err(StartError::Thread)?)
        }
    };
    let mut nodes = NodeRegistry::load(engine.as_ref())?
        .map_err(|error| StartError::ClusterMetadata(error.to_string()))?;
    check_owner(&config, &identity, &nodes)?;
    let forced = open_forced_quorum(&config)?;
    if let Some(forced) = &forced {
        nodes.fence(&forced.lost);
    }
    let apply_threads = match engine.blocks() {
        true => ApplyThreads::start(&fatal).map_err(StartError::Thread)?,
        false => ApplyThreads::default(),
    };
    let env = Arc::new(Env {
        config,
        engine,
        disk,
        disks: Default::default(),
        apply_threads,
        host,
        tls,
        cluster: ClusterView::new(identity, nodes),
        metrics,
        fatal,
        tasks: Tasks::default(),
    });
    let peers = Arc::new(Peers::new(env.clone()));
    Ok(Inner {
        groups: Groups::new(peers.clone(), queue, writer, watermarks),
        health: Health::new(peers.clone()),
        fitness_limit: Mutex::new(Box::new(|| Fitness::Fit)),
        balance: Mutex::default(),
        reach: Mutex::default(),
        commits_stuck_at: Mutex::default(),
        discovery: Discovery::new(peers.clone()),
        repairs: RepairState {
            quarantine: quarantine.map_or_else(OnceLock::new, OnceLock::from),
            forced: ArcSwapOption::from_pointee(forced),
            ..RepairState::default()
        },
        outbox: Outbox::default(),
        env,
        peers,
    })
}

/// Opens the identity and the log watermarks.
fn open_identity(config: &NodeConfig) -> Result<(Identity, DurableWatermarks), StartError> {
    let file = IdentityFile::new(&config.directory);
    let damaged = |found: String| leave_note(&config.directory, Damage::Log, found);
    let identity = match file.open() {
        Err(error @ IdentityError::Damaged(_)) => return Err(damaged(error.to_string())),
        identity => identity?,
    };
    let path = file.watermarks();
    let watermarks = open_watermarks(&path).and_then(|watermarks| {
        let groups = identity.assignment.map_or(0, |assignment| assignment.groups().count());
        let path = path.display().to_string();
        watermarks
            .check_room(groups)
            .map_err(|source| LogError::DurableWatermarks { path, source })?;
        Ok(watermarks)
    });
    match watermarks {
        Err(error) if error.damage().is_some() => Err(damaged(with_causes(&error))),
        watermarks => Ok((identity, watermarks?)),
    }
}

/// Refuses a directory that belongs to another machine's node.
fn check_owner(
    config: &NodeConfig,
    identity: &Identity,
    nodes: &NodeRegistry,
) -> Result<(), StartError> {
    let owner = identity.assignment.and_then(|assignment| nodes.get(assignment.node));
    match owner.filter(|owner| owner.name != config.name) {
        None => Ok(()),
        Some(owner) => Err(IdentityError::Refused(format!(
            "the directory {} is that of {}, and this node is called {}: it was copied or mounted in the wrong \
             place; give each node its own",
            config.directory.display(),
            owner.name,
            config.name
        ))
        .into()),
    }
}

/// Loads the forced quorum that this node has accepted, if any.
fn open_forced_quorum(config: &NodeConfig) -> Result<Option<ForcedQuorum>, StartError> {
    let directory = &config.directory;
    ForcedQuorum::load(directory).map_err(|source| match source.kind() {
        std::io::ErrorKind::InvalidData => {
            let path = directory.join(record::FILE);
            leave_note(directory, Damage::Log, format!("{}: {source}", path.display()))
        }
        _ => io_error("read the forced quorum in", directory, source),
    })
}

/// Decides whether the node runs its groups, waits for a cluster, or is in quarantine.
async fn run(node: &Arc<Inner>) -> Result<(), StartError> {
    let Inner { env, groups, repairs, .. } = &**node;
    level::check_stored(env)?;
    let assignment = env.cluster.assignment();
    if !repairs.is_quarantined() {
        let regression = match assignment {
            Some(assignment) => groups.find_regression(assignment).await?,
            None => None,
        };
        let doubt = registration::ask_seeds(env).await?;
        if let Some(reason) = regression.or(doubt) {
            repairs.enter_quarantine(env, reason).await?;
        }
    }
    let is_quarantined = repairs.is_quarantined();
    env.metrics.quarantined.set(i64::from(is_quarantined));
    node.discovery.start();
    match assignment {
        _ if is_quarantined => rejoin::leave_quarantine(node),
        Some(assignment) => return restart_groups(node, assignment).await,
        None => rejoin::return_if_known(node),
    }
    Ok(())
}
