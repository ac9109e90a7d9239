//! Records the reports of programs that take backups, run drills and write journals.

use proto::admin::{NoteBackupRequest, NoteJournalRequest};
use store::command::SystemCommand;
use store::formats::{RECOVERABLE_LEVEL, VOLUME_LEVEL};
use store::rows::{ArchiveNote, BackupFacts, EpochRange, JournalFacts, JournalOffsets};
use types::GroupId;

use super::AdminService;
use super::backup::parse_hash;
use crate::auth::operator::Operator;
use crate::error::{Result, ServiceError};

/// A journal without new entries is recorded at this interval, in milliseconds.
const IDLE_JOURNAL_MS: u64 = 60_000;

impl AdminService {
    /// Records that a backup was taken, or the result of its drill.
    pub async fn note_backup(&self, operator: &Operator, request: NoteBackupRequest) -> Result<()> {
        let NoteBackupRequest {
            request_id,
            backup,
            verified,
            time_ms,
            facts,
            failed,
            size_bytes,
            restore_ms,
        } = request;
        let backup = parse_hash("the backup", &backup)?;
        let time_ms = time_ms.min(self.cx.clock.now_ms());
        let has_level = self.has_archives().await?;
        let scheduled = self.cx.node.replica(GroupId::SYSTEM)?.archives()?.scheduled;
        let is_scheduled = scheduled.newest.is_some_and(|newest| newest.backup == backup);
        let may_change_verdict = failed || scheduled.is_damaged;
        let note = match facts {
            // Only the schedule judges its backup: an operator may have checked a copy, and has not read the journal.
            _ if is_scheduled && may_change_verdict && !operator.is_schedule() => return Ok(()),
            _ if failed && !has_level => return Ok(()),
            _ if verified && has_level => {
                ArchiveNote::Drill { backup, has_passed: !failed, time_ms }
            }
            Some(facts) if !verified && has_level => {
                let epochs = EpochRange { first: facts.first_epoch, last: facts.last_epoch };
                let position = facts.position;
                let journal = self.offsets(facts.journal).await?;
                // A position ahead of the log would stay the newest for good.
                let applied = self.cx.read(GroupId::SYSTEM).await?.position()?;
                if applied.is_none_or(|applied| applied.index < position) {
                    return Err(ServiceError::Refused("the backup is not of this cluster".into()));
                }
                ArchiveNote::Backup {
                    facts: BackupFacts { backup, position, epochs, journal },
                    time_ms,
                }
            }
            _ => {
                let operation = self.operation(operator, &request_id)?;
                let command = SystemCommand::NoteBackup { backup, verified, time_ms };
                return self.submit(GroupId::SYSTEM, operation, command).await.map(drop);
            }
        };
        if size_bytes > 0 && !failed && self.cx.node.level() >= VOLUME_LEVEL {
            let restore_ms = verified.then_some(restore_ms);
            self.note(operator, ArchiveNote::Size { bytes: size_bytes, restore_ms }).await?;
        }
        self.note(operator, note).await
    }

    /// Records how far a journal reaches.
    pub async fn note_journal(
        &self,
        operator: &Operator,
        request: NoteJournalRequest,
    ) -> Result<()> {
        let ends = self.offsets(request.ends).await?;
        if ends.0.len() < self.cx.node.groups().len() - 1 {
            return Err(ServiceError::Refused(
                "the journal lacks groups that the cluster has added; write it with the `holdfast` of this release".into(),
            ));
        }
        let time_ms = request.time_ms.min(self.cx.clock.now_ms());
        if !self.has_archives().await? {
            return Ok(());
        }
        let archives = self.cx.node.replica(GroupId::SYSTEM)?.archives()?;
        let known =
            if operator.is_schedule() { archives.scheduled } else { archives.manual }.journal;
        if known.is_some_and(|known| {
            known.ends == ends && known.time_ms.abs_diff(time_ms) < IDLE_JOURNAL_MS
        }) {
            return Ok(());
        }
        self.note(operator, ArchiveNote::Journal(JournalFacts { time_ms, ends })).await
    }

    /// Whether the cluster has the format level for these facts. A new one begins it within moments.
    async fn has_archives(&self) -> Result<bool> {
        self.cx.check_group(GroupId::SYSTEM)?;
        Ok(self.cx.node.require_level(RECOVERABLE_LEVEL).await.is_ok())
    }

    async fn note(&self, operator: &Operator, note: ArchiveNote) -> Result<()> {
        let command = SystemCommand::NoteArchive { is_scheduled: operator.is_schedule(), note };
        self.cx.submit_repeatable(GroupId::SYSTEM, command).await.map(drop)
    }

    /// Groups that were added after the caller looked have no offset, which counts as 0.
    async fn offsets(&self, offsets: Vec<u64>) -> Result<JournalOffsets> {
        self.cx.check_group(GroupId::SYSTEM)?;
        match self.cx.wallet_groups().await?.len() + 1 {
            groups if (2..=groups).contains(&offsets.len()) => Ok(JournalOffsets(offsets)),
            groups => Err(ServiceError::Malformed(format!(
                "{groups} groups have a journal, and the request names {} offsets",
                offsets.len()
            ))),
        }
    }
}
