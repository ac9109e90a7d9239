//! Writes the schedule's journal, and marks the backups that need a damaged file of it.

use std::time::Duration;

use proto::admin::schedule_backups_request::Change;
use store::backup::{KeyUse, Manifest};
use tokio::time::sleep;

use super::{Leader, TICK, change, log};
use crate::backup::damage::{self, Mark};
use crate::backup::error::{BackupError, Result};
use crate::backup::journal::{DamagedSegment, JournalWriter, VerifiedJournal};
use crate::backup::manifests;
use crate::backup::shape::ClusterShape;

const JOURNAL_EVERY: Duration = Duration::from_secs(5);
/// Shortest pause between two rounds of the journal.
const ROUND_GAP: Duration = Duration::from_millis(250);

impl Leader<'_> {
    pub(super) async fn follow_journal(&self) {
        let (mut writer, mut pause) = (None, Duration::ZERO);
        loop {
            // Callers of `status` wait for a round, but cannot hurry a failing one.
            let is_working = pause <= JOURNAL_EVERY;
            sleep(ROUND_GAP).await;
            tokio::select! {
                () = sleep(pause) => {}
                () = self.local.journal_wake.notified(), if is_working => {}
            }
            let row = self.row();
            if row.schedule.every_s == 0 {
                pause = TICK;
                continue;
            }
            let round = async {
                let open = match writer.take() {
                    Some(open) => open,
                    None => {
                        JournalWriter::open(&self.journal_archive()?, &self.nodes, &self.trust()?)
                            .await?
                    }
                };
                let writer = writer.insert(open);
                let round = writer.advance(&self.nodes, &self.signer()?).await;
                for segment in writer.take_damage() {
                    self.record_segment(&segment).await?;
                }
                if round?.has_gap {
                    // The last backups may be those of operators, in another archive.
                    change(&self.nodes, Change::Now(true)).await?;
                }
                Ok(())
            };
            let outcome = round.await;
            if let Err(error @ BackupError::Damaged { .. }) = &outcome {
                // A restore needs all that the writer needs. After a failure, the next round tries again.
                let _ = self.mark_backups(error, |_| true).await;
            }
            let has_succeeded = self.report_failure("journal", outcome).await.is_some();
            if has_succeeded && row.run.is_some_and(|(run, _)| run.task == "journal") {
                self.report(Change::Finish("journal".into())).await;
            }
            pause = if has_succeeded {
                JOURNAL_EVERY
            } else {
                (12 * JOURNAL_EVERY).min(JOURNAL_EVERY.max(pause) * 2)
            };
        }
    }

    /// Marks the backups that need a damaged segment, and requests a new one if the newest is among them.
    async fn record_segment(&self, segment: &DamagedSegment) -> Result<()> {
        tracing::error!(error = %segment.error, "the journal continues after a damaged segment");
        if self.recorded_backup().is_some_and(|newest| segment.is_needed_from(&newest.journal)) {
            change(&self.nodes, Change::Now(true)).await?;
        }
        self.mark_backups(&segment.error, |backup| segment.is_needed_from(&backup.journal())).await
    }

    /// Marks each backup of this cluster that needs a damaged file of the journal.
    pub(super) async fn mark_backups(
        &self,
        error: &BackupError,
        needs_file: impl Fn(&Manifest) -> bool,
    ) -> Result<()> {
        let archive = self.archive()?;
        let cluster = ClusterShape::of(&self.nodes).await?.cluster;
        for entry in manifests::catalogue(&archive, &self.trust()?).await? {
            if entry.is_of(cluster) && entry.manifest().is_some_and(&needs_file) {
                damage::record_journal(&archive, &entry.name, error).await;
            }
        }
        Ok(())
    }

    /// Reads the journal that continues a backup.
    pub(super) async fn verify_journal(&self, backup: &Manifest) -> Result<()> {
        let journal = self.journal_archive()?;
        let trust = self.trust()?;
        match VerifiedJournal::read(&journal, &trust, backup, &mut KeyUse::default(), &log).await {
            // The cluster itself knows how far the journal reaches.
            Ok(_) | Err(BackupError::Refused(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Removes the marks of the backups whose journal is intact again.
    pub(super) async fn clear_journal_marks(&self) -> Result<()> {
        let archive = self.archive()?;
        let marks = damage::load(&archive).await?;
        for entry in manifests::catalogue(&archive, &self.trust()?).await? {
            if marks.get(&entry.name).is_some_and(Mark::is_in_journal)
                && let Some(manifest) = entry.manifest()
                && self.verify_journal(manifest).await.is_ok()
            {
                damage::clear(&archive, &entry.name, Mark::is_in_journal).await;
            }
        }
        Ok(())
    }
}
