//! Checks the files that a failed read has put in doubt, and finds the rows that their damage has cost.

use std::collections::BTreeSet;

use serde::Serialize;

use super::files::{self, StoredFile, Verdict};
use super::progress::Progress;
use super::unreadable::DamagedRows;
use super::{RocksEngine, blob_file, tables};
use crate::device;
use crate::engine::{Column, KeyRanges};
use crate::fault::{Fault, Place};

/// What a salvage looks at. It always includes the files that are missing or truncated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Suspicion {
    /// No read has failed.
    None,
    /// The checksums of these files decide.
    Check(Place),
    /// RocksDB keeps refusing data with right checksums. This table is written again; without one, all tables are.
    Rewrite(Place),
}

/// The damage of a database.
#[derive(Default, Serialize)]
pub(super) struct Findings {
    pub(super) tables: BTreeSet<u64>,
    pub(super) blob_files: BTreeSet<u64>,
    /// The rows whose bodies are unreadable.
    pub(super) lost_keys: KeyRanges,
    /// Whether all tables must be compacted. A collection could otherwise follow an outdated pointer into the damage.
    pub(super) needs_compaction: bool,
}

impl Findings {
    pub(super) fn collect(
        old: &RocksEngine,
        suspicion: Suspicion,
        progress: &mut Progress,
    ) -> Result<Self, Fault> {
        let mut files: Vec<_> = files::list(&old.db)?.into_iter().collect();
        files.retain(|(_, file)| suspicion.includes(file) || !file.is_complete());
        // Reads of bodies need the tables, so these come first.
        files.sort_by_key(|(_, file)| file.table.is_none());

        let mut findings = Findings::default();
        let mut lost_files = BTreeSet::new();
        for (number, file) in files {
            if matches!(suspicion, Suspicion::Rewrite(_)) && suspicion.includes(&file) {
                findings.add(number, &file);
                continue;
            }
            // The failed read may have come from a wrong page in the cache.
            device::evict(&file.path);
            match progress.step(("verify", number), || file.verify(&old.db, &mut || ()))? {
                Verdict::Doubtful(keys) if file.table.is_none() => {
                    findings.add(number, &file);
                    findings.read_bodies(old, &keys, progress)?;
                }
                Verdict::Damaged(_) => {
                    findings.add(number, &file);
                    lost_files.extend(file.table.is_none().then_some(number));
                }
                Verdict::Intact | Verdict::Doubtful(_) => {}
            }
            // One lost body explains the failed read. The scrub covers the remaining files.
            if suspicion == Suspicion::Check(Place::AnyBlobFile) && !findings.lost_keys.is_empty() {
                break;
            }
        }

        if !lost_files.is_empty() {
            let mut keys = Vec::new();
            for table in tables(&old.db, Column::State)? {
                keys.extend(progress.step(("pointers", &table.name), || {
                    Ok(blob_file::keys_from_table(&old.db, &table, &lost_files, &mut || ()))
                })?);
            }
            findings.read_bodies(old, &keys.into_iter().collect(), progress)?;
        }
        let has_damaged_garbage = !findings.blob_files.is_empty() && findings.lost_keys.is_empty();
        findings.needs_compaction = has_damaged_garbage || !lost_files.is_empty();
        Ok(findings)
    }

    /// Whether the damage explains a failed read at this place.
    pub(super) fn explain(&self, place: Place) -> bool {
        match place {
            Place::Table(number) => self.tables.contains(&number),
            Place::BlobFile(number) => self.blob_files.contains(&number),
            Place::AnyBlobFile => !self.blob_files.is_empty(),
            Place::AnyFile => !self.tables.is_empty() || !self.blob_files.is_empty(),
        }
    }

    fn add(&mut self, number: u64, file: &StoredFile) {
        let files = if file.table.is_some() { &mut self.tables } else { &mut self.blob_files };
        files.insert(number);
    }

    fn read_bodies(
        &mut self,
        old: &RocksEngine,
        keys: &KeyRanges,
        progress: &mut Progress,
    ) -> Result<(), Fault> {
        let is_damaged = &|place| self.explain(place);
        let rows = DamagedRows { engine: old, column: Column::State, is_damaged };
        let unreadable = rows.read(keys, None, progress)?;
        self.lost_keys = self.lost_keys.union(&unreadable);
        Ok(())
    }
}

impl Suspicion {
    fn includes(self, file: &StoredFile) -> bool {
        match self {
            Suspicion::None => false,
            Suspicion::Check(Place::AnyBlobFile) => file.table.is_none(),
            Suspicion::Check(Place::AnyFile) => true,
            Suspicion::Check(place) | Suspicion::Rewrite(place @ Place::Table(_)) => {
                place == file.place
            }
            Suspicion::Rewrite(_) => true,
        }
    }
}
