//! Assembles the frames of a pull: enforces size limits and the order of the schema, and parses strictly. A watch is
//! a sequence of pulls with `idle` frames between them.

use proto::convert::ConvertError;
use proto::v1::{PullReply, pull_reply::Part};
use sync::verify::Received;
use types::ids::{HeadHash, RecordId};
use types::{Entry, SignedHead, SignedLink, limits};

use crate::error::{ClientError, Result, Usage, Violation};
use crate::local::entry_of;

/// Maximum number of head hashes in one pull, 128 MiB. Only a node that sends no outline can reach it.
const HEADS_MAX: usize = 4 << 20;
/// Factor over the default wallet limits, because clusters can configure higher ones. More data is rejected.
const HEADROOM: usize = 4;
const BYTES_MAX: usize = HEADROOM * limits::WALLET_BYTES as usize;
const RECORDS_MAX: usize = HEADROOM * limits::WALLET_RECORDS as usize;
pub(super) const LINKS_MAX: usize = HEADROOM * limits::WALLET_LINKS as usize;

impl From<ConvertError> for ClientError {
    fn from(error: ConvertError) -> Self {
        match error {
            error if error.is_update() => Usage::Update("a format").into(),
            ConvertError::Missing { .. } => Violation::Malformed("a field is missing").into(),
            ConvertError::Format { error, .. } => Violation::Format(error).into(),
        }
    }
}

/// Assembles frames. Rejects a frame that belongs to an earlier stage than the previous one.
#[derive(Default)]
pub(crate) struct Assembler {
    /// Stage of the last frame.
    stage: u8,
    received: Option<Received>,
    bytes: usize,
}

impl Assembler {
    pub(super) fn into_incomplete(self) -> Option<Received> {
        self.received
    }

    /// Adds a frame. Returns the complete pull with its last frame.
    pub(crate) fn add(&mut self, frame: PullReply) -> Result<Option<Received>> {
        let part = frame.part.ok_or(Violation::Malformed("an empty frame"))?;
        let received = match (&mut self.received, &part) {
            (None, Part::Start(start)) => {
                let head = start.head.as_ref().ok_or(Violation::Malformed("it has no head"))?;
                self.received = Some(Received::new(SignedHead::try_from(head)?, start.full));
                return Ok(None);
            }
            (None, Part::Idle(_)) => return Ok(None),
            (None, _) => return Err(Violation::Malformed("it does not begin with a start").into()),
            (Some(received), _) => received,
        };
        let stage = match part {
            Part::Start(_) | Part::Idle(_) => 0,
            Part::Trail(_) => 1,
            Part::Link(_) => 2,
            Part::HeadHashes(_) => 3,
            Part::Removed(_) | Part::Entries(_) => 4,
            Part::Envelope(_) | Part::End(_) => 5,
        };
        if stage < self.stage.max(1) {
            return Err(Violation::Malformed("its frames are out of order").into());
        }
        self.stage = stage;
        match part {
            // Refused above, because their stage comes first.
            Part::Start(_) | Part::Idle(_) => {}
            Part::Trail(trail) => {
                limit(received.trail.len() + trail.heads.len(), LINKS_MAX, "heads in the trail")?;
                for head in &trail.heads {
                    received.trail.push(SignedHead::try_from(head)?);
                }
            }
            Part::Link(link) => {
                limit(received.links.len(), LINKS_MAX, "links")?;
                received.links.push(SignedLink::try_from(&link)?);
            }
            Part::HeadHashes(bytes) => {
                received.head_hashes.extend(split(&bytes, HeadHash::from_bytes, "head hashes")?);
                limit(received.head_hashes.len(), HEADS_MAX, "heads")?;
            }
            Part::Removed(bytes) => {
                received.removed.extend(split(&bytes, RecordId::from_bytes, "removed ids")?);
                limit(received.removed.len(), RECORDS_MAX, "removed records")?;
            }
            Part::Entries(bytes) => {
                let entries = received.entries.get_or_insert_default();
                entries.extend(split(&bytes, parse_entry, "entries")?);
                limit(entries.len(), RECORDS_MAX, "records")?;
            }
            Part::Envelope(bytes) => {
                self.bytes += bytes.len();
                limit(self.bytes, BYTES_MAX, "bytes")?;
                limit(received.envelopes.len(), RECORDS_MAX, "records")?;
                received.envelopes.push(bytes.into());
            }
            Part::End(end) => {
                received.leader = end.leader;
                return Ok(std::mem::take(self).received);
            }
        }
        Ok(None)
    }
}

pub(super) fn limit(found: usize, limit: usize, what: &'static str) -> Result<(), Violation> {
    if found > limit { Err(Violation::Flood { what, limit }) } else { Ok(()) }
}

/// Splits a frame into items of fixed length.
fn split<'a, T, const N: usize>(
    bytes: &'a [u8],
    parse: impl Fn([u8; N]) -> T + 'a,
    what: &'static str,
) -> Result<impl Iterator<Item = T> + 'a, Violation> {
    match bytes.as_chunks() {
        (items, []) => Ok(items.iter().map(move |item| parse(*item))),
        _ => Err(Violation::Malformed(what)),
    }
}

fn parse_entry(bytes: [u8; Entry::LEN]) -> Entry {
    let (id, row) = bytes.split_first_chunk().expect("56 is more than 16");
    entry_of(RecordId::from_bytes(*id), row.try_into().expect("56 less 16 is 40"))
}

#[cfg(test)]
mod tests;
