//! The note that one run leaves for the next, in the file `repair` of a node's directory.
//!
//! ```text
//! 8 "HFNOTE01" | 1 task | task 2, 3: 16 incarnation
//!   | task 3: 16 cluster, 8 node, 4 wallet groups, 4+n node registry | 4+n reason | 4 CRC-32C
//! task: 1 drop the state | 2 leave the cluster | 3 begin the new incarnation
//! ```
//!
//! An unreadable note counts as the worst task that needs no consent of the cluster: leave.

use std::path::Path;
use std::{fs, io};

use store::Damage;
use types::Incarnation;
use types::layout::{FormatError, Writer};

use crate::disk;
use crate::membership::registry::NodeRegistry;
use crate::node::identity::{Identity, new_incarnation};
use crate::wire::{
    Format, checked, decode as decode_value, encode as encode_value, finish_checked,
};

const FILE: &str = "repair";
const MAGIC: &[u8; 8] = b"HFNOTE01";

/// The task of the next start, and its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Note {
    pub(crate) task: Task,
    pub(crate) reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Keep log and votes, and fetch the state from a peer.
    DropState,
    /// Go into quarantine, and ask to return under a new id.
    Leave {
        /// The machine's next incarnation, if the cluster agrees.
        next: Incarnation,
    },
    /// Wipe everything: the cluster has agreed.
    Begin {
        /// The machine's new identity.
        identity: Identity,
        /// The nodes of the cluster.
        registry: NodeRegistry,
    },
}

impl Note {
    /// A note about new damage. A database that does not open may still have an intact log. The next
    /// start finds out when it copies the log.
    pub(crate) fn found(damage: Damage, reason: String) -> Self {
        let task = match damage {
            Damage::State | Damage::Database => Task::DropState,
            Damage::Log => Task::Leave { next: new_incarnation() },
        };
        Note { task, reason }
    }

    /// The incarnation in the note; a new one if there is none.
    pub(crate) fn next(&self) -> Incarnation {
        match &self.task {
            Task::DropState => new_incarnation(),
            Task::Leave { next } => *next,
            Task::Begin { identity, .. } => identity.incarnation,
        }
    }

    pub(crate) fn load(directory: &Path) -> io::Result<Option<Self>> {
        let bytes = match fs::read(directory.join(FILE)) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        Ok(Some(decode(&bytes).unwrap_or_else(|error| Note {
            task: Task::Leave { next: new_incarnation() },
            reason: format!("the repair note cannot be read ({error})"),
        })))
    }

    /// Stores the note durably. [`Task::DropState`] does not replace an earlier note: a node that must
    /// leave must not merely drop its state.
    pub(crate) fn save(&self, directory: &Path) -> io::Result<()> {
        if self.task == Task::DropState && Note::load(directory)?.is_some() {
            return Ok(());
        }
        disk::replace(directory, FILE, &encode(self))
    }

    pub(crate) fn remove(directory: &Path) -> io::Result<()> {
        disk::remove(directory, FILE)
    }
}

pub(crate) fn encode(note: &Note) -> Vec<u8> {
    let writer = Writer::default().bytes(MAGIC);
    let writer = match &note.task {
        Task::DropState => writer.u8(1),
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
        1 => Task::DropState,
        2 => Task::Leave { next: Incarnation::from_bytes(reader.fixed("incarnation")?) },
        3 => {
            let identity = Identity::read(&mut reader)?;
            reader.require(identity.assignment.is_some(), "cluster", "set")?;
            Task::Begin { identity, registry: decode_value(reader.sized("node registry")?)? }
        }
        other => return Err(reader.unknown("task", other.into(), 3)),
    };
    let reason = String::from_utf8_lossy(reader.sized("reason")?).into_owned();
    reader.finish()?;
    Ok(Note { task, reason })
}
