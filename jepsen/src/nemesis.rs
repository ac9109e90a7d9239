//! Faults: their kinds, their schedule from a seed, and how they are injected and removed.

mod active;
mod admin;
mod drive;
mod inject;
mod nodes;
mod plan;

pub use drive::drive;
pub use plan::{FaultKind, Plan, Step, Target};

use clap::ValueEnum;

/// A set of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Nemesis {
    /// No faults.
    None,
    /// Links between nodes are cut, lossy or narrow.
    Partition,
    /// Processes are killed.
    Kill,
    /// Processes are paused for longer than an election.
    Pause,
    /// Nodes lose power, and with it all data that was not synced.
    Power,
    /// Wall clocks jump and drift.
    Clock,
    /// Disks are full or slow, or fail.
    Disk,
    /// Files of a node are damaged before it starts.
    Corrupt,
    /// Nodes are drained, removed and replaced by new ones.
    Membership,
    /// Leaders transfer their leadership.
    Transfer,
    /// Nodes have too little processor time or memory.
    Starve,
    /// Two faults at a time, one of the network or the leaders and one of the nodes.
    Mix,
}

impl Nemesis {
    /// Whether nodes need disks of their own.
    pub(crate) fn needs_disks(self) -> bool {
        matches!(self, Nemesis::Power | Nemesis::Disk | Nemesis::Mix)
    }

    /// Whether nodes need wall clocks of their own.
    pub(crate) fn needs_clocks(self) -> bool {
        matches!(self, Nemesis::Clock | Nemesis::Mix)
    }

    /// Its name in histories and on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map_or(String::new(), |value| value.get_name().to_owned())
    }
}
