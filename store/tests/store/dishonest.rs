//! Commands that no honest leader proposes. Every replica rejects them alike and without a trace, and no node
//! stops.

use store::command::{Base, Bootstrap, NewPlacement, Push, SystemCommand};
use store::{Policy, Reply};
use test_wallet::{Draft, Edit, device, member, record};
use types::ciphertext::Ciphertext;
use types::ids::{GroupId, HeadHash, LinkHash, NodeId};
use types::member::MemberKind;
use types::rejection::Rejection;

use crate::restore::code;
use crate::support::admin::{cluster, node};
use crate::support::replica::{GROUP, Replica};

/// A name, the expected code of the refusal, and the change of a valid push.
type Case<'a> = (&'a str, &'a str, &'a dyn Fn(&mut Push));

/// A replica with one wallet of two records, and the wallet's state.
fn stored() -> (Replica, Draft) {
    let mut replica = Replica::fresh(GROUP);
    let code = member(MemberKind::RecoveryCode, "code");
    let draft = Draft::in_group(vec![device("phone"), code]);
    let (push, draft) = draft.push(&device("phone"), &[write("a"), write("b")], 1_000);
    assert!(matches!(replica.push(push), Reply::Pushed { .. }));
    (replica, draft)
}

fn write(name: &str) -> Edit {
    Edit::Write(record(name), name.as_bytes().repeat(8))
}

/// The rejection code of an honest push that touches everything, after a change.
fn code_after(change: impl FnOnce(&mut Push)) -> String {
    let (mut replica, draft) = stored();
    let remove = Edit::Remove(record("b"));
    let edits = [write("a"), write("c"), remove, Edit::Add(device("tablet")), Edit::Rotate];
    let (mut push, _) = draft.push(&device("phone"), &edits, 2_000);
    change(&mut push);
    let digest = replica.digest();
    let code = code(replica.push(push));
    assert_eq!(replica.digest(), digest, "a refusal changes nothing");
    replica.check();
    code
}

#[test]
fn a_push_that_contradicts_itself_is_refused() {
    let (_, other) = stored();
    let (other, _) = other.push(&device("phone"), &[Edit::Rotate, Edit::Rotate], 9_000);
    let other_members = |push: &mut Push| push.membership = other.membership.clone();
    let zero = Base { head: HeadHash::ZERO, link: LinkHash::ZERO };
    let changes: [Case<'_>; 15] = [
        ("records unsorted", "malformed", &|push| push.records.reverse()),
        ("a record twice", "malformed", &|push| push.records.push(push.records[1].clone())),
        ("a removed record twice", "malformed", &|push| push.removed.push(push.removed[0])),
        ("written and removed", "malformed", &|push| push.removed = vec![push.records[0].id]),
        ("removed and never there", "malformed", &|push| push.removed = vec![record("z")]),
        ("a version left out", "malformed", &|push| push.records[0].version += 1),
        ("a version again", "malformed", &|push| push.records[0].version = 0),
        ("the version of a new record", "malformed", &|push| {
            push.records.iter_mut().for_each(|record| record.version = 2);
        }),
        ("a link left out", "malformed", &|push| drop(push.links.remove(0))),
        ("another last link", "malformed", &|push| push.links[1].hash = LinkHash::ZERO),
        ("members without links", "malformed", &|push| push.links.clear()),
        ("links without members", "malformed", &|push| push.membership = None),
        ("members of other links", "malformed", &other_members),
        ("another base", "conflict", &|push| push.base = Some(zero)),
        ("no base", "exists", &|push| push.base = None),
    ];
    for (what, code, change) in changes {
        assert_eq!(code_after(change), code, "{what}");
    }
}

#[test]
fn a_push_that_does_not_follow_its_base_is_refused() {
    let (mut replica, draft) = stored();
    let present = draft.head.unwrap();
    let (_, next) = draft.push(&device("phone"), &[], 2_000);
    // Built on a state that was never stored, but claims the current one as its base.
    let (mut push, _) = next.push(&device("phone"), &[], 3_000);
    push.base = Some(Base { head: present.hash(), link: present.head().link });
    assert_eq!(code(replica.push(push)), "malformed");
    let (mut push, _) = draft.push(&device("phone"), &[], 2_000);
    push.between = vec![HeadHash::from_bytes([1; 32])];
    assert_eq!(code(replica.push(push)), "malformed");
}

#[test]
fn a_first_push_needs_links_and_a_data_key_which_stays() {
    let mut replica = Replica::fresh(GROUP);
    let draft = Draft::in_group(vec![device("phone")]);
    let (push, draft) = draft.push(&device("phone"), &[], 1_000);
    let keyless = Push { data_key: None, ..push.clone() };
    let linkless = Push { links: Vec::new(), membership: None, ..push.clone() };
    let base = Some(Base { head: HeadHash::ZERO, link: LinkHash::ZERO });
    assert_eq!(code(replica.push(keyless)), "malformed");
    assert_eq!(code(replica.push(linkless)), "malformed");
    assert_eq!(code(replica.push(Push { base, ..push.clone() })), "not_found");
    assert!(matches!(replica.push(push), Reply::Pushed { seq: 1, .. }));

    let first = replica.reader().data_key(draft.wallet).unwrap();
    let (mut push, _) = draft.push(&device("phone"), &[], 2_000);
    push.data_key = Some(Ciphertext::new(*b"another"));
    assert!(matches!(replica.push(push), Reply::Pushed { .. }));
    assert_eq!(replica.reader().data_key(draft.wallet).unwrap(), first);
}

#[test]
fn no_version_follows_the_greatest() {
    let (mut replica, draft) = stored();
    let (phone, lost) = (device("phone"), HeadHash::from_bytes([1; 32]));
    let (mut push, healed) = draft.heal(&phone, &phone, &[write("a")], &[lost], 2_000);
    push.records[0].version = u64::MAX;
    assert!(matches!(replica.push(push), Reply::Pushed { .. }));
    for version in [0, 1, 3, u64::MAX] {
        let (mut push, _) = healed.push(&phone, &[write("a")], 3_000);
        push.records[0].version = version;
        assert_eq!(code(replica.push(push)), "malformed");
    }
    let (push, _) = healed.push(&phone, &[Edit::Remove(record("a"))], 3_000);
    assert!(matches!(replica.push(push), Reply::Pushed { .. }), "it can still be removed");
    replica.check();
}

#[test]
fn a_command_before_there_is_a_cluster_is_refused() {
    let mut replica = Replica::in_memory(GroupId::SYSTEM);
    let register = SystemCommand::RegisterNode(node("a", "dc1", 1));
    assert_eq!(code(replica.admin(register)), "no_cluster");
    let (push, _) = Draft::in_group(vec![device("phone")]).push(&device("phone"), &[], 1_000);
    assert_eq!(replica.push(push), Reply::Rejected(Rejection::WrongGroup));
}

#[test]
fn the_numbers_of_nodes_and_replicas_are_limited() {
    let mut replica = Replica::in_memory(GroupId::SYSTEM);
    for (count, fits) in [(0, false), (65, false), (64, true)] {
        let nodes = (0..count).map(|n| node(&format!("n{n}"), &format!("dc{n}"), 1)).collect();
        let bootstrap = Bootstrap { nodes, ..cluster(Policy::default()) };
        let reply = replica.admin(SystemCommand::Bootstrap(bootstrap));
        assert_eq!(matches!(reply, Reply::System(_)), fits, "{reply:?}");
    }
    for (voters, learners, fits) in [(0, 3, false), (3, 30, false), (3, 29, true)] {
        let ids = |from: u64, count: u64| (from..from + count).map(NodeId).collect();
        let (voters, learners) = (ids(1, voters), ids(1 + voters, learners));
        let placement = NewPlacement { group: GROUP, replaces: 1, voters, learners };
        let reply = replica.admin(SystemCommand::SetPlacement(placement));
        assert_eq!(matches!(reply, Reply::System(_)), fits, "{reply:?}");
    }
}
