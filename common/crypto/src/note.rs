//! Signed notes (c2sp.org/signed-note) with Ed25519, and cosignatures (c2sp.org/tlog-cosignature). C2SP calls a
//! cosigner a witness.
//!
//! ```text
//! note         = text ‖ 0A ‖ lines of "— " ‖ name ‖ " " ‖ base64(key id 4 ‖ signature) ‖ 0A
//! verifier key = name ‖ "+" ‖ hex(key id) ‖ "+" ‖ base64(type ‖ public key 32)
//! ```

use std::fmt;
use std::str::FromStr;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use types::hash::sha256;

use crate::secret::Secret32;

/// Types of keys.
const SIGNER: u8 = 1;
const COSIGNER: u8 = 4;

/// Why a note or a key is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum NoteError {
    #[error("this is no verifier key; it has the form NAME+ID+KEY, with an Ed25519 key")]
    Key,
    #[error("it has no valid signature of {0}")]
    Signature(String),
}

/// Signs notes.
pub struct NoteSigner {
    pair: Ed25519KeyPair,
    verifier: Verifier,
}

impl NoteSigner {
    /// The signer with this seed. The name has no blank and no `+`.
    pub fn new(name: &str, seed: &Secret32) -> Self {
        let pair =
            Ed25519KeyPair::from_seed_unchecked(seed.expose()).expect("any 32 bytes are a seed");
        let verifier = Verifier {
            name: name.to_owned(),
            key: [&[SIGNER], pair.public_key().as_ref()].concat(),
        };
        Self { pair, verifier }
    }

    /// Its public key.
    pub fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// Signs a text that ends with a line break.
    pub fn sign(&self, text: &str) -> String {
        let signature = [&self.verifier.id(), self.pair.sign(text.as_bytes()).as_ref()].concat();
        format!("{text}\n— {} {}\n", self.verifier.name, BASE64.encode(signature))
    }
}

/// The public key of a log or a cosigner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verifier {
    name: String,
    /// Type and public key.
    key: Vec<u8>,
}

impl Verifier {
    /// The name of the key.
    pub fn name(&self) -> &str {
        &self.name
    }

    fn id(&self) -> [u8; 4] {
        let hash = sha256([self.name.as_bytes(), b"\n", &self.key]);
        std::array::from_fn(|at| hash[at])
    }

    /// The text of a note that this key has signed. Other signatures are ignored.
    ///
    /// # Errors
    /// [`NoteError::Signature`].
    pub fn open<'a>(&self, note: &'a str) -> Result<&'a str, NoteError> {
        let text = note.rfind("\n\n").map_or("", |end| &note[..=end]);
        let signed = self.signature_of(text, note.get(text.len() + 1..).unwrap_or_default());
        signed.map(|_| text).ok_or_else(|| NoteError::Signature(self.name.clone()))
    }

    /// The first of these lines that is a valid signature of the text by this key.
    pub fn signature_of<'a>(&self, text: &str, lines: &'a str) -> Option<&'a str> {
        lines.split_inclusive('\n').find(|line| self.verify(text, line).is_some())
    }

    fn verify(&self, text: &str, line: &str) -> Option<()> {
        let encoded = line
            .strip_prefix("— ")?
            .strip_prefix(&self.name)?
            .strip_prefix(' ')?
            .strip_suffix('\n')?;
        let bytes = BASE64.decode(encoded).ok()?;
        let (signature, (kind, key)) = (bytes.strip_prefix(&self.id())?, self.key.split_first()?);
        let key = UnparsedPublicKey::new(&ED25519, key);
        if *kind == SIGNER {
            return key.verify(text.as_bytes(), signature).ok();
        }
        let (time, signature) = signature.split_first_chunk()?;
        key.verify(
            format!("cosignature/v1\ntime {}\n{text}", u64::from_be_bytes(*time)).as_bytes(),
            signature,
        )
        .ok()
    }
}

impl fmt::Display for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}+{:08x}+{}",
            self.name,
            u32::from_be_bytes(self.id()),
            BASE64.encode(&self.key)
        )
    }
}

impl FromStr for Verifier {
    type Err = NoteError;

    fn from_str(text: &str) -> Result<Self, NoteError> {
        let mut parts = text.splitn(3, '+');
        let (name, key) = parts.next().zip(parts.nth(1)).ok_or(NoteError::Key)?;
        let verifier =
            Self { name: name.to_owned(), key: BASE64.decode(key).map_err(|_| NoteError::Key)? };
        let is_valid = matches!(verifier.key[..], [SIGNER | COSIGNER, ..] if verifier.key.len() == 33)
            && !name.is_empty()
            && !name.contains(|letter: char| letter.is_whitespace() || letter.is_control())
            && verifier.to_string() == text;
        if is_valid { Ok(verifier) } else { Err(NoteError::Key) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_opens_under_its_key_only_and_no_character_can_be_altered() {
        let [signer, other] =
            [1, 2].map(|byte| NoteSigner::new("log.example", &Secret32::new(&[byte; 32])));
        let verifier: Verifier = signer.verifier().to_string().parse().unwrap();
        let note = signer.sign("first\n\nthird\n");

        assert_eq!(verifier.open(&format!("{note}— cosigner AAAA\n")), Ok("first\n\nthird\n"));
        assert!(other.verifier().open(&note).is_err());
        for (at, letter) in note.char_indices() {
            let other = if letter == 'A' { "B" } else { "A" };
            let altered = [&note[..at], other, &note[at + letter.len_utf8()..]].concat();
            assert!(
                verifier.open(&altered).is_err() && verifier.open(&note[..at]).is_err(),
                "{altered}"
            );
        }
    }

    #[test]
    fn a_verifier_key_with_another_name_or_id_is_refused() {
        let key = NoteSigner::new("log", &Secret32::new(&[1; 32])).verifier().to_string();
        for wrong in ["", "log", "log+1+2", &key.replacen("log", "other", 1), &key[..key.len() - 4]]
        {
            assert_eq!(wrong.parse::<Verifier>(), Err(NoteError::Key), "{wrong}");
        }
    }
}
