//! The space on a disk, and the last measurements of all nodes.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustix::fs::{StatVfs, statvfs};
use tokio::time::{sleep, timeout};
use types::{GroupId, NodeId};

use crate::config::MaintenanceConfig;

/// A disk with this much free space is never full, however large its reserve.
const FULL_BYTES_MAX: u64 = 512 << 20;
/// The part of its free space that a node accepts between two measurements. It stores entries twice, and a flush of
/// the log has them a third time.
const ARRIVING_PART: u64 = 8;
/// Pause before a frame of a copy is offered again.
const RETRY: Duration = Duration::from_millis(20);
/// Time limit for the room of one frame.
const FRAME_WAIT: Duration = Duration::from_secs(5);

/// One node's disk, in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// Without the bytes that the next flush of the state needs.
    pub(crate) free: u64,
    pub(crate) reserve: u64,
    /// The estimated sizes of the node's wallet groups.
    pub(crate) groups: BTreeMap<GroupId, u64>,
}

impl MaintenanceConfig {
    /// The number of `total` bytes that must stay free.
    pub fn reserve(&self, total: u64) -> u64 {
        self.reserve_bytes.min((total / 100).saturating_mul(self.reserve_percent))
    }

    /// Measures the disk of a directory.
    pub fn measure(&self, directory: &Path) -> io::Result<Space> {
        Ok(self.space_of(&statvfs(directory)?))
    }

    /// Some virtual file systems report more than a `u64` can hold.
    fn space_of(&self, disk: &StatVfs) -> Space {
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        let reserve = self.reserve(disk.f_blocks.saturating_mul(disk.f_frsize));
        Space { free, reserve, groups: BTreeMap::new() }
    }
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
        self.free < self.full_bytes()
    }

    fn full_bytes(&self) -> u64 {
        FULL_BYTES_MAX.min(self.reserve / 2)
    }

    /// The free bytes that a repair of this size needs. It may use the reserve until the disk is full.
    pub(crate) fn needed_for_repair(&self, bytes: u64) -> u64 {
        bytes.saturating_add(self.full_bytes())
    }

    pub(crate) fn fits_repair(&self, bytes: u64) -> bool {
        self.free >= self.needed_for_repair(bytes)
    }

    /// The bytes that backups and drills may write to this disk. They leave some room, so that pushes go on.
    pub fn room_for_backups(&self) -> u64 {
        self.room().saturating_sub(self.reserve / 4)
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
    /// The bytes from peers that the last measurement may lack.
    arrived: Mutex<u64>,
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

    /// Whether this node takes so many bytes from a peer now. Senders know only an old measurement, and nothing of
    /// each other. So the node slows them down as its disk fills.
    pub(crate) fn admit(&self, bytes: usize) -> bool {
        let (own, mut arrived, bytes) = (self.own.load(), self.arrived.lock(), bytes as u64);
        let after = arrived.saturating_add(bytes);
        // Revocations may wait behind a large entry, so it must pass in the end.
        let fits_alone = *arrived <= bytes / ARRIVING_PART && bytes < own.free / 2;
        let fits = own.reserve == 0 || after <= own.free / ARRIVING_PART || fits_alone;
        if fits {
            *arrived = after;
        }
        fits
    }

    /// Waits until [`Disks::admit`] takes a frame of a copy.
    pub(crate) async fn admit_frame(&self, bytes: usize) -> Result<(), String> {
        let admitted = async {
            while !self.admit(bytes) {
                sleep(RETRY).await;
            }
        };
        timeout(FRAME_WAIT, admitted)
            .await
            .map_err(|_| "the receiving disk is nearly full".to_owned())
    }

    /// Call it before each measurement. Some of the bytes that have arrived are not written yet.
    pub(crate) fn age_arrivals(&self) {
        *self.arrived.lock() /= 2;
    }

    pub(crate) fn peer(&self, id: NodeId) -> Option<Arc<Space>> {
        self.peers.lock().get(&id).cloned()
    }

    pub(crate) fn note_peer(&self, id: NodeId, space: Arc<Space>) {
        self.peers.lock().insert(id, space);
    }
}

#[test]
fn the_reserve_is_the_lesser_of_both() {
    let maintenance = MaintenanceConfig::default();
    assert_eq!(maintenance.reserve(1 << 40), 1 << 30);
    assert_eq!(maintenance.reserve(100 << 20), 5 << 20);
    assert_eq!(MaintenanceConfig { reserve_bytes: 0, ..maintenance }.reserve(1 << 40), 0);
}

#[test]
fn a_file_system_without_end_has_room() {
    let mut disk = statvfs("/").unwrap();
    (disk.f_bavail, disk.f_blocks, disk.f_frsize) = (u64::MAX, u64::MAX, 4096);
    let maintenance = MaintenanceConfig::default();

    let space = maintenance.space_of(&disk);

    assert_eq!((space.free, space.reserve), (u64::MAX, maintenance.reserve_bytes));
}

#[test]
fn a_repair_may_use_half_of_the_reserve_and_a_backup_none() {
    let space = Space { free: 300, reserve: 100, ..Space::default() };

    assert_eq!([250, 251].map(|bytes| space.fits_repair(bytes)), [true, false]);
    assert_eq!(space.room_for_backups(), 175);
}

#[test]
fn a_flood_takes_over_a_second_for_half_of_the_reserve_and_never_fills_the_disk() {
    const ENTRY: usize = 750_000;
    let (disks, mut free) = (Disks::default(), 12_u64 << 20);
    let mut flood = |measurements| {
        for _ in 0..measurements {
            disks.age_arrivals();
            disks.update_own(|own| Space { free, reserve: 24 << 20, ..own });
            free -= (2 * ENTRY * (0..100).filter(|_| disks.admit(ENTRY)).count()) as u64;
        }
        free
    };

    assert!(flood(4) > 6 << 20);
    assert!(flood(100) < 2 * ENTRY as u64, "an entry that fits is refused");
    assert!(disks.admit(10_000));
}
