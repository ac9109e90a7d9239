//! The local changes that wait for a push.
//!
//! They are pushed in this order: deletions, records that shrink, and then the others by size. A push therefore exceeds
//! a limit of the wallet only if all changes together do.

use crypto::WalletKey;
use sync::draft::RecordChanges;
use sync::record::RESERVED_PREFIX;
use types::RecordId;

use super::Records;
use crate::error::Result;
use crate::local::{Change, Fresh, LocalChange};

/// A local change without its content.
pub(crate) struct Unsent {
    pub(crate) id: RecordId,
    /// The size of its envelope.
    pub(crate) bytes: usize,
}

impl Records {
    /// All local changes, in the order of a push.
    pub(crate) fn unsent(&self) -> Result<Vec<Unsent>> {
        let mut changes = self.local.sized_changes()?;
        // These records were deleted while their first commit was on its way, and the cluster has not accepted it.
        let needless = changes.extract_if(.., |(change, _)| change.is_deletion && change.base == 0);
        for (change, _) in needless {
            self.local.set_change(&change.id, None)?;
        }

        changes.sort_by_key(|(change, bytes)| (!change.is_deletion, change.growth.min(0), *bytes));
        Ok(changes.into_iter().map(|(change, bytes)| Unsent { id: change.id, bytes }).collect())
    }

    /// The sorted names of the user's records with local changes, including deletions.
    pub(crate) fn unsent_names(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for id in self.local.changed_ids()? {
            let record = match self.local.change(&id)?.map(|own| own.change) {
                Some(Change::Put(record)) => Some(record),
                _ => self.local.at_head(&id)?.and_then(|at_head| at_head.record),
            };
            names.extend(record.map(|record| record.name));
        }
        names.retain(|name| !name.starts_with(RESERVED_PREFIX));
        names.sort_unstable();
        Ok(names)
    }

    /// Encrypts the first of these changes, as far as they fit into a commit of `bytes_max`.
    pub(crate) fn encrypt_changes(
        &self,
        unsent: &[Unsent],
        key: &WalletKey,
        bytes_max: usize,
    ) -> Result<RecordChanges> {
        let ids: Vec<_> = unsent.iter().map(|change| change.id).collect();
        self.local.encrypt_changes(&ids, self.known_if_any(), key, bytes_max)
    }

    /// Whether each of these writes and removals is the present local change of its record.
    pub(crate) fn has_changes(&self, written: &[Fresh], removed: &[RecordId]) -> Result<bool> {
        for Fresh { entry, data } in written {
            if !self.local.has_change_with(&entry.id, data.expose())? {
                return Ok(false);
            }
        }
        for id in removed {
            if !matches!(self.local.change(id)?, Some(LocalChange { change: Change::Delete, .. })) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
