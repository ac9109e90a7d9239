//! Registry of the node's metrics, with their descriptions.
//!
//! Every metric needs a description to be registered, so the generated page `docs/metrics.md` is
//! complete. Output of a node would not be: `prometheus-client` omits families without a sample.
//!
//! All names begin with `holdfast_`. Several nodes in one process have separate metrics.
//!
//! The output format is OpenMetrics 1.0, or the Prometheus text format 0.0.4 for older clients. Each crate
//! defines its metrics in its `metrics` module; `api` controls access.

use std::fmt::{self, Write};

use prometheus_client::encoding::{EncodeMetric, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Metric, Registry as Inner};

pub use prometheus_client::registry::Unit;

#[cfg(test)]
mod tests;

pub const PREFIX: &str = "holdfast";

/// Guarantees of Holdfast, as listed in docs/guarantees.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guarantee {
    ZeroLoss,
    Linearizable,
    ExactlyOnce,
    Encrypted,
    Verified,
    Audited,
    Erased,
    NoRollback,
    SelfHealing,
    ClearErrors,
    Recoverable,
}

impl Guarantee {
    /// All guarantees, in order.
    pub const ALL: [Guarantee; 11] = [
        Guarantee::ZeroLoss,
        Guarantee::Linearizable,
        Guarantee::ExactlyOnce,
        Guarantee::Encrypted,
        Guarantee::Verified,
        Guarantee::Audited,
        Guarantee::Erased,
        Guarantee::NoRollback,
        Guarantee::SelfHealing,
        Guarantee::ClearErrors,
        Guarantee::Recoverable,
    ];

    /// Number and name, such as `G1 zero loss`.
    pub fn name(self) -> &'static str {
        const NAMES: [&str; 11] = [
            "G1 zero loss",
            "G2 linearizability",
            "G3 exactly once",
            "G4 encryption",
            "G5 verification by clients",
            "G6 audit log",
            "G7 erasure",
            "G8 no rollback",
            "G9 self-healing",
            "G10 clear errors",
            "G11 recoverability",
        ];
        NAMES[self as usize]
    }
}

/// Description of a metric.
#[derive(Clone, Debug)]
pub struct MetricInfo {
    name: &'static str,
    pub help: &'static str,
    pub labels: &'static [&'static str],
    pub unit: Option<Unit>,
    /// The guarantees that the metric helps to monitor.
    pub shows: &'static [Guarantee],
    /// The alert condition; empty if the metric needs no alert.
    pub alert: &'static str,
}

impl MetricInfo {
    /// Describes a metric. `name` has no prefix, unit or `_total`; `help` is one sentence without a full
    /// stop.
    pub fn new(name: &'static str, help: &'static str) -> MetricInfo {
        MetricInfo { name, help, labels: &[], unit: None, shows: &[], alert: "" }
    }

    /// Sets the label names. Labels never identify a wallet or a caller.
    pub fn by(mut self, labels: &'static [&'static str]) -> MetricInfo {
        self.labels = labels;
        self
    }

    /// Sets the unit, which becomes the suffix of the name.
    pub fn in_unit(mut self, unit: Unit) -> MetricInfo {
        self.unit = Some(unit);
        self
    }

    /// Sets the guarantees that the metric helps to monitor.
    pub fn shows(mut self, guarantees: &'static [Guarantee]) -> MetricInfo {
        self.shows = guarantees;
        self
    }

    /// Sets the alert condition, in PromQL or as a sentence.
    pub fn alert(mut self, hint: &'static str) -> MetricInfo {
        self.alert = hint;
        self
    }

    /// Registers a new metric with this description, and returns it.
    pub fn register<M: Metric + Clone + Default>(self, registry: &mut Registry) -> M {
        registry.show(self, M::default())
    }
}

/// A registered metric.
#[derive(Clone, Debug)]
pub struct Known {
    pub about: MetricInfo,
    /// `counter`, `gauge` or `histogram`.
    pub kind: &'static str,
}

impl Known {
    /// The full name, such as `holdfast_log_syncs_total`.
    pub fn name(&self) -> String {
        let mut name = format!("{PREFIX}_{}", self.about.name);
        if let Some(unit) = &self.about.unit {
            name = format!("{name}_{}", unit.as_str());
        }
        name + suffix(self.kind)
    }
}

/// All metrics of one node.
pub struct Registry {
    inner: Inner,
    known: Vec<Known>,
    /// Update the metrics that would otherwise be updated all the time.
    refresh: Vec<Box<dyn Fn() + Send + Sync>>,
}

impl Default for Registry {
    fn default() -> Self {
        Registry { inner: Inner::with_prefix(PREFIX), known: Vec::new(), refresh: Vec::new() }
    }
}

impl Registry {
    /// Registers a metric that starts at zero, and returns it.
    pub fn add<M: Metric + Clone + Default>(&mut self, about: MetricInfo) -> M {
        self.show(about, M::default())
    }

    /// Registers a metric and returns it.
    pub fn show<M: Metric + Clone>(&mut self, about: MetricInfo, metric: M) -> M {
        let kind = match EncodeMetric::metric_type(&metric) {
            MetricType::Counter => "counter",
            MetricType::Gauge => "gauge",
            MetricType::Histogram => "histogram",
            MetricType::Info | MetricType::Unknown => "untyped",
        };
        match about.unit.clone() {
            Some(unit) => {
                self.inner.register_with_unit(about.name, about.help, unit, metric.clone());
            }
            None => self.inner.register(about.name, about.help, metric.clone()),
        }
        self.known.push(Known { about, kind });
        metric
    }

    /// Calls `refresh` whenever the metrics are read, before they are.
    pub fn refresh_with(&mut self, refresh: impl Fn() + Send + Sync + 'static) {
        self.refresh.push(Box::new(refresh));
    }

    pub fn known(&self) -> &[Known] {
        &self.known
    }

    /// All metrics in the OpenMetrics 1.0 format.
    pub fn open_metrics(&self) -> Result<String, fmt::Error> {
        self.refresh.iter().for_each(|refresh| refresh());
        let mut text = String::new();
        text::encode(&mut text, &self.inner)?;
        Ok(text)
    }

    /// All metrics in the Prometheus text format 0.0.4.
    pub fn prometheus(&self) -> Result<String, fmt::Error> {
        let mut older = String::new();
        let newer = self.open_metrics()?;
        let mut lines = newer.lines().peekable();
        while let Some(line) = lines.next() {
            let Some(comment) = line.strip_prefix("# ") else {
                writeln!(older, "{line}")?;
                continue;
            };
            let words: Vec<&str> = comment.splitn(3, ' ').collect();
            match words.as_slice() {
                // The name depends on the type, which is in the next line.
                ["HELP", name, help] => {
                    let kind = lines.peek().and_then(|line| line.rsplit(' ').next());
                    writeln!(older, "# HELP {name}{} {help}", suffix(kind.unwrap_or_default()))?;
                }
                ["TYPE", name, kind] => {
                    writeln!(older, "# TYPE {name}{} {kind}", suffix(kind))?;
                }
                // The older format has no `UNIT` and `EOF` lines.
                _ => {}
            }
        }
        Ok(older)
    }
}

/// The suffix of a metric's sample names, which the older format also needs in `HELP` and `TYPE` lines.
fn suffix(kind: &str) -> &'static str {
    if kind == "counter" { "_total" } else { "" }
}
