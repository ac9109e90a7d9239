//! Certifies the erasure of a wallet, and whether it is final.

use std::time::{Duration, UNIX_EPOCH};

use audit::AuditRecord;
use audit::evidence::{self, ERASURE};
use proto::peer::task_request::Task;
use proto::peer::{ErasedWallet, LeafPlace};
use types::{GroupId, Rejection, WalletId};

use super::History;
use crate::clock::sleep_to_multiple;
use crate::context::check_owner;
use crate::error::{Code, Result, ServiceError};
use crate::keys::destroyed_event;

/// Refusals are sent at multiples of this time, so that they do not show whether a wallet exists.
const REFUSAL_STEP: Duration = Duration::from_millis(20);

impl History {
    pub(crate) async fn erasure_here(&self, wallet: WalletId) -> Result<ErasedWallet> {
        let group = self.cx.group_of(&wallet)?;
        let mut reader = self.cx.read(group).await?;
        check_owner(&reader, &wallet)?;
        if reader.erasure(wallet)?.is_none()
            && reader.membership(wallet)?.is_some_and(|members| members.erased())
        {
            // It was erased before format level 6, or by the journal of a lost cluster.
            self.keys.erase_here(wallet, "cluster", "complete the erasure").await?;
            reader = self.cx.read(group).await?;
        }
        let row = reader.erasure(wallet)?.ok_or(Rejection::NotFound)?;
        Ok(ErasedWallet {
            leaf: Some(LeafPlace { group: row.group.0, from: row.leaf, opening: row.opening }),
            epoch: row.epoch,
        })
    }

    /// The certificate of an erased wallet. Needs no credentials, because the owner may have none left.
    pub async fn certificate(&self, wallet: &[u8]) -> Result<String> {
        let wallet = WalletId::parse(wallet)?;
        let began = tokio::time::Instant::now();
        let erased = self.cx.at_wallet(wallet, "", Task::Erasure(true), self.erasure_here(wallet));
        let ErasedWallet { leaf, epoch } = match erased.await {
            Err(error) if error.code() == Code::NotFound => {
                sleep_to_multiple(began, REFUSAL_STEP).await;
                return Err(ServiceError::rejected(
                    Code::NotFound,
                    "no wallet with this id was erased",
                ));
            }
            erased => erased?,
        };
        let mut proofs = vec![self.log.prove(leaf.unwrap_or_default()).await?];
        let (_, epochs) = self.keys.read_epochs().await?;
        // Epochs are destroyed in order.
        let last = epochs
            .0
            .iter()
            .find(|known| known.name.epoch >= epoch)
            .filter(|last| last.destroyed_ms > 0);
        let mut state = "not yet".to_owned();
        if let Some(last) = last {
            state = humantime::format_rfc3339_seconds(
                UNIX_EPOCH + Duration::from_millis(last.destroyed_ms.min(1 << 47)),
            )
            .to_string();
            // The log of group 1 has a few leaves for each epoch. A restored one may end before this leaf.
            let reader = self.cx.read(GroupId::PUBLIC).await?;
            let text = destroyed_event(last.name.epoch);
            let leaves = reader.audit_leaves(0..reader.audit_size()?)?;
            if let Some(leaf) = leaves
                .iter()
                .filter_map(|leaf| AuditRecord::parse(leaf).ok())
                .find(|leaf| leaf.text == text)
            {
                let place =
                    LeafPlace { group: leaf.group.0, from: leaf.number, opening: String::new() };
                proofs.push(self.log.prove(place).await?);
            }
        }
        Ok(evidence::sign(
            &self.log.log_signer().await?,
            ERASURE,
            &[("last_epoch", epoch.to_string()), ("final", state)],
            &proofs,
        ))
    }
}
