//! The settings file. Every setting has a default, and deploy/verifier.example.toml explains each.

#![allow(missing_docs, reason = "the manual explains the settings")]

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use credentials::openid4vp::secure_host;
use serde::{Deserialize, Serialize};
use tracing_subscriber::EnvFilter;

use crate::files::{self, SettingsError};
use crate::lists::{AnchorSettings, CacheSettings, Config, OriginSettings, TrustedListSettings};

/// The content of a settings file.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    pub listen: Address,
    pub public_url: Option<String>,
    pub metrics_listen: Option<SocketAddr>,
    pub behind_proxy: bool,
    pub tls: Option<KeyFiles>,
    pub identity: Option<IdentityFiles>,
    /// The file with the bearer token of each caller, by name.
    pub callers: BTreeMap<String, PathBuf>,
    pub peers: Peers,
    pub limits: Limits,
    pub log: Log,
    pub cache: CacheSettings,
    pub anchors: Vec<AnchorSettings>,
    pub trusted_lists: Vec<TrustedListSettings>,
    pub origins: Vec<OriginSettings>,
    /// Further origins, only for CRLs. These are signed, so plain HTTP is allowed.
    pub crl_origins: Vec<String>,
    /// Files with the certificates of signers or authorities whose keys never count.
    pub barred: Vec<PathBuf>,
    /// The name of this instance in `peers.urls`; at first the host name. All instances can share one file.
    #[serde(skip)]
    pub instance: String,
    /// The directory in which relative paths begin.
    #[serde(skip)]
    pub base: PathBuf,
}

/// The address of the main port.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Address(pub SocketAddr);

impl Default for Address {
    fn default() -> Self {
        Self((Ipv4Addr::LOCALHOST, 7700).into())
    }
}

/// PEM files of a certificate chain, leaf first, and of its key.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct KeyFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// The access certificate and its key, as in [`KeyFiles`], and the registration certificate.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct IdentityFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
    pub registration: Option<PathBuf>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Peers {
    /// The URL of each instance, this one included, by name.
    pub urls: BTreeMap<String, String>,
    pub ca: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    pub connections: usize,
    pub connections_per_address: usize,
    pub body_bytes: usize,
    /// For each caller.
    pub sessions: usize,
    pub session_s: u64,
    pub result_s: u64,
    /// For each caller.
    pub result_bytes: usize,
    pub drain_s: u64,
    /// For each caller.
    pub requests_per_s: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 20_000,
            connections_per_address: 1_000,
            body_bytes: 1 << 20,
            sessions: 10_000,
            session_s: 300,
            result_s: 300,
            result_bytes: 64 << 20,
            drain_s: 60,
            requests_per_s: 10_000,
        }
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Log {
    pub filter: String,
    pub format: LogFormat,
}

impl Default for Log {
    fn default() -> Self {
        Self { filter: "info".into(), format: LogFormat::Plain }
    }
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    Plain,
    Json,
}

impl Settings {
    /// Reads a settings file. [`Verifier::new`](crate::Verifier::new) checks the values.
    pub fn load(file: &Path) -> Result<Self, SettingsError> {
        let text = files::read("settings", file)?;
        Self::parse(&String::from_utf8_lossy(&text), file.parent().unwrap_or(file))
    }

    /// Reads settings in TOML. Their relative paths begin in `base`.
    pub fn parse(text: &str, base: &Path) -> Result<Self, SettingsError> {
        let settings = toml::from_str(text).map_err(|error| {
            // The error's own text quotes the whole line, and a secret may have been pasted there.
            let start = error.span().map_or(0, |span| span.start);
            let line = text.bytes().take(start).filter(|byte| *byte == b'\n').count();
            let key = text.lines().nth(line).and_then(|line| line.split_once('='));
            let key = key.map(|(key, _)| format!(", {}", key.trim())).unwrap_or_default();
            SettingsError::new(format_args!("line {}{key}", line + 1), error.message())
        })?;
        let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        Ok(Self { instance: host.trim().into(), base: base.into(), ..settings })
    }

    pub(crate) fn of_lists(&self) -> Config<'_> {
        let Self { base, cache, anchors, trusted_lists, origins, crl_origins, barred, .. } = self;
        Config { base, cache, anchors, trusted_lists, origins, crl_origins, barred }
    }

    /// The settings that differ from these, and that only a restart applies.
    pub(crate) fn changes_for_restart(&self, new: &Self) -> Vec<&'static str> {
        let [old, new] = [self, new].map(|it| serde_json::to_value(it).unwrap_or_default());
        let mut names = vec![
            "listen",
            "public_url",
            "metrics_listen",
            "behind_proxy",
            "peers",
            "limits",
            "log",
        ];
        names.retain(|name| old[name] != new[name]);
        names.extend((old["tls"].is_null() != new["tls"].is_null()).then_some("tls"));
        names
    }

    /// Checks the values that need no file.
    pub(crate) fn check(&self) -> Result<(), SettingsError> {
        let limits = &self.limits;
        for (name, value, range) in [
            ("connections", limits.connections as u64, 1..=1_000_000),
            ("connections_per_address", limits.connections_per_address as u64, 1..=1_000_000),
            ("body_bytes", limits.body_bytes as u64, 1 << 10..=2 << 20),
            ("sessions", limits.sessions as u64, 1..=1_000_000),
            ("session_s", limits.session_s, 1..=3_600),
            ("result_s", limits.result_s, 1..=3_600),
            ("result_bytes", limits.result_bytes as u64, 1 << 10..=64 << 30),
            ("drain_s", limits.drain_s, 0..=7_200),
            ("requests_per_s", limits.requests_per_s.into(), 1..=1_000_000),
        ] {
            if !range.contains(&value) {
                let problem = format!("is {value}; use {} to {}", range.start(), range.end());
                return Err(SettingsError::new(format_args!("limits.{name}"), problem));
            }
        }
        EnvFilter::try_new(&self.log.filter)
            .map_err(|why| SettingsError::new("log.filter", why))?;
        let is_local = self.listen.0.ip().is_loopback();
        if !is_local && self.tls.is_none() && !self.behind_proxy {
            let problem = "is no loopback address, so it needs TLS; add [tls], or set \
                           behind_proxy = true if a proxy ends TLS";
            return Err(SettingsError::new("listen", problem));
        }
        let problem = match &self.public_url {
            Some(url) if secure_host(url).is_none() || url.contains(['?', '#']) => {
                "must be an https:// URL, or http:// with a loopback address, without a query"
            }
            None if (!is_local || self.behind_proxy) && !self.callers.is_empty() => {
                "is missing; set it to the URL at which wallets reach the verifier"
            }
            _ => return Ok(()),
        };
        Err(SettingsError::new("public_url", problem))
    }
}
