//! The work of a node that follows from the cluster's record of its archives.
//!
//! A key epoch stays while a backup needs it, and each group trims its own journal once that is archived. A node reads
//! the record in its replica of group 0.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use kms::{Epochs, KeyError, Keyring, ProviderError};
use parking_lot::Mutex;
use proto::admin::{OpenKeysReply, OpenKeysRequest, WrappedDataKey};
use proto::peer::GroupPosition;
use proto::peer::task_request::Task;
use raft::Node;
use store::Reader;
use store::command::{SystemCommand, SystemReply};
use store::rows::BackupFacts;
use tokio::sync::Notify;
use types::{GroupId, WalletId};

use crate::clock::ticks;
use crate::context::Context;
use crate::error::{Result, ServiceError};

const TRIM_EVERY: Duration = Duration::from_secs(1);
/// Data keys in one request to open them.
const SAMPLES_MAX: usize = 1_024;

/// Wakes the writer of the scheduled journal in this process.
pub type JournalWake = Arc<Notify>;

/// The newest backup, and whether its last drill has failed. `Err` if the program that took it has not reported its
/// facts.
pub(crate) fn newest_backup(
    system: &Reader,
) -> Result<Result<Option<(BackupFacts, bool)>, String>> {
    let archives = system.archives()?;
    let taken = system.backup(false)?;
    let newest = archives.newest().map(|(archive, backup)| (backup.clone(), archive.is_damaged));
    Ok(match taken.map(|taken| taken.backup) == newest.as_ref().map(|(newest, _)| newest.backup) {
        true => Ok(newest),
        false => {
            Err("the newest backup does not record its key epochs; take a backup with this release"
                .into())
        }
    })
}

/// Whether a backup was taken before its cluster had a wallet.
pub fn has_no_wallets(backup: &BackupFacts) -> bool {
    backup.journal.0.iter().skip(1).all(|offset| *offset == 0)
}

/// Tries to open data keys of a backup. The error says why none could be tried.
pub async fn open_keys(
    keyring: &Keyring,
    request: &OpenKeysRequest,
) -> Result<OpenKeysReply, String> {
    if request.keys.len() > SAMPLES_MAX {
        return Err(format!("at most {SAMPLES_MAX} data keys are opened at once"));
    }
    let epochs = match &request.epochs[..] {
        [] => Epochs::default(),
        list => Epochs::parse(list).map_err(|error| error.to_string())?,
    };
    let mut reply = OpenKeysReply::default();
    for WrappedDataKey { wallet, wrapped } in &request.keys {
        let wallet = WalletId::parse(wallet).map_err(|error| error.to_string())?;
        match keyring.try_open(&epochs, wallet, &wrapped.clone().into()).await {
            Ok(()) => reply.opened += 1,
            Err(KeyError::Locked | KeyError::Seal { error: ProviderError::Locked, .. }) => {
                return Err(ServiceError::Locked.to_string());
            }
            Err(error) if reply.failure.is_empty() => reply.failure = error.to_string(),
            Err(_) => {}
        }
    }
    Ok(reply)
}

/// Why a backup keeps this epoch from its destruction. The schedule also respects its own newest backup, so that
/// one operator's report of a backup destroys nothing.
pub(crate) fn backup_obstacle(node: &Node, epoch: u32, is_scheduled: bool) -> Option<String> {
    let check = || -> Result<Option<String>> {
        let system = node.replica(GroupId::SYSTEM)?;
        let needs = |backup: &BackupFacts| backup.epochs.needs(epoch);
        let scheduled = system.archives()?.scheduled.newest.filter(|_| is_scheduled);
        Ok(match newest_backup(&system)? {
            Err(reason) => Some(reason),
            Ok(Some((_, true))) => {
                Some("the newest backup has failed its drill; take a backup".into())
            }
            Ok(Some((newest, _))) if needs(&newest) => {
                Some("the newest backup needs it; take a backup".into())
            }
            Ok(_) => scheduled.filter(needs).map(|_| {
                "the newest scheduled backup needs it; run `holdfast admin backup now`".into()
            }),
        })
    };
    check().unwrap_or_else(|error| Some(format!("the record of the backups is unknown: {error}")))
}

/// The journals of the groups, as backups need them.
pub(crate) struct Archives {
    cx: Arc<Context>,
    pub(crate) journal_wake: JournalWake,
    /// The problems that this node, as the leader of group 0, has found in the archive of the schedule.
    pub(crate) problems: Mutex<Vec<String>>,
}

impl Archives {
    pub(crate) fn new(cx: Arc<Context>) -> Self {
        Self { cx, journal_wake: Arc::default(), problems: Mutex::default() }
    }

    /// The linearizable positions of the groups from 1 on.
    pub(crate) async fn positions(&self) -> Result<Vec<(GroupId, GroupPosition)>> {
        let groups = [GroupId::PUBLIC].into_iter().chain(self.cx.wallet_groups().await?);
        let ask = async |group| Ok((group, self.position(group).await?));
        try_join_all(groups.map(ask)).await
    }

    pub(crate) async fn position(&self, group: GroupId) -> Result<GroupPosition> {
        self.cx.at_group(group, Task::Position(true), self.position_here(group)).await
    }

    /// Wakes the writer of the scheduled journal, which runs beside the leader of group 0.
    pub(crate) async fn wake_journal(&self) -> Result<()> {
        let here = async {
            self.journal_wake.notify_one();
            Ok(())
        };
        self.cx.at_group(GroupId::SYSTEM, Task::WakeJournal(true), here).await
    }

    pub(crate) async fn position_here(&self, group: GroupId) -> Result<GroupPosition> {
        let reader = self.cx.node.read(group).await?;
        let journal_end = reader.journal_end()?;
        let restore = reader.restore()?;
        Ok(GroupPosition {
            journal_end,
            leaves: reader.audit_size()?,
            // The first links of every wallet are an entry.
            in_use: group.holds_wallets() && (journal_end > 0 || reader.counters()?.wallets > 0),
            restored_from: restore
                .map(|restore| restore.backup.to_vec())
                .unwrap_or_default()
                .into(),
        })
    }

    /// Trims the journals of the groups that this node leads. Never returns.
    pub(crate) async fn trim_journals(&self) {
        let mut ticks = ticks(TRIM_EVERY);
        loop {
            ticks.tick().await;
            if let Err(error) = self.trim_once().await {
                tracing::debug!(%error, "the journal is trimmed later");
            }
        }
    }

    async fn trim_once(&self) -> Result<()> {
        let system = self.cx.node.replica(GroupId::SYSTEM)?;
        let archives = system.archives()?;
        let has_schedule = system.schedule()?.schedule.every_s > 0;
        drop(system);
        for group in self.cx.node.groups() {
            let before = archives.kept_from(group, has_schedule);
            // The last entry stays.
            if before > 1
                && self.cx.node.is_leader(group)
                && self.cx.node.replica(group)?.journal_start()? < before - 1
            {
                let trim = || self.cx.submit_repeatable(group, SystemCommand::TrimJournal(before));
                while trim().await? == SystemReply::Unfinished {}
            }
        }
        Ok(())
    }
}
