//! Checks a database after a failed read, and makes the readable part of a damaged one fit for Raft.
//!
//! Votes and the end of each log are promises to other nodes, and must be intact. Earlier entries may be lost: the log
//! then begins after them, and its group does not run until its state has reached that position.
//!
//! A state with gaps is marked for [`crate::repair::replica`]. If its log is complete, it is replayed instead.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use store::engine::rocks::{Memory, RocksEngine, Salvage, Salvaged, Suspicion, own_bytes};
use store::engine::{Direction, KeyRanges, successor};
use store::keys::Key;
use store::{Batch, Column, Damage, Durability, Engine, EngineView, Fault, Machine, Reader};
use types::GroupId;

use crate::config::MaintenanceConfig;
use crate::disk::file_system::{HARD_LINKS, missing_feature};
use crate::error::{StartError, with_causes};
use crate::log::open::{LogError, open_log, open_watermarks};
use crate::log::watermarks::DurableWatermarks;
use crate::log::{entry, keys};
use crate::node::identity::{Identity, IdentityError, IdentityFile};
use crate::raft_types::LogId;
use crate::repair::note::record_damage;
use crate::repair::suspect::Report;
use crate::repair::{set_aside, unverified};
use crate::state_machine::group_state::check_positions;
use crate::wire::encode;

/// The end of a check that needs no quarantine.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The database can serve as it is.
    Intact,
    /// A sound database is ready to replace it.
    Rebuilt,
}

/// Why a database was not salvaged.
#[derive(Debug)]
pub(super) enum Failure {
    /// Votes or the end of a log are damaged.
    Lost(String),
    /// The disk lacks room for this many bytes.
    NoRoom(u64),
    /// A read has failed that the check does not explain.
    Unexplained {
        is_corruption: bool,
        error: StartError,
    },
    System(StartError),
}

impl Failure {
    fn new(damage: Option<Damage>, error: StartError) -> Self {
        match damage {
            Some(Damage::Suspected(suspect)) => {
                Failure::Unexplained { is_corruption: suspect.is_corruption, error }
            }
            Some(Damage::State | Damage::Log) => Failure::Lost(with_causes(&error)),
            None => Failure::System(error),
        }
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Failure::new(fault.damage(), StartError::Database(fault))
    }
}

impl From<LogError> for Failure {
    fn from(error: LogError) -> Self {
        Failure::new(error.damage(), error.into())
    }
}

/// The check of a node's database, and its replacement.
pub(super) struct Job<'a> {
    pub(super) directory: &'a Path,
    pub(super) from: &'a Path,
    /// The place of the sound database. The progress is in [`copy_of`] it, which the caller removes.
    pub(super) to: &'a Path,
    pub(super) memory: Memory,
    pub(super) maintenance: MaintenanceConfig,
}

/// The folder with the readable rows, before any correction.
pub(super) fn copy_of(to: &Path) -> PathBuf {
    to.with_extension("copy")
}

impl Job<'_> {
    /// Checks the files that the last run has reported. If another read fails meanwhile, it begins again with all files.
    pub(super) fn run(&self) -> Result<Outcome, Failure> {
        let report = Report::load(self.directory);
        let error = match self.attempt(report.suspicion()) {
            Err(Failure::Unexplained { error, .. }) => error,
            outcome => return outcome,
        };

        tracing::warn!(reason = with_causes(&error), "another read has failed; checking all files");
        let report = report.widened();
        // Without these, a restart only repeats some work.
        let _ = report.save(self.directory);
        let _ = Salvage::forget_check(self.from);
        // The failed read may have left the copy incomplete.
        Salvage::discard(&copy_of(self.to)).map_err(|source| {
            let path = self.directory.display().to_string();
            Failure::System(StartError::Repair {
                action: "remove a copy of the database in",
                path,
                source,
            })
        })?;
        match self.attempt(report.suspicion()) {
            Err(Failure::Unexplained { is_corruption: true, error }) => {
                Err(Failure::Lost(with_causes(&error)))
            }
            outcome => outcome,
        }
    }

    fn attempt(&self, suspicion: Suspicion) -> Result<Outcome, Failure> {
        let file = IdentityFile::new(self.directory);
        let watermarks = open_watermarks(&file.watermarks())?;
        let identity = match file.load() {
            Ok(Some(identity)) => identity,
            Err(error @ IdentityError::Io { .. }) => return Err(Failure::System(error.into())),
            _ => return Err(Failure::Lost("the node's identity is damaged".into())),
        };

        let old = Salvage::open(self.from, self.memory, suspicion)?;
        for table in &old.replaced {
            tracing::info!(table, "damaged table replaced by its spare, without a lost row");
        }
        if matches!(suspicion, Suspicion::Rewrite(_)) {
            tracing::warn!("writing rows again whose reads keep failing despite right checksums");
            record_damage(self.directory);
        } else if !old.is_intact() || old.has_found_loss() {
            tracing::warn!("repairing the damage that the check has found");
            record_damage(self.directory);
        }

        let outcome = if old.is_intact() && suspicion != Suspicion::None {
            Outcome::Intact
        } else {
            self.check_room(&old)?;
            rebuild(&old, self.to, identity, &watermarks)?;
            Outcome::Rebuilt
        };
        if old.has_found_loss() {
            // The failed read is explained, so the next one is no repetition.
            let _ = Report::ANYWHERE.save(self.directory);
        }
        Ok(outcome)
    }

    fn check_room(&self, old: &Salvage) -> Result<(), Failure> {
        let mut bytes = old.bytes()?;
        if missing_feature(self.directory) == Some(HARD_LINKS) {
            bytes += 2 * set_aside::database_bytes(self.directory);
        }

        // An interrupted copy has taken some of that room already. Its links in `to` would hide that.
        let _ = Salvage::discard(self.to);
        let rest = bytes.saturating_sub(own_bytes(&copy_of(self.to)));
        // An unknown free space does not prevent a repair.
        if self.maintenance.measure(self.directory).is_ok_and(|space| !space.fits_repair(rest)) {
            return Err(Failure::NoRoom(bytes));
        }
        tracing::info!(max_mib = bytes >> 20, "copying the readable rows of the damaged files");
        Ok(())
    }
}

fn rebuild(
    old: &Salvage,
    to: &Path,
    identity: Identity,
    watermarks: &DurableWatermarks,
) -> Result<(), Failure> {
    let Salvaged { engine, lost_log } = old.link(old.copy_to(&copy_of(to))?, to)?;
    let engine = Arc::new(engine);
    let assigned = identity.assignment.iter().flat_map(|assignment| assignment.groups());
    for group in BTreeSet::from_iter(assigned.chain(watermarks.all().keys().copied())) {
        let synced = watermarks.all().get(&group).and_then(|mark| mark.last);
        prepare_log(old, &*engine, group, &lost_log, synced)?;
    }
    for (group, watermark) in watermarks.all() {
        match open_log(&(engine.clone() as Arc<dyn Engine>), *group, *watermark) {
            // RocksDB takes a failed read of the copy's write-ahead log for its end. A second copy decides.
            Err(error @ LogError::LogRegression { .. }) => {
                return Err(Failure::Unexplained { is_corruption: true, error: error.into() });
            }
            opened => opened?,
        };
    }
    let mut unused = engine.gaps();
    for group in identity.assignment.iter().flat_map(|assignment| assignment.groups()) {
        unused = unused.without(&Reader::open(&*engine, group)?.prefix().rows().into());
        prepare_state(old, &engine, group)?;
    }
    // Groups and snapshots that come later need their key ranges.
    let mut batch = Batch::new();
    unused.iter().for_each(|gap| batch.delete_range(Column::State, &gap.start, &gap.end));
    engine.write(batch, Durability::Unlogged)?;
    Ok(engine.flush(Column::State)?)
}

/// Lets a log begin after its lost entries. Fails if its vote or its end is lost, and no newer file has them.
fn prepare_log(
    old: &Salvage,
    engine: &dyn Engine,
    group: GroupId,
    lost: &KeyRanges,
    synced: Option<LogId>,
) -> Result<(), Failure> {
    let unreadable =
        || Failure::Lost(format!("the vote or the last entries of group {group} cannot be read"));
    let mut batch = Batch::new();
    if lost.contains(&keys::vote(group))
        && let Some(vote) = old.get(Column::Log, &keys::vote(group)).map_err(|_| unreadable())?
    {
        batch.put(Column::Log, &keys::vote(group), &vote);
    }
    // A group that has never voted here has no entries.
    let is_unused =
        matches!(old.get(Column::Log, &keys::vote(group)), Ok(None)) && synced.is_none();
    if !is_unused
        && let Some(last) =
            lost.within(&keys::purged(group), &keys::entries_end(group)).iter().next_back()
    {
        let mut next = None;
        read_entries(engine, group, &last.end, |id| {
            next = Some(id);
            ControlFlow::Break(())
        })?;
        let next = next.or_else(|| copy_end(old, group, synced?.index, &mut batch));
        let next = next.ok_or_else(unreadable)?;
        batch.delete_range(
            Column::Log,
            &keys::entry(group, 0),
            &keys::entry(group, next.index + 1),
        );
        batch.put(Column::Log, &keys::purged(group), &encode(&next));
    }
    Ok(engine.write(batch, Durability::Synced)?)
}

/// Copies the end of a log from the intact files, and returns the first copied entry. `None` if the damaged block may have
/// later entries.
fn copy_end(old: &Salvage, group: GroupId, synced: u64, batch: &mut Batch) -> Option<LogId> {
    let read = |key: &[u8]| old.get(Column::Log, key);
    let mut copy = |index| {
        let key = keys::entry(group, index);
        let value = read(&key).ok()??;
        batch.put(Column::Log, &key, &value);
        Some(entry::decode_entry(index, value.into()).ok()?.log_id)
    };
    let last = (synced..).map_while(&mut copy).last()?.index;
    let has_no_successor = matches!(read(&keys::entry(group, last + 1)), Ok(None));
    // The log has no filters. If the block covers the keys on both sides of an entry, that entry came from a newer file.
    // So the block is older than the end that the watermark confirms.
    let before = successor(&keys::entry(group, last.checked_sub(1)?));
    let is_newer = [before, keys::entry(group, last + 1)].iter().all(|key| read(key).is_err());
    (0..=synced).rev().map_while(copy).last().filter(|_| has_no_successor || is_newer)
}

fn prepare_state(old: &Salvage, engine: &Arc<RocksEngine>, group: GroupId) -> Result<(), Failure> {
    let prefix = Reader::open(&**engine, group)?.prefix();
    let applied = Key::Applied.encode(prefix);
    // Without its position, a replica cannot run. Every entry rewrites that row, so a newer file often has it.
    if engine.gaps().contains(&applied)
        && let Ok(Some(row)) = old.get(Column::State, &applied)
    {
        let mut batch = Batch::new();
        batch.delete_range(Column::State, &applied, &successor(&applied));
        batch.put_owned(Column::State, &applied, row);
        engine.write(batch, Durability::Unlogged)?;
    }
    let opened =
        Machine::open(engine.clone(), group).and_then(|state| check_positions(state.applied()));
    match opened {
        Err(fault) if fault.suspect().is_some() => return Err(fault.into()),
        Err(fault) if fault.damage() == Some(Damage::State) => {
            engine.add_gaps(&(applied.clone(), successor(&applied)).into())?;
        }
        _ => {}
    }
    if Reader::open(&**engine, group)?.gaps().is_empty() {
        return Ok(());
    }
    let has_whole_log = engine.get(Column::Log, &keys::purged(group))?.is_none()
        && read_entries(&**engine, group, &[], |_| ControlFlow::Continue(())).is_ok();
    if has_whole_log {
        let deleted = Machine::open_lost(engine.clone(), group)?.delete()?;
        engine.compact(Column::State, &deleted.start, &deleted.end)?;
    }
    Ok(unverified::set(&**engine, group, true)?)
}

/// Decodes a group's entries from a key on.
fn read_entries(
    engine: &dyn Engine,
    group: GroupId,
    from: &[u8],
    mut visit: impl FnMut(LogId) -> ControlFlow<()>,
) -> Result<(), Failure> {
    let (first, end, mut outcome) = (keys::entry(group, 0), keys::entries_end(group), Ok(()));
    engine.scan(Column::Log, from.max(&first), &end, Direction::Forward, &mut |key, value| {
        let Some(index) = keys::index(key) else { return ControlFlow::Continue(()) };
        match entry::decode_entry(index, Bytes::copy_from_slice(value)) {
            Ok(entry) => visit(entry.log_id),
            Err(error) => {
                outcome = Err(Failure::Lost(format!("entry {index} of group {group}: {error}")));
                ControlFlow::Break(())
            }
        }
    })?;
    outcome
}
