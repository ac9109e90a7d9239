//! Metrics of the program itself (version, certificate expiry), and the registry of all metrics of a node.

use crate::{files::certificates, settings::Settings};
use net::CertificateExpiry;
use net::metrics::Guarantee::{Audited, Recoverable, SelfHealing};
use net::metrics::{MetricInfo, Registry, Unit};
use prometheus_client::metrics::{family::Family, gauge::Gauge};
use std::env;
use time::OffsetDateTime;

const SESSION_TOKEN: &str = "AWS_SESSION_TOKEN";
/// Longest life of temporary credentials at AWS STS.
const SESSION_MAX_S: i64 = 36 * 3600;

/// The name and the value of a metric's only label.
type Label = [(&'static str, String); 1];

/// Metrics of the program itself.
#[derive(Clone)]
pub(crate) struct ProgramMetrics {
    expiry: Family<Label, Gauge>,
    pub(crate) audit_export_failing: Gauge,
    pub(crate) backups_damaged: Gauge,
}

impl ProgramMetrics {
    /// Registers the metrics.
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let build: Family<Label, Gauge> =
            MetricInfo::new("build_info", "1, with the version of this program")
                .by(&["version"])
                .register(registry);
        build.get_or_create(&[("version", env!("CARGO_PKG_VERSION").to_owned())]).set(1);
        let started: Gauge =
            MetricInfo::new("start_timestamp", "When this process started, in Unix time")
                .in_unit(Unit::Seconds)
                .shows(&[SelfHealing])
                .alert("3 changes within 30 minutes: the node restarts in a loop")
                .register(registry);
        started.set(OffsetDateTime::now_utc().unix_timestamp());
        let dropped = MetricInfo::new(
            "log_lines_dropped",
            "Log lines that were dropped because standard error was blocked or closed",
        );
        registry.show(dropped, crate::telemetry::stderr::DROPPED.clone());
        let expiry = MetricInfo::new(
            "certificate_expiry_timestamp",
            "Expiry of the certificate in use, in Unix time",
        )
        .by(&["certificate"])
        .in_unit(Unit::Seconds)
        .shows(&[SelfHealing])
        .alert("less than 30 days ahead, 7 for `public`, or 730 for `ca` and `cross`: renew it, as `admin status` says");
        let export = MetricInfo::new(
            "audit_export_failing",
            "1 if this node exports the audit log, and its last attempt has failed",
        )
        .shows(&[Audited])
        .alert("1: read the node's log");
        let damaged = MetricInfo::new(
            "backups_damaged",
            "Kept backups in `backup.to` that are known to be damaged; 0 unless this node leads group 0",
        )
        .shows(&[Recoverable])
        .alert("above 0: `admin backup list` names them");
        ProgramMetrics {
            backups_damaged: damaged.register(registry),
            expiry: expiry.register(registry),
            audit_export_failing: export.register(registry),
        }
    }

    /// Sets the expiry of the certificates in use.
    pub(crate) fn set_expiry(&self, ends: CertificateExpiry) {
        for (certificate, ends_s) in [
            ("ca", ends.authority_ends_s),
            ("node", ends.node_ends_s),
            ("cross", ends.cross_ends_s),
            ("public", ends.public_ends_s),
        ] {
            if ends_s > 0 {
                self.set_end(certificate, i64::try_from(ends_s).unwrap_or(i64::MAX));
            } else {
                self.expiry.remove(&[("certificate", certificate.to_owned())]);
            }
        }
    }

    fn set_end(&self, name: &str, ends_s: i64) {
        self.expiry.get_or_create(&[("certificate", name.to_owned())]).set(ends_s);
    }

    /// Sets the expiry of the credentials and private authorities of other servers. Of several authorities in one
    /// file, the last one counts.
    pub(crate) fn set_expiry_of_others(&self, settings: &Settings) {
        for (name, ends_s) in settings.telemetry.expiries().unwrap_or_default() {
            self.set_end(&format!("telemetry.expires:{name}"), ends_s);
        }
        let places = [&settings.backup.to, &settings.backup.journal_to, &settings.audit.export_to];
        if places.iter().any(|place| place.starts_with("s3://"))
            && env::var_os(SESSION_TOKEN).is_some_and(|token| !token.is_empty())
        {
            tracing::warn!(
                "{SESSION_TOKEN} ends within 36 hours, and the node cannot renew it; give the node a role or an access key"
            );
            self.set_end(SESSION_TOKEN, OffsetDateTime::now_utc().unix_timestamp() + SESSION_MAX_S);
        }
        let files = [
            ("epoch_key.ca", Some(&settings.epoch_key.ca)),
            ("second_key.ca", settings.second_key.as_ref().map(|seal| &seal.ca)),
            ("oidc.ca", Some(&settings.oidc.ca)),
            ("telemetry.ca", Some(&settings.telemetry.ca)),
        ];
        for (certificate, file) in files {
            let found = file.and_then(|file| certificates(file).ok()).unwrap_or_default();
            if let Some(ends_s) = found.iter().filter_map(|der| net::outbound::expiry_s(der)).max()
            {
                self.set_end(certificate, ends_s);
            }
        }
    }
}

/// Returns a registry with every metric of a node, at zero.
pub fn all() -> Registry {
    let mut registry = Registry::default();
    raft::show_metrics(&mut registry);
    services::Metrics::register(&mut registry);
    ProgramMetrics::register(&mut registry);
    registry
}
