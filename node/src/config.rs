//! Validated configuration of a node.
//!
//! A [`Config`] has passed every check that one machine can make at start: ranges, addresses, files and relations
//! between settings. It names secret files by path and does not hold their content.

mod clients;
mod services;
pub(crate) mod shared;
mod sizes;

pub use shared::FILE_SETTINGS;

use crate::{
    error::FileError,
    files::{certificates, check_secret},
    settings::{self, RegistrationMode, Settings},
};
use ::services::{Rate, RequestLimits};
use net::{ConnectionIdentity, IdentityKind, listener::ConnectionLimits};
use raft::{MaintenanceConfig, Timing, TimingError};
use sizes::Sizes;
use std::{
    collections::BTreeMap,
    fmt::{Debug, Display},
    fs,
    net::SocketAddr,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    time::Duration,
};
use store::engine::rocks::Memory;
use tracing_subscriber::EnvFilter;

/// A validated configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The configuration file, absolute.
    pub file: PathBuf,
    /// The node's identity, from its certificate.
    pub identity: ConnectionIdentity,
    /// The settings, with absolute paths and the advertised addresses filled in.
    pub settings: Settings,
    /// The settings that the file names and all nodes share, by dotted key and as written.
    pub shared: BTreeMap<String, toml::Value>,
    /// Listen address for clients and operators.
    pub public: SocketAddr,
    /// Listen address for other nodes.
    pub peer: SocketAddr,
    /// Listen address for metrics over plain HTTP.
    pub metrics: Option<SocketAddr>,
    /// Raft timeouts and the snapshot interval.
    pub timing: Timing,
    sizes: Sizes,
}

impl Config {
    /// Reads and checks a configuration file.
    ///
    /// # Errors
    /// The file cannot be read or is invalid. The error names the line, the setting and the allowed values.
    pub fn load(file: &Path) -> Result<Config, FileError> {
        let unreadable = |error| {
            let hint = "name a configuration file with --config";
            FileError::new(file, format_args!("cannot be read: {error}; {hint}"))
        };
        let absolute = std::path::absolute(file).map_err(unreadable)?;
        fs::metadata(&absolute).map_err(unreadable)?;
        let text = crate::files::read_text(file)?;
        Config::parse(absolute, &text)
    }

    /// As [`Config::load`], for text in memory. Relative paths start at the directory of `file`.
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn parse(file: PathBuf, text: &str) -> Result<Config, FileError> {
        let settings = Settings::parse(&file, text)?;
        Checker { file: &file, text }.check(settings)
    }

    /// The node's own peer address, and its seeds.
    pub fn known_addresses(&self) -> Vec<String> {
        let own = &self.settings.advertise.peer;
        self.settings.seeds.iter().filter(|seed| *seed != own).chain([own]).cloned().collect()
    }

    /// Connection limits of the public port.
    pub fn connection_limits(&self) -> ConnectionLimits {
        let limits = &self.settings.limits;
        ConnectionLimits {
            connections: limits.connections as usize,
            connections_per_address: limits.connections_per_address as usize,
            streams: limits.requests_per_connection as u32,
            // A commit of many puts then needs one round trip. A quarter is left for other requests.
            stream_window_bytes: ConnectionLimits::PUBLIC.connection_window_bytes / 4 * 3,
            handshake: Duration::from_millis(limits.handshake_ms),
            stall: Duration::from_millis(limits.stall_ms),
            drain: self.drain_timeout(),
            ..ConnectionLimits::PUBLIC
        }
    }

    /// Settings of the cache of status lists, which were checked with the file.
    pub fn status_policy(&self) -> ::services::StatusPolicy {
        let status = &self.settings.status;
        ::services::StatusPolicy::new(&status.issuers, Duration::from_secs(status.cache_s))
            .unwrap_or_default()
    }

    /// Request limits of the API.
    pub fn request_limits(&self) -> RequestLimits {
        let limits = &self.settings.limits;
        let rate = |count: u64, burst: u64, period_s| Rate {
            burst: burst as u32,
            every: Duration::from_secs(period_s) / count as u32,
        };
        RequestLimits {
            requests: limits.requests as usize,
            requests_per_address: limits.requests_per_address as usize,
            request_bytes: mib(limits.request_mib),
            refusals_per_address: rate(
                limits.refusals_per_second,
                10 * limits.refusals_per_second,
                1,
            ),
            deadline_max: Duration::from_millis(limits.request_ms),
            forwarded: limits.forwarded as usize,
            forwarded_bytes: mib(limits.forwarded_mib),
            pushes_per_wallet: limits.pushes_per_wallet as usize,
            pulls: limits.pulls as usize,
            pulls_per_wallet: limits.pulls_per_wallet as usize,
            watches: limits.watches as usize,
            watches_per_wallet: limits.watches_per_wallet as usize,
            reads_per_member: limits.reads_per_member as usize,
            stream_bytes: mib(limits.stream_mib),
            stall_max: Duration::from_millis(limits.stall_ms),
            admin_requests: limits.operators as usize,
            recovery: rate(limits.recoveries_per_second, 5 * limits.recoveries_per_second, 1),
            recovery_per_locator: rate(limits.recoveries_per_code, 5, 60),
            ..RequestLimits::default()
        }
    }

    /// Maximum size of all proposals that wait for replication, in bytes.
    pub(crate) fn proposal_bytes(&self) -> usize {
        mib(self.settings.limits.proposals_mib)
    }

    /// Memory limits of the database.
    pub(crate) fn memory(&self) -> Memory {
        Memory {
            block_cache: mib(self.sizes.block_cache_mib),
            write_buffer: mib(self.sizes.write_buffer_mib),
        }
    }

    /// Log budget, scrubbing, replacement of lost nodes, and disk reserve.
    pub fn maintenance(&self) -> MaintenanceConfig {
        let (disk, repair) = (&self.settings.disk, &self.settings.repair);
        MaintenanceConfig {
            log_bytes: self.sizes.log_mib << 20,
            lagging_log_bytes: Some(4 * (self.settings.raft.log_mib << 20))
                .filter(|bytes| *bytes > 0),
            group_bytes: self.settings.raft.group_mib << 20,
            replicas: self.settings.raft.replicas as usize,
            digest_entries: repair.digest_entries,
            scrub_every: Duration::from_secs(repair.scrub_s),
            replace_after: Duration::from_secs(repair.replace_after_s),
            reserve_bytes: disk.reserve_mib << 20,
            reserve_percent: disk.reserve_percent,
        }
    }

    /// Maximum duration of a drain.
    pub(crate) fn drain_timeout(&self) -> Duration {
        Duration::from_millis(self.settings.drain.timeout_ms)
    }
}

fn mib(count: u64) -> usize {
    (count as usize) << 20
}

/// Checks settings against each other and against this machine.
struct Checker<'a> {
    file: &'a Path,
    text: &'a str,
}

impl Checker<'_> {
    fn check(&self, mut settings: Settings) -> Result<Config, FileError> {
        for (key, value, range) in settings.numbers() {
            if value != 0 || !sizes::AUTOMATIC.contains(&key) {
                self.in_range(key, value, range)?;
            }
        }
        let (public, peer, metrics) = self.listen(&settings.listen)?;
        self.advertise(&mut settings.advertise, public, peer)?;
        if !settings.seeds.iter().all(|seed| is_host_and_port(seed)) {
            return Err(self.is("seeds", &settings.seeds, "a list of \"HOST:PORT\""));
        }
        if let Err(issuer) = ::services::StatusPolicy::new(&settings.status.issuers, Duration::ZERO)
        {
            let allowed = "a list of origins such as \"https://issuer.example\"";
            return Err(self.is("status.issuers", issuer, allowed));
        }
        settings.data_dir = self.absolute(&settings.data_dir);
        self.optional("backup.ca", &mut settings.backup.ca)?;
        self.archive("backup.to", &mut settings.backup.to)?;
        self.archive("backup.journal_to", &mut settings.backup.journal_to)?;
        self.existing("tls.ca", &mut settings.tls.ca)?;
        self.existing("tls.cert", &mut settings.tls.cert)?;
        self.secret("tls.key", &mut settings.tls.key)?;
        self.public_certificate(&mut settings.tls)?;
        self.allowed_origins(&settings.listen.allowed_origins)?;
        self.seals(&mut settings)?;
        self.oidc(&mut settings)?;
        self.audit(&mut settings.audit)?;
        if settings.registration.mode == RegistrationMode::Token {
            self.secret("registration.token_file", &mut settings.registration.token_file)?;
        }
        self.telemetry(&mut settings.telemetry)?;
        let filter = &settings.log.filter;
        EnvFilter::try_new(filter).map_err(|error| {
            let allowed = "levels by module, as \"info\" or \"info,raft=debug\"";
            self.invalid("log.filter", format_args!("is {filter:?}: {error}"), allowed)
        })?;
        Ok(Config {
            file: self.file.to_path_buf(),
            identity: self.identity(&settings.tls.cert)?,
            timing: self.timing(&settings.raft)?,
            shared: shared::written(self.text),
            sizes: Sizes::on_this_machine(&settings),
            settings,
            public,
            peer,
            metrics,
        })
    }

    fn invalid(&self, key: &str, problem: impl Display, allowed: impl Display) -> FileError {
        let place = settings::place(self.file, self.text, key);
        FileError::at(place, format_args!("{key} {problem}; allowed: {allowed}"))
    }

    fn is(&self, key: &str, value: &dyn Debug, allowed: &str) -> FileError {
        self.invalid(key, format_args!("is {value:?}"), allowed)
    }

    fn in_range(&self, key: &str, value: u64, range: RangeInclusive<u64>) -> Result<(), FileError> {
        let allowed = format!("a whole number from {} to {}", range.start(), range.end());
        if range.contains(&value) { Ok(()) } else { Err(self.is(key, &value, &allowed)) }
    }

    /// Relative paths start at the configuration file's directory, so the whole directory can be moved.
    fn absolute(&self, path: &Path) -> PathBuf {
        self.file.parent().unwrap_or(Path::new("/")).join(path)
    }

    /// Makes the directory of an archive absolute, and leaves a bucket as it is.
    fn archive(&self, key: &str, location: &mut String) -> Result<(), FileError> {
        match location.split_once("://") {
            Some(("s3", bucket)) if !bucket.is_empty() => {}
            Some(_) => return Err(self.is(key, location, "a directory, or s3://BUCKET/PREFIX")),
            None if location.is_empty() => {}
            None => *location = self.absolute(Path::new(location)).display().to_string(),
        }
        Ok(())
    }

    /// Makes the path of a file absolute and checks that the file exists.
    fn existing(&self, key: &str, path: &mut PathBuf) -> Result<(), FileError> {
        *path = self.absolute(path);
        let problem = match fs::metadata(&*path) {
            Ok(found) if found.is_file() => return Ok(()),
            Ok(_) => "which is not a file".to_owned(),
            Err(error) => format!("which cannot be read: {error}"),
        };
        let problem = format!("names {}, {problem}", path.display());
        Err(self.invalid(key, problem, "the path of a file that this user can read"))
    }

    /// As [`Checker::existing`], for a file that only its owner may access.
    fn secret(&self, key: &str, path: &mut PathBuf) -> Result<(), FileError> {
        self.existing(key, path)?;
        check_secret(path)
            .map_err(|error| self.invalid(key, format_args!("is refused: {error}"), "mode 0600"))
    }

    fn listen(
        &self,
        listen: &settings::Listen,
    ) -> Result<(SocketAddr, SocketAddr, Option<SocketAddr>), FileError> {
        let public = self.address("listen.public", &listen.public)?;
        let peer = self.address("listen.peer", &listen.peer)?;
        if peer == public {
            let problem = format!("is {peer}, which is listen.public too");
            return Err(self.invalid("listen.peer", problem, "another port"));
        }
        let metrics = match listen.metrics.as_str() {
            "" => None,
            address => Some(self.address("listen.metrics", address)?),
        };
        Ok((public, peer, metrics))
    }

    fn address(&self, key: &str, text: &str) -> Result<SocketAddr, FileError> {
        match text.parse::<SocketAddr>() {
            Ok(address) if address.port() != 0 => Ok(address),
            Ok(_) => {
                let allowed = "a port from 1 to 65535, which clients and nodes can find again";
                Err(self.invalid(key, "has port 0", allowed))
            }
            Err(_) => {
                let allowed = "an IP address and a port, as \"127.0.0.1:7600\" or \"[::]:7600\"";
                Err(self.is(key, &text, allowed))
            }
        }
    }

    /// Fills in the listen addresses where no others are advertised.
    fn advertise(
        &self,
        advertise: &mut settings::Advertise,
        public: SocketAddr,
        peer: SocketAddr,
    ) -> Result<(), FileError> {
        for (key, scheme, text, listen) in [
            ("advertise.public", "https://", &mut advertise.public, public),
            ("advertise.peer", "", &mut advertise.peer, peer),
        ] {
            if text.is_empty() {
                // Other machines cannot connect to the wildcard address.
                if listen.ip().is_unspecified() {
                    let problem = format!("is empty while the node listens on {listen}");
                    let allowed = "the host and port under which others reach this node";
                    return Err(self.invalid(key, problem, allowed));
                }
                *text = format!("{scheme}{listen}");
            } else if !text.strip_prefix(scheme).is_some_and(is_host_and_port) {
                return Err(self.is(key, text, &format!("{scheme}HOST:PORT")));
            }
        }
        Ok(())
    }

    fn identity(&self, certificate: &Path) -> Result<ConnectionIdentity, FileError> {
        let wrong = |problem: &dyn Display| {
            let allowed = "a certificate as `holdfast cluster new` makes it: one URI \
                           spiffe://CLUSTER/node/NAME and the data centre as OU";
            let problem = format!("names {}: {problem}", certificate.display());
            self.invalid("tls.cert", problem, allowed)
        };
        let chain =
            certificates(certificate).map_err(|_| wrong(&"it holds no certificate in PEM"))?;
        let identity = ConnectionIdentity::of(&chain[0]).map_err(|error| wrong(&error))?;
        match identity.kind {
            IdentityKind::Node if !identity.dc.is_empty() => Ok(identity),
            IdentityKind::Node => Err(wrong(&"it names no data centre")),
            IdentityKind::Operator => Err(wrong(&"it is an operator's")),
        }
    }

    fn timing(&self, raft: &settings::Raft) -> Result<Timing, FileError> {
        let ms = Duration::from_millis;
        let (heartbeat, entries) = (raft.heartbeat_ms, raft.snapshot_entries);
        let (min, max) = (raft.election_min_ms, raft.election_max_ms);
        Timing::new(ms(heartbeat), ms(min), ms(max), entries).map_err(|error| {
            let (key, value) = match error {
                TimingError::Heartbeat { .. } => ("raft.heartbeat_ms", heartbeat),
                TimingError::ElectionTooShort { .. } => ("raft.election_min_ms", min),
                TimingError::TooLong { .. } | TimingError::NoSpread { .. } => {
                    ("raft.election_max_ms", max)
                }
                TimingError::SnapshotEvery { .. } => ("raft.snapshot_entries", entries),
            };
            self.invalid(key, format_args!("is {value}"), error)
        })
    }
}

fn is_host_and_port(text: &str) -> bool {
    let is_host = |host: &str| {
        let mut bytes = host.trim_start_matches('[').trim_end_matches(']').bytes();
        !host.is_empty()
            && bytes.all(|byte| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte))
    };
    text.rsplit_once(':').is_some_and(|(host, port)| {
        is_host(host) && port.parse::<u16>().is_ok_and(|port| port != 0)
    })
}
