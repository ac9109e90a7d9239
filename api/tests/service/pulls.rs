//! Pulls, listings of links and watches: their content, and when they are rejected or end.

use std::time::{Duration, Instant};

use proto::v1::pull_reply::Part;
use proto::v1::{PullReply, PullRequest};
use raft::OperationId;
use store::command::{Rewrap, SystemCommand};
use store::{Caller, Policy};
use tonic::{Status, Streaming};
use types::commit::RecordHeader;
use types::{Entries, HeadHash, RecordId, RequestId, SignedHead, SignedLink};

use crate::support::client::{Held, pull_all};
use crate::support::cluster::Cluster;
use crate::support::owner::{Change, Owner};
use crate::support::{code, detail};

/// The parts of a pull, combined.
#[derive(Default)]
struct Pulled {
    head: Option<SignedHead>,
    unchanged: bool,
    full: bool,
    links: usize,
    hashes: Vec<HeadHash>,
    removed: Vec<RecordId>,
    entries: usize,
    envelopes: Vec<Vec<u8>>,
    trail: Vec<SignedHead>,
    has_ended: bool,
}

impl Pulled {
    fn add(&mut self, part: Part) {
        assert!(!self.has_ended, "a part after the end");
        match part {
            Part::Start(start) => {
                self.head = Some((&start.head.unwrap()).try_into().unwrap());
                (self.unchanged, self.full) = (start.unchanged, start.full);
            }
            Part::Trail(trail) => self
                .trail
                .extend(trail.heads.iter().map(|head| SignedHead::try_from(head).unwrap())),
            Part::Link(_) => self.links += 1,
            Part::HeadHashes(run) => {
                self.hashes.extend(run.chunks(32).map(|hash| HeadHash::parse(hash).unwrap()))
            }
            Part::Removed(run) => {
                self.removed.extend(run.chunks(16).map(|id| RecordId::parse(id).unwrap()))
            }
            Part::Entries(run) => self.entries += run.len() / 56,
            Part::Envelope(envelope) => self.envelopes.push(envelope.to_vec()),
            Part::End(_) => self.has_ended = true,
            Part::Idle(_) => panic!("idle in a pull"),
        }
    }

    /// Ids of the records, in the order of the pull.
    fn records(&self) -> Vec<RecordId> {
        let headers = self.envelopes.iter().map(|envelope| RecordHeader::parse(envelope).unwrap());
        headers.map(|header| header.header.id).collect()
    }
}

async fn pull(cluster: &Cluster, held: &Held, request: PullRequest) -> Pulled {
    let mut pulled = Pulled::default();
    for part in cluster.pull_since(held, request).await.unwrap() {
        pulled.add(part);
    }
    assert!(pulled.has_ended, "no end");
    pulled
}

/// A pull of the changes since the held state.
fn since(owner: &Owner) -> PullRequest {
    let head = owner.head.head();
    PullRequest {
        wallet: head.wallet.as_bytes().to_vec().into(),
        seq: head.seq,
        head: owner.head.hash().as_bytes().to_vec().into(),
        links: head.links,
        at_least: false,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pull_shows_the_whole_wallet_or_the_changes_since_a_head() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    let kept = cluster.add_record(&mut owner, b"kept").await;
    let gone = cluster.add_record(&mut owner, b"gone").await;
    let before = since(&owner);
    let unchanged = pull(&cluster, &held, before.clone()).await;
    assert!(unchanged.unchanged && unchanged.envelopes.is_empty() && unchanged.hashes.is_empty());
    cluster.push(&owner.change(Change::remove(&[gone]))).await.unwrap();
    let big = cluster.add_record(&mut owner, &[7; 200_000]).await;

    let changed = pull(&cluster, &held, before).await;
    assert!(!changed.unchanged && !changed.full);
    assert_eq!((changed.links, changed.hashes.len()), (0, 2));
    assert_eq!((changed.records(), changed.removed), (vec![big], vec![gone]));

    let all = pull(&cluster, &held, pull_all(&held)).await;
    assert_eq!((all.head, all.links, all.hashes.len()), (Some(owner.head), 2, 5));
    assert_eq!(all.hashes.last(), Some(&owner.head.hash()));
    let headers = all.envelopes.iter().map(|envelope| RecordHeader::parse(envelope).unwrap());
    let mut entries: Vec<_> = headers.map(|header| header.entry()).collect();
    entries.sort_by_key(|entry| entry.id);
    assert_eq!(Entries::from_sorted(entries).unwrap().root(), owner.head.head().root);
    let at = all.records().iter().position(|id| *id == kept).unwrap();
    let opened = owner.key.open_record(&kept, 1, &all.envelopes[at]).unwrap();
    assert_eq!(opened.expose(), b"kept");

    for (from, expected) in [(0, 2), (1, 1), (2, 0), (99, 0)] {
        let links = cluster.links(&held, from).await.unwrap();
        assert_eq!(links.len(), expected, "from {from}");
        let numbers = links.iter().map(|link| SignedLink::try_from(link).unwrap().link().n);
        assert!(numbers.eq((from..).take(expected)));
    }
}

/// Few data keys are in a node's cache, so each of these pulls would otherwise call the HSM.
#[tokio::test(flavor = "multi_thread")]
async fn a_pull_without_changes_does_not_unwrap_the_data_key() {
    let (cluster, owner, held) = Cluster::with_wallet().await;
    let (wallet, node) = (owner.wallet(), &cluster.node);
    let group = node.group_of(&wallet).unwrap();
    let old = node.read(group).await.unwrap().data_key(wallet).unwrap().unwrap();
    let mut unusable = old.as_bytes().to_vec();
    *unusable.last_mut().unwrap() ^= 1;
    let rewrap = SystemCommand::Rewrap(vec![Rewrap { wallet, old, new: unusable.into() }]);
    let operation = OperationId { caller: Caller::named("test"), request: RequestId::ZERO };
    node.submit(group, operation, rewrap).await.unwrap().unwrap();

    let pulled = pull(&cluster, &held, since(&owner)).await;

    assert!(pulled.unchanged);
    assert_eq!(code(cluster.pull(&held).await), "internal");
}

#[tokio::test(flavor = "multi_thread")]
async fn frames_stay_below_a_mebibyte() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    for _ in 0..4 {
        let change = owner.new_records(4, 250_000);
        cluster.push(&owner.change(change)).await.unwrap();
    }
    let mut frames = cluster.begin_pull(&held, pull_all(&held)).await.unwrap();
    let (mut largest, mut envelopes) = (0, 0);
    while let Some(frame) = frames.message().await.unwrap() {
        largest = largest.max(prost::Message::encoded_len(&frame));
        envelopes += usize::from(matches!(frame.part, Some(Part::Envelope(_))));
    }
    assert_eq!(envelopes, 16);
    assert!(largest < 1 << 20, "{largest} bytes");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_trail_leads_back_to_a_head_that_a_device_signed() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    let (by_device, recovery, tablet) = (owner.head, owner.code.member_keys(), owner.device());
    let added = owner.change(Change { signer: Some(&recovery), ..Change::add(&tablet) });
    cluster.push(&added).await.unwrap();
    let pulled = pull(&cluster, &held, pull_all(&held)).await;
    assert_eq!((pulled.head, pulled.trail), (Some(added.head), vec![by_device]));
    cluster.add_record(&mut owner, b"by the phone").await;
    assert!(pull(&cluster, &held, pull_all(&held)).await.trail.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_weaker_read_never_shows_less_than_the_named_head() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    let id = cluster.add_record(&mut owner, b"one").await;
    let at_least = |owner: &Owner| PullRequest { at_least: true, ..since(owner) };
    assert!(pull(&cluster, &held, at_least(&owner)).await.unchanged);
    owner.put(id, b"never pushed");
    assert_eq!(code(cluster.pull_since(&held, at_least(&owner)).await), "unavailable");
    let stored = pull(&cluster, &held, since(&owner)).await.head.unwrap();
    assert_eq!(stored.head().seq, 2, "the default read shows the stored head");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pull_from_before_the_oldest_tombstone_lists_all_entries() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    cluster.limit(&owner.wallet(), Policy { tombstones: 16, ..Policy::default() }).await;
    let change = owner.new_records(2, 4);
    let changed = change.put[0].0;
    cluster.push(&owner.change(change)).await.unwrap();
    let before = since(&owner);
    let change = owner.new_records(20, 4);
    let removed: Vec<_> = change.put.iter().map(|(id, _)| *id).collect();
    cluster.push(&owner.change(change)).await.unwrap();
    cluster.push(&owner.change(Change::remove(&removed))).await.unwrap();
    cluster.push(&owner.put(changed, b"new")).await.unwrap();
    let pulled = pull(&cluster, &held, before).await;
    assert!(pulled.full);
    assert_eq!((pulled.entries, pulled.records()), (2, vec![changed]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pull_names_a_complete_head() {
    let (cluster, _, held) = Cluster::with_wallet().await;
    for invalid in [
        PullRequest { seq: 1, ..pull_all(&held) },
        PullRequest { head: vec![1; 32].into(), ..pull_all(&held) },
        PullRequest { seq: 1, head: vec![1; 31].into(), ..pull_all(&held) },
    ] {
        let result = cluster.pull_since(&held, invalid.clone()).await;
        assert_eq!(code(result), "malformed", "{invalid:?}");
    }
}

/// Reads the next pull of a watch to its end, and returns its head.
async fn next(frames: &mut Streaming<PullReply>) -> Result<SignedHead, Status> {
    let mut head = None;
    loop {
        match frames.message().await?.unwrap().part.unwrap() {
            Part::Start(start) => head = Some((&start.head.unwrap()).try_into().unwrap()),
            Part::End(_) => return Ok(head.unwrap()),
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_shows_every_change_until_its_session_expires() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    let mut frames = cluster.watch(&held).await.unwrap();
    assert_eq!(next(&mut frames).await.unwrap(), owner.head);
    let id = owner.record();
    for value in ["one", "two", "three"] {
        cluster.push(&owner.put(id, value.as_bytes())).await.unwrap();
        assert_eq!(next(&mut frames).await.unwrap(), owner.head);
    }
    cluster.advance_clock(Duration::from_secs(901));
    assert_eq!(code(next(&mut frames).await), "session");
}

mod speed {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_revocation_ends_all_reads_within_a_second() {
        let (cluster, mut owner, _) = Cluster::with_wallet().await;
        let tablet = cluster.add_device(&mut owner).await;
        let held = cluster.open(owner.wallet(), &tablet).await.unwrap();
        cluster.pull(&held).await.unwrap();
        let mut frames = cluster.watch(&held).await.unwrap();
        next(&mut frames).await.unwrap();
        cluster.push(&owner.change(Change::revoke(&tablet))).await.unwrap();
        let acknowledged = Instant::now();
        let ended = loop {
            if let Err(status) = frames.message().await.map(|frame| frame.expect("no reason")) {
                break status;
            }
        };
        assert!(acknowledged.elapsed() < Duration::from_secs(1), "{:?}", acknowledged.elapsed());
        assert_eq!(detail(&ended).code, "member_inactive");
        assert_eq!(code(cluster.pull(&held).await), "member_inactive");
        assert_eq!(code(cluster.links(&held, 0).await), "member_inactive");
        assert_eq!(code(cluster.open(owner.wallet(), &tablet).await), "member_inactive");
    }
}
