//! The header `prefer` (RFC 7240) of a pull: the parts that the client does not need, and whether it will commit next.
//!
//! A node may ignore it, so a client accepts a complete pull too.

use std::fmt;

use crate::ids::{HeadHash, RecordId};
use crate::outline::Outline;

/// Maximum size of all records in a brief pull, in bytes.
pub const BRIEF_BYTES: u64 = 256 << 10;

/// The preferences of a pull. The default asks for everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Prefer {
    /// Number of the latest heads whose hashes the client needs. An [`Outline`] may replace the others.
    pub recent_heads: Option<u64>,
    /// An earlier head whose hash the client needs too; 0 for none. Only for a pull of the whole wallet.
    pub wanted_head: u64,
    /// Asks for no records at all if they exceed [`BRIEF_BYTES`]. A listing of links may begin with the head's last one.
    pub is_brief: bool,
    /// The point at which an earlier response to the same request broke off.
    pub resume: Option<Resume>,
    /// Set if the client commits after this pull. It then waits so long for the commits of earlier such pulls.
    pub commit_wait_ms: Option<u64>,
}

/// The point at which a pull broke off. Envelopes arrive in the order of their ids, so the client has all before it.
///
/// If such a record has not changed since, the node sends a continuation in place of its envelope:
/// `00 ‖ id 16 ‖ the bytes that the client lacks`. No envelope begins with a zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resume {
    /// Sequence number of the head of the broken pull.
    pub seq: u64,
    /// Hash of that head.
    pub head: HeadHash,
    /// The last record that has begun to arrive.
    pub record: RecordId,
    /// The bytes of its envelope that have arrived.
    pub bytes: usize,
}

impl Resume {
    /// Encodes a continuation.
    pub fn continuation(record: &RecordId, rest: &[u8]) -> Vec<u8> {
        [&[0][..], record.as_bytes(), rest].concat()
    }

    /// Splits a continuation into record and rest. Returns `None` for an envelope.
    pub fn split_continuation(frame: &[u8]) -> Option<(RecordId, &[u8])> {
        let (id, rest) = frame.strip_prefix(&[0])?.split_first_chunk()?;
        Some((RecordId::from_bytes(*id), rest))
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, '.');
        Some(Self {
            seq: parts.next()?.parse().ok()?,
            head: parts.next()?.parse().ok()?,
            record: parts.next()?.parse().ok()?,
            bytes: parts.next()?.parse().ok()?,
        })
    }
}

impl Prefer {
    /// Name of the header.
    pub const HEADER: &str = "prefer";

    /// Asks for the hashes of so many heads.
    pub const fn recent(heads: u64) -> Self {
        Self {
            recent_heads: Some(heads),
            wanted_head: 0,
            is_brief: false,
            resume: None,
            commit_wait_ms: None,
        }
    }

    /// Sets [`Prefer::wanted_head`].
    #[must_use]
    pub const fn with_head(self, seq: u64) -> Self {
        Self { wanted_head: seq, ..self }
    }

    /// Sets [`Prefer::is_brief`].
    #[must_use]
    pub const fn brief(self) -> Self {
        Self { is_brief: true, ..self }
    }

    /// Parses the header's value. Ignores unknown and invalid preferences.
    pub fn parse(header: &str) -> Self {
        let mut prefer = Self::default();
        for preference in header.split(',').map(str::trim) {
            match preference.split_once('=') {
                Some(("recent-heads", count)) => prefer.recent_heads = count.parse().ok(),
                Some(("wanted-head", seq)) => prefer.wanted_head = seq.parse().unwrap_or(0),
                Some(("commit-wait", wait_ms)) => prefer.commit_wait_ms = wait_ms.parse().ok(),
                Some(("resume", point)) => prefer.resume = Resume::parse(point),
                _ => prefer.is_brief |= preference == "brief",
            }
        }
        prefer
    }

    /// The outline for a client at head `held`, if the wallet is at head `present`. `None` if all hashes are sent.
    pub fn outline(&self, held: u64, present: u64) -> Option<Outline> {
        // The current head names the one before it, so the client compares both hashes.
        let until = present.checked_sub(self.recent_heads?.max(2))?;
        let shown = match held {
            0 if (1..until).contains(&self.wanted_head) => self.wanted_head,
            0 => until,
            _ => held.checked_add(1)?,
        };
        Outline::new(held, shown, until, present)
    }
}

/// The header's value.
impl fmt::Display for Prefer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let preferences = [
            self.recent_heads.map(|count| format!("recent-heads={count}")),
            (self.wanted_head != 0).then(|| format!("wanted-head={}", self.wanted_head)),
            self.commit_wait_ms.map(|wait_ms| format!("commit-wait={wait_ms}")),
            self.is_brief.then(|| "brief".to_owned()),
            self.resume
                .map(|it| format!("resume={}.{}.{}.{}", it.seq, it.head, it.record, it.bytes)),
        ];
        f.write_str(&preferences.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_layouts_of_a_resumed_pull_are_frozen(seq: u64, bytes: usize, rest: Vec<u8>) {
            let (head, record) = (HeadHash::from_bytes([1; 32]), RecordId::from_bytes([2; 16]));
            let resume = Some(Resume { seq, head, record, bytes });
            let prefer = Prefer { resume, ..Prefer::default() };
            let header = format!("resume={seq}.{}.{}.{bytes}", "01".repeat(32), "02".repeat(16));
            prop_assert_eq!(Prefer::parse(&header), prefer);
            prop_assert_eq!(prefer.to_string(), header);

            let frame = [&[0][..], &[2; 16], &rest].concat();
            prop_assert_eq!(Resume::split_continuation(&frame), Some((record, &rest[..])));
            prop_assert_eq!(Resume::continuation(&record, &rest), frame);
        }
    }
}
