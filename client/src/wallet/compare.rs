//! Compares the heads of two devices by a code. A cluster that shows them different histories cannot hide that.

use types::HeadHash;

use super::Wallet;
use crate::error::{Result, Usage};

/// Bytes of the head hash in a code.
const HASH_BYTES: usize = 10;

/// How this device's state relates to that of another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// Both have the same head.
    Same,
    /// This device has the other one's history, and so many changes more.
    Ahead(u64),
    /// The other device has so many changes more. If a pull does not bring them, the cluster lacks or withholds them.
    Behind(u64),
    /// They have different histories, or different wallets.
    Forked,
}

impl Wallet {
    /// A code for the head of this device: its number, the beginning of its hash, and check digits.
    pub fn comparison_code(&self) -> Result<String> {
        let head = &self.known()?.head;
        Ok(code(head.head().seq, &head.hash().as_bytes()[..HASH_BYTES]))
    }

    /// Compares the code of another device with this one's history. Works offline.
    pub fn compare(&self, other: &str) -> Result<Comparison> {
        let (seq, hash) =
            parse(other).ok_or(Usage::Code("compare it with the screen of the other device"))?;
        let matches = |own: HeadHash| own.as_bytes().starts_with(&hash);
        let own = self.known()?.head.head().seq;
        Ok(match own.checked_sub(seq) {
            None => Comparison::Behind(seq - own),
            Some(_) if !matches(self.local.head_hash(seq)?) => Comparison::Forked,
            Some(0) => Comparison::Same,
            Some(more) => Comparison::Ahead(more),
        })
    }
}

fn code(seq: u64, hash: &[u8]) -> String {
    let check = types::tagged("holdfast/1 compare", &[&seq.to_be_bytes(), hash]);
    format!("{seq}-{}", grouped(&[hash, &check[..2]].concat()))
}

fn parse(text: &str) -> Option<(u64, Vec<u8>)> {
    let text = text.to_lowercase().split_whitespace().collect::<Vec<_>>().join("-");
    let (seq, hash) = text.split_once('-')?;
    let (seq, hash) =
        (seq.parse().ok()?, hex::decode(hash.replace('-', "")).ok()?.get(..HASH_BYTES)?.to_vec());
    (seq > 0 && code(seq, &hash) == text).then_some((seq, hash))
}

/// Hex in groups of four digits.
pub(super) fn grouped(bytes: &[u8]) -> String {
    bytes.chunks(2).map(hex::encode).collect::<Vec<_>>().join("-")
}
