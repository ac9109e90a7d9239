//! Measures the machine of a node for `holdfast doctor`: disk, open files, and the way to each other node.
//!
//! It connects only to addresses from the node's configuration and from the cluster's registry.

use crate::{
    config::Config,
    error::{FileError, with_causes},
    files::certificates,
    run::open_files::RESERVED,
    tls::Certificates,
};
use futures::future::join_all;
use rustix::process::{Resource, getrlimit};
use rustls::ClientConfig;
use serde::{Deserialize, Serialize};
use std::{
    error::Error,
    fs,
    io::{self, Write},
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tonic::transport::Endpoint;
use tower::ServiceExt;

const TIMEOUT: Duration = Duration::from_secs(3);
/// Number of syncs that are timed.
const SYNCS: usize = 9;

/// The measurements of one machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Machine {
    /// Name of its node.
    pub name: String,
    /// Version of its program.
    pub version: String,
    /// The disk of the data directory, or why it cannot be written.
    pub disk: Result<Disk, String>,
    /// Number of files that the process has open.
    pub open_files: u64,
    /// Number of files that it may open.
    pub open_files_max: u64,
    /// Number of files for the configured connections and the database.
    pub open_files_needed: u64,
    /// Expiry of the node's certificate, in Unix seconds.
    pub certificate_ends_s: u64,
    /// Expiry of the CA certificate, in Unix seconds.
    pub authority_ends_s: u64,
    /// First expiry of a cross-certificate, in Unix seconds, if the node presents one.
    pub cross_certificate_ends_s: Option<u64>,
    /// Expiry of the publicly trusted certificate, in Unix seconds, if the node has one.
    pub public_certificate_ends_s: Option<u64>,
    /// How far the clock is ahead of the median of the nodes that answered, within half a second.
    pub clock_offset_s: Option<f64>,
    /// Each address, and the problem with it if there is one.
    pub routes: Vec<(String, Option<RouteProblem>)>,
}

/// The disk of a data directory.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Disk {
    /// Median time to write and sync 4 KiB.
    pub sync_ms: f64,
    /// Free space.
    pub free_bytes: u64,
    /// Size of the file system.
    pub total_bytes: u64,
    /// Free space below which the node refuses pushes.
    pub reserve_bytes: u64,
}

/// The step at which a connection failed, with the error.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RouteProblem {
    /// The host name has no address.
    Name(String),
    /// The port does not accept connections.
    Port(String),
    /// The TLS handshake or the first request fails.
    Tls(String),
}

impl Machine {
    /// Measures this machine. `addresses` are peer addresses (`HOST:PORT`) and public endpoints (`https://HOST:PORT`).
    ///
    /// # Errors
    /// The node's certificates cannot be used.
    pub async fn measure(config: &Config, addresses: Vec<String>) -> Result<Machine, FileError> {
        let peer = Certificates::load(config)?.peer;
        let ca = &config.settings.tls.ca;
        let public = tls::client_config("this cluster", &certificates(ca)?, None)
            .map_err(|error| FileError::new(ca, error))?;
        let offsets =
            join_all(addresses.iter().map(|address| match address.strip_prefix("https://") {
                Some(address) => clock_offset_s(address, public.clone()),
                None => clock_offset_s(address, peer.client()),
            }));
        let offsets = offsets.await;
        let answered: Vec<f64> = offsets.iter().flatten().copied().collect();
        let own = config.clone();
        let disk = tokio::task::spawn_blocking(move || measure_disk(&own)).await;
        let disk = disk.unwrap_or_else(|error| Err(error.into()));
        let ends = peer.certificates();
        Ok(Machine {
            name: config.identity.name.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            disk: disk.map_err(|error| format!("{}: {error}", config.settings.data_dir.display())),
            open_files: fs::read_dir("/proc/self/fd").map_or(0, |files| files.count() as u64),
            open_files_max: getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX),
            open_files_needed: config.settings.limits.connections + RESERVED as u64,
            certificate_ends_s: ends.node_ends_s,
            authority_ends_s: ends.authority_ends_s,
            cross_certificate_ends_s: Some(ends.cross_ends_s).filter(|ends_s| *ends_s > 0),
            public_certificate_ends_s: Some(ends.public_ends_s).filter(|ends_s| *ends_s > 0),
            clock_offset_s: (!answered.is_empty()).then(|| services::median(answered)),
            routes: addresses.into_iter().zip(offsets.into_iter().map(Result::err)).collect(),
        })
    }
}

fn measure_disk(config: &Config) -> io::Result<Disk> {
    // A node that has never run has no directory yet.
    let directory = config.settings.data_dir.ancestors().find(|path| path.exists());
    let directory = directory.ok_or(io::ErrorKind::NotFound)?;
    let mut file = tempfile::tempfile_in(directory)?;
    let sync = |_| {
        let began = Instant::now();
        file.write_all(&[1; 4096])?;
        file.sync_data().map(|()| began.elapsed().as_secs_f64() * 1000.0)
    };
    let sync_ms = services::median((0..SYNCS).map(sync).collect::<io::Result<_>>()?);
    let found = rustix::fs::statvfs(directory)?;
    let [free_bytes, total_bytes] =
        [found.f_bavail, found.f_blocks].map(|blocks| blocks.saturating_mul(found.f_frsize));
    let reserve_bytes = config.maintenance().reserve(total_bytes);
    Ok(Disk { sync_ms, free_bytes, total_bytes, reserve_bytes })
}

/// Sends a request to `HOST:PORT`, and returns how far this clock is ahead of the date in the response.
async fn clock_offset_s(address: &str, tls: Arc<ClientConfig>) -> Result<f64, RouteProblem> {
    let resolved =
        within_timeout(async { Ok(tokio::net::lookup_host(address).await?.collect::<Vec<_>>()) });
    let resolved = resolved.await.map_err(RouteProblem::Name)?;
    let connected =
        within_timeout(async { Ok(tokio::net::TcpStream::connect(&resolved[..]).await?) });
    connected.await.map_err(RouteProblem::Port)?;
    let offset = within_timeout(async {
        let connector = tower::service_fn(move |uri| tls::connect(uri, tls.clone()));
        let channel = Endpoint::from_shared(format!("https://{address}"))?
            .connect_with_connector(connector)
            .await?;
        let response = channel
            .oneshot(hyper::Request::get("/livez").body(tonic::body::Body::empty())?)
            .await?;
        let date =
            httpdate::parse_http_date(response.headers().get("date").ok_or("no date")?.to_str()?)?;
        let seconds =
            |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        // A date has whole seconds.
        Ok(seconds(SystemTime::now()) - seconds(date) - 0.5)
    });
    offset.await.map_err(RouteProblem::Tls)
}

async fn within_timeout<T>(
    step: impl Future<Output = Result<T, Box<dyn Error + Send + Sync>>>,
) -> Result<T, String> {
    let done = tokio::time::timeout(TIMEOUT, step)
        .await
        .map_err(|_| format!("no answer within {TIMEOUT:?}"))?;
    done.map_err(|error| with_causes(&*error))
}
