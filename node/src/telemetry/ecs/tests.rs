//! Mapping of event fields to ECS fields.

use std::{fs, io};

use serde_json::{Value, json};
use tracing_subscriber::{fmt, util::SubscriberInitExt};

use super::Ecs;

#[derive(Debug, thiserror::Error)]
#[error("write the log")]
struct Outer(#[source] io::Error);

#[test]
fn events_become_lines_of_the_elastic_common_schema() {
    let output = tempfile::NamedTempFile::new().unwrap();
    let subscriber = fmt()
        .with_max_level(tracing::Level::DEBUG)
        .with_writer(output.reopen().unwrap())
        .event_format(Ecs { node: "n1".into() })
        .finish();
    let guard = subscriber.set_default();
    tracing::info!(group = 7, peer.name = "n2", fine = true, "a \"line\"\nof two");
    let error = Outer(io::Error::other("no space left"));
    tracing::warn!(error = &error as &dyn std::error::Error, "stopped");
    tracing::debug!(event.duration = 1_500_u64, event.outcome = "success", "answered");
    drop(guard);

    let text = fs::read_to_string(output.path()).unwrap();
    let starts = text.lines().all(|line| line.starts_with("{\"@timestamp\":\"20"));
    assert!(starts, "the time stands first, as the schema for logs asks:\n{text}");
    let mut lines: Vec<Value> =
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    for line in &mut lines {
        let at = line.as_object_mut().unwrap().remove("@timestamp").unwrap();
        let at = at.as_str().unwrap();
        assert!(at.len() == "2026-11-21T10:00:00.000Z".len() && at.ends_with('Z'), "{at}");
    }

    let line = |level: &str, message: &str, mut line: Value| {
        line["log.level"] = level.into();
        line["message"] = message.into();
        line["ecs.version"] = "8.11.0".into();
        line["service.name"] = "holdfast".into();
        line["service.version"] = env!("CARGO_PKG_VERSION").into();
        line["service.node.name"] = "n1".into();
        line["event.dataset"] = "holdfast.node".into();
        line["log.logger"] = "node::telemetry::ecs::tests".into();
        line
    };
    let labels = json!({ "labels.group": "7", "labels.peer_name": "n2", "labels.fine": "true" });
    let expected = [
        line("info", "a \"line\"\nof two", labels),
        line("warn", "stopped", json!({ "error.message": "write the log: no space left" })),
        line("debug", "answered", json!({ "event.duration": 1_500, "event.outcome": "success" })),
    ];
    assert_eq!(lines, expected);
}
