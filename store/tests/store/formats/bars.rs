//! The frozen formats of bars, and of the end of approvals.

use store::command::SystemCommand::{ApproveUntil, RestoreRegisters, WithdrawApprovals};
use store::command::SystemReply;
use store::formats::{CONTROL_LEVEL, level_of};
use store::keys::Key;
use store::{Caller, Reply};
use types::GroupId;

use super::{apply, check, rows};
use crate::bars::{certificate, change, login};
use crate::restore;
use crate::support::{admin, replica::Replica};

#[test]
fn bars_keep_their_bytes_and_need_their_level() {
    let mut groups = [GroupId::SYSTEM, GroupId::PUBLIC].map(Replica::fresh);
    let mut today = Vec::new();
    for (group, command) in [
        (0, ApproveUntil { action: [1; 32], ends_ms: 200, text: "a".into() }),
        (0, WithdrawApprovals(vec![Caller::from_bytes([2; 16])])),
        (1, change(&certificate("ada"), &[login("eve"), certificate("eve")], true)),
    ] {
        assert_eq!(level_of(&command), CONTROL_LEVEL);
        apply(&mut today, &mut groups[group], &admin::request(1, 0, command));
    }
    let [_, mut public] = groups;
    let registers = public.reader().journal(0).unwrap().registers;
    assert_eq!(level_of(&RestoreRegisters { backup: [7; 32], registers }), CONTROL_LEVEL);
    assert_eq!(level_of(&restore::send(&restore::rows_of(&public), 0)), CONTROL_LEVEL);

    today.extend(rows(&public, |key| matches!(key, Key::Register(_))));
    public.admin(restore::begin());
    today.extend(rows(&public, |key| matches!(key, Key::OwnBars)));
    today.push(("reply".to_owned(), Reply::System(SystemReply::Unchanged).encode()));
    check("v009_bars.hex", &today);
}
