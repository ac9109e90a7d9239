//! Makes the texts of other parties safe for a terminal, and keeps every script readable.

/// Escapes the characters with which another party's text could begin a line, control the terminal, or hide text.
pub(crate) fn escape_hidden(text: &str) -> String {
    let escape = |letter: char| match letter {
        '"' | '\'' | '\\' => letter.to_string(),
        _ => letter.escape_debug().to_string(),
    };
    unescape_marks(&text.chars().map(escape).collect::<String>())
}

/// Escapes the control characters that a terminal would obey, and keeps lines and columns.
pub(crate) fn escape_controls(text: &str) -> String {
    let escape = |letter: char| match letter.is_control() && !matches!(letter, '\n' | '\t') {
        true => letter.escape_debug().to_string(),
        false => letter.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Quotes a word for a command that the user copies into a shell.
pub(crate) fn shell_word(word: &str) -> String {
    match word.chars().all(|letter| letter.is_alphanumeric() || "/._-:,".contains(letter)) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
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
