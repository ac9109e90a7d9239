//! Carries out the cluster's schedule on the leader of group 0: backups, their expiry, restore drills, and the journal.
//!
//! The schedule is replicated state; the archives are settings of the node. A node drops its work when it loses the
//! leadership. Its successor finds the last backup in the archive, and continues an unfinished backup or drill. Tasks report
//! their start and end to the cluster, so that every node shows them.

use std::time::Duration;

use node::error::{FileError, with_causes};
use node::local::Local;
use proto::admin::schedule_backups_request::Change;
use proto::admin::{BackupSchedule, BackupTask, ScheduleBackupsRequest, StatusReply};
use store::rows::{BackupFacts, Schedule, ScheduleRow};
use tokio::sync::{Mutex, Notify};
use tokio::time::sleep;

use super::damage;
use super::drill::Drill;
use super::error::Result;
use super::journal;
use super::reserve::Reserve;
use super::retention::Retention;
use super::shape::ClusterShape;
use super::sweep::Sweeper;
use super::take::take_scheduled;
use super::{
    Archive, BackupError, DrillReport, KeySource, Manifest, Progress, Signer, TakeReport, Trust,
    manifests, now_ms, retention,
};
use crate::cluster::admin::OperatorFiles;
use crate::cluster::nodes::{Nodes, RequestError, new_request_id};
use crate::words::{DAY_S, duration_text};

mod journal_task;
mod watch;

/// Interval of checks for tasks that are due.
const TICK: Duration = Duration::from_millis(500);
/// The pause after a failure doubles up to this.
const PAUSE_MAX: Duration = Duration::from_secs(900);

/// Changes the schedule.
///
/// # Errors
/// The change is invalid, or no node accepts it.
pub async fn change(nodes: &Nodes, change: Change) -> Result<(), RequestError> {
    let request = ScheduleBackupsRequest { request_id: new_request_id(), change: Some(change) };
    nodes
        .ask_patiently(request, async |mut node, request| node.schedule_backups(request).await)
        .await
        .map(drop)
}

/// The schedule in words.
pub fn describe(schedule: &BackupSchedule) -> String {
    let BackupSchedule { every_s, offset_s, keep_s, drill_every_s } = *schedule;
    let every = |seconds| match duration_text(seconds).as_str() {
        "1 day" => "every day".to_owned(),
        "1 hour" => "every hour".to_owned(),
        time => format!("every {time}"),
    };
    let mut clock = format!("{:02}:{:02}", offset_s % DAY_S / 3_600, offset_s % 3_600 / 60);
    if offset_s % 60 > 0 {
        clock += &format!(":{:02}", offset_s % 60);
    }

    let mut text = match every_s {
        0 => "none".to_owned(),
        _ if every_s.is_multiple_of(DAY_S) => format!("{} at {clock} UTC", every(every_s)),
        _ if DAY_S.is_multiple_of(every_s) => format!("{} from {clock} UTC", every(every_s)),
        // Such backups begin at other times each day.
        _ => every(every_s),
    };
    if keep_s > 0 && every_s > 0 {
        text += &format!("; kept for {}", duration_text(keep_s));
    }
    if drill_every_s > 0 {
        text += &format!("; a drill {}", every(drill_every_s));
    }
    text
}

/// The task that runs, has failed or waits, in words.
pub fn describe_task(status: &StatusReply) -> Option<String> {
    let Some(BackupTask { task, node, error, time_ms }) = &status.backup_task else {
        return status.backup_requested.then(|| "a backup was requested".to_owned());
    };
    let time = super::time_text(*time_ms);
    Some(match error.as_str() {
        "" => format!("a {task} runs on {node} since {time}"),
        error => format!("the {task} failed on {node} at {time}, and is repeated: {error}"),
    })
}

/// Follows the schedule whenever this node leads group 0. Never returns.
pub async fn run(local: Local) {
    // No certificate can have this name.
    let nodes = Nodes::local(local.channel(&format!("schedule:{}", local.config.identity.name)));
    let leader =
        Leader { local: &local, nodes, sweeper: Mutex::default(), task_ended: Notify::new() };
    loop {
        local.until_leads(true).await;
        // These futures are too large for the stack of an unoptimised build.
        tokio::select! {
            () = Box::pin(leader.follow_schedule()) => {}
            () = Box::pin(leader.follow_journal()) => {}
            () = Box::pin(leader.watch_archive()) => {}
            () = local.until_leads(false) => {}
        }
        local.note_archive(Vec::new(), 0);
    }
}

struct Leader<'a> {
    local: &'a Local,
    nodes: Nodes,
    sweeper: Mutex<Sweeper>,
    /// Gets a notification after each backup and drill.
    task_ended: Notify,
}

/// Whether a backup is due, if the last one began at `last_ms`. A time in a later period comes from a wrong clock, and must
/// not stop the schedule.
fn is_due(schedule: &Schedule, last_ms: u64, now_ms: u64) -> bool {
    let period = |time_ms: u64| {
        (time_ms / 1000).saturating_sub(schedule.offset_s).checked_div(schedule.every_s)
    };
    period(last_ms) != period(now_ms)
}

fn log(progress: Progress) {
    if let Progress::Note(note) = progress {
        tracing::warn!(note, "a scheduled task met a problem");
    }
}

fn warn_of_space(error: BackupError) {
    tracing::warn!(error = with_causes(&error), "space in the archive could not be freed");
}

impl Leader<'_> {
    async fn follow_schedule(&self) {
        // Start of the newest backup in the archive, 0 without one; `None` until it was looked up.
        let mut last_ms = None;
        let mut pause = TICK;
        loop {
            sleep(TICK).await;
            let row = self.row();
            let has_succeeded = self.run_due_tasks(&row, &mut last_ms).await.is_some();
            pause = if has_succeeded { TICK } else { PAUSE_MAX.min(pause * 2) };
            // An operator who changes the schedule or asks for a backup does not wait for the pause to end.
            let is_unchanged = |now: ScheduleRow| {
                (now.schedule, now.is_requested) == (row.schedule, row.is_requested)
            };
            let until = tokio::time::Instant::now() + pause - TICK;
            while tokio::time::Instant::now() < until && is_unchanged(self.row()) {
                sleep(TICK).await;
            }
        }
    }

    /// Returns `None` after a failure.
    async fn run_due_tasks(&self, row: &ScheduleRow, last_ms: &mut Option<u64>) -> Option<()> {
        let schedule = &row.schedule;
        // A task that a former leader has left, or that has failed, is repeated.
        let is_unfinished = |task| row.run.as_ref().is_some_and(|(run, _)| run.task == task);
        if !is_unfinished("backup") && self.sweeper.lock().await.is_due() {
            self.sweep(false).await.unwrap_or_else(warn_of_space);
        }
        if !row.is_requested && schedule.every_s == 0 && schedule.drill_every_s == 0 {
            return Some(());
        }
        let last_ms = match last_ms {
            Some(last_ms) => last_ms,
            None => {
                let found = self.report_failure("backup", self.newest().await).await?;
                let is_complete = self.lost_backup(found.as_ref()).is_none();
                let newest = found.filter(|_| is_complete);
                last_ms.insert(newest.map_or(0, |newest| newest.manifest.created_ms))
            }
        };
        let is_unrecorded = schedule.every_s > 0 && self.local.lacks_scheduled_backup();
        let is_backup_due = row.is_requested
            || is_unrecorded
            || is_unfinished("backup")
            || is_due(schedule, *last_ms, now_ms());
        let mut cleanup = Ok(());
        if is_backup_due {
            let is_resumed;
            (is_resumed, cleanup) = self.run_task("backup", self.back_up(last_ms)).await?;
            // The end of a backup clears the request, so one that may have come meanwhile stays open instead.
            if (is_resumed || !row.is_requested) && self.row().is_requested {
                return Some(());
            }
            self.report(Change::Finish("backup".into())).await?;
        }
        let drilled = self.local.cluster_state().and_then(|state| state.backup(true).ok()?);
        let since_s = now_ms().abs_diff(drilled.map_or(0, |drill| drill.time_ms)) / 1000;
        let is_drill_due = *last_ms > 0 && (1..=since_s).contains(&schedule.drill_every_s);
        // Only right after a backup, so that a drill that gives no estimate is not repeated.
        let needs_rate = is_backup_due && schedule.drill_every_s > 0 && self.lacks_estimate();
        if (is_unfinished("drill") || is_drill_due || needs_rate) && !self.local.is_paused() {
            self.run_task("drill", self.drill()).await?;
            self.report(Change::Finish("drill".into())).await?;
            if is_unfinished("cleanup") && !is_backup_due {
                cleanup = self.clean_up(&self.newest().await.ok().flatten()?.manifest).await;
            }
        }
        // Last, because the status shows one task, and a drill replaces an earlier failure there.
        self.report_failure("cleanup", cleanup).await;
        Some(())
    }

    /// Whether no drill was large enough to tell how long the last backup takes to restore.
    fn lacks_estimate(&self) -> bool {
        let time = self.local.cluster_state().and_then(|state| state.restore_time().ok());
        time.is_some_and(|time| time.backup_bytes > 0 && time.estimate().is_none())
    }

    /// Frees space before and after the backup, also after a failed one. A failure to do so prevents no backup. Returns
    /// whether the backup had begun before the call, and the outcome of the cleanup after it.
    async fn back_up(&self, last_ms: &mut u64) -> Result<(bool, Result<()>)> {
        if let Some(newest) = self.newest().await? {
            self.expire(&newest.manifest).await.unwrap_or_else(warn_of_space);
        }
        match Box::pin(self.take(last_ms)).await {
            Ok(taken) => Ok((taken.is_resumed, self.clean_up(&taken.manifest).await)),
            Err(error) => {
                // The archive may be full. The finished groups stay for the next attempt.
                if matches!(error, BackupError::Archive(_)) {
                    self.sweep(true).await.unwrap_or_else(warn_of_space);
                }
                Err(error)
            }
        }
    }

    async fn clean_up(&self, newest: &Manifest) -> Result<()> {
        let expired = self.expire(newest).await;
        expired.and(self.sweep(false).await)
    }

    async fn sweep(&self, may_be_full: bool) -> Result<()> {
        let recorded = self.recorded_backup().map(|facts| facts.backup);
        self.sweeper.lock().await.sweep(&self.archive()?, recorded, may_be_full).await
    }

    async fn take(&self, last_ms: &mut u64) -> Result<TakeReport> {
        let (archive, trust) = (self.archive()?, self.trust()?);
        let taken = take_scheduled(&archive, &self.nodes, &self.signer()?, &trust, &log).await?;
        *last_ms = taken.manifest.created_ms;
        tracing::info!(backup = taken.name, "scheduled backup taken");
        // A restore refuses a journal that ends before its backup.
        self.local.journal_wake.notify_one();
        super::record_backup(&self.nodes, &taken).await?;
        Ok(taken)
    }

    /// Ages count back from the newest backup, so nothing more expires while backups fail.
    async fn expire(&self, newest: &Manifest) -> Result<()> {
        let (archive, trust) = (self.archive()?, self.trust()?);
        let Some(state) = self.local.cluster_state() else { return Ok(()) };
        let (Ok(row), Ok(archives)) = (state.schedule(), state.archives()) else { return Ok(()) };
        // Below format level 7, only the last drill of any archive is known.
        let last_drill = state.backup(true).ok().flatten();
        let drilled = archives.scheduled.drilled.or(last_drill.map(|drill| drill.backup));
        drop(state);
        if let Some(retention) = Retention::of(&row.schedule, newest, drilled)
            && let Some(needed) = retention::expire(&archive, &trust, &retention).await?
        {
            journal::trim(&self.journal_archive()?, &trust, retention.cluster, &needed).await?;
        }
        Ok(())
    }

    async fn drill(&self) -> Result<()> {
        let found = self.newest().await?;
        if let Some(lost) = self.lost_backup(found.as_ref()) {
            let gap = "the archive lacks the last scheduled backup, or its manifest is damaged; check that the archive \
                       is mounted on every node";
            return self.conclude_drill(lost, Err(BackupError::Gap(gap.into()))).await;
        }
        let backup = found.ok_or_else(|| {
            BackupError::Refused("the archive has no backup of this cluster".into())
        })?;
        let program = crate::cluster::process::this_program();
        let (archive, trust, keys) =
            (self.archive()?, self.trust()?, KeySource::Cluster(&self.nodes));
        let outcome = async {
            let (archive, backup, trust) = (&archive, &backup, &trust);
            let drill = Drill { archive, backup, trust, keys, program, report: &log };
            let drilled = drill.resume(self.signer().ok().as_ref()).await?;
            if let Err(error) = self.verify_journal(&backup.manifest).await {
                // The earlier backups need all that this one needs.
                let position = backup.manifest.position();
                self.mark_backups(&error, |other| other.position() <= position).await?;
                return Err(error);
            }

            // A continued drill has not read all chunks just now, so those are left to the survey.
            damage::clear(archive, &backup.name, |mark| mark.needs_drill).await;
            self.clear_journal_marks().await?;
            Ok(drilled)
        };
        self.conclude_drill(backup.hash, outcome.await).await?;
        tracing::info!(backup = backup.name, "restore drill passed");
        Ok(())
    }

    /// Records the outcome of a drill, and requests a backup if that closes a gap.
    async fn conclude_drill(&self, backup: [u8; 32], outcome: Result<DrillReport>) -> Result<()> {
        super::record_drill(&self.nodes, backup, &outcome).await?;
        if let Err(BackupError::Gap(_)) = outcome {
            change(&self.nodes, Change::Now(true)).await?;
        }
        outcome.map(drop)
    }

    /// The last scheduled backup, if it is newer than the newest one that the archive has.
    fn lost_backup(&self, found: Option<&super::Backup>) -> Option<[u8; 32]> {
        let recorded = self.recorded_backup()?;
        let position = found.map_or(0, |backup| backup.manifest.position());
        (recorded.position > position).then_some(recorded.backup)
    }

    /// The last scheduled backup, as the cluster has recorded it.
    fn recorded_backup(&self) -> Option<BackupFacts> {
        self.local.cluster_state()?.archives().ok()?.scheduled.newest
    }

    async fn newest(&self) -> Result<Option<super::Backup>> {
        let cluster = ClusterShape::of(&self.nodes).await?.cluster;
        manifests::newest_of(&self.archive()?, &self.trust()?, cluster, &log).await
    }

    async fn run_task<T>(&self, task: &str, work: impl Future<Output = Result<T>>) -> Option<T> {
        self.report(self.progress(task, String::new())).await?;
        let result = work.await;
        self.task_ended.notify_one();
        self.report_failure(task, result).await
    }

    async fn report_failure<T>(&self, task: &str, result: Result<T>) -> Option<T> {
        if let Err(error) = &result {
            let error = with_causes(error);
            tracing::error!(task, error, "a scheduled task failed");
            self.report(self.progress(task, error.chars().take(900).collect())).await;
        }
        result.ok()
    }

    fn progress(&self, task: &str, error: String) -> Change {
        let node = self.local.config.identity.name.clone();
        Change::Report(BackupTask { task: task.into(), node, error, time_ms: 0 })
    }

    async fn report(&self, progress: Change) -> Option<()> {
        change(&self.nodes, progress)
            .await
            .inspect_err(
                |error| tracing::warn!(%error, "the progress of a scheduled task is not recorded"),
            )
            .ok()
    }

    fn row(&self) -> ScheduleRow {
        self.local.cluster_state().and_then(|state| state.schedule().ok()).unwrap_or_default()
    }

    fn archive(&self) -> Result<Archive, FileError> {
        match self.local.config.settings.backup.to.as_str() {
            "" => Err(FileError::new(
                &self.local.config.file,
                "backup.to is empty; name the archive on every node",
            )),
            location => Ok(Archive::create(location)?.sparing(Reserve::of(&self.local.config))),
        }
    }

    /// The journal is part of every schedule. It goes beside the backups unless it has a place of its own.
    fn journal_archive(&self) -> Result<Archive, FileError> {
        match self.local.config.settings.backup.journal_to.as_str() {
            "" => self.archive(),
            location => Archive::create(location),
        }
    }

    /// Read for each task, like the key, because certificates are renewed.
    fn trust(&self) -> Result<Trust, FileError> {
        let node::settings::Settings { tls, backup, .. } = &self.local.config.settings;
        let earlier = Some(backup.ca.as_path()).filter(|file| !file.as_os_str().is_empty());
        Ok(Trust::with_earlier(&tls.ca, earlier)?.with_nodes(true))
    }

    fn signer(&self) -> Result<Signer, FileError> {
        let node::settings::Tls { ca, cert, key, .. } = self.local.config.settings.tls.clone();
        Signer::load(&OperatorFiles { ca, cert, key }, &self.trust()?)
    }
}

#[test]
fn one_backup_is_due_after_each_planned_time() {
    let hour_ms = 3_600_000;
    let nightly = Schedule { every_s: 86_400, offset_s: 7_200, ..Schedule::default() };
    let due = |last: u64, now: u64| is_due(&nightly, (240 + last) * hour_ms, (240 + now) * hour_ms);
    assert_eq!(
        [due(0, 1), due(1, 2), due(2, 25), due(2, 26), due(2, 99), due(30, 2)],
        [false, true, false, true, true, true]
    );
    assert!(!is_due(&Schedule::default(), 0, 240 * hour_ms));
}

#[test]
fn a_schedule_reads_as_words() {
    for (every_s, offset_s, keep_s, drill_every_s, expected) in [
        (DAY_S, 0, 30 * DAY_S, 0, "every day at 00:00 UTC; kept for 30 days"),
        (7 * DAY_S, DAY_S + 9_000, 0, 3_600, "every 7 days at 02:30 UTC; a drill every hour"),
        (21_600, 3_605, 180, 0, "every 6 hours from 01:00:05 UTC; kept for 3 minutes"),
        (25_260, 60, 0, 0, "every 7 hours and 1 minute"),
        (0, 0, DAY_S, 0, "none"),
    ] {
        assert_eq!(
            describe(&BackupSchedule { every_s, offset_s, keep_s, drill_every_s }),
            expected
        );
    }
}
