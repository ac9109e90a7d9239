//! Writes results and notes: text for people, or one JSON object per line for programs.

use crate::failure::Failure;
use serde::Serialize;
use serde_json::json;
use std::{
    fmt::Display,
    io::{self, IsTerminal, Write},
    time::Duration,
};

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
            self.line(unescape_marks(&text.to_string()));
        }
    }

    /// Writes a line of text in every format.
    pub(crate) fn line(&self, text: impl Display) {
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

    /// Writes a note to standard error.
    pub(crate) fn note(&self, text: impl Display) {
        // If standard error is closed, the note is lost.
        let _ = writeln!(io::stderr().lock(), "{text}");
    }

    /// Writes a warning to standard error.
    pub(crate) fn warning(&self, text: &str) {
        let text = unescape_marks(text);
        match self.json {
            true => self.note(json!({ "warning": text })),
            false => self.note(format!("warning: {text}")),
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
        let (message, exit) = (unescape_marks(&failure.message()), failure.exit_code());
        match (failure.is_reported, self.json) {
            (true, _) => {}
            (false, true) => self.note(json!({ "error": message, "exit": exit })),
            (false, false) => self.note(format!("error: {message}")),
        }
        exit
    }
}

/// Escapes the characters with which another party's text could begin a line, control the terminal, or hide text.
pub(crate) fn escape_hidden(text: &str) -> String {
    let escape = |letter: char| match letter {
        '"' | '\'' | '\\' => letter.to_string(),
        _ => letter.escape_debug().to_string(),
    };
    unescape_marks(&text.chars().map(escape).collect::<String>())
}

/// Unescapes the vowel signs, accents and joiners that `{:?}` has escaped. Many scripts are unreadable without them.
/// Characters that hide or reorder text stay escaped.
pub(crate) fn unescape_marks(text: &str) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    while let Some(at) = rest.find('\\') {
        shown.push_str(&rest[..at]);
        rest = &rest[at..];
        let escape = || {
            let (digits, after) = rest.strip_prefix("\\u{")?.split_once('}')?;
            Some((char::from_u32(u32::from_str_radix(digits, 16).ok()?)?, after))
        };
        let base = shown.chars().next_back();
        if let Some((mark, after)) = escape().filter(|(mark, _)| is_visible_after(base, *mark)) {
            shown.push(mark);
            rest = after;
        } else {
            let (kept, after) = rest.split_at(if rest.starts_with("\\\\") { 2 } else { 1 });
            shown.push_str(kept);
            rest = after;
        }
    }
    shown + rest
}

fn is_visible_after(base: Option<char>, mark: char) -> bool {
    let Some(base) = base.filter(|base| !base.is_ascii() || base.is_ascii_alphanumeric()) else {
        return false;
    };
    match mark {
        // Joiners, variation selectors and the wide space shape Persian, Indic and CJK text and emoji.
        '\u{200c}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}' | '\u{3000}' => base > '\u{5ff}',
        '\u{34f}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}' | '\u{e0000}'.. => false,
        // Within a text, this escapes no printable character.
        _ => format!("a{mark}").escape_debug().count() == 2,
    }
}

/// Exits quietly if the reader has closed the pipe, as `head` does.
fn exit_if_closed(written: io::Result<()>) {
    if written.is_err() {
        std::process::exit(0);
    }
}

#[cfg(test)]
mod tests {
    use super::{escape_hidden, unescape_marks};

    #[test]
    fn foreign_text_stays_on_its_line_and_keeps_its_letters() {
        let hostile = "a\nb\r\x1b[2J\u{9b}\u{202e}\u{2028}";
        assert_eq!(escape_hidden(hostile), r"a\nb\r\u{1b}[2J\u{9b}\u{202e}\u{2028}");
        assert_eq!(escape_hidden("\"Köln\" हिन्दी"), "\"Köln\" हिन्दी");
    }

    #[test]
    fn marks_are_shown_and_hidden_characters_are_not() {
        for name in ["บัตร", "हिन्दी", "Fu\u{308}r", "نامه\u{200c}ها", "❤\u{fe0f}"]
        {
            assert_eq!(unescape_marks(&format!("{name:?}")), format!("\"{name}\""));
        }
        for name in
            ["a\u{200b}", "a\u{200d}", "ก\u{202e}", "\u{308}a", "a\u{34f}", "a\\u{308}", "a\x1b"]
        {
            assert_eq!(unescape_marks(&format!("{name:?}")), format!("{name:?}"));
        }
    }
}
