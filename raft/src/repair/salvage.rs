//! Makes the readable part of a damaged database fit for Raft.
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
use store::engine::rocks::{Memory, RocksEngine, Salvage, Salvaged, own_bytes};
use store::engine::{Direction, KeyRanges, successor};
use store::keys::Key;
use store::{Batch, Column, Damage, Durability, Engine, EngineView, Fault, Machine, Reader};
use types::GroupId;

use crate::error::with_causes;
use crate::log::open::{open_log, open_watermarks};
use crate::log::{entry, keys};
use crate::node::identity::IdentityFile;
use crate::raft_types::LogId;
use crate::repair::note::Note;
use crate::repair::{set_aside, unverified};
use crate::state_machine::group_state::check_positions;
use crate::wire::encode;

/// Why a database was not salvaged.
pub(super) enum Failure {
    /// Votes or the end of a log are damaged.
    Lost(String),
    /// The disk lacks room for this many bytes.
    NoRoom(u64),
    System(Fault),
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        match fault.damage() {
            Some(_) => Failure::Lost(with_causes(&fault)),
            None => Failure::System(fault),
        }
    }
}

/// Builds a sound database in `to` from the one in `from`, in which the node `found` damage.
///
/// It keeps its progress in [`copy_of`] `to`, which the caller removes. The checks of the new database may meet further
/// damaged tables. The salvage then begins again, and includes them.
pub(super) fn salvage(
    directory: &Path,
    from: &Path,
    to: &Path,
    memory: Memory,
    found: &str,
) -> Result<(), Failure> {
    let mut found = found.to_owned();
    loop {
        match salvage_once(directory, from, to, memory, &found) {
            Err(Failure::Lost(met)) if Salvage::names_table(&met) && !found.contains(&met) => {
                tracing::warn!(reason = met, "the repair has met further damage");
                found = format!("{found}; {met}");
                // Without the longer reason, a restart repeats the first salvage.
                let _ = Note::extend_salvage(directory, &found);
            }
            outcome => return outcome,
        }
    }
}

/// The folder with the readable rows, before any correction.
pub(super) fn copy_of(to: &Path) -> PathBuf {
    to.with_extension("copy")
}

fn salvage_once(
    directory: &Path,
    from: &Path,
    to: &Path,
    memory: Memory,
    found: &str,
) -> Result<(), Failure> {
    let identity = IdentityFile::new(directory);
    let watermarks = open_watermarks(&identity.watermarks())
        .map_err(|error| Failure::Lost(with_causes(&error)))?;
    let identity = identity.read().ok_or(Failure::Lost("the node's identity is damaged".into()))?;
    let old = Salvage::open(from, memory, found)?;
    for table in &old.replaced {
        tracing::info!(table, "damaged table replaced by its spare, without a lost row");
    }
    let bytes = old.bytes()?;
    // An interrupted copy has taken some of that room already. Its links in `to` would hide that.
    let (copy, _) = (copy_of(to), Salvage::discard(to));
    if !set_aside::has_room(directory, bytes.saturating_sub(own_bytes(&copy))) {
        return Err(Failure::NoRoom(bytes));
    }
    tracing::info!(max_mib = bytes >> 20, "copying the readable rows of the damaged files");
    let Salvaged { engine, lost_log } = old.link(old.copy_to(&copy)?, to)?;
    let engine = Arc::new(engine);
    let assigned = identity.assignment.iter().flat_map(|assignment| assignment.groups());
    for group in BTreeSet::from_iter(assigned.chain(watermarks.all().keys().copied())) {
        let synced = watermarks.all().get(&group).and_then(|mark| mark.last);
        prepare_log(&old, &*engine, group, &lost_log, synced)?;
    }
    for (group, watermark) in watermarks.all() {
        open_log(&(engine.clone() as Arc<dyn Engine>), *group, *watermark)
            .map_err(|error| Failure::Lost(with_causes(&error)))?;
    }
    let mut unused = engine.gaps();
    for group in identity.assignment.iter().flat_map(|assignment| assignment.groups()) {
        unused = unused.without(&Reader::open(&*engine, group)?.prefix().rows().into());
        prepare_state(&old, &engine, group)?;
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
        Err(fault) if Salvage::names_table(&with_causes(&fault)) => return Err(fault.into()),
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
