//! The note that one run leaves for the next, in the file `repair` of a node's directory.
//!
//! ```text
//! 8 "HFNOTE01" | 1 task | task 2, 3: 16 incarnation
//!   | task 3: 16 cluster, 8 node, 4 wallet groups, 4+n node registry | 4+n reason | 4 CRC-32C
//! task: 1 salvage | 2 leave the cluster | 3 begin the new incarnation | 4 verify
//! ```
//!
//! An unreadable note counts as the worst task that needs no consent of the cluster: leave.
//!
//! The file `damage` outlasts the repair. It has the Unix time of the last damage, as text.

use std::path::Path;
use std::time::UNIX_EPOCH;
use std::{fs, io};

use parking_lot::Mutex;
use store::Damage;
use types::Incarnation;
use types::layout::{FormatError, Writer};

use crate::disk;
use crate::membership::registry::NodeRegistry;
use crate::node::identity::{Identity, new_incarnation};
use crate::repair::suspect::Report;
use crate::wire::{
    Format, checked, decode as decode_value, encode as encode_value, finish_checked,
};

const FILE: &str = "repair";
const MAGIC: &[u8; 8] = b"HFNOTE01";
const LAST_DAMAGE: &str = "damage";

/// Held from reading a note until it is replaced.
static CHANGING: Mutex<()> = Mutex::new(());

/// The task of the next start, and its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Note {
    pub(crate) task: Task,
    pub(crate) reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Check the files, keep all that can be read, and fetch the rest from peers.
    Salvage,
    /// Start as usual. A release that knows no gaps cannot read this note, so it does not take them for empty.
    Verify,
    /// Go into quarantine, and ask to return under a new id.
    Leave {
        /// The machine's next incarnation, if the cluster agrees.
        next: Incarnation,
    },
    /// Start empty: the cluster has agreed.
    Begin {
        /// The machine's new identity.
        identity: Identity,
        /// The nodes of the cluster.
        registry: NodeRegistry,
    },
}

impl Note {
    /// Leaves a note about new damage. After a failed read, the next start finds out whether there is any.
    pub(crate) fn report(directory: &Path, damage: Damage, reason: String) -> io::Result<()> {
        if !matches!(damage, Damage::Suspected(_)) {
            record_damage(directory);
        }
        if damage == Damage::Log {
            return Note::leave(reason).save(directory);
        }
        Report::add(directory, damage)?;
        Note { task: Task::Salvage, reason }.save(directory)
    }

    pub(crate) fn leave(reason: String) -> Self {
        Note { task: Task::Leave { next: new_incarnation() }, reason }
    }

    /// The incarnation in the note; a new one if there is none.
    pub(crate) fn next(&self) -> Incarnation {
        match &self.task {
            Task::Salvage | Task::Verify => new_incarnation(),
            Task::Leave { next } => *next,
            Task::Begin { identity, .. } => identity.incarnation,
        }
    }

    pub(crate) fn load(directory: &Path) -> io::Result<Option<Self>> {
        match disk::read(directory, FILE, decode) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Ok(Some(Note::leave(format!("the repair note cannot be read ({error})"))))
            }
            note => note,
        }
    }

    /// Stores the note durably. A node that must leave does not go back to salvaging.
    pub(crate) fn save(&self, directory: &Path) -> io::Result<()> {
        let _changing = CHANGING.lock();
        if self.task == Task::Salvage
            && Note::load(directory)?.is_some_and(|note| note.task != Task::Verify)
        {
            return Ok(());
        }
        disk::replace(directory, FILE, &encode(self))
    }

    pub(crate) fn remove(directory: &Path) -> io::Result<()> {
        disk::remove(directory, FILE)
    }

    /// Removes the note, unless it is about newer damage.
    pub(crate) fn end_verification(directory: &Path) -> io::Result<()> {
        let _changing = CHANGING.lock();
        match Note::load(directory)? {
            Some(Note { task: Task::Verify, .. }) => Note::remove(directory),
            _ => Ok(()),
        }
    }
}

pub(crate) fn now_s() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |time| time.as_secs())
}

/// Stores the present time as that of the last damage, and returns it.
pub(crate) fn record_damage(directory: &Path) -> i64 {
    let (_changing, now_s) = (CHANGING.lock(), now_s());
    if let Err(error) = disk::replace(directory, LAST_DAMAGE, now_s.to_string().as_bytes()) {
        tracing::warn!(%error, "the time of the damage could not be saved");
    }
    now_s as i64
}

/// The time of the last damage; zero if there was none.
pub(crate) fn last_damage(directory: &Path) -> i64 {
    fs::read_to_string(directory.join(LAST_DAMAGE))
        .ok()
        .and_then(|time| time.parse().ok())
        .unwrap_or(0)
}

pub(crate) fn encode(note: &Note) -> Vec<u8> {
    let writer = Writer::default().bytes(MAGIC);
    let writer = match &note.task {
        Task::Salvage => writer.u8(1),
        Task::Verify => writer.u8(4),
        Task::Leave { next } => writer.u8(2).bytes(next),
        Task::Begin { identity, registry } => {
            identity.write(writer.u8(3)).sized(encode_value(registry))
        }
    };
    finish_checked(writer.sized(&note.reason))
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Note, FormatError> {
    let mut reader = checked("note", MAGIC, bytes)?;
    let task = match reader.u8("task")? {
        1 => Task::Salvage,
        2 => Task::Leave { next: Incarnation::from_bytes(reader.fixed("incarnation")?) },
        3 => {
            let identity = Identity::read(&mut reader)?;
            reader.require(identity.assignment.is_some(), "cluster", "set")?;
            Task::Begin { identity, registry: decode_value(reader.sized("node registry")?)? }
        }
        4 => Task::Verify,
        other => return Err(reader.unknown("task", other.into(), 4)),
    };
    let reason = String::from_utf8_lossy(reader.sized("reason")?).into_owned();
    reader.finish()?;
    Ok(Note { task, reason })
}
