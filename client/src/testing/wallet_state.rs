//! Wallet state of the fake cluster, and the contents of its pulls.

use std::collections::BTreeMap;

use proto::v1::{self, pull_reply::Part};
use types::prefer::{BRIEF_BYTES, Prefer};
use types::{
    Accepted, Commit, Entries, Entry, Frontier, HeadHash, MemberKind, Membership, RecordId,
    SignedHead, SignedLink, Stored, outline,
};

/// Contents of a pull. Tests can modify them.
#[derive(Clone, Debug)]
pub(crate) struct PullContents {
    pub(crate) head: SignedHead,
    unchanged: bool,
    trail: Vec<SignedHead>,
    pub(crate) links: Vec<SignedLink>,
    pub(crate) head_hashes: Vec<HeadHash>,
    removed: Vec<RecordId>,
    pub(crate) entries: Option<Vec<Entry>>,
    pub(crate) envelopes: Vec<Vec<u8>>,
}

/// State of one wallet.
#[derive(Clone)]
pub(crate) struct WalletState {
    pub(crate) heads: Vec<SignedHead>,
    /// Hashes of all heads, also of those that a healing commit only named.
    hashes: Vec<HeadHash>,
    pub(crate) links: Vec<SignedLink>,
    pub(crate) membership: Membership,
    pub(crate) entries: Entries,
    pub(crate) history: Frontier,
    /// Sequence number and envelope of each record's last change.
    pub(crate) bodies: BTreeMap<RecordId, (u64, Vec<u8>)>,
    removed: Vec<(u64, RecordId)>,
}

impl WalletState {
    /// Returns the state after a commit. `before` is `None` for the first one.
    pub(crate) fn after(before: Option<Self>, commit: &Commit, accepted: Accepted) -> Self {
        let (mut heads, mut hashes, mut links, mut bodies, mut removed) = before
            .map_or_else(Default::default, |before| {
                (before.heads, before.hashes, before.links, before.bodies, before.removed)
            });
        let seq = commit.head.head().seq;
        heads.push(commit.head);
        hashes.extend(commit.between.iter().copied().chain([commit.head.hash()]));
        links.extend_from_slice(&commit.links);
        for (record, envelope) in accepted.records.iter().zip(&commit.envelopes) {
            bodies.insert(record.header.id, (seq, envelope.to_vec()));
        }
        bodies.retain(|id, _| !commit.removed.contains(id));
        removed.extend(commit.removed.iter().map(|id| (seq, *id)));
        let Accepted { membership, entries, history, .. } = accepted;
        Self { heads, hashes, links, membership, entries, history, bodies, removed }
    }

    pub(super) fn stored(&self) -> Stored<'_> {
        let head = self.heads.last().expect("a wallet has a head");
        Stored {
            head: head.head(),
            head_hash: head.hash(),
            history: &self.history,
            membership: &self.membership,
            entries: &self.entries,
        }
    }

    pub(super) fn pull(
        &self,
        request: &v1::PullRequest,
        prefer: Prefer,
        all_entries: bool,
    ) -> PullContents {
        let head = *self.heads.last().expect("a wallet has a head");
        let held = usize::try_from(request.seq).unwrap_or(usize::MAX);
        let by_device = |head: &SignedHead| {
            let signer = self.membership.member(&head.head().signer).expect("a member signed it");
            signer.member.kind() == MemberKind::Device
        };
        // Extend the trail back to a head that a device signed, or to the caller's head.
        let before = self.heads.iter().rev().zip(self.heads.iter().rev().skip(1));
        let trail = before
            .take_while(|(after, before)| !by_device(after) && before.head().seq >= request.seq);
        let removed = self.removed.iter().filter(|(seq, _)| held > 0 && *seq > request.seq);
        let bodies = self.bodies.values().filter(|(seq, _)| *seq > request.seq);
        let bytes: usize = bodies.clone().map(|(_, envelope)| envelope.len()).sum();
        let shape = prefer.outline(request.seq, head.head().seq);
        let shortened = shape.and_then(|shape| outline::shorten(&self.hashes, &shape));
        // A healing commit has only named such a head.
        let was_lost = (1..head.head().seq).contains(&request.seq)
            && self.heads.binary_search_by_key(&request.seq, |it| it.head().seq).is_err();
        let contents = PullContents {
            head,
            unchanged: head.hash().as_bytes()[..] == request.head[..],
            trail: trail.map(|(_, before)| *before).collect(),
            links: self.links.iter().skip(request.links as usize).cloned().collect(),
            head_hashes: shortened
                .unwrap_or_else(|| self.hashes.iter().skip(held).copied().collect()),
            removed: removed.map(|(_, id)| *id).collect(),
            entries: (all_entries || was_lost).then(|| self.entries.iter().copied().collect()),
            envelopes: bodies.map(|(_, envelope)| envelope.clone()).collect(),
        };
        if prefer.is_brief && bytes as u64 > BRIEF_BYTES {
            return PullContents { entries: Some(Vec::new()), envelopes: Vec::new(), ..contents };
        }
        contents
    }
}

impl PullContents {
    pub(super) fn into_frames(self) -> Vec<v1::PullReply> {
        let (unchanged, full) = (self.unchanged, self.entries.is_some());
        let start = v1::PullStart { head: Some((&self.head).into()), unchanged, full };
        let mut parts = vec![Part::Start(start)];
        if !self.trail.is_empty() {
            let heads = self.trail.iter().map(Into::into).collect();
            parts.push(Part::Trail(v1::HeadTrail { heads }));
        }
        parts.extend(self.links.iter().map(|link| Part::Link(link.into())));
        let hashes = self.head_hashes.iter().flat_map(|hash| *hash.as_bytes());
        parts.push(Part::HeadHashes(hashes.collect()));
        parts.push(match &self.entries {
            Some(entries) => Part::Entries(entries.iter().flat_map(Entry::encode).collect()),
            None => Part::Removed(self.removed.iter().flat_map(|id| *id.as_bytes()).collect()),
        });
        parts.extend(self.envelopes.into_iter().map(|envelope| Part::Envelope(envelope.into())));
        parts.push(Part::End(v1::PullEnd { leader: "https://node1:7000".to_owned() }));
        parts.into_iter().map(|part| v1::PullReply { part: Some(part) }).collect()
    }
}
