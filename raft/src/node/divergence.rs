//! The replicas of this node that differ from their groups.
//!
//! A diverged replica serves nothing, does not lead and takes no snapshot. The node reports it to its peers, and the
//! leader of group 0 fences the node. The replica may be the only one with some acknowledged writes, for example if the
//! others were elected with the vote of an old disk image. So the finding is first saved in a file, which keeps the
//! directory from being deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use types::GroupId;

use crate::disk::{self, run_blocking};
use crate::node::env::Env;
use crate::raft_types::{LogId, TypeConfig, log_id};
use crate::state_machine::group_state::GroupState;

/// One line for each diverged replica: `node N, group G: reason`.
const FILE: &str = "diverged";

pub(crate) struct Divergence {
    env: Arc<Env>,
    found: Mutex<BTreeMap<GroupId, String>>,
    /// Held while the file is written.
    saving: tokio::sync::Mutex<()>,
    is_saved: AtomicBool,
    /// Groups whose replicas differ, while no majority shows which is right.
    unclear: Mutex<BTreeSet<GroupId>>,
}

fn line_start(env: &Env) -> String {
    format!("node {}, group ", env.cluster.id().map_or(0, |id| id.0))
}

impl Divergence {
    /// Reads the findings of earlier runs under the same id. Without the file, the comparisons find them again.
    pub(crate) fn load(env: Arc<Env>) -> Self {
        let text = fs::read_to_string(env.config.directory.join(FILE)).unwrap_or_default();
        let parse = |line: &str| {
            let (group, _) = line.strip_prefix(&line_start(&env))?.split_once(':')?;
            Some((GroupId(group.parse().ok()?), line.to_owned()))
        };
        let found: BTreeMap<_, _> = text.lines().filter_map(parse).collect();
        env.metrics.diverged.set((!found.is_empty()).into());
        Divergence {
            is_saved: AtomicBool::new(!found.is_empty()),
            found: Mutex::new(found),
            saving: Default::default(),
            unclear: Mutex::default(),
            env,
        }
    }

    pub(crate) fn has(&self, group: GroupId) -> bool {
        self.found.lock().contains_key(&group)
    }

    /// Whether the node has a diverged replica, and may be fenced for it.
    pub(crate) fn is_saved(&self) -> bool {
        self.is_saved.load(Ordering::Relaxed)
    }

    pub(crate) fn describe(&self) -> Option<String> {
        let found = self.found.lock().values().next().cloned();
        found.or_else(|| {
            let group = *self.unclear.lock().first()?;
            Some(format!(
                "the replicas of group {group} differ, and no majority agrees on one state"
            ))
        })
    }

    pub(crate) fn set_unclear(&self, group: GroupId, is_unclear: bool) {
        match is_unclear {
            true => self.unclear.lock().insert(group),
            false => self.unclear.lock().remove(&group),
        };
        self.env.metrics.diverged.set(self.describe().is_some().into());
    }

    /// Records that this node's replica of a group has diverged.
    pub(crate) async fn record(&self, group: GroupId, reason: &str) {
        let (_saving, env) = (self.saving.lock().await, &self.env);
        if self.has(group) {
            return;
        }
        self.found.lock().insert(group, format!("{}{group}: {reason}", line_start(env)));
        env.metrics.diverged.set(1);
        tracing::error!(
            %group,
            reason,
            "this replica has diverged and serves nothing; the node will be fenced, and keeps its old directory. That \
             may hold the only copy of acknowledged writes and revocations: find out whether a node ran on an old copy \
             of its disk, and rescue the directory before you delete it (docs/operating/failures.md)"
        );
        let text: String = self.found.lock().values().map(|line| format!("{line}\n")).collect();
        let directory = env.config.directory.clone();
        let save = move || disk::replace(&directory, FILE, text.as_bytes());
        match run_blocking(env.engine.blocks(), save).await.flatten() {
            Ok(()) => self.is_saved.store(true, Ordering::Relaxed),
            Err(error) => env.fatal.raise(format!("write the file `{FILE}`: {error}")),
        }
    }

    /// Refuses an append whose committed entries contradict the applied ones. openraft would accept it, because it
    /// takes every entry up to its commit index for the leader's.
    pub(crate) async fn check_append(
        &self,
        state: &GroupState,
        append: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<(), String> {
        let applied = *state.applied().borrow();
        let (Some(applied), Some(commit)) = (applied, append.leader_commit) else { return Ok(()) };
        let named = append.entries.iter().map(|entry| entry.log_id).chain(append.prev_log_id);
        let mut committed = named.filter(|id| id.index <= commit.index).chain([commit]);
        let Some(other) = committed.find(|id| contradicts(*id, log_id(&applied))) else {
            return Ok(());
        };
        let reason = format!(
            "its applied entry {} of term {} contradicts the leader's committed entry {} of term {}",
            applied.index, applied.term, other.index, other.leader_id.term
        );
        self.record(state.group, &reason).await;
        Err(reason)
    }
}

/// Whether no log can hold both entries: leaders never decrease along a log.
fn contradicts(one: LogId, other: LogId) -> bool {
    one.cmp(&other) != one.index.cmp(&other.index)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::leader_id;

    #[test]
    fn entries_of_one_log_do_not_contradict_each_other() {
        let id = |(term, index)| LogId::new(leader_id(term, 1), index);
        for other in [(3, 7), (3, 6), (3, 8), (2, 6), (4, 8)] {
            assert!(!contradicts(id((3, 7)), id(other)), "{other:?}");
        }
        for other in [(4, 7), (2, 7), (4, 6), (2, 8)] {
            assert!(contradicts(id((3, 7)), id(other)), "{other:?}");
        }
    }
}
