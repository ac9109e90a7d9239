//! JSON log lines in the Elastic Common Schema 8.11, one object per line.
//!
//! | event | JSON field |
//! |---|---|
//! | time, level, text | `@timestamp`, `log.level`, `message`, always first and in this order |
//! | module | `log.logger` |
//! | field `error` | `error.message`, with all causes |
//! | field with an ECS name, such as `event.duration` | the same name |
//! | any other field | `labels.NAME`, as a string |
//! | current trace | `trace.id`, `span.id` |
//!
//! Every line also has `ecs.version`, `service.name`, `service.node.name`, `service.version` and
//! `event.dataset`.

use std::{
    error::Error,
    fmt::{self, Debug},
};

use opentelemetry::{Context, trace::TraceContextExt};
use serde_json::Value;
use time::OffsetDateTime;
use tracing::{
    Event, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    fmt::{FmtContext, FormatEvent, FormatFields, format::Writer},
    registry::LookupSpan,
};

use crate::error::with_causes;

#[cfg(test)]
mod tests;

const ECS_VERSION: &str = "8.11.0";
/// ECS field sets that event fields may use by name.
const FIELD_SETS: [&str; 4] = ["event.", "error.", "trace.", "span."];

/// Formats events as ECS lines.
pub(super) struct Ecs {
    pub(super) node: String,
}

impl<S, N> FormatEvent<S, N> for Ecs
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields::default();
        event.record(&mut fields);
        fields.take_trace();
        let metadata = event.metadata();
        // Events from the `log` crate share one target and carry their own in `log.target`.
        let logger = fields.logger.as_deref().unwrap_or(metadata.target());
        let level = metadata.level().as_str();
        let line = line(&self.node, OffsetDateTime::now_utc(), level, logger, &fields);
        writeln!(writer, "{line}")
    }
}

/// The fields of an event.
#[derive(Default)]
struct Fields {
    message: String,
    logger: Option<String>,
    others: Vec<(String, Value)>,
}

impl Fields {
    /// Adds the ids of the current trace, if it is recorded.
    fn take_trace(&mut self) {
        Context::map_current(|context| {
            let span = context.span();
            let span = span.span_context();
            if span.is_valid() && span.is_sampled() {
                self.others.push(("trace.id".to_owned(), span.trace_id().to_string().into()));
                self.others.push(("span.id".to_owned(), span.span_id().to_string().into()));
            }
        });
    }

    fn take(&mut self, field: &Field, value: Value) {
        let text = |value: Value| match value {
            Value::String(text) => text,
            other => other.to_string(),
        };
        match field.name() {
            "message" => self.message = text(value),
            "log.target" => self.logger = Some(text(value)),
            // Source positions from the `log` crate are dropped.
            name if name.starts_with("log.") => {}
            "error" => self.others.push(("error.message".to_owned(), text(value).into())),
            name if FIELD_SETS.iter().any(|set| name.starts_with(set)) => {
                self.others.push((name.to_owned(), value));
            }
            name => {
                let label = format!("labels.{}", name.replace('.', "_"));
                self.others.push((label, text(value).into()));
            }
        }
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.take(field, format!("{value:?}").into());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.take(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.take(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.take(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.take(field, value.into());
    }

    fn record_error(&mut self, field: &Field, value: &(dyn Error + 'static)) {
        self.take(field, with_causes(value).into());
    }
}

/// Formats one line without the newline.
fn line(node: &str, at: OffsetDateTime, level: &str, logger: &str, fields: &Fields) -> String {
    let (date, (hour, minute, second, ms)) = (at.date(), at.time().as_hms_milli());
    let at = format!("{date}T{hour:02}:{minute:02}:{second:02}.{ms:03}Z");
    let level = level.to_ascii_lowercase();
    let common = [
        ("@timestamp", at.as_str()),
        ("log.level", level.as_str()),
        ("message", fields.message.as_str()),
        ("ecs.version", ECS_VERSION),
        ("service.name", "holdfast"),
        ("service.version", env!("CARGO_PKG_VERSION")),
        ("service.node.name", node),
        ("event.dataset", "holdfast.node"),
        ("log.logger", logger),
    ];
    let common = common.into_iter().map(|(name, text)| (name, Value::from(text)));
    let others = fields.others.iter().map(|(name, value)| (name.as_str(), value.clone()));
    // A `serde_json::Map` would sort the members.
    let members =
        common.chain(others).map(|(name, value)| format!("{}:{value}", Value::from(name)));
    format!("{{{}}}", Vec::from_iter(members).join(","))
}

/// Installs a panic hook that logs panics as ECS lines.
pub(super) fn log_panics(node: &str) {
    let node = node.to_owned();
    std::panic::set_hook(Box::new(move |panic| {
        write_error(&node, "panic", "a thread panicked", &panic.to_string());
    }));
}

/// Writes a line directly to standard error, for errors before logging starts or after it ends.
pub(super) fn write_error(node: &str, logger: &str, message: &str, error: &str) {
    let fields = Fields {
        message: message.to_owned(),
        logger: None,
        others: vec![("error.message".to_owned(), error.into())],
    };
    let line = line(node, OffsetDateTime::now_utc(), "error", logger, &fields);
    super::stderr::write(format!("{line}\n").as_bytes());
}
