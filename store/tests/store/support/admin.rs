//! Admin requests as an operator's calls produce them.

use store::command::{Bootstrap, Command, NewNode, SystemCommand};
use store::{AdminRequest, AuditLeaf, Caller, Policy};
use types::ids::{ClusterId, Incarnation, RequestId};
use types::node::Role;

/// Admin request number `number` of the operator, made after `after` others.
pub(crate) fn request(number: u64, after: u64, command: SystemCommand) -> Command {
    let id = types::hash::tagged("holdfast/1 test", &[b"request", &number.to_be_bytes()]);
    let request = AdminRequest {
        caller: Caller::named("spiffe://test/operator/olga"),
        request: RequestId::from_bytes(id),
        after,
        time_ms: 1_000 + number,
        leaf: AuditLeaf { token: id },
    };
    Command::System(request, Box::new(command))
}

/// The same request from another caller, or at another time.
pub(crate) fn changed(mut command: Command, change: impl FnOnce(&mut AdminRequest)) -> Command {
    let Command::System(request, _) = &mut command else { panic!("not an admin request") };
    change(request);
    command
}

/// A node whose directory has this incarnation; 0 for a node that has no directory yet.
pub(crate) fn node(name: &str, dc: &str, incarnation: u8) -> NewNode {
    NewNode {
        name: name.into(),
        dc: dc.into(),
        role: Role::Data,
        peer: format!("{name}.example:7001"),
        endpoint: format!("https://{name}.example:7000"),
        incarnation: Incarnation::from_bytes([incarnation; 16]),
    }
}

/// Three nodes in three data centres, two wallet groups, regions 0 and 1.
pub(crate) fn cluster(policy: Policy) -> Bootstrap {
    Bootstrap {
        cluster: ClusterId::from_bytes([9; 16]),
        nodes: vec![node("a", "dc1", 1), node("b", "dc2", 0), node("c", "dc3", 0)],
        wallet_groups: 2,
        regions: vec![0, 1],
        allow_single_dc: false,
        policy,
    }
}

pub(crate) fn bootstrap(policy: Policy) -> Command {
    request(0, 0, SystemCommand::Bootstrap(cluster(policy)))
}
