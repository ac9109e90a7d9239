use proto::v1::PullStart;
use proto::v1::{HeadTrail, Idle, PullEnd};
use types::{Head, LinkHash, MemberId, MemberSignature, Root, Suite, TreeHash, WalletId};

use super::*;

fn start() -> Part {
    let head = Head {
        suite: Suite::P256,
        wallet: WalletId::from_bytes([1; 32]),
        seq: 1,
        prev: HeadHash::ZERO,
        history: TreeHash::ZERO,
        root: Root::ZERO,
        links: 2,
        link: LinkHash::ZERO,
        signer: MemberId::ZERO,
        time_s: 0,
    };
    let head =
        SignedHead::new(&head, MemberSignature { member: MemberId::ZERO, signature: [0; 64] })
            .unwrap();
    Part::Start(PullStart { head: Some((&head).into()), unchanged: false, full: false })
}

fn end() -> Part {
    Part::End(PullEnd { leader: "https://a:1".to_owned() })
}

fn bytes(len: usize) -> bytes::Bytes {
    vec![1; len].into()
}

/// Assembles the frames. Returns the complete pull or the error message.
fn collect(parts: impl IntoIterator<Item = Part>) -> Result<Option<Received>, String> {
    let mut assembler = Assembler::default();
    for part in parts {
        let pull = assembler.add(PullReply { part: Some(part) });
        if let Some(pull) = pull.map_err(|error| error.to_string())? {
            return Ok(Some(pull));
        }
    }
    Ok(None)
}

#[test]
fn ordered_frames_make_a_pull() {
    let pull = collect([
        Part::Idle(Idle { seq: 1 }),
        start(),
        Part::Trail(HeadTrail { heads: vec![] }),
        Part::HeadHashes(bytes(64)),
        Part::HeadHashes(bytes(32)),
        Part::Removed(bytes(16)),
        Part::Envelope(bytes(9)),
        end(),
    ]);
    let pull = pull.unwrap().unwrap();
    assert_eq!((pull.head_hashes.len(), pull.removed.len(), pull.envelopes.len()), (3, 1, 1));
    assert!(pull.entries.is_none());
    assert_eq!(pull.leader, "https://a:1");
}

#[test]
fn frames_out_of_order_are_refused() {
    for parts in [
        vec![end()],
        vec![Part::HeadHashes(bytes(32))],
        vec![start(), start()],
        vec![start(), Part::Idle(Idle { seq: 1 })],
        vec![start(), Part::Envelope(bytes(1)), Part::HeadHashes(bytes(32))],
        vec![start(), Part::HeadHashes(bytes(32)), Part::Trail(HeadTrail { heads: vec![] })],
        vec![start(), Part::Removed(bytes(15))],
        vec![start(), Part::Entries(bytes(57))],
        vec![start(), Part::HeadHashes(bytes(33))],
        vec![Part::Start(PullStart { head: None, unchanged: false, full: false })],
    ] {
        let count = parts.len();
        let refused = collect(parts).unwrap_err();
        assert!(refused.starts_with("malformed pull"), "{count} frames: {refused}");
    }
    assert!(Assembler::default().add(PullReply { part: None }).is_err());
}

#[test]
fn an_endless_stream_is_refused() {
    let removed = std::iter::repeat_with(|| Part::Removed(bytes(1 << 20)));
    let refused = collect([start()].into_iter().chain(removed)).unwrap_err();
    assert_eq!(refused, "flood: the pull has more than 40000 removed records");
    let large = bytes(8 << 20);
    let envelopes = std::iter::repeat_with(move || Part::Envelope(large.clone()));
    let refused = collect([start()].into_iter().chain(envelopes)).unwrap_err();
    assert!(refused.starts_with("flood"), "{refused}");
}

#[test]
fn a_newer_format_requires_an_update() {
    let Part::Start(mut start) = start() else { unreachable!() };
    let mut head = start.head.clone().unwrap();
    let mut bytes = head.head.to_vec();
    bytes[4] = 2;
    head.head = bytes.into();
    start.head = Some(head);
    assert!(collect([Part::Start(start)]).unwrap_err().contains("update this program"));
}
