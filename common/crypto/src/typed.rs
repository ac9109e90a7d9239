//! The forms in which people type and save secrets and names.
//!
//! Keyboards differ in how they compose letters (NFC, NFD). Editors add byte-order marks, write UTF-16 and replace
//! dashes. Users save a code together with the line that showed it.

use types::Secret;
use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

const BOM: char = '\u{feff}';

/// Decodes UTF-8 or UTF-16, and removes the byte-order mark. `None` for other encodings and for binary data.
pub fn decode(bytes: &[u8]) -> Option<Zeroizing<String>> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        // A caller that has removed a line end may have left half of it.
        let (units, [] | [0]) = bytes.as_chunks() else { return None };
        let mut text = Zeroizing::new(String::with_capacity(3 * units.len()));
        for letter in char::decode_utf16(units.iter().copied().map(unit)) {
            text.push(letter.ok()?);
        }
        Some(text)
    };
    let zeros = |from| bytes.iter().skip(from).step_by(2).filter(|byte| **byte == 0).count();
    let text = match bytes {
        [0xff, 0xfe, ..] => utf16(u16::from_le_bytes)?,
        [0xfe, 0xff, ..] => utf16(u16::from_be_bytes)?,
        _ if !bytes.contains(&0) => Zeroizing::new(str::from_utf8(bytes).ok()?.to_owned()),
        // Without a mark, the zeros of ASCII letters and spaces tell the byte order.
        _ if 4 * zeros(1) > bytes.len() / 4 && zeros(1) > zeros(0) => utf16(u16::from_le_bytes)?,
        _ if 4 * zeros(0) > bytes.len() / 4 => utf16(u16::from_be_bytes)?,
        _ => return None,
    };
    (!text.contains('\0')).then(|| Zeroizing::new(text.trim_start_matches(BOM).to_owned()))
}

/// The text in NFC, which is equal for all its spellings.
pub fn composed(text: &str) -> String {
    text.nfc().collect()
}

/// The text as given, in NFC and in NFD, without repetitions.
pub fn spellings(text: &str) -> Vec<Zeroizing<String>> {
    let mut all = vec![Zeroizing::new(text.to_owned())];
    if !text.is_ascii() {
        for spelling in [composed(text), text.nfd().collect()].map(Zeroizing::new) {
            if !all.contains(&spelling) {
                all.push(spelling);
            }
        }
    }
    all
}

/// The bytes with which a file may have been encrypted if its owner enters `given`, beginning with `given` itself.
///
/// A file is encrypted with its passphrase byte for byte, so a byte-order mark of the passphrase can be part of it.
pub fn passphrase_forms(given: &Secret) -> Vec<Secret> {
    let mut forms = vec![Secret::new(given.expose().to_vec())];
    let Some(text) = decode(given.expose()) else { return forms };
    let spellings = spellings(text.trim_end_matches(['\r', '\n']));
    for mark in [&b""[..], BOM.to_string().as_bytes()] {
        for spelling in &spellings {
            let form = Secret::new([mark, spelling.as_bytes()].concat());
            if forms.iter().all(|known| known.expose() != form.expose()) {
                forms.push(form);
            }
        }
    }
    forms
}

/// The value after a label in the output of a command: `label: value` or `"label":"value"`. `label` is in lower case.
pub fn labelled<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    let plain = Zeroizing::new(Zeroizing::new(text.to_ascii_lowercase()).replace('_', " "));
    plain.match_indices(label).find_map(|(at, _)| {
        let value = text[at + label.len()..].trim_start_matches('"').strip_prefix(':')?;
        value.trim_start().trim_start_matches('"').split(['\r', '\n', '"']).next()
    })
}

/// White space, byte-order marks and other invisible characters.
pub fn is_blank(letter: char) -> bool {
    letter.is_whitespace()
        || matches!(letter, BOM | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{ad}')
}

/// The hyphen, and the characters by which word processors replace it.
pub fn is_dash(letter: char) -> bool {
    matches!(letter, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{ff0d}')
}

/// Quotation marks.
pub fn is_quote(letter: char) -> bool {
    "\"'`“”„‘’«»".contains(letter)
}

#[cfg(test)]
mod tests;
