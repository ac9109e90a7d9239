//! Moves the registers of group 1 to the current epoch, page by page and in batches.

use futures::future::try_join_all;
use kms::{KeyError, ProviderError};
use store::command::SystemCommand;
use store::formats::RECOVERABLE_LEVEL;
use store::rows::{Register, Retention};
use types::{GroupId, Secret};

use super::rewrap::BATCH;
use super::{Keys, bindings};
use crate::error::{Code, Result, ServiceError};

impl Keys {
    /// Returns how many registers needed work. One that does not open holds up no other. `report` gets an estimate of
    /// those that are left.
    pub(super) async fn reencrypt_registers(
        &self,
        epoch: u32,
        report: impl Fn(u64),
    ) -> Result<u64> {
        self.cx.read(GroupId::PUBLIC).await?;
        let mut last = None;
        let mut found = 0;
        let mut failed = 0;
        loop {
            let mut page = self.cx.registers_after(&mut last).await?;
            if page.is_empty() {
                break;
            }
            page.retain(|register| (1..epoch).contains(&register.epoch()));
            found += page.len() as u64;
            // The ids are hashes, so the last one tells how much of the table is behind.
            let behind = last.map_or(0, |id| u64::from(id.as_bytes()[0])) + 1;
            report(found * (256 - behind) / behind + page.len() as u64);
            for batch in page.chunks(BATCH) {
                let reencrypted = try_join_all(batch.iter().map(|old| self.reencrypt(old))).await?;
                let reencrypted = Vec::from_iter(reencrypted.into_iter().flatten());
                failed += batch.len() - reencrypted.len();
                self.store_reencrypted(reencrypted).await?;
            }
        }
        if failed > 0 {
            let seal = self.cx.keyring.seals().join(", ");
            let error = ProviderError::Failed(format!("{failed} registers do not open"));
            return Err(ServiceError::Key(KeyError::Seal { seal, error }));
        }
        Ok(found)
    }

    /// `None` if the register does not open.
    async fn reencrypt(&self, old: &Register) -> Result<Option<Register>> {
        let keys = &self.cx.keyring.service;
        let id = old.id;
        let value = keys.open_register(id, old.version, old.value.as_bytes()).ok();
        let Some((value, version)) = value.zip(old.version.checked_add(1)) else { return Ok(None) };
        let value = self.without_erased_wallets(value).await?;
        let value = keys.encrypt_register(&mut kms::rng(), id, version, value.expose()).ok();
        Ok(value.map(|value| Register { id, version, value: value.into() }))
    }

    /// Removes erased wallets from the register of an account. A wallet does not know its account.
    async fn without_erased_wallets(&self, value: Secret) -> Result<Secret> {
        let Some(bound) = bindings::parse(&value) else { return Ok(value) };
        let mut kept = Vec::new();
        for (wallet, code) in &bound {
            if !self.cx.members_of(*wallet).await?.is_some_and(|members| members.erased()) {
                kept.push((*wallet, code));
            }
        }
        Ok(bindings::encode(kept.into_iter()))
    }

    /// Skips the registers that have changed meanwhile: the change has encrypted them anew.
    async fn store_reencrypted(&self, registers: Vec<Register>) -> Result<()> {
        self.cx.node.check_background(GroupId::PUBLIC)?;
        let commands = if self.cx.node.level() >= RECOVERABLE_LEVEL && !registers.is_empty() {
            vec![SystemCommand::Reseal(registers)]
        } else {
            registers
                .into_iter()
                .map(|new| SystemCommand::Swap(new, Retention::Journaled))
                .collect()
        };
        for command in commands {
            match self.cx.submit_repeatable(GroupId::PUBLIC, command).await {
                Err(error) if error.code() != Code::Conflict => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}
