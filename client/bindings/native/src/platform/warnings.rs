//! The library's subscriber of `tracing`. It passes the SDK's warnings to the program, and follows the spans of callers.

use std::sync::OnceLock;

use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber, level_filters::LevelFilter};
use tracing_core::span::Current;

use super::{blocking, callers};
use crate::error::CallbackError;
use crate::warning::{is_warning, text_of};

/// Receives the problems that fail no call, such as a state that could not be stored. It must not use a wallet.
#[uniffi::export(callback_interface)]
trait WarningLog: Send + Sync {
    fn warn(&self, message: String) -> Result<(), CallbackError>;
}

/// Sends the warnings of all wallets to `log`. Only the first call has an effect.
#[uniffi::export]
fn forward_warnings(log: Box<dyn WarningLog>) {
    let forwarder = Forwarder { log, caller_span: OnceLock::new() };
    let _ = tracing::subscriber::set_global_default(forwarder);
}

struct Forwarder {
    log: Box<dyn WarningLog>,
    caller_span: OnceLock<&'static Metadata<'static>>,
}

impl Subscriber for Forwarder {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        match metadata.is_span() {
            true => metadata.name() == callers::SPAN_NAME,
            false => is_warning(metadata),
        }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::WARN)
    }

    fn event(&self, event: &Event<'_>) {
        // A failure of the log has no place to go.
        let _ = blocking(|| self.log.warn(text_of(event)));
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        self.caller_span.get_or_init(|| span.metadata());
        callers::current_id()
    }

    fn current_span(&self) -> Current {
        match self.caller_span.get() {
            Some(metadata) => Current::new(callers::current_id(), metadata),
            None => Current::none(),
        }
    }

    fn enter(&self, span: &Id) {
        callers::enter(span);
    }

    fn exit(&self, _: &Id) {
        callers::exit();
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}
}
