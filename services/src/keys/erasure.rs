//! Erases a wallet by deleting its data key, and then its rows.
//!
//! Backups and old files still have the key, wrapped. So the erasure is final when the epochs that wrapped it are
//! destroyed.

use audit::activity::{Activity, token};
use proto::peer::task_request::Task;
use rand::RngExt;
use store::AuditLeaf;
use store::command::{SystemCommand, SystemReply, WalletStep};
use types::{HeadHash, MemberKind, Rejection, WalletId};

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
}
