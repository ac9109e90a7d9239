//! Metrics of the API. Labels are fixed codes: they name no caller, credential or claim.

use std::sync::Arc;

use credentials::verify::{Reason, Verdict};
use net::metrics::{MetricInfo, Registry, Unit};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};

use crate::report::TrustItem;

type By<const N: usize, M> = Family<[(&'static str, &'static str); N], M>;

pub(crate) struct Metrics {
    results: By<2, Counter>,
    pub(crate) refusals: By<1, Counter>,
    pub(crate) forwards: By<1, Counter>,
    pub(crate) sessions: Gauge,
    pub(crate) verification: Histogram,
    certificate_expiry: By<1, Gauge>,
}

impl Metrics {
    pub(crate) fn new(registry: &mut Registry) -> Arc<Self> {
        let about = MetricInfo::new;
        let results: By<2, Counter> = about("verifier_results", "Results of verifications")
            .by(&["result", "reason"])
            .register(registry);
        // An alert reads the results, and `rate()` misses the first increase of a series that did not begin at zero.
        for reason in Reason::ALL {
            let labels = [("result", reason.outcome().as_str()), ("reason", reason.code())];
            drop(results.get_or_create(&labels));
        }

        Arc::new(Self {
            results,
            refusals: about("verifier_refusals", "Refused requests")
                .by(&["code"])
                .register(registry),
            forwards: about("verifier_forwards", "Requests and notices sent to other instances")
                .by(&["outcome"])
                .register(registry),
            sessions: about("verifier_sessions", "Sessions, with those whose result waits")
                .register(registry),
            verification: registry.show(
                about("verifier_verification", "Time of a verdict, with the wait for new lists")
                    .in_unit(Unit::Seconds),
                Histogram::new(exponential_buckets(0.000_25, 4.0, 9)),
            ),
            certificate_expiry: about(
                "verifier_certificate_expiry",
                "End of a certificate in Unix time",
            )
            .in_unit(Unit::Seconds)
            .by(&["certificate"])
            .register(registry),
        })
    }

    /// Logs the problems of material that is now in use, and shows the ends of the verifier's own certificates.
    pub(crate) fn publish(&self, report: &[TrustItem]) {
        for item in report {
            item.log_problem();
            if let ("tls" | "identity" | "identity.registration", Some(end_s)) =
                (item.setting, item.expires_at)
            {
                let last_s = end_s.saturating_sub(1).cast_signed();
                self.certificate_expiry.get_or_create(&[("certificate", item.setting)]).set(last_s);
            }
        }
    }

    /// Counts and logs a result. The message is left out, because it may quote a wallet.
    pub(crate) fn record(&self, verdict: &Verdict) {
        let (result, reason) = (verdict.result.as_str(), verdict.reason.code());
        self.results.get_or_create(&[("result", result), ("reason", reason)]).inc();
        tracing::debug!(result, reason, "verification ended");
    }
}
