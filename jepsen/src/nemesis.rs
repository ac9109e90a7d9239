//! Faults: their kinds, their schedule from a seed, and how they are injected and removed.

mod active;
mod admin;
mod damage;
mod drive;
mod fill;
mod firewall;
mod hang;
mod inject;
mod nodes;
mod plan;
mod reads;

pub use drive::drive;
pub use plan::{Calls, FaultKind, Filter, Plan, Reads, Rot, Step, Target};

use crate::setup::{Equipment, settings};
use clap::ValueEnum;
use ops::cluster::plan::Overrides;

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
    /// Files of a node are damaged before it starts, or their reads fail.
    Corrupt,
    /// Nodes are drained, removed and replaced by new ones.
    Membership,
    /// Leaders transfer their leadership.
    Transfer,
    /// Nodes have too little processor time or memory.
    Starve,
    /// Two faults at a time, one of the network or the leaders and one of the nodes.
    Mix,
    /// A disk hangs in write, read or fsync, or all disks are slow.
    Hang,
    /// Files of several nodes are damaged at once.
    Rot,
    /// A node starts from an old image of its disk.
    Image,
    /// Clients use a balancer that follows /readyz, while nodes are cut off, hang or die.
    Balancer,
    /// Logs are so short that nodes need a snapshot after each fault.
    Snapshot,
    /// Pushes fill disks of unequal size, and the operator enlarges one after the other.
    Fill,
    /// Packets are dropped by port, direction or size, or between two of the data centres.
    Firewall,
}

impl Nemesis {
    pub(crate) fn equipment(self) -> Equipment {
        Equipment {
            disks: matches!(
                self,
                Nemesis::Power | Nemesis::Disk | Nemesis::Mix | Nemesis::Snapshot
            ),
            small_disks: self == Nemesis::Fill,
            clocks: matches!(self, Nemesis::Clock | Nemesis::Mix),
            stalls: matches!(
                self,
                Nemesis::Hang | Nemesis::Balancer | Nemesis::Snapshot | Nemesis::Corrupt
            ),
        }
    }

    /// The settings without which its faults would take days to have an effect.
    pub(crate) fn settings(self) -> Overrides {
        const SCRUBS: (&str, i64) = ("repair.scrub_s", 3);
        const SHORT_LOGS: (&str, i64) = ("raft.snapshot_entries", 100);
        settings(match self {
            Nemesis::Corrupt | Nemesis::Hang => &[SCRUBS],
            Nemesis::Rot => &[SCRUBS, SHORT_LOGS],
            Nemesis::Snapshot => &[SHORT_LOGS],
            Nemesis::Fill => &fill::SETTINGS,
            _ => &[],
        })
    }

    /// Its name in histories and on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map_or(String::new(), |value| value.get_name().to_owned())
    }
}
