//! Logs and traces of a running node.
//!
//! Log lines go to standard error, as text or as one JSON object per line. Spans go to a collector, if one is
//! configured.
//!
//! The target separates them: spans are not printed, log lines are not exported. A log line within a recorded span
//! carries its trace id.

mod ecs;
pub(crate) mod recent;
pub(crate) mod stderr;
mod traces;

use crate::{config::Config, error::FileError, settings::LogFormat};
use opentelemetry_sdk::trace::SdkTracerProvider;
use proto::trace::TARGET;
use tracing::{Subscriber, level_filters::LevelFilter};
use tracing_subscriber::{
    EnvFilter, Layer, filter::Targets, fmt, layer::SubscriberExt, util::SubscriberInitExt,
};

/// The trace exporter, which must be flushed before the process ends.
#[must_use]
pub struct Telemetry {
    traces: Option<SdkTracerProvider>,
}

/// Starts logging and tracing for the whole process. Call it within the node's runtime. A second call has no effect.
///
/// # Errors
/// The trace exporter cannot be built from the configuration. Logging starts all the same.
pub fn init(config: &Config) -> Result<Telemetry, FileError> {
    let (traces, failed) = match traces::start(config) {
        Ok(traces) => (traces, None),
        Err(error) => (None, Some(error)),
    };
    let log = &config.settings.log;
    install(&log.filter, log.format, &config.identity.name, traces.as_ref());
    failed.map_or(Ok(Telemetry { traces }), Err)
}

/// Starts the same logging, without traces, in a process that is no node.
pub fn init_logs(filter: &str, format: LogFormat, name: &str) {
    install(filter, format, name, None);
}

fn install(filter: &str, format: LogFormat, node: &str, traces: Option<&SdkTracerProvider>) {
    // Fails only if a subscriber is already installed, as in tests.
    let _ = subscriber(filter, format, node, traces).try_init();
}

fn subscriber(
    filter: &str,
    format: LogFormat,
    node: &str,
    traces: Option<&SdkTracerProvider>,
) -> impl Subscriber + Send + Sync + 'static {
    // Even an absent layer needs a filter. Without one, the registry creates all spans for it.
    let span_level = if traces.is_some() { LevelFilter::INFO } else { LevelFilter::OFF };
    let span_filter = Targets::new().with_target(TARGET, span_level);
    let spans = traces.map(traces::layer).with_filter(span_filter);

    // openraft logs every heartbeat as information.
    let openraft = if filter.contains("openraft") { "" } else { ",openraft=warn" };
    // The configuration check has already parsed this filter.
    let filter = EnvFilter::new(format!("{}{openraft},{TARGET}=off", with_services(filter)));
    let lines = fmt::layer().with_writer(|| recent::Tee).with_ansi(false);
    let lines = match format {
        LogFormat::Plain => lines.boxed(),
        LogFormat::Json => {
            ecs::log_panics(node);
            lines.event_format(ecs::Ecs { node: node.to_owned() }).boxed()
        }
    };
    tracing_subscriber::registry().with(spans).with(lines.with_filter(filter))
}

/// Repeats each directive for `api` for `services`, so that `api=debug` shows the whole path of a request. The copies
/// come first, because a later directive for the same target replaces an earlier one.
fn with_services(filter: &str) -> String {
    let rests = filter.split(',').filter_map(|directive| directive.trim().strip_prefix("api"));
    let rests = rests.filter(|rest| rest.is_empty() || rest.starts_with(['=', ':', '[']));
    rests.map(|rest| format!("services{rest},")).collect::<String>() + filter
}

impl Telemetry {
    /// Flushes the remaining spans.
    pub async fn end(self) {
        if let Some(traces) = self.traces {
            // The task fails only if the runtime shuts down; the remaining spans are lost then.
            let _ = tokio::task::spawn_blocking(move || traces::end(&traces)).await;
        }
    }
}

/// Writes the reason why the process ends as a JSON log line, even if logging has not started. `node` is empty if the
/// name is not known yet.
pub fn log_end(node: &str, reason: &str) {
    ecs::write_error(node, "holdfast", "the node ended", reason);
}

#[test]
fn directives_for_api_also_apply_to_services() {
    use tracing::{Level, enabled, subscriber::with_default};
    let shows = |filter| {
        let subscriber = tracing_subscriber::registry().with(EnvFilter::new(with_services(filter)));
        with_default(subscriber, || {
            [
                enabled!(target: "api::grpc", Level::DEBUG),
                enabled!(target: "services::admin", Level::DEBUG),
                enabled!(target: "services::keys", Level::DEBUG),
            ]
        })
    };

    assert_eq!(shows("info,api=debug"), [true, true, true]);
    assert_eq!(shows("api"), [true, true, true]);
    assert_eq!(shows("info,api::admin=debug"), [false, true, false]);
    assert_eq!(shows("debug,api=warn"), [false, false, false]);
    assert_eq!(shows("services=info,api=debug"), [true, false, false]);
    assert_eq!(shows("info,apiary=debug"), [false, false, false]);
}

#[test]
fn a_node_without_a_collector_creates_no_spans() {
    let request = || tracing::info_span!(target: TARGET, "request").metadata();
    let request = tracing::subscriber::with_default(tracing_subscriber::registry(), request);
    let subscriber = subscriber("info", LogFormat::Plain, "n1", None);

    let interest = request.map(|request| subscriber.register_callsite(request));

    assert!(interest.is_some_and(|interest| interest.is_never()));
}
