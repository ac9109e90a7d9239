//! Decides whether the newest backup, the journal and the current key restore the cluster.
//!
//! The answer holds for everything that was acknowledged before the question. A busy cluster is always a moment ahead
//! of its journal, so the check notes where the groups are, wakes the scheduled writer, and waits briefly until the
//! journal is there. The archives themselves are not read; drills do that.

use std::time::Duration;

use proto::admin::Promise;
use proto::peer::DescribeReply;
use proto::peer::task_request::Task;
use store::formats::RECOVERABLE_LEVEL;
use store::rows::JournalOffsets;
use tokio::time::{Instant, sleep, timeout};
use types::GroupId;

use super::AdminService;
use super::promises::{broken, held, unknown};
use crate::archives::{has_no_wallets, newest_backup};
use crate::clock::ticks;
use crate::error::{Result, ServiceError};

/// Time for the groups to answer.
const ANSWER: Duration = Duration::from_secs(2);
/// Time for the scheduled journal to catch up.
const CATCH_UP: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(20);
const SILENT_GROUP: ServiceError = ServiceError::Unavailable("a group does not answer");
/// Interval at which the metric is updated.
const WATCH: Duration = Duration::from_secs(5);

impl AdminService {
    pub(crate) async fn recoverable(&self) -> Promise {
        match self.obstacle_to_restore().await {
            Ok(None) => {
                held("the newest backup, the journal and the current key restore every wallet")
            }
            Ok(Some(reason)) => broken(reason),
            Err(error) => unknown(format!("it cannot be checked: {error}")),
        }
    }

    async fn obstacle_to_restore(&self) -> Result<Option<String>> {
        // This replica may lack the last backup, drill or key epoch.
        let [system, public] = [GroupId::SYSTEM, GroupId::PUBLIC]
            .map(|group| self.cx.node.await_recent(group, Duration::ZERO));
        let confirmed = timeout(ANSWER, async { tokio::try_join!(system, public) }).await;
        confirmed.ok().and_then(Result::ok).ok_or(SILENT_GROUP)?;
        self.keys.refresh_epochs();
        if let Some(reason) = self.known_obstacle()? {
            return Ok(Some(reason));
        }
        let ask = async {
            let [system, public] =
                [GroupId::SYSTEM, GroupId::PUBLIC].map(|group| self.cx.read(group));
            let (positions, system, _) =
                tokio::try_join!(self.archives.positions(), system, public)?;
            Ok::<_, ServiceError>((positions, system.archives()?, system.schedule()?.schedule))
        };
        let (Ok(answers), nodes) = tokio::join!(timeout(ANSWER, ask), self.describe_data_nodes())
        else {
            return Err(SILENT_GROUP);
        };
        let (positions, archives, schedule) = answers?;
        if let Some(reason) = self.known_obstacle()? {
            return Ok(Some(reason));
        }
        if schedule.every_s > 0 && !have_same_archives(nodes.iter().flatten()) {
            return Ok(Some(
                "the nodes name different archives in [backup]; make the settings equal".into(),
            ));
        }
        let mut conditions = nodes.iter().flatten().filter_map(|node| node.condition.as_ref());
        if conditions.any(|node| node.has_other_history) {
            return Ok(Some(
                "a replica has diverged, and the archives may follow its history; begin new archives, then remove its \
                 old files (docs/operating/failures.md)"
                    .into(),
            ));
        }
        // Restored wallets are in no journal. Only a cluster without wallets is restored, so an earlier backup has none.
        let is_restored = positions.iter().any(|(_, at)| at.in_use && !at.restored_from.is_empty());
        if is_restored && archives.newest().is_some_and(|(_, backup)| has_no_wallets(backup)) {
            return Ok(Some("the newest backup is from before the restore; take a backup".into()));
        }
        let ends = JournalOffsets(positions.iter().map(|(_, at)| at.journal_end).collect());
        let until = Instant::now() + CATCH_UP;
        let mut is_woken = false;
        loop {
            let (missing, schedule) = {
                let system = self.cx.node.replica(GroupId::SYSTEM)?;
                let missing =
                    system.archives()?.journals().map(|journal| journal.ends.behind(&ends)).min();
                (missing.unwrap_or(u64::MAX), system.schedule()?)
            };
            if missing == 0 {
                self.keys.refresh_epochs();
                return self.known_obstacle();
            }
            let failure = schedule.run.map(|(run, _)| run).filter(|run| run.task == "journal");
            let remedy = match failure {
                _ if schedule.schedule.every_s == 0 => {
                    "run `holdfast admin journal`, or `holdfast admin backup schedule`".into()
                }
                Some(run) => format!("it fails on {}: {}", run.node, run.error),
                None if Instant::now() >= until => "its writer is slow or has stopped".into(),
                None => {
                    if !std::mem::replace(&mut is_woken, true) {
                        // Without it, the next round comes by itself.
                        let _ = timeout(ANSWER, self.archives.wake_journal()).await;
                    }
                    sleep(POLL).await;
                    continue;
                }
            };
            return Ok(Some(format!(
                "the journal lacks the last {missing} changes of members, keys or slots; {remedy}"
            )));
        }
    }

    /// The reason that this node finds in its own replicas.
    fn known_obstacle(&self) -> Result<Option<String>> {
        let refuse = |reason: &str| Ok(Some(reason.to_owned()));
        let node = &self.cx.node;
        let (_, epochs) = self.cx.keyring.epochs();
        if !node.knows_cluster() {
            return Err(ServiceError::Unavailable("this node is starting"));
        }
        let system = node.replica(GroupId::SYSTEM)?;
        if self.cx.awaits_restore() {
            return refuse("no backup is restored yet; run `holdfast admin restore`");
        }
        if system.backup(false)?.is_none() {
            let mut replicas = node.groups().into_iter().flat_map(|group| node.replica(group));
            if replicas.any(|replica| matches!(replica.restoring(), Ok(true))) {
                return refuse("the restore has not finished; if its command has ended, repeat it");
            }
            return refuse("no backup was taken; run `holdfast admin backup schedule`");
        }
        if node.level() < RECOVERABLE_LEVEL {
            return refuse("it is known from format level 7 on; upgrade every node");
        }
        let backup = match newest_backup(&system)? {
            Ok(Some((backup, false))) => backup,
            Ok(_) => {
                return refuse(
                    "the newest backup is damaged or has failed its drill; take a backup",
                );
            }
            Err(reason) => return refuse(&reason),
        };
        let is_lost =
            |epoch: &&kms::Epoch| epoch.is_destroying && backup.epochs.needs(epoch.name.epoch);
        if let Some(epoch) = epochs.0.iter().rfind(is_lost) {
            let number = epoch.name.epoch;
            return refuse(&format!(
                "the newest backup needs key epoch {number}, which is destroyed; take a backup"
            ));
        }
        if epochs.current().is_none() {
            return refuse(
                "the nodes have not agreed on their key; see `holdfast admin keys status`",
            );
        }
        if system.archives()?.journals().next().is_none() {
            return refuse(
                "no journal was written; run `holdfast admin journal`, or `holdfast admin backup schedule`",
            );
        }
        Ok(None)
    }

    /// Keeps the metrics up to date. The leader of group 0 checks, and the others ask it. Never returns.
    pub(super) async fn monitor_recoverability(&self) {
        let mut ticks = ticks(WATCH);
        loop {
            ticks.tick().await;
            let is_recoverable = if self.cx.node.is_leader(GroupId::SYSTEM) {
                self.recoverable().await.held
            } else {
                let here = async { Ok(self.was_recoverable()) };
                let ask = self.cx.at_group(GroupId::SYSTEM, Task::WasRecoverable(true), here);
                matches!(self.known_obstacle(), Ok(None))
                    && matches!(timeout(ANSWER, ask).await, Ok(Ok(true)))
            };
            self.cx.metrics.recoverable.set(is_recoverable.into());
            self.cx.metrics.journal_reach.set(self.journal_reaches_ms() as f64 / 1_000.0);
        }
    }

    /// The result of the last check on this node.
    pub(crate) fn was_recoverable(&self) -> bool {
        self.cx.metrics.recoverable.get() > 0
    }

    /// The time up to which a journal is complete, in Unix milliseconds; 0 if this node knows none.
    pub(crate) fn journal_reaches_ms(&self) -> u64 {
        let system = self.known_state();
        let archives = system.and_then(|system| system.archives().ok()).unwrap_or_default();
        archives.journals().map(|journal| journal.time_ms).max().unwrap_or_default()
    }
}

/// Whether each of these nodes would write backups and the journal to the same places.
fn have_same_archives<'a>(nodes: impl Iterator<Item = &'a DescribeReply>) -> bool {
    let archives = |node: &'a DescribeReply| {
        Vec::from_iter(node.settings.iter().filter(|setting| setting.name.starts_with("backup.")))
    };
    Vec::from_iter(nodes.map(archives)).windows(2).all(|pair| pair[0] == pair[1])
}
