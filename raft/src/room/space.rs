//! The space on a disk, and the last measurements of all nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use types::{GroupId, NodeId};

/// A disk with this much free space is never full, however large its reserve.
const FULL_BYTES_MAX: u64 = 512 << 20;

/// One node's disk, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Space {
    pub(crate) free: u64,
    pub(crate) reserve: u64,
    /// The estimated sizes of the node's wallet groups.
    pub(crate) groups: BTreeMap<GroupId, u64>,
}

impl Space {
    /// An older program reports at most its room. Its disk never counts as full.
    pub(crate) fn of_older_program(is_low: bool, room: Option<u64>) -> Space {
        let reserve = 2 * FULL_BYTES_MAX;
        let free =
            if is_low { reserve - 1 } else { reserve.saturating_add(room.unwrap_or(u64::MAX)) };
        Space { free, reserve, groups: BTreeMap::new() }
    }

    /// The free bytes above the reserve.
    pub(crate) fn room(&self) -> u64 {
        self.free.saturating_sub(self.reserve)
    }

    /// As [`Space::room`], and negative below the reserve.
    pub(crate) fn signed_room(&self) -> i64 {
        0_i64.saturating_add_unsigned(self.room()).saturating_sub_unsigned(self.missing(0))
    }

    /// The bytes that are missing to store so many more above the reserve.
    pub(crate) fn missing(&self, bytes: u64) -> u64 {
        self.reserve.saturating_add(bytes).saturating_sub(self.free)
    }

    pub(crate) fn is_low(&self) -> bool {
        self.free < self.reserve
    }

    /// Whether half of the reserve is used too.
    pub(crate) fn is_full(&self) -> bool {
        self.free < FULL_BYTES_MAX.min(self.reserve / 2)
    }

    /// Says what a node with this disk lacks for so many more bytes, in the same words for all kinds of work.
    pub(crate) fn shortage(&self, name: &str, bytes: u64) -> Option<String> {
        let mib = self.missing(bytes).div_ceil(1 << 20);
        (mib > 0).then(|| format!("node {name} lacks {mib} MiB of room above its disk reserve"))
    }
}

/// This node's disk, and the last reports of its peers.
#[derive(Default)]
pub(crate) struct Disks {
    own: ArcSwap<Space>,
    peers: Mutex<BTreeMap<NodeId, Arc<Space>>>,
}

impl Disks {
    pub(crate) fn own(&self) -> Arc<Space> {
        self.own.load_full()
    }

    /// Returns the earlier value.
    pub(crate) fn update_own(&self, update: impl Fn(Space) -> Space) -> Arc<Space> {
        self.own.rcu(|own| update(Space::clone(own)))
    }

    pub(crate) fn peer(&self, id: NodeId) -> Option<Arc<Space>> {
        self.peers.lock().get(&id).cloned()
    }

    pub(crate) fn note_peer(&self, id: NodeId, space: Arc<Space>) {
        self.peers.lock().insert(id, space);
    }
}
