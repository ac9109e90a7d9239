//! The SDK's warnings among the events of `tracing`: problems that fail no call.

use std::fmt::{self, Write};

use tracing::field::Field;
use tracing::{Event, Level, Metadata};

pub(crate) fn is_warning(metadata: &Metadata<'_>) -> bool {
    metadata.is_event()
        && *metadata.level() <= Level::WARN
        && metadata.target().starts_with("holdfast")
}

/// The message, followed by the other fields.
pub(crate) fn text_of(event: &Event<'_>) -> String {
    let mut text = String::new();
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        let _ = match field.name() {
            "message" => write!(text, "{value:?}"),
            name => write!(text, ", {name}={value:?}"),
        };
    });
    text
}
