//! Repair of a damaged node directory, across restarts.
//!
//! A node that finds damage ends its process with a message and a note, and the next start follows the
//! note. Log and votes are the node's promises to other nodes, so their condition decides:
//!
//! * The state is damaged, or older than the beginning of the log: log and votes are copied into a new
//!   database, and the state is fetched from a peer ([`crate::repair::fetch_state`]).
//! * Log, votes or watermarks are damaged, truncated or missing, or the cluster has fenced the node:
//!   **quarantine**. The node does not vote or acknowledge, and runs no group. It asks for a new id
//!   ([`crate::membership::rejoin`]), and wipes nothing until no group counts on it.
//! * The cluster has given the machine a new id: everything is wiped, and the new node starts.
//!
//! A salvaged log is accepted only if every entry is readable and no watermark is above it. An
//! interrupted repair starts over or continues.

use std::fs::{self, File};
use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use store::engine::Direction;
use store::engine::memory::MemoryEngine;
use store::engine::rocks::{Memory, RocksEngine};
use store::{Column, Damage, Engine, Fault};
use types::Incarnation;

use crate::error::{StartError, with_causes};
use crate::log::open::{open_log, open_watermarks};
use crate::log::{entry, keys};
use crate::membership::registry::NodeRegistry;
use crate::node::identity::{Identity, IdentityFile};
use crate::repair::note::{Note, Task};

const DATABASE: &str = "db";
/// The new database, while log and votes are copied into it.
const KEPT: &str = "db.kept";
/// The damaged database, after log and votes were copied.
const DAMAGED: &str = "db.damaged";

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
    /// The reason why the node is still waiting.
    pub(crate) progress: Mutex<String>,
}

impl Quarantine {
    pub(crate) fn new(reason: String, next: Incarnation) -> Self {
        Quarantine { reason, next, progress: Mutex::new("looking for the cluster".to_owned()) }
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
/// Returns [`StartError::Damaged`] if there is damage without a note. The next start repairs it.
pub fn open(directory: &Path, memory: Memory) -> Result<Opened, StartError> {
    let node = NodeDirectory { directory, memory };
    let Some(note) = Note::load(directory).map_err(|error| node.io("read", error))? else {
        return node.open();
    };
    tracing::warn!(reason = note.reason, "repairing the damage that the last run found");
    match note.task {
        Task::DropState => node.drop_state(&note.reason),
        Task::Leave { next } => Ok(node.quarantined(note.reason, next)),
        Task::Begin { identity, registry } => node.begin(identity, &registry),
    }
}

pub(crate) fn io_error(action: &'static str, directory: &Path, source: io::Error) -> StartError {
    StartError::Repair { action, path: directory.display().to_string(), source }
}

/// Leaves a repair note for the next start. Returns the error to report.
pub(crate) fn leave_note(directory: &Path, damage: Damage, found: String) -> StartError {
    match Note::found(damage, found.clone()).save(directory) {
        Ok(()) => StartError::Damaged { found },
        Err(source) => io_error("save a repair note in", directory, source),
    }
}

struct NodeDirectory<'a> {
    directory: &'a Path,
    memory: Memory,
}

impl NodeDirectory<'_> {
    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn io(&self, action: &'static str, source: io::Error) -> StartError {
        io_error(action, self.directory, source)
    }

    fn open(&self) -> Result<Opened, StartError> {
        let database = self.path(DATABASE);
        let watermarks = open_watermarks(&IdentityFile::new(self.directory).watermarks());
        let was_used = watermarks.is_ok_and(|watermarks| !watermarks.all().is_empty());
        if was_used && !RocksEngine::is_in(&database) {
            let found = format!("{}/CURRENT is missing", database.display());
            return Err(leave_note(self.directory, Damage::Log, found));
        }
        match RocksEngine::open(&database, self.memory) {
            Ok(engine) => Ok(Arc::new(engine).into()),
            Err(fault) => Err(match fault.damage() {
                Some(damage) => leave_note(self.directory, damage, with_causes(&fault)),
                None => StartError::Engine(fault),
            }),
        }
    }

    fn drop_state(&self, reason: &str) -> Result<Opened, StartError> {
        let (database, kept) = (self.path(DATABASE), self.path(KEPT));
        // The old database is renamed only when the copy is complete, so the renamed one proves that
        // there is a copy.
        if !self.path(DAMAGED).exists() {
            self.remove(KEPT)?;
            match self.salvage(&database, &kept) {
                Ok(()) => {}
                Err(Salvage::System(fault)) => return Err(StartError::Engine(fault)),
                Err(Salvage::Lost(why)) => {
                    let reason = format!("{reason}; log and votes cannot be kept either: {why}");
                    let note = Note::found(Damage::Log, reason.clone());
                    note.save(self.directory)
                        .map_err(|error| self.io("save a repair note in", error))?;
                    return Ok(self.quarantined(reason, note.next()));
                }
            }
            self.rename(DATABASE, DAMAGED)?;
        }
        if kept.exists() {
            self.rename(KEPT, DATABASE)?;
        }
        self.remove(DAMAGED)?;
        let engine = RocksEngine::open(&database, self.memory)?;
        Note::remove(self.directory)
            .map_err(|error| self.io("remove the repair note in", error))?;
        tracing::info!("log and votes are kept; the state comes from a peer");
        Ok(Arc::new(engine).into())
    }

    fn salvage(&self, from: &Path, to: &Path) -> Result<(), Salvage> {
        let watermarks = open_watermarks(&IdentityFile::new(self.directory).watermarks())
            .map_err(|error| Salvage::Lost(with_causes(&error)))?;
        RocksEngine::salvage(from, to, self.memory)?;
        let kept: Arc<dyn Engine> = Arc::new(RocksEngine::open(to, self.memory)?);
        for (group, watermark) in watermarks.all() {
            open_log(&kept, *group, *watermark)
                .map_err(|error| Salvage::Lost(with_causes(&error)))?;
        }
        read_all(kept.as_ref())?.map_err(Salvage::Lost)
    }

    fn quarantined(&self, reason: String, next: Incarnation) -> Opened {
        let engine = MemoryEngine::new();
        // Keeps the known peers if they are still readable; otherwise only the seeds are left.
        let known = RocksEngine::open_log_only(&self.path(DATABASE), self.memory);
        if let Ok(Ok(registry)) = known.and_then(|old| NodeRegistry::load(&old))
            && let Err(fault) = registry.save(&engine)
        {
            tracing::warn!(error = with_causes(&fault), "the known peers could not be kept");
        }
        Opened { engine: Arc::new(engine), quarantine: Some(Quarantine::new(reason, next)) }
    }

    fn begin(&self, identity: Identity, registry: &NodeRegistry) -> Result<Opened, StartError> {
        for name in [KEPT, DAMAGED, DATABASE] {
            self.remove(name)?;
        }
        IdentityFile::new(self.directory).begin(identity)?;
        let engine = RocksEngine::open(&self.path(DATABASE), self.memory)?;
        registry.save(&engine)?;
        Note::remove(self.directory)
            .map_err(|error| self.io("remove the repair note in", error))?;
        tracing::info!(incarnation = %identity.incarnation, "wiped; the machine starts as a new node");
        Ok(Arc::new(engine).into())
    }

    fn remove(&self, name: &str) -> Result<(), StartError> {
        match fs::remove_dir_all(self.path(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(self.io("remove the damaged database in", error))
            }
            _ => Ok(()),
        }
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), StartError> {
        fs::rename(self.path(from), self.path(to))
            .and_then(|()| File::open(self.directory)?.sync_all())
            .map_err(|error| self.io("replace the damaged database in", error))
    }
}

enum Salvage {
    /// Log or votes are damaged too.
    Lost(String),
    System(Fault),
}

impl From<Fault> for Salvage {
    fn from(fault: Fault) -> Self {
        match fault.damage() {
            Some(_) => Salvage::Lost(with_causes(&fault)),
            None => Salvage::System(fault),
        }
    }
}

/// Reads every entry of every group. Returns an error for the first one that cannot be decoded.
fn read_all(engine: &dyn Engine) -> Result<Result<(), String>, Fault> {
    let mut outcome = Ok(());
    engine.scan(Column::Log, &[], &[0xff; 16], Direction::Forward, &mut |key, value| {
        let Some(index) = keys::index(key) else { return ControlFlow::Continue(()) };
        match entry::decode_entry(index, Bytes::copy_from_slice(value)) {
            Ok(_) => ControlFlow::Continue(()),
            Err(error) => {
                outcome = Err(format!("entry {index}: {error}"));
                ControlFlow::Break(())
            }
        }
    })?;
    Ok(outcome)
}

#[cfg(test)]
mod tests;
