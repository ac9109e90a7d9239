//! Runs one node from its configuration to its end. Build order: engine, node, keyring, service, listeners.
//! Shutdown goes in reverse order.

mod error;
pub mod open_files;
mod policy;
mod starting;

pub use error::{Ending, RunError};

use crate::{
    config::Config,
    epoch_key,
    error::FileError,
    local::Local,
    metrics::ProgramMetrics,
    reload::{self, Stamp},
    sd_notify::{Notifier, READY, STOPPING},
    signals::{self, Signals},
    support,
    tls::Certificates,
};
use api::Service;
use axum::Router;
use futures::future::{BoxFuture, FutureExt};
use kms::Keyring;
use net::{
    listener::{self, ConnectionLimits},
    metrics::Registry,
};
use raft::{Node, NodeConfig};
use rustix::process::{Resource, Rlimit, setrlimit};
use services::{Clock, Parts, Policy};
use starting::Starting;
use std::{
    fs::DirBuilder, io, net::SocketAddr, os::unix::fs::DirBuilderExt, sync::Arc, time::Duration,
};
use store::formats::Levels;
use tokio::{net::TcpListener, task::JoinSet};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{info, warn};

/// The exit code of [`Ending::Unavailable`], after which supervisors restart a node.
const UNAVAILABLE: u8 = 3;

/// Starts the services that share a node's process, and returns their routes for the public port.
pub type Services = fn(&Local) -> Router;

/// Runs a node until a signal ends it. The caller installs the signal handlers first, so that no signal is lost while
/// the configuration is read.
///
/// # Errors
/// The node did not start or had to stop. [`RunError::ending`] tells how to react.
pub fn run(
    config: Config,
    signals: Signals,
    services: Services,
) -> BoxFuture<'static, Result<(), RunError>> {
    serve(config, Levels::OF_THIS_RELEASE, signals, services).boxed()
}

/// Runs a node with these format levels until a signal ends it, as a different release would.
///
/// # Errors
/// As [`run`].
pub async fn run_with(config: Config, levels: Levels) -> Result<(), RunError> {
    serve(config, levels, Signals::catch().map_err(RunError::Signals)?, |_| Router::new()).await
}

/// Reads the certificates, keys and tokens that a start needs. It opens neither the data directory nor a port, so it can
/// run beside the node.
///
/// # Errors
/// A file would keep the node from starting.
pub fn check(config: &Config) -> Result<(), FileError> {
    read_files(config).map(drop)
}

fn read_files(config: &Config) -> Result<(Certificates, Arc<Keyring>, Policy), FileError> {
    // A core file would have the keys. Lowering a limit cannot fail.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    let certificates = Certificates::load(config)?;
    Ok((certificates, Arc::new(epoch_key::keyring(&config.settings)?), policy::policy(config)?))
}

async fn serve(
    config: Config,
    levels: Levels,
    signals: Signals,
    services: Services,
) -> Result<(), RunError> {
    let notifier = Arc::new(Notifier::from_environment());
    let stamp = Stamp::of(&config.settings.tls);
    let (certificates, keyring, policy) = read_files(&config)?;
    let starting = Starting::begin(config.metrics, notifier.clone()).await;
    let database = open_database(&config).await?;
    let mut registry = Registry::default();
    let peer_tls = certificates.peer.clone();
    let node = Node::start(node_config(&config, levels), database, peer_tls, &mut registry).await?;
    node.on_lasting_stall(|| signals::exit(UNAVAILABLE));
    signals.started();
    let Signals { drain, reload, .. } = signals;
    starting.end().await;
    // Open the ports only now. While a node starts, callers get "connection refused" and try another node at once,
    // and do not wait on an open port that does not answer. Nodes that start together call each other first.
    let ports = match Ports::bind(&config).await {
        Ok(ports) => ports,
        Err(error) => {
            node.shutdown(Duration::ZERO).await;
            return Err(error);
        }
    };
    let metrics = ProgramMetrics::register(&mut registry);
    metrics.set_expiry_of_others(&config.settings);
    let service = Service::new(Parts {
        node: node.clone(),
        keyring,
        trust_domain: config.identity.cluster.clone(),
        policy,
        clock: Clock::system(),
        registry,
    });

    let (closed, ended) = (CancellationToken::new(), CancellationToken::new());
    let (api, tasks) = (service.public_routes(), TaskTracker::new());
    let local = Local {
        config: Arc::new(config.clone()),
        journal_wake: service.journal_wake(),
        node: node.clone(),
        api,
        service: service.clone(),
        tasks,
        metrics: metrics.clone(),
        draining: closed.clone(),
    };
    let mut listeners = JoinSet::new();
    listeners.spawn(listener::serve_mutual(
        ports.public,
        certificates.public.clone(),
        certificates.operators.clone(),
        api::allow_origins(local.api.clone(), &config.settings.listen.allowed_origins)
            .merge(support::routes(local.clone()))
            .merge(services(&local)),
        closed.clone(),
        open_files::limit_connections(config.connection_limits()),
    ));
    listeners.spawn(listener::serve_mutual(
        ports.peer,
        certificates.peer.server(),
        certificates.peers.clone(),
        raft::peer_routes(&node).merge(service.peer_routes()),
        ended.clone(),
        ConnectionLimits::PEER,
    ));
    if let Some(metrics) = ports.metrics {
        let served = axum::serve(metrics, service.metrics_routes());
        let ended = ended.clone().cancelled_owned();
        listeners.spawn(async move {
            if let Err(error) = served.with_graceful_shutdown(ended).await {
                warn!(%error, "the metrics port failed");
            }
        });
    }
    let mut background = JoinSet::new();
    background.spawn(service.run_background(ended.clone()));
    background.spawn({
        let (notifier, node, ended) = (notifier.clone(), node.clone(), ended.clone());
        async move {
            notifier.feed_watchdog(|| node.failed().is_none() && !node.disk_is_hung(), ended).await
        }
    });
    let files = config.settings.tls.clone();
    background.spawn(reload::monitor(certificates, files, stamp, reload, metrics, ended.clone()));
    notifier.send(READY);
    info!(
        node = config.identity.name, dc = config.identity.dc, cluster = config.identity.cluster,
        public = %config.public, peer = %config.peer, "serving"
    );

    let outcome = tokio::select! {
        () = drain.cancelled() => Ok(()),
        end = node.fatal() => Err(end.into()),
        Some(ended) = listeners.join_next() => Err(RunError::listener_ended(ended)),
    };
    // After a fatal error the node cannot transfer its leaderships.
    let drain_timeout = if outcome.is_ok() { config.drain_timeout() } else { Duration::ZERO };
    // The public port stops accepting connections first: new requests go to other nodes while open ones end. The peer
    // port stays open until the last leadership is transferred.
    notifier.send(STOPPING);
    service.leave();
    closed.cancel();
    node.shutdown(drain_timeout).await;
    ended.cancel();
    while listeners.join_next().await.is_some() {}
    while background.join_next().await.is_some() {}
    // A drill removes its temporary cluster now. A task that hangs on a dead mount is left behind.
    local.tasks.close();
    let _ = tokio::time::timeout(drain_timeout, local.tasks.wait()).await;
    info!(node = config.identity.name, "ended");
    outcome
}

/// Bound listeners of a node.
struct Ports {
    public: TcpListener,
    peer: TcpListener,
    metrics: Option<TcpListener>,
}

impl Ports {
    async fn bind(config: &Config) -> Result<Ports, RunError> {
        Ok(Ports {
            public: bind(config.public).await?,
            peer: bind(config.peer).await?,
            metrics: match config.metrics {
                Some(address) => Some(bind(address).await?),
                None => None,
            },
        })
    }
}

async fn bind(address: SocketAddr) -> Result<TcpListener, RunError> {
    TcpListener::bind(address).await.map_err(|source| RunError::Listen { address, source })
}

/// Opens the database on a blocking thread, because log replay and repairs take long.
async fn open_database(config: &Config) -> Result<raft::Opened, RunError> {
    let (dir, memory) = (config.settings.data_dir.clone(), config.memory());
    let (block_cache_mib, write_buffer_mib) = (memory.block_cache >> 20, memory.write_buffer >> 20);
    tracing::info!(block_cache_mib, write_buffer_mib, "opening the database");
    let unusable = |source| RunError::Directory { dir: dir.clone(), source };
    DirBuilder::new().mode(0o700).recursive(true).create(&dir).map_err(unusable)?;
    let directory = dir.clone();
    let maintenance = config.maintenance();
    let open = move || raft::open(&directory, memory, maintenance);
    let opened = tokio::task::spawn_blocking(open).await;
    Ok(opened.map_err(|error| unusable(io::Error::other(error)))??)
}

fn node_config(config: &Config, levels: Levels) -> NodeConfig {
    let settings = &config.settings;
    NodeConfig {
        levels,
        name: config.identity.name.clone(),
        dc: config.identity.dc.clone(),
        role: settings.role,
        peer: settings.advertise.peer.clone(),
        endpoint: settings.advertise.public.clone(),
        directory: settings.data_dir.clone(),
        seeds: settings.seeds.clone(),
        timing: config.timing.clone(),
        proposal_bytes: config.proposal_bytes(),
        maintenance: config.maintenance(),
    }
}
