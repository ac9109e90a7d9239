//! Writes results and notes: text for people, or one JSON object per line for programs.

use crate::{
    arguments::hide_secrets,
    escape::{escape_controls, unescape_marks},
    failure::Failure,
};
use serde::Serialize;
use serde_json::json;
use std::{
    fmt::Display,
    io::{self, IsTerminal, Write},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

/// Whether the terminal shows a status line, which other output must erase first.
static HAS_STATUS_LINE: AtomicBool = AtomicBool::new(false);

/// The output format.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Output {
    json: bool,
}

impl Output {
    pub(crate) fn new(json: bool) -> Output {
        Output { json }
    }

    /// Whether results are written as JSON.
    pub(crate) fn is_json(&self) -> bool {
        self.json
    }

    /// Whether standard error is a terminal and results are text.
    pub(crate) fn is_terminal(&self) -> bool {
        !self.json && io::stderr().is_terminal()
    }

    /// Writes a result: `text` for people, or `value` as JSON.
    pub(crate) fn result(&self, text: impl Display, value: &impl Serialize) {
        if self.json { self.value(value) } else { self.text(text) }
    }

    /// Writes a line of text, unless the output is JSON.
    pub(crate) fn text(&self, text: impl Display) {
        if !self.json {
            self.line(escape_controls(&unescape_marks(&text.to_string())));
        }
    }

    /// Writes a line of text in every format.
    pub(crate) fn line(&self, text: impl Display) {
        self.status_line(None);
        exit_if_closed(writeln!(io::stdout().lock(), "{text}"));
    }

    /// Writes a JSON object on its own line in every format.
    pub(crate) fn value(&self, value: &impl Serialize) {
        match serde_json::to_string(value) {
            Ok(text) => self.line(text),
            // Serialization fails only for maps whose keys are not strings.
            Err(error) => self.note(format!("a result could not be written as JSON: {error}")),
        }
    }

    /// Writes raw bytes.
    pub(crate) fn bytes(&self, bytes: &[u8]) {
        let mut out = io::stdout().lock();
        exit_if_closed(out.write_all(bytes).and_then(|()| out.flush()));
    }

    /// Replaces or erases the last line of a terminal.
    pub(crate) fn status_line(&self, text: Option<String>) {
        let text = text.filter(|_| self.is_terminal());
        if HAS_STATUS_LINE.swap(text.is_some(), Ordering::Relaxed) || text.is_some() {
            let _ = write!(io::stderr().lock(), "\r\x1b[K{}", text.unwrap_or_default());
        }
    }

    /// Writes a note to standard error.
    pub(crate) fn note(&self, text: impl Display) {
        self.status_line(None);
        // If standard error is closed, the note is lost.
        let _ = writeln!(io::stderr().lock(), "{text}");
    }

    /// Like [`Output::note`], only for people.
    pub(crate) fn progress(&self, text: impl Display) {
        if !self.json {
            self.note(text);
        }
    }

    /// Writes a warning to standard error.
    pub(crate) fn warning(&self, text: &str) {
        let text = unescape_marks(text);
        match self.json {
            true => self.note(json!({ "warning": text })),
            false => self.note(format!("warning: {}", escape_controls(&text))),
        }
    }

    /// Awaits another party, and says so on standard error if that takes more than a moment.
    pub(crate) async fn waiting<T>(&self, what: &str, wait: impl Future<Output = T>) -> T {
        let mut wait = Box::pin(wait);
        if let Ok(result) = tokio::time::timeout(Duration::from_secs(3), &mut wait).await {
            return result;
        }
        match self.json {
            true => self.note(json!({ "waiting": what })),
            false => self.note(format!("waiting for {what}")),
        }
        wait.await
    }

    /// Reports a failure, unless that has already happened, and returns its exit code.
    pub(crate) fn failure(&self, failure: &Failure) -> u8 {
        let (message, exit) =
            (unescape_marks(&hide_secrets(failure.message())), failure.exit_code());
        match (failure.is_reported, self.json) {
            (true, _) => {}
            (false, true) => self.note(json!({ "error": message, "exit": exit })),
            (false, false) => self.note(format!("error: {}", escape_controls(&message))),
        }
        exit
    }
}

/// Exits quietly if the reader has closed the pipe, as `head` does. Any other failure, such as a full disk, is an error.
fn exit_if_closed(written: io::Result<()>) {
    let Err(error) = written else { return };
    if error.kind() == io::ErrorKind::BrokenPipe {
        std::process::exit(0);
    }
    let failure = Failure::from(error).context("write to standard output");
    std::process::exit(Output::new(false).failure(&failure).into());
}
