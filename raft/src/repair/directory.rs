//! Repair of a damaged node directory, across restarts.
//!
//! A node whose read has failed ends its process with a message and a note, and the next start checks the files.
//! Log and votes are the node's promises to other nodes, so their condition decides:
//!
//! * All files are intact: the node starts as usual.
//! * Votes and the ends of the logs are intact: a salvaged database replaces the damaged one
//!   ([`crate::repair::salvage`]).
//! * They or the watermarks are damaged, truncated or missing, or the cluster has fenced the node: **quarantine**. The
//!   node does not vote or acknowledge, and runs no group. It asks for a new id ([`crate::membership::rejoin`]).
//! * The cluster has given the machine a new id: the new node starts empty.
//!
//! The old files are only set aside here. An interrupted repair continues.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use store::engine::memory::MemoryEngine;
use store::engine::rocks::{Memory, RocksEngine, Salvage, link_database};
use store::{Column, Damage, Engine, Fault, device};
use types::Incarnation;

use crate::config::MaintenanceConfig;
use crate::disk::file_system::missing_feature;
use crate::error::{StartError, with_causes};
use crate::log::keys;
use crate::log::open::{LogError, open_log, open_watermarks};
use crate::log::watermarks::DurableWatermarks;
use crate::membership::registry::NodeRegistry;
use crate::node::identity::{self, Identity, IdentityFile, new_incarnation};
use crate::repair::fetch_state::is_needed;
use crate::repair::note::{Note, Task, record_damage};
use crate::repair::salvage::{Failure, Job, Outcome, copy_of};
use crate::repair::set_aside::{self, DIVERGED, FORMER};

const DATABASE: &str = "db";
/// The new database, while it is salvaged.
const KEPT: &str = "db.kept";
/// Linked copies that a kill of an earlier release can leave behind.
const LEFTOVERS: [&str; 2] = ["db.scrub", "db.tables"];
/// The files of the machine's last node, while they are set aside.
const LEAVING: &str = "leaving";

/// A node's open database, and whether the node is in quarantine.
pub struct Opened {
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) quarantine: Option<Quarantine>,
}

/// Quarantine reason and the machine's next incarnation.
#[derive(Debug)]
pub(crate) struct Quarantine {
    pub(crate) reason: String,
    pub(crate) next: Incarnation,
    /// The bytes that a salvage would copy, if only the room for them is missing.
    pub(crate) lacks_room_for: Option<u64>,
    /// The reason why the node is still waiting.
    pub(crate) progress: Mutex<String>,
}

impl Quarantine {
    pub(crate) fn new(reason: String, next: Incarnation) -> Self {
        Quarantine {
            reason,
            next,
            lacks_room_for: None,
            progress: Mutex::new("looking for the cluster".to_owned()),
        }
    }

    /// Updates the reason to wait, and logs it if it changed.
    pub(crate) fn waits_for(&self, what: String) {
        let mut progress = self.progress.lock();
        if *progress != what {
            tracing::info!(waits_for = what, "in quarantine");
            *progress = what;
        }
    }
}

/// An engine whose node needs no repair.
impl<E: Engine + 'static> From<Arc<E>> for Opened {
    fn from(engine: Arc<E>) -> Self {
        Opened { engine, quarantine: None }
    }
}

/// Opens the database in a node's directory, after the repair that the last run requested, if any.
///
/// Returns [`StartError::Damaged`] if a read fails. The next start checks and repairs the files.
pub fn open(
    directory: &Path,
    memory: Memory,
    maintenance: MaintenanceConfig,
) -> Result<Opened, StartError> {
    let node = NodeDirectory { directory, memory, maintenance };
    node.check_file_system()?;
    for leftover in LEFTOVERS {
        // Most directories have none.
        let _ = fs::remove_dir_all(node.path(leftover));
    }

    let Some(note) = Note::load(directory).map_err(|error| node.io("read", error))? else {
        return node.open();
    };
    tracing::warn!(reason = note.reason, "following the repair note of the last run");
    match note.task {
        Task::Salvage => node.salvage(note.reason),
        Task::Verify => node.open(),
        Task::Leave { next } => Ok(node.quarantined(Quarantine::new(note.reason, next))),
        Task::Begin { identity, registry } => node.begin(identity, &registry),
    }
}

pub(crate) fn io_error(action: &'static str, directory: &Path, source: io::Error) -> StartError {
    StartError::Repair { action, path: directory.display().to_string(), source }
}

/// Leaves a repair note for the next start. Returns the error to report.
pub(crate) fn leave_note(directory: &Path, damage: Damage, found: String) -> StartError {
    match Note::report(directory, damage, found.clone()) {
        Ok(()) => StartError::Damaged { found },
        Err(source) => io_error("save a repair note in", directory, source),
    }
}

struct NodeDirectory<'a> {
    directory: &'a Path,
    memory: Memory,
    maintenance: MaintenanceConfig,
}

impl NodeDirectory<'_> {
    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn io(&self, action: &'static str, source: io::Error) -> StartError {
        io_error(action, self.directory, source)
    }

    /// Refuses an unsuitable file system, unless the node has run on it before.
    fn check_file_system(&self) -> Result<(), StartError> {
        let Some(feature) = missing_feature(self.directory) else { return Ok(()) };
        let error = StartError::FileSystem { path: self.directory.display().to_string(), feature };
        if [identity::FILE, DATABASE, LEAVING].iter().all(|name| !self.path(name).exists()) {
            return Err(error);
        }
        tracing::warn!(%error, "starting on an unsuitable file system");
        Ok(())
    }

    fn open(&self) -> Result<Opened, StartError> {
        let database = self.path(DATABASE);
        match open_watermarks(&IdentityFile::new(self.directory).watermarks()) {
            Ok(watermarks) if !watermarks.all().is_empty() => self.guard_used(&watermarks)?,
            Err(error) if error.damage().is_none() => return Err(error.into()),
            // The directory is new, or a later step reports its watermarks.
            _ => {}
        }

        let opened = match self.maintenance.measure(self.directory) {
            Ok(space) => {
                RocksEngine::open_with_space(&database, self.memory, space.free, space.reserve)
            }
            Err(_) => RocksEngine::open(&database, self.memory),
        };
        Ok(Arc::new(opened.map_err(|fault| self.report(fault))?).into())
    }

    /// Leaves a note if the fault may mean damage.
    fn report(&self, fault: Fault) -> StartError {
        match fault.damage() {
            Some(damage) => leave_note(self.directory, damage, with_causes(&fault)),
            None => StartError::Database(fault),
        }
    }

    /// Keeps RocksDB from replacing or deleting the files of a database that was in use.
    fn guard_used(&self, watermarks: &DurableWatermarks) -> Result<(), StartError> {
        let database = self.path(DATABASE);
        let current = database.join("CURRENT");
        match device::confirm(&current, || fs::read(&current)) {
            Ok(_) => {}
            Err(error) if device::is_damage(&error) => {
                let found = format!("{} is missing or unreadable: {error}", current.display());
                return Err(leave_note(self.directory, Damage::Log, found));
            }
            Err(error) => return Err(io_error("read", &current, error)),
        }

        // RocksDB takes a truncated manifest for an older one, and deletes the tables that it does not name.
        if self.has_gone_back(watermarks) && !set_aside::has_tables_of(self.directory, &database) {
            link_database(&database, &set_aside::next_damaged(self.directory))
                .map_err(|fault| self.report(fault))?;
        }
        Ok(())
    }

    /// Whether the database has less than the node once relied on. Changes no file.
    fn has_gone_back(&self, watermarks: &DurableWatermarks) -> bool {
        let Ok(engine) = RocksEngine::inspect(&self.path(DATABASE), self.memory) else {
            return false;
        };
        let engine: Arc<dyn Engine> = Arc::new(engine);
        watermarks.all().iter().any(|(group, watermark)| {
            let has_moved_away =
                matches!(engine.get(Column::Meta, &keys::tombstone(*group)), Ok(Some(_)));
            matches!(open_log(&engine, *group, *watermark), Err(LogError::LogRegression { .. }))
                || (!has_moved_away && is_needed(&*engine, *group).unwrap_or(false))
        })
    }

    fn salvage(&self, reason: String) -> Result<Opened, StartError> {
        let database = self.path(DATABASE);
        let kept = self.path(KEPT);
        // The old database is renamed only when the new one is complete.
        if database.exists() || !kept.exists() {
            let NodeDirectory { directory, memory, maintenance } = *self;
            match (Job { directory, from: &database, to: &kept, memory, maintenance }).run() {
                Ok(Outcome::Intact) => return self.resume(reason),
                Ok(Outcome::Rebuilt) => {}
                Err(failure) => return self.give_up(&reason, failure),
            }
            self.rename(&database, &set_aside::next_damaged(self.directory))?;
        }

        self.discard(&copy_of(&kept))?;
        self.rename(&kept, &database)?;
        self.save(&Note { task: Task::Verify, reason })?;
        tracing::info!(
            "log, votes and all readable rows are kept; any lost rows come from the peers"
        );
        self.open()
    }

    /// Starts on a database that has passed its check.
    fn resume(&self, reason: String) -> Result<Opened, StartError> {
        tracing::info!("check finished: the files are intact");
        Salvage::forget_check(&self.path(DATABASE))
            .map_err(|error| self.io("remove the progress of a check in", error))?;
        self.discard_copies()?;

        let opened = self.open()?;
        // Gaps are left from an earlier repair, whose note this one has replaced.
        if opened.engine.gaps().is_empty() {
            Note::remove(self.directory)
                .map_err(|error| self.io("remove the repair note in", error))?;
        } else {
            self.save(&Note { task: Task::Verify, reason })?;
        }
        Ok(opened)
    }

    fn give_up(&self, reason: &str, failure: Failure) -> Result<Opened, StartError> {
        let quarantine = match failure {
            // The note stays, so the next start tries again.
            Failure::System(error) | Failure::Unexplained { error, .. } => return Err(error),
            Failure::Lost(why) => {
                record_damage(self.directory);
                let note = Note::leave(format!("{reason}; log and votes cannot be kept: {why}"));
                self.save(&note)?;
                Quarantine::new(note.reason.clone(), note.next())
            }
            // The note stays, so that a start with more room salvages the database after all.
            Failure::NoRoom(bytes) => {
                let space = self.maintenance.measure(self.directory).unwrap_or_default();
                let mib = space.needed_for_repair(bytes).div_ceil(1 << 20);
                let reason = format!(
                    "{reason}; with {mib} MiB of free space, it would repair itself instead"
                );
                Quarantine {
                    lacks_room_for: Some(bytes),
                    ..Quarantine::new(reason, new_incarnation())
                }
            }
        };
        self.discard_copies()?;
        Ok(self.quarantined(quarantine))
    }

    fn discard_copies(&self) -> Result<(), StartError> {
        self.discard(&self.path(KEPT))?;
        self.discard(&copy_of(&self.path(KEPT)))
    }

    fn save(&self, note: &Note) -> Result<(), StartError> {
        note.save(self.directory).map_err(|error| self.io("save a repair note in", error))
    }

    fn quarantined(&self, quarantine: Quarantine) -> Opened {
        let engine = MemoryEngine::new();
        // Keeps the known peers if they are still readable; otherwise only the seeds are left.
        let known = RocksEngine::open_log_only(&self.path(DATABASE), self.memory);
        if let Ok(Ok(registry)) = known.and_then(|old| NodeRegistry::load(&old))
            && let Err(fault) = registry.save(&engine)
        {
            tracing::warn!(error = with_causes(&fault), "the known peers could not be kept");
        }
        Opened { engine: Arc::new(engine), quarantine: Some(quarantine) }
    }

    fn begin(&self, identity: Identity, registry: &NodeRegistry) -> Result<Opened, StartError> {
        let former =
            self.path(&format!("{FORMER}{}", identity.assignment.map_or(0, |new| new.node.0)));
        if !former.exists() {
            let leaving = self.path(LEAVING);
            fs::create_dir_all(&leaving).map_err(|error| self.io("create a folder in", error))?;
            for name in [DATABASE, identity::FILE, identity::WATERMARKS, DIVERGED] {
                if self.path(name).exists() {
                    self.rename(&self.path(name), &leaving.join(name))?;
                }
            }
            self.rename(&leaving, &former)?;
        }
        IdentityFile::new(self.directory).begin(identity)?;
        let engine = RocksEngine::open(&self.path(DATABASE), self.memory)?;
        registry.save(&engine)?;
        Note::remove(self.directory)
            .map_err(|error| self.io("remove the repair note in", error))?;
        tracing::info!(incarnation = %identity.incarnation, "old files set aside; the machine starts as a new node");
        Ok(Arc::new(engine).into())
    }

    fn discard(&self, copy: &Path) -> Result<(), StartError> {
        Salvage::discard(copy).map_err(|error| self.io("remove a copy of the database in", error))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), StartError> {
        let sync = |folder: &Path| File::open(folder)?.sync_all();
        fs::rename(from, to)
            .and_then(|()| [to.parent(), from.parent()].into_iter().flatten().try_for_each(sync))
            .map_err(|error| self.io("set old files aside in", error))
    }
}

#[cfg(test)]
mod tests;
