//! Compares the heads of two devices by a code. A cluster that shows them different histories cannot hide that.

use types::{FollowRefused, HeadHash, SignedHead};

use crate::error::{Result, Usage, Violation};
use crate::wallet::records::Records;

/// Bytes of the head hash in a code.
const HASH_BYTES: usize = 10;
const TOO_OLD: Usage = Usage::Invalid(
    "the code is older than the history on this device: pull on both devices, and compare a new code",
);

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

/// A parsed comparison code.
#[derive(Clone, Copy)]
pub(crate) struct HeadCode {
    pub(crate) seq: u64,
    hash: [u8; HASH_BYTES],
}

impl HeadCode {
    pub(crate) fn parse(text: &str) -> Result<Self, Usage> {
        parse(text).ok_or(Usage::Code("compare it with the screen of the other device"))
    }

    pub(crate) fn of(head: &SignedHead) -> Self {
        let hash = *head.hash().as_bytes().first_chunk().expect("10 is less than 32");
        Self { seq: head.head().seq, hash }
    }

    /// Fails with a fork unless the code names this head.
    pub(crate) fn check(&self, head: HeadHash) -> Result<(), Violation> {
        if head.as_bytes().starts_with(&self.hash) {
            Ok(())
        } else {
            Err(FollowRefused::Fork.into())
        }
    }
}

/// A code for the head of this device: its number, the beginning of its hash, and check digits.
pub(crate) fn comparison_code(records: &Records) -> Result<String> {
    let head = &records.known()?.head;
    Ok(code(head.head().seq, &head.hash().as_bytes()[..HASH_BYTES]))
}

/// Compares the code of another device with this one's history.
pub(crate) fn compare(records: &Records, other: &str) -> Result<Comparison> {
    let other = HeadCode::parse(other)?;
    let own_seq = records.known()?.head.head().seq;
    let Some(more) = own_seq.checked_sub(other.seq) else {
        return Ok(Comparison::Behind(other.seq - own_seq));
    };

    let own_head = records.local.find_head(other.seq)?.ok_or(TOO_OLD)?;
    Ok(match more {
        _ if other.check(own_head).is_err() => Comparison::Forked,
        0 => Comparison::Same,
        more => Comparison::Ahead(more),
    })
}

fn code(seq: u64, hash: &[u8]) -> String {
    let check = types::tagged("holdfast/1 compare", &[&seq.to_be_bytes(), hash]);
    format!("{seq}-{}", grouped(&[hash, &check[..2]].concat()))
}

fn parse(text: &str) -> Option<HeadCode> {
    let text = text.to_lowercase().split_whitespace().collect::<Vec<_>>().join("-");
    let (seq, hash) = text.split_once('-')?;
    let (seq, hash) =
        (seq.parse().ok()?, *hex::decode(hash.replace('-', "")).ok()?.first_chunk::<HASH_BYTES>()?);
    (seq > 0 && code(seq, &hash) == text).then_some(HeadCode { seq, hash })
}

/// Hex in groups of four digits.
pub(crate) fn grouped(bytes: &[u8]) -> String {
    bytes.chunks(2).map(hex::encode).collect::<Vec<_>>().join("-")
}
