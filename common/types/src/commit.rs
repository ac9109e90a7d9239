//! Commits: the changes that a device pushes.
//!
//! [`Commit::check_shape`] checks a commit by itself: lists ascending and disjoint, every part well-formed,
//! sizes within limits. [`mod@crate::accept`] then decides whether the commit may follow the stored state.

use std::fmt;
use std::ops::Deref;

use bytes::Bytes;
use thiserror::Error;

use crate::envelope::{Envelope, EnvelopeHeader, Purpose};
use crate::hash::tagged;
use crate::head::SignedHead;
use crate::ids::{BodyHash, HeadHash, RecordId, RequestId};
use crate::layout::{FormatError, Problem, Writer, strictly_ascending};
use crate::limits::{BETWEEN_MAX, PUSH_LINKS_MAX, PUSH_MAX, PUSH_RECORDS_MAX};
use crate::link::SignedLink;
use crate::root::Entry;
use crate::signature::MemberSignature;

/// Changes to a wallet, with the resulting head. `Debug` prints the head hash and counts only.
#[derive(Clone, PartialEq, Eq)]
pub struct Commit {
    /// Head after the change.
    pub head: SignedHead,
    /// Hashes of the heads between the stored head and this one, oldest first. Empty except in a healing
    /// commit.
    pub between: Vec<HeadHash>,
    /// New links, ascending by number.
    pub links: Vec<SignedLink>,
    /// New or changed records: envelopes of purpose 1 as received, ascending by id.
    pub envelopes: Vec<Bytes>,
    /// Ids of removed records, ascending.
    pub removed: Vec<RecordId>,
}

/// Metadata of an encrypted record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// Envelope header, of purpose 1.
    pub header: EnvelopeHeader,
    /// Hash of the envelope.
    pub body_hash: BodyHash,
    /// Size of the envelope in bytes.
    pub size: usize,
}

impl RecordHeader {
    /// Parses an envelope that must contain a record.
    ///
    /// # Errors
    /// If the envelope is malformed or has another purpose.
    pub fn parse(envelope: &[u8]) -> Result<Self, FormatError> {
        let header = Envelope::parse(envelope)?.header;
        if header.purpose != Purpose::Record {
            let problem = Problem::Value { field: "purpose", allowed: "1 (a record)" };
            return Err(FormatError::new("envelope", 7, problem));
        }
        let body_hash = BodyHash::from_bytes(tagged("holdfast/1 body", &[envelope]));
        Ok(Self { header, body_hash, size: envelope.len() })
    }

    /// The record's [`Entry`].
    pub const fn entry(&self) -> Entry {
        Entry { id: self.header.id, version: self.header.version, body_hash: self.body_hash }
    }
}

/// Reason why a commit is malformed, independent of the stored state.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CommitError {
    #[error("record {at} of the commit is malformed")]
    Record {
        /// Index in the list, from 0.
        at: usize,
        #[source]
        error: FormatError,
    },
    #[error("the {list} of a commit must be strictly ascending, without repetition")]
    Unsorted { list: &'static str },
    #[error("record {id} is both written and removed")]
    Both { id: RecordId },
    #[error("a commit may have at most {limit} {what}; push in smaller parts")]
    TooLarge { what: &'static str, limit: usize },
}

impl CommitError {
    /// Whether a newer version of Holdfast could read the commit.
    pub const fn is_update(&self) -> bool {
        matches!(self, Self::Record { error, .. } if error.is_update())
    }
}

impl Commit {
    /// Request id, the same for every attempt: the hash of the head.
    pub fn request_id(&self) -> RequestId {
        self.head.hash().into()
    }

    /// Whether the commit restores heads that the server lost.
    pub fn is_healing(&self) -> bool {
        !self.between.is_empty()
    }

    /// Checks the commit without any stored state, and parses its records.
    ///
    /// # Errors
    /// The first rule that the commit breaks.
    pub fn check_shape(&self) -> Result<Vec<RecordHeader>, CommitError> {
        self.check_size()?;
        let read = |(at, envelope): (usize, &Bytes)| {
            RecordHeader::parse(envelope).map_err(|error| CommitError::Record { at, error })
        };
        let records: Vec<_> =
            self.envelopes.iter().enumerate().map(read).collect::<Result<_, _>>()?;
        ascending("links", self.links.iter().map(|link| link.link().n))?;
        ascending("records", records.iter().map(|record| record.header.id))?;
        ascending("removed records", &self.removed)?;
        let is_removed =
            |record: &&RecordHeader| self.removed.binary_search(&record.header.id).is_ok();
        match records.iter().find(is_removed) {
            Some(both) => Err(CommitError::Both { id: both.header.id }),
            None => Ok(records),
        }
    }

    /// A healing commit restores lost data. The wallet's quota bounds its size, and the server checks that.
    fn check_size(&self) -> Result<(), CommitError> {
        let links = self
            .links
            .iter()
            .map(|link| link.bytes().len() + link.signatures().len() * MemberSignature::LEN);
        let bytes = links.sum::<usize>() + self.envelopes.iter().map(Bytes::len).sum::<usize>();
        let push = |limit| if self.is_healing() { usize::MAX } else { limit };
        for (what, found, limit) in [
            ("heads between", self.between.len(), BETWEEN_MAX),
            ("links", self.links.len(), push(PUSH_LINKS_MAX)),
            ("records", self.envelopes.len() + self.removed.len(), push(PUSH_RECORDS_MAX)),
            ("bytes", bytes, push(PUSH_MAX)),
        ] {
            if found > limit {
                return Err(CommitError::TooLarge { what, limit });
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Commit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Commit")
            .field("head", &self.head.hash())
            .field("seq", &self.head.head().seq)
            .field("between", &self.between.len())
            .field("links", &self.links.len())
            .field("envelopes", &self.envelopes.len())
            .field("removed", &self.removed.len())
            .finish()
    }
}

/// Commit that passed [`Commit::check_shape`]. Each record is parsed and hashed once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedCommit {
    commit: Commit,
    records: Vec<RecordHeader>,
}

impl CheckedCommit {
    /// Checks a commit without any stored state.
    ///
    /// # Errors
    /// As [`Commit::check_shape`].
    pub fn new(commit: Commit) -> Result<Self, CommitError> {
        Ok(Self { records: commit.check_shape()?, commit })
    }

    /// Headers of the records, in the order of the envelopes.
    pub fn records(&self) -> &[RecordHeader] {
        &self.records
    }

    /// Hash of the contents without signatures, which differ each time an object is signed. It tells a retry
    /// from other content under the same request id.
    pub fn content_hash(&self) -> [u8; 32] {
        fn list(writer: Writer, items: impl ExactSizeIterator<Item = impl AsRef<[u8]>>) -> Writer {
            let writer = writer.u64(items.len() as u64);
            items.fold(writer, |writer, item| writer.bytes(item))
        }
        let writer = list(Writer::default().bytes(self.head.hash()), self.between.iter());
        let writer = list(writer, self.links.iter().map(SignedLink::hash));
        let writer = list(writer, self.records.iter().map(|record| record.body_hash));
        let writer = list(writer, self.removed.iter());
        tagged("holdfast/1 commit", &[&writer.finish()])
    }
}

impl Deref for CheckedCommit {
    type Target = Commit;

    fn deref(&self) -> &Commit {
        &self.commit
    }
}

fn ascending<T: Ord>(
    list: &'static str,
    keys: impl IntoIterator<Item = T>,
) -> Result<(), CommitError> {
    strictly_ascending("commit", list, keys).map_err(|_| CommitError::Unsorted { list })
}

#[cfg(test)]
mod tests;
