//! Pulls: the changes of a wallet since a head, or its links.
//!
//! A pull pins the state at its start. It reads and decrypts that state part by part, so neither a large wallet nor a
//! slow client needs more memory than one part.
//!
//! Most pulls find no change. They read only the wallet's row, and need neither the data key nor its seal. A pull of the
//! last few commits also reads their bodies.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use crypto::Session;
use proto::v1::pull_reply::Part;
use proto::v1::{HeadTrail, LinksRequest, PullEnd, PullRequest, PullStart};
use store::Reader;
use store::formats::is_large;
use store::read::Changes;
use store::rows::{LinkRow, WalletRow};
use types::prefer::{Prefer, Resume};
use types::{Entry, HeadHash, MemberId, RecordId, Rejection, SignedHead, WalletId};

use super::Wallets;
use super::push::LIGHT_RECORDS;
use crate::admission::reserve::is_senior;
use crate::context::members::check_access;
use crate::error::{Result, ServiceError};
use crate::keys::cipher::WalletCipher;

mod shorten;

/// Largest age of the state behind a read that asks for at least a known head.
pub(super) const RECENT: Duration = Duration::from_secs(1);
/// Approximate size of a batch of parts, in bytes. A part is no larger, unless it is a single object.
const BATCH_BYTES: usize = 256 << 10;
/// With at most this many rows left to read, a batch is prepared without the blocking pool.
const LIGHT_ROWS: u64 = 16;

/// The state that the client of a pull holds.
#[derive(Clone, Copy)]
pub(super) struct Held {
    pub(super) wallet: WalletId,
    /// Sequence number of its head; 0 without one.
    pub(super) seq: u64,
    /// Hash of its head; zero without one.
    pub(super) head: HeadHash,
    pub(super) links: u32,
}

/// A pull in progress: its pinned state, and the steps that are left.
pub struct Pull {
    reader: Reader,
    /// `None` if the pull shows only the head.
    cipher: Option<WalletCipher>,
    /// The state of the client once it has this pull.
    pub(super) shown: Held,
    steps: VecDeque<Step>,
    /// Set if the client has a part of an earlier pull of this history.
    resume: Option<Resume>,
    /// Whether the next batch is a record above 256 KiB, which needs more memory.
    pub is_at_large_record: bool,
    /// Whether it is brief, or a listing of links. The owner's remedies need only those.
    pub is_remedy: bool,
}

/// Remaining work, in order.
enum Step {
    Ready(Part),
    Links {
        next: u32,
        end: u32,
    },
    /// Links that only the journal of a lost cluster has, with their numbers.
    JournalLinks(VecDeque<(u32, LinkRow)>),
    HeadHashes {
        next: u64,
        last: u64,
    },
    Envelopes(VecDeque<(RecordId, u64)>),
}

impl Held {
    pub(super) fn parse(request: &PullRequest) -> Result<Self> {
        let head = match (request.seq, request.head.is_empty()) {
            (0, true) => HeadHash::ZERO,
            (0, false) | (_, true) => {
                return Err(ServiceError::malformed(
                    "send seq and head of the held state together, or neither",
                ));
            }
            _ => HeadHash::parse(&request.head)?,
        };
        let wallet = WalletId::parse(&request.wallet)?;
        Ok(Self { wallet, seq: request.seq, head, links: request.links })
    }

    fn is_reached(&self, reader: &Reader) -> Result<bool> {
        Ok(reader.wallet(self.wallet)?.is_some_and(|row| row.head.head().seq >= self.seq))
    }
}

impl Wallets {
    /// Starts a pull for the member of a session.
    ///
    /// Fails with [`ServiceError::Unavailable`] if this node cannot confirm that its state is fresh enough.
    pub async fn pull(&self, session: &Session, request: &PullRequest) -> Result<Pull> {
        let held = Held::parse(request)?;
        let group = self.cx.readable_group(session, &held.wallet)?;
        if !request.at_least {
            return self.begin(self.cx.read(group).await?, held, session.member).await;
        }
        let recent = self.cx.read_recent(group, RECENT).await?;
        // A client that comes from a faster replica must not be shown less.
        let is_reached = self.cx.read_rows(|| held.is_reached(&recent)).await?;
        let reader = if is_reached { recent } else { self.cx.read(group).await? };
        let pull = self.begin(reader, held, session.member).await?;
        if pull.shown.seq < held.seq {
            return Err(ServiceError::Unavailable(
                "no majority holds the head that the request names",
            ));
        }
        Ok(pull)
    }

    /// Starts to list the links from number `from` on, in a linearizable state. After a restore, the list continues
    /// beyond the head with the journal's links, which the next commit must contain.
    pub async fn links(
        &self,
        session: &Session,
        request: &LinksRequest,
        prefer: Prefer,
    ) -> Result<Pull> {
        let wallet = WalletId::parse(&request.wallet)?;
        let reader = self.cx.read(self.cx.readable_group(session, &wallet)?).await?;
        let cipher = self.keys.cipher_for(&reader, wallet, session.member).await?;
        let covered = reader.wallet(wallet)?.map_or(0, |row| row.head.head().links);
        let journal = reader.min_membership(wallet)?.map_or_else(Vec::new, |min| min.links);
        let journal = (covered..).zip(journal).filter(|(n, _)| *n >= request.from).collect();
        let next = request.from.max(if prefer.is_brief { covered.saturating_sub(1) } else { 0 });
        let steps = [Step::Links { next, end: covered }, Step::JournalLinks(journal)];
        let shown = Held { wallet, seq: 0, head: HeadHash::ZERO, links: covered };
        Ok(Pull {
            reader,
            cipher: Some(cipher),
            shown,
            steps: steps.into(),
            resume: None,
            is_at_large_record: false,
            is_remedy: true,
        })
    }

    /// Starts a pull of the state in `reader`.
    pub(super) async fn begin(&self, reader: Reader, held: Held, member: MemberId) -> Result<Pull> {
        let wallet = held.wallet;
        let read = || {
            check_access(&reader, wallet, member)?;
            Ok(reader.wallet(wallet)?.ok_or(Rejection::NotFound)?)
        };
        let WalletRow { head, records, trail, .. } = self.cx.read_rows(read).await?;
        let shown =
            Held { wallet, seq: head.head().seq, head: head.hash(), links: head.head().links };
        let mut pull = Pull {
            reader,
            cipher: None,
            shown,
            steps: VecDeque::new(),
            resume: None,
            is_at_large_record: false,
            is_remedy: false,
        };
        let end = PullEnd { leader: self.leader_hint(&wallet) };
        let unchanged = shown.head == held.head && shown.links == held.links;
        // A client that holds a newer head than this state gets the older head, and decides for itself.
        if unchanged || shown.seq < held.seq {
            pull.add(Part::Start(PullStart { head: Some((&head).into()), unchanged, full: false }));
            pull.add(Part::End(end));
            return Ok(pull);
        }
        pull.cipher = Some(self.keys.cipher_of(&pull.reader, wallet).await?);
        let begin = move || {
            pull.plan_changes(held, &head, !trail.is_empty())?;
            pull.add(Part::End(end));
            Ok(pull)
        };
        if records <= LIGHT_RECORDS {
            self.cx.read_rows(begin).await
        } else {
            self.cx.run_blocking(begin).await
        }
    }

    /// Whether the member of a session may use the reserve of pulls.
    pub async fn is_senior(&self, session: &Session) -> bool {
        let members = self.cx.members_of(session.wallet).await.ok().flatten();
        members.is_some_and(|members| is_senior(&members, session.member))
    }

    /// The public endpoint of the leader of a wallet's group; empty if that is this node or is not known.
    fn leader_hint(&self, wallet: &WalletId) -> String {
        let leader = self.cx.node.group_of(wallet).and_then(|group| self.cx.node.leader(group));
        let other = leader.filter(|leader| Some(leader.id) != self.cx.own_id());
        other.map_or_else(String::new, |leader| leader.endpoint)
    }

    /// The next parts of a pull, and the pull itself unless it is complete.
    pub async fn more(&self, mut pull: Pull) -> Result<(Vec<Part>, Option<Pull>)> {
        let is_light = pull.rows_left() <= LIGHT_ROWS && !pull.is_at_large_record;
        let more = move || {
            let parts = pull.next_parts()?;
            Ok((parts, (!pull.steps.is_empty()).then_some(pull)))
        };
        let more = match is_light {
            true => self.cx.read_rows(more).await,
            false => self.cx.read_many_rows(more).await,
        };
        if matches!(more, Err(ServiceError::Broken)) {
            self.cx.metrics.unopened.inc();
        }
        more
    }
}

impl Pull {
    fn plan_changes(&mut self, held: Held, head: &SignedHead, has_trail: bool) -> Result<()> {
        let Held { wallet, seq: held_seq, links, .. } = held;
        let present = self.shown;
        let changes = self.reader.changes_since(wallet, held_seq)?;
        let full = matches!(changes, Changes::All(_));
        self.add(Part::Start(PullStart { head: Some(head.into()), unchanged: false, full }));
        // The trail goes back to a head that a device signed, or to the client's own head.
        let trail = if has_trail { self.reader.trail(wallet)? } else { Vec::new() };
        let trail: Vec<_> =
            trail.into_iter().take_while(|head| head.head().seq >= held_seq).collect();
        for heads in trail.chunks(BATCH_BYTES / SignedHead::LEN) {
            self.add(Part::Trail(HeadTrail { heads: heads.iter().map(Into::into).collect() }));
        }
        self.steps.push_back(Step::Links { next: links, end: present.links });
        let next = held_seq.saturating_add(1);
        self.steps.push_back(Step::HeadHashes { next, last: present.seq });
        let mut changed = VecDeque::new();
        match changes {
            Changes::Since { changed: entries, removed } => {
                // A client without a head has nothing to remove.
                let removed = if held_seq == 0 { Vec::new() } else { removed };
                for ids in removed.chunks(BATCH_BYTES / RecordId::LEN) {
                    self.add(Part::Removed(concat(ids.iter().map(RecordId::as_bytes))));
                }
                changed.extend(entries.into_iter().map(|entry| (entry.id, entry.version)));
            }
            Changes::All(entries) => {
                let entries = Vec::from(entries);
                for run in entries.chunks(BATCH_BYTES / Entry::LEN) {
                    self.add(Part::Entries(concat(run.iter().map(Entry::encode))));
                }
                for entry in entries {
                    if self.reader.entry(wallet, entry.id)?.is_some_and(|row| row.seq > held_seq) {
                        changed.push_back((entry.id, entry.version));
                    }
                }
            }
        }
        self.steps.push_back(Step::Envelopes(changed));
        Ok(())
    }

    fn add(&mut self, part: Part) {
        self.steps.push_back(Step::Ready(part));
    }

    fn cipher(&self) -> Result<&WalletCipher> {
        self.cipher.as_ref().ok_or_else(|| missing("the data key"))
    }

    /// Number of rows that the remaining steps read.
    fn rows_left(&self) -> u64 {
        let rows = |step: &Step| match step {
            Step::Ready(_) => 0,
            Step::Links { next, end } => end.saturating_sub(*next).into(),
            Step::JournalLinks(rows) => rows.len() as u64,
            Step::HeadHashes { next, last } => last.saturating_add(1).saturating_sub(*next),
            Step::Envelopes(changed) => changed.len() as u64,
        };
        self.steps.iter().map(rows).sum()
    }

    /// About [`BATCH_BYTES`] of parts; more only for a single larger object.
    fn next_parts(&mut self) -> Result<Vec<Part>> {
        let mut parts = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(step) = self.steps.pop_front()
        {
            if let Some(part) = self.do_step(step)? {
                bytes += part.encoded_len();
                parts.push(part);
            } else if self.is_at_large_record {
                break;
            }
        }
        Ok(parts)
    }

    /// The point at which the earlier pull broke off, if it had reached the present version of this record.
    fn resume_of(&self, id: RecordId) -> Result<Option<Resume>> {
        let Some(resume) = self.resume.filter(|resume| id <= resume.record) else {
            return Ok(None);
        };
        let row = self.reader.entry(self.shown.wallet, id)?;
        Ok(row.is_some_and(|row| row.seq <= resume.seq).then_some(resume))
    }

    /// Does one piece of a step, and puts the rest back.
    fn do_step(&mut self, step: Step) -> Result<Option<Part>> {
        let wallet = self.shown.wallet;
        match step {
            Step::Ready(part) => Ok(Some(part)),
            Step::Links { next, end } if next < end => {
                let row = self.reader.link(wallet, next)?.ok_or_else(|| missing("a link"))?;
                let link = self.cipher()?.open_link(next, &row.sealed)?;
                self.steps.push_front(Step::Links { next: next + 1, end });
                Ok(Some(Part::Link((&link).into())))
            }
            Step::JournalLinks(mut rows) => {
                let Some((n, row)) = rows.pop_front() else { return Ok(None) };
                self.steps.push_front(Step::JournalLinks(rows));
                Ok(Some(Part::Link((&self.cipher()?.open_link(n, &row.sealed)?).into())))
            }
            Step::HeadHashes { next, last } if next == last => {
                Ok(Some(Part::HeadHashes(self.shown.head.as_bytes().to_vec().into())))
            }
            Step::HeadHashes { next, last } if next < last => {
                let end = last.min(next + (BATCH_BYTES / HeadHash::LEN) as u64 - 1);
                let hashes = self.reader.head_hashes(wallet, next, end)?;
                self.steps.push_front(Step::HeadHashes { next: end + 1, last });
                Ok(Some(Part::HeadHashes(concat(hashes.iter().map(HeadHash::as_bytes)))))
            }
            Step::Envelopes(mut changed) => {
                let Some((id, version)) = changed.pop_front() else { return Ok(None) };
                let resume = self.resume_of(id)?;
                if resume.is_some_and(|resume| id < resume.record) {
                    self.steps.push_front(Step::Envelopes(changed));
                    return Ok(Some(Part::Envelope(Resume::continuation(&id, &[]).into())));
                }
                let stored = self.reader.body(wallet, id)?.ok_or_else(|| missing("a body"))?;
                self.is_at_large_record =
                    is_large(stored.as_bytes().len()) && !self.is_at_large_record;
                if self.is_at_large_record {
                    // The caller reserves memory first.
                    changed.push_front((id, version));
                    self.steps.push_front(Step::Envelopes(changed));
                    return Ok(None);
                }
                let mut envelope = self.cipher()?.open_record(&id, version, &stored)?;
                if let Some(rest) = resume.and_then(|resume| envelope.get(resume.bytes..)) {
                    envelope = Resume::continuation(&id, rest);
                }
                self.steps.push_front(Step::Envelopes(changed));
                Ok(Some(Part::Envelope(envelope.into())))
            }
            Step::Links { .. } | Step::HeadHashes { .. } => Ok(None),
        }
    }
}

fn concat(items: impl Iterator<Item: AsRef<[u8]>>) -> Bytes {
    let mut bytes = Vec::new();
    items.for_each(|item| bytes.extend_from_slice(item.as_ref()));
    bytes.into()
}

fn missing(what: &'static str) -> ServiceError {
    tracing::error!(what, "a row that the head covers is not there");
    ServiceError::Broken
}
