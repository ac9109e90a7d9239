//! The ways to read a recovery passphrase that a user has entered.
//!
//! Six words of the generator's list count as generated words: case, separators and the printed label do not matter.
//! An own passphrase may consist of such words too, and have been set with its capitals or dashes. One attempt tests
//! one text, so the text as entered is a second reading. Quotation marks around the words make them the first.

use crypto::typed;
use zeroize::Zeroizing;

use super::normalize;

/// The distinct readings, the most likely first. None for an empty text.
pub(super) fn readings(entered: &str) -> Vec<Zeroizing<String>> {
    let decoded = typed::decode(entered.as_bytes());
    let text = decoded.as_ref().map_or(entered, |text| text.as_str());
    let value = normalize(typed::labelled(text, "passphrase").unwrap_or(text));
    let unquoted = value.trim_matches(typed::is_quote);
    let likely = match generated_words(unquoted) {
        Some(_) if unquoted.len() < value.len() => normalize(unquoted),
        Some(words) => words,
        None => normalize(text),
    };
    let mut readings = vec![likely, normalize(entered)];
    readings.dedup();
    readings.retain(|reading| !reading.is_empty());
    readings
}

/// The text as [`super::propose_passphrase`] writes it, if it has six words of its list.
fn generated_words(text: &str) -> Option<Zeroizing<String>> {
    let text = Zeroizing::new(text.to_lowercase());
    let separates = |c| typed::is_blank(c) || typed::is_dash(c) || "_.,;".contains(c);
    let words: Vec<_> = text.split(separates).filter(|word| !word.is_empty()).collect();
    let is_listed = |word: &&str| bip39::Language::English.find_word(word).is_some();
    (words.len() == 6 && words.iter().all(is_listed)).then(|| Zeroizing::new(words.join(" ")))
}

#[cfg(test)]
mod tests {
    const WORDS: &str = "orbit velvet canyon pepper ladder mimic";

    fn readings(entered: &str) -> Vec<String> {
        super::readings(entered).iter().map(|reading| reading.to_string()).collect()
    }

    #[test]
    fn generated_words_come_first_and_the_entered_text_stays_a_reading() {
        let printed = format!("passphrase: {WORDS} handle: ABCD");
        for entered in ["Orbit velvet canyon pepper ladder mimic.", &WORDS.replace(' ', "–")] {
            assert_eq!(readings(entered), [WORDS, entered]);
        }
        assert_eq!(readings(&printed.replace(" handle", "\r\nhandle")), [WORDS, &printed]);
        assert_eq!(readings(&format!("“{}”", WORDS.to_uppercase()))[0], WORDS.to_uppercase());
        for own in [WORDS, "Orbit-velvet canyon", "My passphrase: kq7#Vx2m!Rz9"] {
            assert_eq!(readings(own), [own]);
        }
        assert!(readings(" \n").is_empty());
    }
}
