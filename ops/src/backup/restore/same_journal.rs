//! Keeps the parts of a restore to one state of the journal.
//!
//! Nodes accept the steps of only one restore, which 32 bytes name. A restore that begins with a part puts the state of
//! its journal into that id. Later runs read the id from group 1, compare their journal, and continue under that id.
//!
//! Group 1 shows the id only when it is finished, which is before any wallet arrives. Until then, only a run with the
//! same journal can continue.

use proto::admin::RestoreBegin;
use proto::admin::restore_request::Step;
use types::GroupId;

use super::{GroupState, VerifiedBackup, is_closed};
use crate::backup::error::{BackupError, Result};
use crate::backup::journal::VerifiedJournal;
use crate::backup::part::Part;
use crate::backup::shape::ClusterShape;
use crate::backup::upload::Upload;
use crate::backup::{Progress, Report};
use crate::cluster::nodes::Nodes;

/// The id of a restore in parts: 16 bytes of the backup's hash, the number of deltas, and 8 bytes of the hash of the
/// journal's ends.
#[derive(Clone, Copy, PartialEq, Eq)]
struct PartsId([u8; 32]);

impl PartsId {
    fn new(backup_hash: [u8; 32], journal: &VerifiedJournal) -> Self {
        let mut id = backup_hash;
        id[16..24].copy_from_slice(&journal.reach.deltas.to_be_bytes());
        id[24..].copy_from_slice(&journal.hash_of_ends()[..8]);
        Self(id)
    }

    fn has_same_backup(self, other: Self) -> bool {
        self.0[..16] == other.0[..16]
    }

    fn deltas(self) -> u64 {
        u64::from_be_bytes(std::array::from_fn(|at| self.0[16 + at]))
    }
}

impl VerifiedBackup<'_> {
    /// Takes the id of the restore that has begun in the cluster, or chooses one for a new restore.
    ///
    /// Fails if the first part has read a journal with changes that this run lacks.
    pub(super) async fn choose_id(
        &mut self,
        nodes: &Nodes,
        part: Part,
        report: Report<'_>,
    ) -> Result<()> {
        let Some(journal) = &self.journal else { return Ok(()) };
        let whole = self.backup.hash;
        let own = PartsId::new(whole, journal);
        let candidates = if part == Part::WHOLE { [whole, own.0] } else { [own.0, whole] };

        let begun = begun_id(nodes, candidates).await?.map(PartsId);
        // The groups refuse this run later if they have another restore.
        let first = begun.filter(|id| id.has_same_backup(own)).unwrap_or(PartsId(candidates[0]));
        self.id = first.0;

        if first.0 == whole && part != Part::WHOLE {
            let risk = "this restore has begun without --part or with an older program, so it cannot compare the \
                        journals of its parts, and an older journal lets revoked devices in again; check that all \
                        parts report the same number of membership changes";
            report(Progress::Warning(risk.into()));
        }
        if first.0 == whole || first == own {
            return Ok(());
        }
        if own.deltas() <= first.deltas() {
            return Err(BackupError::Refused(format!(
                "this restore has begun with another state of the journal: this copy lacks changes that the first \
                 part has read (it has {}, and that part had {}), so revoked devices could be let in again; name the \
                 journal that the first part has read",
                own.deltas(),
                first.deltas()
            )));
        }
        self.has_journal_grown = true;
        Ok(())
    }
}

/// Lets a run with a longer journal than that of the first part continue earlier work, but not begin a further part.
pub(super) fn admit_grown_journal(
    part: Part,
    has_sent_wallets: bool,
    report: Report<'_>,
) -> Result<()> {
    let problem = "this restore has begun with another state of the journal: the first part has read an older copy, \
                   so the groups of other runs may lack revocations; stop the old cluster, and restore all parts \
                   into a fresh cluster with the latest journal";
    if part != Part::WHOLE && !has_sent_wallets {
        return Err(BackupError::Refused(format!(
            "{problem}, or accept this and continue without --part"
        )));
    }
    report(Progress::Warning(format!("{problem}, unless you accept this")));
    Ok(())
}

/// The id of the restore that has begun. `None` without a restore, and if group 1 is not finished and the id is not
/// among the candidates.
async fn begun_id(nodes: &Nodes, candidates: [[u8; 32]; 2]) -> Result<Option<[u8; 32]>> {
    ClusterShape::of(nodes).await?;
    let closed = match GroupState::of(nodes, GroupId::PUBLIC).await {
        Ok(state) if state.restored_from.is_some() => return Ok(state.restored_from),
        // A restore closes the wallet groups before group 1.
        Ok(_) if is_closed(nodes, GroupId::FIRST_WALLET).await? => GroupId::FIRST_WALLET,
        Ok(_) => return Ok(None),
        Err(BackupError::Request(error)) if error.is_restoring() => GroupId::PUBLIC,
        Err(error) => return Err(error),
    };

    // In a closed group, this step changes nothing.
    for id in candidates {
        match (Upload { nodes, group: closed, id }).step(Step::Begin(RestoreBegin {})).await {
            Err(BackupError::Request(error)) if error.has_code("not_empty") => {}
            begun => return begun.map(|_| Some(id)),
        }
    }
    Ok(None)
}
