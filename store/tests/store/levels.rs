//! The next format level begins only when every node knows it, and never goes back.

use store::command::{NewPlacement, SystemCommand, SystemReply};
use store::keys::Key;
use store::{Command, Reply};
use types::ids::{GroupId, NodeId};
use types::node::NodeState;
use types::rejection::Rejection;

use crate::support::admin::{node, request};
use crate::support::replica::Replica;

fn announce(node: u64, level: u8) -> SystemCommand {
    SystemCommand::AnnounceLevel { node: NodeId(node), level }
}

fn begin(level: u8) -> SystemCommand {
    SystemCommand::BeginLevel { level }
}

/// Applies an admin request and returns the refusal, if it is one.
fn refusal(group: &mut Replica, command: SystemCommand) -> String {
    match group.admin(command) {
        Reply::System(_) => String::new(),
        Reply::Rejected(Rejection::Refused { code, message }) if code == "level" => message,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_level_begins_when_the_last_node_knows_it() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    let mut ask = |command| refusal(&mut group, command);
    assert_eq!(ask(begin(2)), "node a knows format level 1 only");
    assert_eq!(ask(announce(1, 2)) + &ask(announce(2, 3)), "");
    assert_eq!(ask(begin(2)), "node c knows format level 1 only");
    assert!(ask(begin(3)).contains("one by one"));
    assert_eq!(ask(announce(3, 2)), "");
    assert_eq!(group.reader().level().unwrap(), 1, "only a command begins it");
    for level in [2, 2, 1] {
        assert_eq!(refusal(&mut group, begin(level)), "");
        assert_eq!(group.reader().level().unwrap(), 2, "it never goes back");
    }
    let levels = [(NodeId(1), 2), (NodeId(2), 3), (NodeId(3), 2)];
    assert_eq!(group.reader().node_levels().unwrap(), levels);
    group.check();
}

#[test]
fn a_removed_node_delays_no_level_and_a_new_one_does() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    // The bootstrap places every node, so the third one is removed from all placements first.
    let voters = vec![NodeId(1), NodeId(2)];
    let placement =
        |group| NewPlacement { group, replaces: 1, voters: voters.clone(), learners: vec![] };
    let mut ask = |command| refusal(&mut group, command);
    assert_eq!(ask(announce(1, 2)) + &ask(announce(2, 2)), "");
    assert_ne!(ask(begin(2)), "");
    (0..4).for_each(|n| assert_eq!(ask(SystemCommand::SetPlacement(placement(GroupId(n)))), ""));
    assert_eq!(ask(SystemCommand::SetNodeState { node: NodeId(3), state: NodeState::Removed }), "");
    assert_eq!(ask(SystemCommand::RegisterNode(node("d", "dc3", 4))), "");
    assert_eq!(ask(begin(2)), "node d knows format level 1 only");
    assert_eq!(ask(announce(4, 2)) + &ask(begin(2)), "");
    assert!(ask(announce(4, 1)).contains("node d runs a program that knows format level 1"));
}

/// Like `formats`, for the commands and rows of levels; their bytes are frozen here.
#[test]
fn levels_are_written_as_ever() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    let commands = [announce(1, 2), announce(2, 2), announce(3, 2), begin(2)];
    // The ends of the commands, after the header: variant, node and level; or variant and level.
    for ((command, number), end) in
        commands.into_iter().zip(1..).zip(["0e0102", "0e0202", "0e0302", "0f02"])
    {
        let command = request(number, number, command);
        let bytes = command.encode().unwrap();
        assert!(hex::encode(&bytes).ends_with(end), "{command:?}");
        assert_eq!(Command::decode(&bytes).unwrap(), command);
        assert_eq!(group.apply(&command), Reply::System(SystemReply::Done));
    }
    let rows = group.rows().into_iter();
    let levels = rows
        .filter(|(key, _)| matches!(Key::decode(key).unwrap().1, Key::Level | Key::NodeLevel(_)));
    // Keys, without group, incarnation and slot, and their values.
    let levels: Vec<_> =
        levels.map(|(key, value)| hex::encode(&key[14..]) + &hex::encode(value)).collect();
    let frozen =
        ["360102", "3700000000000000010102", "3700000000000000020102", "3700000000000000030102"];
    assert_eq!(levels, frozen);
}
