//! Histories: the requests and answers of a run as JSON lines, one event per line, on one monotonic clock.
//!
//! `history.md` documents the format. [`Recorder`] writes a history during a run. [`History`] reads it back, and
//! pairs the start and the end of each operation.

mod harness;
mod read;
mod record;
#[cfg(test)]
mod tests;

pub use harness::{FaultEvent, Leader, Phase, Planned, Probe, Run, State, Status, WalletGroup};
pub(crate) use harness::{Starved, Voters};
pub use read::{History, Operation, ReadError};
pub use record::{Client, Open, RecordError, Recorder};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Code in `denied` for an operation that failed in the client itself.
pub const OF_THE_CLIENT: &str = "client";

/// The process that an event belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Process {
    /// A client. One client at a time uses a number, and gives it up after an unknown outcome.
    Client(u64),
    /// The nemesis, which injects the faults.
    Nemesis(Nemesis),
}

/// Stands as the name `nemesis` in place of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Nemesis {
    /// The only value.
    Nemesis,
}

/// Start of an operation, or the kind of its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Type {
    /// The operation begins.
    Invoke,
    /// It happened.
    Ok,
    /// It did not happen and will not.
    Fail,
    /// It may have happened, at any time after its start. All events of the nemesis have this type, too.
    Info,
}

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// The process.
    pub process: Process,
    /// Start, or kind of end.
    #[serde(rename = "type")]
    pub kind: Type,
    /// The workload; `nemesis` for faults.
    pub workload: String,
    /// The operation: `read`, `cas`, `push`, …; for the nemesis the name of the fault.
    pub op: String,
    /// The wallet; a workload's keys begin with its name. Empty for the nemesis.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub key: String,
    /// Value written or read.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub value: Value,
    /// Value that a `cas` expected.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub old: Value,
    /// Nanoseconds since the run began, on one monotonic clock.
    pub time: u64,
    /// Error text for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub error: String,
}
