//! Deletes the record of a recovery passphrase once its member is revoked or its wallet erased.
//!
//! The member is in a wallet group and the record in group 1, so no command can end both. The wallet keeps its former
//! members, and the search of each new leader finds them: after a crash, a move, a restore or an upgrade.
//!
//! Any wallet can name any locator in a member. So only the wallet that has registered a record ends it. An older
//! record, which names no owner, stays while any wallet uses its locator.

use store::command::SystemCommand;
use store::formats::RECOVERABLE_LEVEL;
use store::rows::Register;
use types::{GroupId, Locator, MemberKind, Membership, WalletId};

use super::Keys;
use super::register_ids::{IN_CLEAR, passphrase_owner, passphrase_record};
use crate::error::Result;

impl Keys {
    pub(super) fn can_delete_passphrases(&self) -> bool {
        self.cx.node.level() >= RECOVERABLE_LEVEL
    }

    /// Deletes the records of these former members, and returns how many it has found. An attempt may change a record
    /// meanwhile, so the caller repeats this until it finds none.
    pub(super) async fn delete_passphrases(&self, ended: Vec<Locator>) -> Result<u64> {
        if ended.is_empty() || !self.can_delete_passphrases() {
            return Ok(0);
        }
        // Afterwards the replica of group 1 is current too.
        self.read_epochs().await?;
        let mut found = 0;
        for locator in ended {
            let unused = self.unused_registers(locator).await?;
            if unused.is_empty() {
                continue;
            }
            found += 1;
            // The record goes first, because only the register of its owner may lead to it.
            for Register { id, version, .. } in unused {
                let empty = Register {
                    id,
                    version: version.saturating_add(1),
                    value: IN_CLEAR.to_vec().into(),
                };
                self.cx
                    .submit_repeatable(GroupId::PUBLIC, SystemCommand::Retire(vec![empty]))
                    .await?;
                if self.cx.read(GroupId::PUBLIC).await?.register(id)?.is_some() {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// The record and the owner's register for the locator of a member, if they exist and the passphrase has ended.
    async fn unused_registers(&self, member: Locator) -> Result<Vec<Register>> {
        let reader = self.cx.node.replica(GroupId::PUBLIC)?;
        let owner_of = |concealed| reader.register(passphrase_owner(concealed));
        let owner = owner_of(member)?.or(owner_of(member.concealed())?);
        let (record, wallets) = match &owner {
            Some(owner) => {
                let (locator, wallet) = self.open_owner(owner)?;
                let wallets = Vec::from_iter(self.cx.members_of(wallet).await?);
                (reader.register(passphrase_record(locator))?, wallets)
            }
            None => {
                let record = reader.register(passphrase_record(member))?;
                // An older node also registers long handles without an owner. Their members have concealed locators.
                let concealed = member.concealed();
                if record.is_none() || is_used(&self.cx.locate(concealed).await?, concealed) {
                    return Ok(Vec::new());
                }
                (record, self.cx.locate(member).await?)
            }
        };
        Ok(if has_ended(&wallets, member) {
            record.into_iter().chain(owner).collect()
        } else {
            Vec::new()
        })
    }

    fn open_owner(&self, owner: &Register) -> Result<(Locator, WalletId)> {
        let keys = &self.cx.keyring.service;
        let value = keys.open_register(owner.id, owner.version, owner.value.as_bytes())?;
        let (locator, wallet) = value.expose().split_at_checked(Locator::LEN).unwrap_or_default();
        Ok((Locator::parse(locator)?, WalletId::parse(wallet)?))
    }
}

/// Whether one of these wallets had a passphrase with this locator, and none still has.
fn has_ended(wallets: &[Membership], locator: Locator) -> bool {
    let mut ended = wallets.iter().flat_map(Membership::ended_passphrases);
    !is_used(wallets, locator) && ended.any(|ended| ended == locator)
}

fn is_used(wallets: &[Membership], locator: Locator) -> bool {
    let live = wallets.iter().filter(|members| !members.erased());
    live.flat_map(Membership::active_members).any(|state| {
        state.member.kind() == MemberKind::Passphrase && state.member.locator() == Some(&locator)
    })
}
