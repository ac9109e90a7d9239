//! The frozen formats of expiry, and of a wallet whose erasure is final.

use store::command::{ExpiryStep, SystemCommand, WalletStep};
use store::formats::{EXPIRY_LEVEL, level_of};
use store::keys::Key;
use store::rows::ExpiryPassRow;
use test_wallet::locator;

use super::{Lines, apply, check, rows};
use crate::expiry::{age, expire, group_with_heads};
use crate::support::admin::request;
use crate::support::custody::erase;
use crate::support::replica::Replica;

#[test]
fn commands_and_rows_of_the_expiry_are_written_as_ever() {
    let ((mut group, wallet, _), mut today) = (group_with_heads(256), Vec::new());
    let run = |today: &mut Lines, group: &mut Replica, command| {
        assert_eq!(level_of(&command), EXPIRY_LEVEL);
        apply(today, group, &request(7, 1, command));
    };

    for command in [
        SystemCommand::SetRetention(7_776_000),
        SystemCommand::UseProposerTime,
        age(0, 600_000, 9, 1_000),
        SystemCommand::Expiry(ExpiryStep::Pass(ExpiryPassRow { mark_ms: 5, next_slot: 300 })),
        SystemCommand::Expiry(ExpiryStep::Leaves { first: 0 }),
        expire(wallet, 33),
    ] {
        run(&mut today, &mut group, command);
    }
    today.extend(rows(&group, |key| {
        use Key::*;
        matches!(key, HeadPack(..) | Expired(_) | RetentionTime | AuditStart)
            || matches!(key, Age | ExpiryPass | UsesProposerTime)
    }));
    group.admin(erase(wallet, "opening"));
    run(&mut today, &mut group, SystemCommand::DropLocators(wallet, vec![locator("code")]));
    run(&mut today, &mut group, SystemCommand::Wallet(wallet, WalletStep::Forget));
    today.extend(rows(&group, |key| matches!(key, Key::Membership(_))));

    assert_eq!(today.len(), 8 + 2 * 8);
    check("v012_expiry.hex", &today);
}
