//! The repairs and the forced quorum that a node is working on.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use store::Damage;
use types::GroupId;

use crate::disk::run_blocking;
use crate::error::StartError;
use crate::fatal::End;
use crate::force_quorum::record::ForcedQuorum;
use crate::node::env::Env;
use crate::repair::directory::{Quarantine, io_error};
use crate::repair::note::Note;

/// The repairs and the forced quorum in progress.
#[derive(Default)]
pub(crate) struct RepairState {
    /// Set during startup or never.
    pub(crate) quarantine: OnceLock<Quarantine>,
    pub(crate) forced: ArcSwapOption<ForcedQuorum>,
    /// Groups whose state is being fetched from a peer.
    pub(crate) fetching: Mutex<BTreeSet<GroupId>>,
}

impl RepairState {
    pub(crate) fn is_quarantined(&self) -> bool {
        self.quarantine.get().is_some()
    }

    /// Describes the repair or forced quorum that this node is working on, if any.
    pub(crate) fn describe(&self) -> Option<String> {
        if let Some(Quarantine { reason, progress, .. }) = self.quarantine.get() {
            return Some(format!(
                "in quarantine, it neither votes nor acknowledges: {reason}; waits for: {}",
                progress.lock()
            ));
        }
        if let Some(forced) = self.forced.load_full() {
            return Some(forced.to_string());
        }
        let groups: Vec<String> = self.fetching.lock().iter().map(GroupId::to_string).collect();
        (!groups.is_empty())
            .then(|| format!("fetching the state of groups {} from its peers", groups.join(", ")))
    }

    /// Enters quarantine. The saved repair note keeps later starts in this directory in quarantine too.
    pub(crate) async fn enter_quarantine(
        &self,
        env: &Env,
        reason: String,
    ) -> Result<(), StartError> {
        tracing::error!(reason, "in quarantine: this node neither votes nor acknowledges");
        let (note, directory) =
            (Note::found(Damage::Log, reason.clone()), env.config.directory.clone());
        let next = note.next();
        let saved = run_blocking(true, move || note.save(&directory)).await.flatten();
        saved.map_err(|source| io_error("save a repair note in", &env.config.directory, source))?;
        // Only startup sets this, and only once.
        let _ = self.quarantine.set(Quarantine::new(reason, next));
        Ok(())
    }
}

/// Restarts this node in quarantine, because the cluster no longer counts on it.
pub(crate) fn restart_in_quarantine(env: &Env, reason: String) {
    let note = Note::found(Damage::Log, reason.clone());
    if let Err(error) = note.save(&env.config.directory) {
        tracing::error!(%error, "the repair note could not be saved: the next start asks the cluster again");
    }
    env.fatal.end(End::Again(reason));
}
