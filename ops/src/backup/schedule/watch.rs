//! Shows the problems of the schedule's archive in the status and the metrics of the leader.
//!
//! The leader lists the backups and the [marks](crate::backup::damage), and reads them only after a change or a task.
//! That runs beside the scheduled tasks, so a long survey delays no backup. The findings stay in memory: the next leader reads the archive.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use super::Leader;
use crate::backup::error::Result;
use crate::backup::shape::ClusterShape;
use crate::backup::{Archive, BackupError, damage, findings, manifests, record_drill};

const LIST_EVERY: Duration = Duration::from_secs(10);

/// The names of the backups, and of those among them that have a mark.
#[derive(Default, PartialEq, Eq)]
struct Listing {
    backups: Vec<String>,
    marked: Vec<String>,
}

impl Leader<'_> {
    pub(super) async fn watch_archive(&self) {
        let mut known = Listing::default();
        loop {
            // The last findings stay during an outage, which the scheduled tasks report.
            if let Err(error) = self.inspect_changes(&mut known).await {
                tracing::debug!(%error, "the archive is inspected later");
            }
            // A task reads all manifests, and passes over the damaged ones.
            if timeout(LIST_EVERY, self.task_ended.notified()).await.is_ok() {
                known = Listing::default();
            }
        }
    }

    async fn inspect_changes(&self, known: &mut Listing) -> Result<()> {
        let location = &self.local.config.settings.backup.to;
        let recorded = self.recorded_backup().filter(|_| !location.is_empty());
        let Some(recorded) = recorded else { return Ok(()) };
        let archive = Archive::open(location)?;
        let backups = manifests::names(&archive).await?;
        let listing = Listing { backups, marked: archive.list(damage::FOLDER).await? };
        if listing == *known {
            return Ok(());
        }

        let cluster = ClusterShape::of(&self.nodes).await?.cluster;
        let entries = manifests::catalogue(&archive, &self.trust()?).await?;
        let show = |marks: &damage::Marks| {
            let damaged = findings::damaged_backups(&entries, marks);
            self.local.note_archive(findings::describe(&entries, &damaged, cluster), damaged.len());
            damaged
        };
        // The survey may take hours.
        show(&damage::load(&archive).await?);
        let marks = damage::survey(&archive).await?;
        self.fail_if_damaged(recorded.backup, &show(&marks)).await?;

        *known = Listing { marked: marks.into_keys().collect(), ..listing };
        Ok(())
    }

    /// Damage of the newest backup counts as a failed drill, whichever task has met it.
    async fn fail_if_damaged(
        &self,
        newest: [u8; 32],
        damaged: &BTreeMap<String, String>,
    ) -> Result<()> {
        let found = damaged.iter().find(|(name, _)| manifests::is_name_of(name, &newest));
        let Some((name, damage)) = found else { return Ok(()) };
        record_drill(&self.nodes, newest, &Err(BackupError::damaged(name, damage.as_str()))).await
    }
}
