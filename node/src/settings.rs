//! The configuration file: TOML tables with a type and a default for every setting, and a range for numbers.
//!
//! `deploy/config.example.toml` explains all settings. The node's cluster, name and data centre are not settings:
//! its certificate has them.

#![allow(missing_docs, reason = "deploy/config.example.toml explains each setting")]

use crate::error::FileError;
use serde::{Deserialize, Serialize};
use services::RequestLimits;
use std::{
    collections::BTreeMap,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};
use toml::de::DeTable;
use types::Role;

/// One day in milliseconds, the upper limit of timeouts.
const DAY_MS: u64 = 86_400_000;
/// One day in seconds.
const DAY_S: u64 = 86_400;
/// Longest life of a key epoch, in seconds. It leaves a day for the rewrap before an erasure must be final.
pub(crate) const EPOCH_MAX_S: u64 = 29 * DAY_S;
/// One year in seconds, the upper limit of maintenance intervals.
const YEAR_S: u64 = 31_536_000;
/// Upper limit of counters.
const MANY: u64 = 1_000_000;
/// Upper limit of memory sizes in MiB: 1 TiB.
const TIB: u64 = 1 << 20;
/// Minimum memory for forwarded requests, proposals and streams, in MiB. A push is a message of up to 11.25 MiB,
/// held twice if it was forwarded, and one group may use half of the memory for pending proposals.
const PUSH_MIB: u64 = 32;
/// Minimum memory for client requests, in MiB.
const REQUEST_MIB: u64 = (RequestLimits::REQUEST_BYTES_MIN >> 20) as u64;

/// Where the epoch key comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EpochKeySource {
    /// A plain key file.
    File,
    /// A key file that is encrypted with a key-file passphrase. The node starts locked.
    Passphrase,
    /// A key file that is encrypted with a secret in Shamir shares. The node starts locked.
    Shamir,
    /// An HSM.
    Pkcs11,
    /// The transit engine of Vault or OpenBao.
    Transit,
}

/// How a node gets its token for a transit engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TransitLogin {
    /// The file has it.
    Token,
    /// By AppRole. The file has the secret id.
    AppRole,
    /// By Kubernetes. The file has the token of a service account.
    Kubernetes,
}

impl Oidc {
    /// The pairs of `group_roles`; `None` if one is not `GROUP=ROLE`.
    pub(crate) fn roles_of_groups(&self) -> Option<Vec<(String, services::Role)>> {
        let parse = |entry: &String| {
            let (group, role) = entry.rsplit_once('=').filter(|(group, _)| !group.is_empty())?;
            Some((group.to_owned(), services::Role::named(role)?))
        };
        self.group_roles.iter().map(parse).collect()
    }
}

impl Telemetry {
    /// The names of `expires`, with their ends in Unix seconds; `None` if one is not `NAME=YYYY-MM-DD`, or a name
    /// stands twice.
    pub(crate) fn expiries(&self) -> Option<BTreeMap<String, i64>> {
        let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        let parse = |entry: &String| {
            let (name, date) = entry.split_once('=')?;
            let end = OffsetDateTime::parse(&format!("{date}T00:00:00Z"), &Rfc3339).ok()?;
            let is_name = !name.is_empty() && name.chars().all(is_plain);
            is_name.then(|| (name.to_owned(), end.unix_timestamp()))
        };
        let ends: BTreeMap<_, _> = self.expires.iter().map(parse).collect::<Option<_>>()?;
        (ends.len() == self.expires.len()).then_some(ends)
    }
}

impl EpochKeyFile {
    /// The name of this seal in the replicated list of epochs.
    pub fn seal_name(&self) -> &str {
        match self.source {
            _ if !self.name.is_empty() => &self.name,
            EpochKeySource::Pkcs11 => "pkcs11",
            EpochKeySource::Transit => "transit",
            _ => "file",
        }
    }
}

/// Who may create wallets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RegistrationMode {
    /// Every caller.
    Open,
    /// Callers with a registration token.
    Token,
    /// Callers with an invitation.
    Invitation,
    /// Callers with an invitation, or with an account at the identity provider.
    Oidc,
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Plain text.
    Plain,
    /// One JSON object per line, in the Elastic Common Schema.
    Json,
}

/// Declares [`Settings`] and its tables. A setting is `key: type = default`, for numbers with the allowed range.
macro_rules! settings {
    ($($table:ident: $name:ident { $($(#[$meta:meta])* $key:ident: $type:ty = $default:expr $(, $range:expr)?;)* })*) => {
        /// The content of a configuration file.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct Settings {
            pub role: Role,
            pub data_dir: PathBuf,
            pub seeds: Vec<String>,
            $(pub $table: $name,)*
            #[serde(skip_serializing_if = "Option::is_none")]
            pub second_key: Option<EpochKeyFile>,
        }

        impl Default for Settings {
            fn default() -> Self {
                Settings {
                    role: Role::Data,
                    data_dir: "/var/lib/holdfast".into(),
                    seeds: Vec::new(),
                    $($table: $name::default(),)*
                    second_key: None,
                }
            }
        }

        impl Settings {
            /// Key, value and range of every number that has a range.
            pub(crate) fn numbers(&self) -> Vec<(&'static str, u64, RangeInclusive<u64>)> {
                vec![$($($((
                    concat!(stringify!($table), ".", stringify!($key)), self.$table.$key, $range
                ),)?)*)*]
            }
        }

        $(
            #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
            #[serde(default, deny_unknown_fields)]
            pub struct $name {
                $($(#[$meta])* pub $key: $type,)*
            }

            impl Default for $name {
                fn default() -> Self {
                    $name { $($key: $default,)* }
                }
            }
        )*
    };
}

settings! {
    listen: Listen {
        public: String = "127.0.0.1:7600".into();
        peer: String = "127.0.0.1:7601".into();
        metrics: String = String::new();
        reflection: bool = true;
        await_restore: bool = false;
        allowed_origins: Vec<String> = Vec::new();
    }
    advertise: Advertise {
        public: String = String::new();
        peer: String = String::new();
    }
    tls: Tls {
        ca: PathBuf = "/etc/holdfast/ca.pem".into();
        cert: PathBuf = "/etc/holdfast/node.pem".into();
        key: PathBuf = "/etc/holdfast/node.key".into();
        public_cert: PathBuf = PathBuf::new();
        public_cert_key: PathBuf = PathBuf::new();
    }
    epoch_key: EpochKeyFile {
        source: EpochKeySource = EpochKeySource::File;
        file: PathBuf = "/etc/holdfast/epoch.key".into();
        name: String = String::new();
        module: PathBuf = PathBuf::new();
        token: String = String::new();
        sessions: u64 = 8;
        url: String = String::new();
        ca: PathBuf = PathBuf::new();
        timeout_ms: u64 = 2_000;
        login: TransitLogin = TransitLogin::Token;
        login_path: String = String::new();
        role: String = String::new();
    }
    rotation: RotationSettings {
        every_s: u64 = 21 * DAY_S, 0..=EPOCH_MAX_S;
        keep_s: u64 = 7 * DAY_S, 0..=EPOCH_MAX_S;
    }
    oidc: Oidc {
        issuer: String = String::new();
        client_id: String = "holdfast".into();
        acr_values: Vec<String> = vec!["mfa".into()];
        amr_values: Vec<String> = Vec::new();
        always_mfa: bool = false;
        claim_prefix: String = String::new();
        token_types: Vec<String> = Vec::new();
        scope: String = "openid".into();
        resource_parameter: String = "resource".into();
        allow_bearer: bool = false;
        groups_claim: String = "groups".into();
        group_roles: Vec<String> = Vec::new();
        owner_issuer: String = String::new();
        owner_client_id: String = "holdfast-wallet".into();
        owner_acr_values: Vec<String> = vec!["mfa".into()];
        audience: String = String::new();
        algorithms: Vec<String> = crypto::jwt::ALGORITHMS.map(String::from).into();
        max_age_s: u64 = 900, 1..=DAY_S;
        ca: PathBuf = PathBuf::new();
    }
    audit: Audit {
        public: bool = false;
        #[serde(alias = "witnesses")]
        cosigners: Vec<String> = Vec::new();
        export_to: String = String::new();
        earlier_exports: Vec<String> = Vec::new();
        export_s: u64 = 300, 1..=DAY_S;
        retain_days: u64 = 3_653, 1..=36_500;
    }
    registration: RegistrationSettings {
        mode: RegistrationMode = RegistrationMode::Token;
        token_file: PathBuf = "/etc/holdfast/registration.token".into();
    }
    status: Status {
        issuers: Vec<String> = Vec::new();
        cache_s: u64 = 300, 0..=YEAR_S;
    }
    status_page: StatusPage {
        probe_s: u64 = 0, 0..=3_600;
    }
    backup: Backup {
        to: String = String::new();
        journal_to: String = String::new();
        ca: PathBuf = PathBuf::new();
    }
    // `raft::Timing` checks the ranges of those without one, which depend on each other.
    raft: Raft {
        heartbeat_ms: u64 = 100;
        election_min_ms: u64 = 300;
        election_max_ms: u64 = 400;
        snapshot_entries: u64 = 1_000_000;
        log_mib: u64 = 0, 8..=TIB;
        replicas: u64 = 3, 3..=5;
        group_mib: u64 = 16_384, 0..=TIB;
    }
    memory: MemorySettings {
        block_cache_mib: u64 = 0, 4..=TIB;
        write_buffer_mib: u64 = 0, 4..=TIB;
    }
    disk: Disk {
        reserve_mib: u64 = 1_024, 0..=1 << 30;
        reserve_percent: u64 = 5, 0..=90;
    }
    repair: Repair {
        digest_entries: u64 = 10_000, 10..=10_000_000;
        scrub_s: u64 = 86_400, 0..=YEAR_S;
        replace_after_s: u64 = 900, 0..=YEAR_S;
    }
    limits: Limits {
        connections: u64 = 10_000, 1..=MANY;
        connections_per_address: u64 = 1_000, 1..=MANY;
        requests_per_connection: u64 = 128, 1..=MANY;
        handshake_ms: u64 = 10_000, 100..=DAY_MS;
        stall_ms: u64 = 20_000, 100..=DAY_MS;
        requests: u64 = 1_024, 1..=MANY;
        requests_per_address: u64 = 512, 1..=MANY;
        request_mib: u64 = 256, REQUEST_MIB..=TIB;
        refusals_per_second: u64 = 50, 1..=MANY;
        request_ms: u64 = 60_000, 100..=DAY_MS;
        forwarded: u64 = 1_024, 1..=MANY;
        forwarded_mib: u64 = 256, PUSH_MIB..=TIB;
        proposals_mib: u64 = 128, PUSH_MIB..=TIB;
        pushes_per_wallet: u64 = 8, 1..=MANY;
        pulls: u64 = 256, 1..=MANY;
        pulls_per_wallet: u64 = 32, 1..=MANY;
        watches: u64 = 10_000, 0..=MANY;
        watches_per_wallet: u64 = 32, 0..=MANY;
        reads_per_member: u64 = 16, 1..=MANY;
        stream_mib: u64 = 128, PUSH_MIB..=TIB;
        operators: u64 = 16, 1..=MANY;
        recoveries_per_second: u64 = 10, 1..=MANY;
        recoveries_per_code: u64 = 6, 1..=MANY;
    }
    log: Log {
        format: LogFormat = LogFormat::Plain;
        filter: String = "info,openraft=warn".into();
    }
    telemetry: Telemetry {
        endpoint: String = String::new();
        ca: PathBuf = PathBuf::new();
        sample_ratio: f64 = 0.01;
        expires: Vec<String> = Vec::new();
    }
    drain: Drain {
        timeout_ms: u64 = 10_000, 1..=DAY_MS;
    }
}

impl Settings {
    /// Parses the text of a configuration file.
    ///
    /// # Errors
    /// The text is not TOML, or has an unknown key or a value of another type. The error names file and line.
    pub fn parse(file: &Path, text: &str) -> Result<Settings, FileError> {
        toml::from_str(text).map_err(|error| {
            let line = line_of(text, error.span().map_or(0, |span| span.start));
            FileError::at(format!("{}:{line}", file.display()), in_terms_of_toml(error.message()))
        })
    }
}

/// Place of a setting for error messages: file and line, or the file if the setting is at its default.
pub(crate) fn place(file: &Path, text: &str, key: &str) -> String {
    let start = || {
        let root = DeTable::parse(text).ok()?.into_inner();
        let value = match key.split_once('.') {
            Some(("audit", "cosigners")) => {
                let audit = root.get("audit")?.get_ref();
                audit.get("cosigners").or_else(|| audit.get("witnesses"))
            }
            Some((table, key)) => root.get(table)?.get_ref().get(key),
            None => root.get(key),
        };
        Some(value?.span().start)
    };
    match start() {
        Some(start) => format!("{}:{}", file.display(), line_of(text, start)),
        None => format!("{} (default value)", file.display()),
    }
}

fn line_of(text: &str, start: usize) -> usize {
    let before = text.get(..start).unwrap_or(text);
    before.bytes().filter(|byte| *byte == b'\n').count() + 1
}

/// Replaces names of Rust types in the parser's message.
fn in_terms_of_toml(message: &str) -> String {
    let message = match message.split_once("expected struct ") {
        Some((before, _)) => format!("{before}expected a table"),
        None => message.to_owned(),
    };
    message
        .trim()
        .replace('\n', "; ")
        .replace("expected u64", "expected a whole number")
        .replace("integer `", "number `")
        .replace("unknown field", "unknown setting")
        .replace("unknown variant", "unknown value")
}

#[cfg(test)]
mod tests;
