//! Compares the encoding of every format in this crate with frozen files. A change that breaks a test needs a
//! new format version, which is read beside the old one.

use std::collections::BTreeMap;
use std::fmt::Debug;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use store::{Caller, Reply};
use types::{
    ClusterId, FormatError, GroupId, Incarnation, NodeId, NodeInfo, NodeState, Problem, RequestId,
    Role,
};

use crate::error::ProposeError;
use crate::force_quorum::record::{ForcedMembership, ForcedQuorum};
use crate::leadership::rule::Fitness;
use crate::log::watermarks::Watermark;
use crate::log::{entry, keys, watermarks};
use crate::membership::bootstrap::Draft;
use crate::membership::registry::{NodeRegistry, test_node};
use crate::membership::request::OperationId;
use crate::node::identity::{self, Assignment, Identity};
use crate::node::outbox::{self, Leaf};
use crate::node::status::{GroupSummary, GroupView};
use crate::raft_types::{
    CommandBytes, Entry, LogId, Membership, Replica, SnapshotMeta, StoredMembership, TypeConfig,
    Vote, leader_id,
};
use crate::repair::note::{self, Note, Task};
use crate::room::space::Space;
use crate::state_machine::checkpoints::Checkpoints;
use crate::transport::messages::{
    AppendResponse, Candidacy, ControlKind, DiskHealth, FitnessReport, NodeHealth, ReachReport,
    SystemLeader, conflict, decode_append, encode_append,
};
use crate::wire::bounds::{ALLOWED, END};
use crate::wire::{Format, decode, encode};

/// The name of a format, and an encoded value.
type Sample = (&'static str, Vec<u8>);

fn id(index: u64) -> LogId {
    LogId::new(leader_id(5, 2), index)
}

fn vote() -> Vote {
    Vote { leader_id: leader_id(6, 3), committed: true }
}

fn joint() -> Membership {
    let nodes = [1, 2, 3, 4].map(|node| (node, Replica { dc: format!("dc-{node}") }));
    let sets = vec![[1, 2, 3].into(), [2, 3, 4].into()];
    Membership::new(sets, BTreeMap::from(nodes)).unwrap()
}

fn entries() -> [Entry; 3] {
    let command = CommandBytes::from(Bytes::from_static(b"a command"));
    [
        Entry { log_id: id(7), payload: EntryPayload::Blank },
        Entry { log_id: id(8), payload: EntryPayload::Normal(command) },
        Entry { log_id: id(9), payload: EntryPayload::Membership(joint()) },
    ]
}

fn registry() -> NodeRegistry {
    let node = |id, role, state| NodeInfo {
        role,
        peer: format!("10.0.0.{id}:7401"),
        endpoint: format!("https://10.0.0.{id}:7400"),
        state,
        ..test_node(id, &format!("dc-{id}"))
    };
    NodeRegistry::new([
        node(1, Role::Data, NodeState::Active),
        node(2, Role::Witness, NodeState::Draining),
        node(3, Role::Data, NodeState::Removed),
    ])
}

fn assignment(node: u64) -> Assignment {
    Assignment { cluster: ClusterId::from_bytes([8; 16]), node: NodeId(node), wallet_groups: 16 }
}

/// Encodes a value. It survives decoding, and damaged bytes are refused.
fn sample<T: Format + PartialEq + Debug>(name: &'static str, value: T) -> Sample {
    let bytes = encode(&value);
    refuses_damage(name, &bytes, |bytes| decode::<T>(&bytes));
    assert_eq!(decode(&bytes), Ok(value));
    (name, bytes.to_vec())
}

/// Truncated and extended bytes, newer versions and numbers out of range are refused. A receiver keeps the terms
/// and indexes that it accepts, and openraft continues counting from them.
fn refuses_damage<T: Debug>(
    name: &str,
    bytes: &[u8],
    decode: impl Fn(Bytes) -> Result<T, FormatError>,
) {
    let refusal = |bytes: Vec<u8>| decode(bytes.into()).expect_err(name).problem;
    for length in 0..bytes.len() {
        refusal(bytes[..length].to_vec());
    }
    refusal([bytes, &[0]].concat());
    let newer = Problem::Update { field: "version", found: 2, known: 1 };
    assert_eq!(refusal([&[2][..], &bytes[1..]].concat()), newer, "{name}");
    // In all samples, terms and indexes are numbers from 5 to 9, and the only other such number is a size.
    for at in (0..bytes.len().saturating_sub(7)).filter(|_| name != "outcome_too_large") {
        let number = u64::from_be_bytes(bytes[at..at + 8].try_into().unwrap());
        for invalid in [END, u64::MAX].into_iter().filter(|_| (5..=9).contains(&number)) {
            let damaged = [&bytes[..at], &invalid.to_be_bytes(), &bytes[at + 8..]].concat();
            let problem = refusal(damaged);
            let is_out_of_range = matches!(problem, Problem::Value { allowed: ALLOWED, .. });
            assert!(is_out_of_range, "{name}, byte {at}: {problem}");
        }
    }
}

fn assert_frozen(frozen: &str, found: &[Sample]) {
    let line = |(name, bytes): &Sample| {
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{name} {hex}\n")
    };
    let found: String = found.iter().map(line).collect();
    assert_eq!(frozen, found, "the bytes of a format have changed:\n{found}");
}

#[test]
fn stored_formats_keep_their_bytes() {
    let [blank, command, membership] = entries().map(|entry| entry::encode_entry(&entry).to_vec());
    let identity = |assignment| {
        identity::encode(&Identity { incarnation: Incarnation::from_bytes([9; 16]), assignment })
    };
    let watermark = Watermark { vote: Some(vote()), last: Some(id(7)) };
    let draft = Draft {
        cluster: ClusterId::from_bytes([8; 16]),
        wallet_groups: 16,
        allow_single_dc: true,
        registry: registry(),
    };
    let stored = [
        ("key_of_a_vote", keys::vote(GroupId(2))),
        ("key_of_the_purged_position", keys::purged(GroupId(2))),
        ("key_of_an_entry", keys::entry(GroupId(2), 7)),
        ("blank_entry", blank),
        ("command_entry", command),
        ("membership_entry", membership),
        sample("vote", vote()),
        sample("purged_position", id(7)),
        ("mark_of_nothing", watermarks::encode(GroupId(2), &Watermark::default()).to_vec()),
        ("mark", watermarks::encode(GroupId(2), &watermark).to_vec()),
        ("identity_of_a_fresh_node", identity(None)),
        ("identity", identity(Some(assignment(3)))),
        sample("roster", registry()),
        sample("new_cluster", draft),
    ];
    assert_frozen(include_str!("../tests/formats/v001_stored.hex"), &stored);
}

#[test]
fn messages_between_peers_keep_their_bytes() {
    type Append = AppendResponse;
    type Session = AppendResult<TypeConfig>;
    type Outcome = Result<Reply, ProposeError>;
    let append = encode_append(&AppendEntriesRequest {
        vote: vote(),
        prev_log_id: Some(id(6)),
        entries: entries().into(),
        leader_commit: Some(id(5)),
    });
    refuses_damage("append_request", &append, decode_append);
    let meta = SnapshotMeta {
        last_log_id: Some(id(9)),
        last_membership: StoredMembership::new(Some(id(9)), joint()),
    };
    let lag = [(NodeId(2), 4)].into();
    let not_leader = ProposeError::NotLeader(Some(NodeId(4)));
    let messages = [
        sample(
            "vote_request",
            VoteRequest {
                vote: vote(),
                last_log_id: Some(id(7)),
                leadership_transfer_from: Some(vote()),
            },
        ),
        sample(
            "vote_response",
            VoteResponse { vote: vote(), vote_granted: true, last_log_id: None },
        ),
        ("append_request", append.to_vec()),
        sample("append_success", Append::Success),
        sample("append_partial", Append::PartialSuccess(Some(id(7)))),
        sample("append_conflict", Append::Conflict),
        sample("append_higher_vote", Append::HigherVote(vote())),
        sample("session_success", Session::Ok(Some(id(7)))),
        sample("session_conflict", Session::Err(conflict(id(7)))),
        sample("session_higher_vote", Session::Err(AppendError::HigherVote(vote()))),
        sample("transfer", TransferLeaderRequest::new(vote(), 4, Some(id(7)))),
        sample("read_index", id(7)),
        sample("hand_over", 4_u64),
        sample("snapshot_start", (vote(), meta)),
        sample("snapshot_response", SnapshotResponse::<TypeConfig>::new(vote())),
        sample("outcome_reply", Outcome::Ok(Reply::Nothing)),
        sample("outcome_not_leader", Outcome::Err(not_leader)),
        sample("outcome_unknown", Outcome::Err(ProposeError::Unknown)),
        sample("outcome_overloaded", Outcome::Err(ProposeError::Overloaded)),
        sample("outcome_too_large", Outcome::Err(ProposeError::TooLarge(9))),
        sample("outcome_stopped", Outcome::Err(ProposeError::Stopped)),
        sample(
            "status",
            GroupView { term: 5, last: Some(9), committed: Some(8), applied: None, lag },
        ),
    ];
    assert_frozen(include_str!("../tests/formats/v001_peer.hex"), &messages);
}

/// The numbers of control requests are part of the protocol.
#[test]
fn control_kinds_keep_their_numbers() {
    for (number, kind) in (1..).zip(ControlKind::ALL) {
        assert_eq!((kind as u32, ControlKind::parse(number)), (number, Some(kind)));
    }
    assert_eq!(
        (ControlKind::parse(0), ControlKind::parse(ControlKind::ALL.len() as u32 + 1)),
        (None, None)
    );
}

/// Repair notes, and the messages that nodes exchange for maintenance.
#[test]
fn formats_of_repairs_keep_their_bytes() {
    let incarnation = Incarnation::from_bytes([9; 16]);
    let note = |task| {
        let note = Note { task, reason: "a reason".to_owned() };
        let bytes = note::encode(&note);
        assert_eq!(note::decode(&bytes), Ok(note));
        bytes
    };
    let mut fenced = registry().get(NodeId(1)).unwrap().clone();
    fenced.state = NodeState::Fenced;
    let identity = Identity { incarnation, assignment: Some(assignment(4)) };
    let mut checkpoints = Checkpoints::default();
    let at = store::Position { term: 5, leader: 2, index: 10_000 };
    checkpoints.keep(at, store::StateDigest::from_bytes([7; 32]));
    let repairs = [
        ("note_drop_state", note(Task::Salvage)),
        ("note_leave", note(Task::Leave { next: incarnation })),
        ("note_begin", note(Task::Begin { identity, registry: registry() })),
        sample("roster_with_a_fenced_node", NodeRegistry::new([fenced])),
        sample("health", DiskHealth { low: true, slow: false, sync_us: 250 }),
        sample("checkpoints", checkpoints),
    ];
    assert_frozen(include_str!("../tests/formats/v001_repair.hex"), &repairs);
}

/// The formats of clusters whose nodes hold some groups only.
#[test]
fn formats_of_level_2_keep_their_bytes() {
    let lag = [(NodeId(1), 0), (NodeId(2), 3)].into();
    let view = GroupView { term: 5, last: Some(9), committed: Some(8), applied: None, lag };
    let membership = StoredMembership::new(Some(id(7)), joint());
    let formats = [
        sample("summary", GroupSummary { view, membership, requests: 12 }),
        sample("no_membership", Membership::default()),
        ("tombstone_key", crate::log::keys::tombstone(GroupId(7)).to_vec()),
    ];
    assert_frozen(include_str!("../tests/formats/v002_spread.hex"), &formats);
}

#[test]
fn the_outbox_keeps_its_bytes() {
    let operation = OperationId {
        caller: Caller::from_bytes([1; 16]),
        request: RequestId::from_bytes([2; 32]),
    };
    let formats =
        [("key", outbox::key(7)), sample("leaf", Leaf { operation, text: "Unlock".to_owned() })];
    assert_frozen(include_str!("../tests/formats/v006_outbox.hex"), &formats);
}

#[test]
fn a_candidacy_keeps_its_bytes() {
    let candidacy = Candidacy { hears_majority: false, accepts_leadership: true };
    assert_eq!(sample("candidacy", candidacy).1, [1, 0, 1]);
}

#[test]
fn fitness_and_space_keep_their_bytes() {
    let report = FitnessReport { fitness: Fitness::CutOff, fit_for_ms: 4096, leaderships: 2 };
    let space = Space { free: 4096, reserve: 4097, groups: [(GroupId(2), 4098)].into() };
    let formats = [sample("fitness", report), sample("space", space)];
    assert_frozen(include_str!("../tests/formats/v001_fitness.hex"), &formats);
    assert_eq!(Fitness::ALL.map(|fitness| sample("fitness", fitness).1[1]), [0, 1, 2, 3, 4, 5, 6]);
}

#[test]
fn a_report_of_reach_keeps_its_bytes() {
    let system_leader = Some(SystemLeader { term: 5, id: NodeId(2) });
    let apart = ReachReport { unreached: [NodeId(3), NodeId(4)].into(), system_leader };
    let leaderless = ReachReport { unreached: [].into(), system_leader: None };
    let formats = [sample("reach", apart), sample("reach_without_leader", leaderless)];
    assert_frozen(include_str!("../tests/formats/v001_reach.hex"), &formats);
}

#[test]
fn health_and_applied_marks_keep_their_bytes() {
    let disk = DiskHealth { low: false, slow: true, sync_us: 250 };
    let health =
        NodeHealth { disk, stalled: true, prompt: false, diverged: true, room: Some(4096) };
    let formats =
        [sample("node_health", health), ("applied_key", crate::log::keys::applied(GroupId(7)))];
    assert_frozen(include_str!("../tests/formats/v001_health.hex"), &formats);
}

/// The stored record of a forced quorum.
#[test]
fn forced_quorums_keep_their_bytes() {
    let undecided = ForcedQuorum {
        plan: [7; 32],
        operators: ["ann".to_owned(), "ben".to_owned()],
        driver: NodeId(1),
        restores_rule: true,
        survivors: vec![NodeId(1), NodeId(2)],
        lost: vec![NodeId(3), NodeId(4)],
        memberships: None,
    };
    let forced = |group, after| ForcedMembership {
        group: GroupId(group),
        node: NodeId(2),
        term: 9,
        after,
        membership: joint(),
    };
    let memberships = Some(vec![forced(0, None), forced(2, Some(id(7)))]);
    let decided = ForcedQuorum { memberships, ..undecided.clone() };
    let samples = [("mandate", undecided), ("mandate_with_cuts", decided)].map(|(name, value)| {
        let bytes = value.encode();
        assert_eq!(ForcedQuorum::decode(&bytes), Ok(value));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(ForcedQuorum::decode(&damaged).is_err(), "byte {at}");
            assert!(ForcedQuorum::decode(&bytes[..at]).is_err(), "cut at {at}");
        }
        (name, bytes)
    });
    assert_frozen(include_str!("../tests/formats/v001_recovery.hex"), &samples);
}
