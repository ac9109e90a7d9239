//! Reports backups, drills and the journal to the cluster, which derives `recoverable` from them.

use proto::admin::{BackupFacts, NoteBackupRequest, NoteJournalRequest};
use tonic::Code;

use super::error::{BackupError, Result};
use super::shape::ClusterShape;
use super::{Backup, DrillReport, TakeReport, now_ms};
use crate::cluster::nodes::{Nodes, new_request_id};

/// Records that a backup was taken.
///
/// # Errors
/// No node accepts the request.
pub async fn record_backup(nodes: &Nodes, taken: &TakeReport) -> Result<()> {
    let facts = BackupFacts {
        position: taken.manifest.position(),
        first_epoch: taken.epochs.first,
        last_epoch: taken.epochs.last,
        journal: taken.manifest.journal().0,
    };
    send(
        nodes,
        NoteBackupRequest {
            facts: Some(facts),
            size_bytes: taken.manifest.bytes(),
            ..about(taken.hash)
        },
    )
    .await
}

/// Records the outcome of an operator's drill.
///
/// # Errors
/// The backup is of another cluster, or no node accepts the request.
pub async fn record_own_drill(
    nodes: &Nodes,
    backup: &Backup,
    outcome: &Result<DrillReport>,
) -> Result<()> {
    let cluster = backup.manifest.cluster;
    if cluster != ClusterShape::of(nodes).await?.cluster {
        return Err(BackupError::Refused(format!(
            "{} is a backup of another cluster, {cluster}; --backup names one of this cluster",
            backup.name
        )));
    }
    record_drill(nodes, backup.hash, outcome).await
}

/// Records the outcome of a drill, unless it has failed for a reason that says nothing about the backup.
pub(super) async fn record_drill(
    nodes: &Nodes,
    backup: [u8; 32],
    outcome: &Result<DrillReport>,
) -> Result<()> {
    let failed = match outcome {
        Ok(_) => false,
        Err(BackupError::Damaged { .. } | BackupError::Gap(_) | BackupError::Keys(_)) => true,
        Err(_) => return Ok(()),
    };
    // Older programs would take a failure for a success.
    if failed && !ClusterShape::of(nodes).await?.has_archives() {
        return Ok(());
    }
    let (size_bytes, restore_ms) = outcome.as_ref().map_or((0, 0), |it| (it.bytes, it.restore_ms));
    send(
        nodes,
        NoteBackupRequest { verified: true, failed, size_bytes, restore_ms, ..about(backup) },
    )
    .await
}

pub(super) async fn record_journal(nodes: &Nodes, ends: Vec<u64>, time_ms: u64) -> Result<()> {
    let request = NoteJournalRequest { ends, time_ms };
    match nodes
        .ask_patiently(request, async |mut node, request| node.note_journal(request).await)
        .await
    {
        // A node with an older program keeps no such record.
        Err(error) if error.code() != Some(Code::Unimplemented) => Err(error.into()),
        _ => Ok(()),
    }
}

fn about(backup: [u8; 32]) -> NoteBackupRequest {
    let (request_id, backup) = (new_request_id(), backup.to_vec());
    NoteBackupRequest { request_id, backup, time_ms: now_ms(), ..NoteBackupRequest::default() }
}

async fn send(nodes: &Nodes, request: NoteBackupRequest) -> Result<()> {
    nodes.ask_patiently(request, async |mut node, request| node.note_backup(request).await).await?;
    Ok(())
}
