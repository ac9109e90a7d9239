//! The methods of a wallet that one task owns. [`SharedWallet`] describes them under the same names.

use std::collections::BTreeSet;
use std::fmt;

use futures::future::BoxFuture;

use crate::error::{AccessError, Result};
use crate::wallet::audit::{compare, residency};
use crate::wallet::core::edit;
use crate::wallet::history::unreadable;
use crate::wallet::lifecycle::saved;
use crate::wallet::{Wallet, heal};
use crate::{
    Comparison, Deadlines, ExportedSession, Healed, Joining, MemberId, PartialPush, Protection,
    PullReport, PushReport, Record, RecordId, RecordInfo, RecoverOptions, Recovery, RecoveryReport,
    Residency, SavedState, Scope, Settings, SharedWallet, Sharing, Summary, Unreadable, WalletId,
};

impl Wallet {
    pub fn id(&self) -> WalletId {
        self.core.exchange.wallet()
    }

    pub fn device(&self) -> MemberId {
        self.core.exchange.device()
    }

    pub fn summary(&self) -> Result<Summary> {
        self.core.records().summary()
    }

    pub fn get(&self, name: &str) -> Result<Record> {
        self.core.records().get(name)
    }

    pub fn info(&self, name: &str) -> Result<RecordInfo> {
        self.core.records().info(name)
    }

    pub fn records(&self) -> Result<impl Iterator<Item = Result<RecordInfo>>> {
        self.core.records().iter()
    }

    pub fn list(&self) -> Result<Vec<RecordInfo>> {
        self.core.records().list()
    }

    pub fn put(&mut self, record: Record) -> Result<()> {
        self.core.records().put(record)
    }

    pub fn delete(&mut self, name: &str) -> Result<()> {
        edit::delete(self.core.records(), name)
    }

    pub fn settle(&mut self, name: &str, take: Option<usize>) -> Result<()> {
        edit::settle(self.core.records(), name, take)
    }

    pub fn share(&mut self, name: &str, sharing: Sharing) -> Result<()> {
        self.core.records().share(name, sharing)
    }

    pub fn discard(&mut self) -> Result<()> {
        self.core.records().discard()
    }

    pub fn batch<T>(&mut self, change: impl FnOnce(&mut Self) -> T) -> Result<T> {
        /// Ends the batch, also if `change` panics.
        struct Deferring<'a> {
            wallet: &'a mut Wallet,
            was_deferring: bool,
        }

        impl Drop for Deferring<'_> {
            fn drop(&mut self) {
                self.wallet.core.exchange.records.local.defer_syncs(self.was_deferring);
            }
        }

        let was_deferring = self.core.exchange.records.local.defer_syncs(true);
        let result = change(Deferring { wallet: self, was_deferring }.wallet);
        if !was_deferring {
            self.core.records().local.sync()?;
        }
        Ok(result)
    }

    pub fn scope(&self) -> Result<Scope> {
        self.core.records().scope()
    }

    pub async fn set_scope(&mut self, scope: Scope) -> Result<()> {
        self.core.healed().await?.set_scope(scope).await
    }

    pub fn omitted(&self) -> Result<BTreeSet<RecordId>> {
        self.core.records().omitted()
    }

    pub fn unreadable(&self) -> Result<Vec<Unreadable>> {
        unreadable::list(self.core.records())
    }

    pub async fn examine_unreadable(&mut self) -> Result<Vec<Unreadable>> {
        unreadable::examine(self.core.healed().await?).await
    }

    pub fn delete_unreadable(&mut self, id: RecordId) -> Result<()> {
        self.core.records().delete_unreadable(id)
    }

    pub fn pull(&mut self) -> BoxFuture<'_, Result<PullReport>> {
        Box::pin(self.core.exchange.client.deadline().scope(self.core.pull()))
    }

    pub fn pull_at_least(&mut self) -> BoxFuture<'_, Result<PullReport>> {
        Box::pin(self.core.pull_at_least())
    }

    pub fn push(&mut self) -> BoxFuture<'_, Result<PushReport>> {
        Box::pin(self.core.push())
    }

    pub fn push_or_explain(&mut self) -> BoxFuture<'_, Result<PushReport, Box<PartialPush>>> {
        Box::pin(self.core.push_or_explain())
    }

    pub fn push_unmerged(&mut self) -> BoxFuture<'_, Result<PushReport>> {
        Box::pin(self.core.push_unmerged())
    }

    pub async fn heal(&mut self, registration_token: &str, merges_fork: bool) -> Result<Healed> {
        heal::heal(&mut self.core.exchange, registration_token, merges_fork).await
    }

    pub fn was_restored(&self) -> bool {
        self.core.was_restored
    }

    pub fn comparison_code(&self) -> Result<String> {
        compare::comparison_code(self.core.records())
    }

    pub fn compare(&self, other: &str) -> Result<Comparison> {
        compare::compare(self.core.records(), other)
    }

    pub fn residency(&self) -> Result<Residency> {
        residency::residency(self.core.records())
    }

    pub fn refresh_residency(&mut self) -> BoxFuture<'_, Result<Residency>> {
        Box::pin(residency::refresh_residency(&mut self.core.exchange))
    }

    pub fn settings(&self) -> &Settings {
        self.core.exchange.settings()
    }

    pub fn reconnect(&mut self, settings: Settings) -> Result<()> {
        self.core.exchange.reconnect(settings)
    }

    pub fn try_settings(&mut self, settings: Settings) -> Result<()> {
        self.core.exchange.try_settings(settings)
    }

    pub fn set_deadlines(&mut self, deadlines: Deadlines) -> Result<()> {
        self.core.exchange.set_deadlines(deadlines)
    }

    pub fn session(&mut self) -> BoxFuture<'_, Result<ExportedSession>> {
        self.core.exchange.session()
    }

    pub fn save(&self) -> Result<SavedState> {
        saved::save(&self.core)
    }

    pub fn set_protection(&mut self, protection: &Protection) -> Result<()> {
        saved::set_protection(&self.core, protection)
    }

    pub fn into_shared(self) -> SharedWallet {
        SharedWallet::new(self.core.view())
    }

    #[cfg(feature = "credentials")]
    pub const IMPORT_START: usize = SharedWallet::IMPORT_START;

    #[cfg(feature = "credentials")]
    pub fn check_import(start: &[u8], size: u64) -> Result<(), AccessError> {
        SharedWallet::check_import(start, size)
    }
}

impl fmt::Debug for Wallet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Wallet({})", self.id())
    }
}

#[doc(hidden)]
impl Joining {
    pub async fn finish(self) -> Result<Wallet, AccessError> {
        self.admit().await.map(Wallet::new)
    }
}

#[doc(hidden)]
impl Recovery {
    pub async fn run(
        self,
        options: RecoverOptions,
    ) -> Result<(Wallet, RecoveryReport), AccessError> {
        let (core, report) = self.recover(options).await?;
        Ok((Wallet::new(core), report))
    }
}
