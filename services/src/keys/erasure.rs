//! Erases a wallet by deleting its data key, and then its rows.
//!
//! Backups and old files still have the key, wrapped. So the erasure is final when the epochs that wrapped it are
//! destroyed. The rewrap before that removes the wallet's head, members and locators, and its account's binding.

use audit::activity::{Activity, token};
use futures::future::try_join_all;
use proto::peer::task_request::Task;
use rand::RngExt;
use store::AuditLeaf;
use store::command::{SystemCommand, SystemReply, WalletStep};
use store::formats::EXPIRY_LEVEL;
use types::{GroupId, HeadHash, MemberKind, Membership, Rejection, WalletId};

use super::Keys;
use super::unfinished::Unfinished;
use crate::context::check_owner;
use crate::error::Result;

impl Keys {
    /// Erases a wallet at the leader of its group.
    pub(crate) async fn erase(&self, wallet: WalletId, actor: &str, action: &str) -> Result<()> {
        let here = async { self.erase_here(wallet, actor, action).await.map(drop) };
        self.cx.at_wallet(wallet, actor, Task::Erase(action.into()), here).await
    }

    /// Erases a wallet, or continues to delete its rows. Returns whether none is left.
    pub(crate) async fn erase_here(
        &self,
        wallet: WalletId,
        actor: &str,
        action: &str,
    ) -> Result<bool> {
        let group = self.cx.group_of(&wallet)?;
        let reader = self.cx.read(group).await?;
        check_owner(&reader, &wallet)?;
        let members = reader.membership(wallet)?.ok_or(Rejection::NotFound)?;
        let has_passphrase =
            members.active_members().any(|state| state.member.kind() == MemberKind::Passphrase);
        let _record = has_passphrase.then(|| Unfinished(self, wallet));
        if reader.erasure(wallet)?.is_none() && reader.data_key(wallet)?.is_none() {
            // A journal has erased it, and may have its key under any epoch up to the current one.
            self.read_epochs().await?;
            let listed = self.cx.keyring.epochs().1.current().map(|epoch| epoch.name.epoch);
            let current = listed.map_or_else(|| self.cx.keyring.service.epoch(), Ok)?;
            self.cx.submit_repeatable(group, SystemCommand::RequireEpoch(current)).await?;
        }
        // Everyone who knows the wallet's id can read the certificate, so it names no person.
        let actor = actor.split(' ').next().unwrap_or_default().to_owned();
        let (seq, head) = reader
            .wallet(wallet)?
            .map_or((0, HeadHash::ZERO), |row| (row.head.head().seq, row.head.hash()));
        let opening = Activity {
            group,
            leaves: 0,
            time_ms: self.cx.clock.now_ms(),
            actor,
            action: action.into(),
        }
        .opening(&wallet, seq, &head, &kms::rng().random());
        let step = WalletStep::Erase { leaf: AuditLeaf { token: token(&opening) }, opening };
        let erased = self.cx.submit_repeatable(group, SystemCommand::Wallet(wallet, step)).await;
        if !matches!(erased, Ok(SystemReply::Done)) {
            self.leave_wallet_unfinished(wallet);
        }
        if let Some(row) = self.cx.node.replica(group)?.erasure(wallet)? {
            self.note_erasure(row.epoch);
        }
        Ok(erased? == SystemReply::Done)
    }

    pub(super) fn can_forget(&self) -> bool {
        self.cx.node.level() >= EXPIRY_LEVEL
    }

    /// Deletes the locators, heads and members of erased wallets. Returns how many wallets it has worked on.
    pub(super) async fn forget(&self, group: GroupId, erased: Vec<Membership>) -> Result<u64> {
        if erased.is_empty() || !self.can_forget() {
            return Ok(0);
        }
        // Each group in which a wallet has been keeps its locators.
        let groups = self.cx.wallet_groups().await?;
        for members in &erased {
            let locators = members.members().iter().filter_map(|state| state.member.locator());
            let drop = SystemCommand::DropLocators(members.wallet(), locators.copied().collect());
            try_join_all(groups.iter().map(|of| self.cx.submit_repeatable(*of, drop.clone())))
                .await?;
            let forget = SystemCommand::Wallet(members.wallet(), WalletStep::Forget);
            self.cx.submit_repeatable(group, forget).await?;
        }
        Ok(erased.len() as u64)
    }
}
