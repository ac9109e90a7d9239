//! Commands of format level 6, and a wallet to apply them to.

use store::audit::AuditRecord;
use store::command::{Rewrap, SystemCommand, SystemReply, WalletStep};
use store::rows::RoleRow;
use store::{AuditLeaf, Caller, Command, Reply};
use test_wallet::{Draft, Edit, device, record};
use types::{Ciphertext, WalletId, WrappedKey};

use super::replica::{GROUP, Replica};

pub(crate) const DONE: Reply = Reply::System(SystemReply::Done);
pub(crate) const UNFINISHED: Reply = Reply::System(SystemReply::Unfinished);

/// A data key as two seals wrap it in this epoch.
pub(crate) fn wrapped(epoch: u32) -> Ciphertext {
    WrappedKey { epoch, parts: vec![b"one", b"two"] }.encode()
}

/// A push of the phone with its activity. A first one has a data key of this epoch.
pub(crate) fn described(draft: &Draft, edits: &[Edit], epoch: u32) -> (Command, Draft) {
    let (mut push, next) = draft.push(&device("phone"), edits, 5_000);
    push.data_key = push.data_key.map(|_| wrapped(epoch));
    (Command::DescribedPush(Box::new(push), Ciphertext::new(*b"push")), next)
}

/// Applies [`described`] with epoch 1, and returns the next state.
pub(crate) fn push(group: &mut Replica, draft: &Draft, edits: &[Edit]) -> Draft {
    let (command, next) = described(draft, edits, 1);
    let reply = group.apply(&command);
    assert!(matches!(reply, Reply::Pushed { .. }), "{reply:?}");
    next
}

/// A group with one wallet of epoch 1. It has two heads, a record and a tombstone.
pub(crate) fn group_with_wallet() -> (Replica, Draft) {
    let mut group = Replica::fresh(GROUP);
    let writes = ["a", "b"].map(|name| Edit::Write(record(name), vec![1]));
    let draft = push(&mut group, &Draft::in_group(vec![device("phone")]), &writes);
    let draft = push(&mut group, &draft, &[Edit::Remove(record("b"))]);
    (group, draft)
}

pub(crate) fn note(wallet: WalletId, seq: u64, id: u64) -> SystemCommand {
    let (activity, leaf) = (Ciphertext::new(*b"note"), AuditLeaf { token: [4; 32] });
    SystemCommand::Wallet(wallet, WalletStep::Note { seq, id, activity, leaf })
}

pub(crate) fn erase(wallet: WalletId, opening: &str) -> SystemCommand {
    let leaf = AuditLeaf { token: [5; 32] };
    SystemCommand::Wallet(wallet, WalletStep::Erase { opening: opening.into(), leaf })
}

pub(crate) fn rewrap(wallet: WalletId, old: u32, new: u32) -> SystemCommand {
    SystemCommand::Rewrap(vec![Rewrap { wallet, old: wrapped(old), new: wrapped(new) }])
}

/// The four zeros mark a register in clear.
pub(crate) fn set_epochs(version: u64, content: u8) -> SystemCommand {
    let epochs = Ciphertext::new([0, 0, 0, 0, content]);
    SystemCommand::SetEpochs { version, epochs, text: format!("epochs {content}") }
}

pub(crate) fn approve(action: u8, by_certificate: bool) -> SystemCommand {
    SystemCommand::Approve { action: [action; 32], by_certificate, text: "approve".into() }
}

pub(crate) fn change_roles(subject: &str, roles: &[&str], is_granted: bool) -> SystemCommand {
    let roles = roles.iter().map(|role| (*role).to_owned()).collect();
    let row = RoleRow { issuer: "https://id.example".into(), subject: subject.into(), roles };
    SystemCommand::ChangeRoles { subject: Caller::named(subject), row, is_granted }
}

pub(crate) fn leaves(group: &Replica) -> Vec<AuditRecord> {
    let leaves = group.reader().audit_leaves(0..u64::MAX).unwrap();
    leaves.iter().map(|leaf| AuditRecord::parse(leaf).unwrap()).collect()
}
