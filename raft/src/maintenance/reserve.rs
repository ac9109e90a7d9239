//! Measures the free space on this node's disk, and the sizes of its groups. [`crate::room`] acts on them.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use store::Reader;
use tokio::time::sleep;

use crate::disk::run_blocking;
use crate::node::Inner;
use crate::node::env::Env;
use crate::room::space::Space;

/// Limits of the interval between checks of the free space.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
const INTERVAL_MAX: Duration = Duration::from_millis(500);
/// Interval between estimates of the groups.
const SIZES: Duration = Duration::from_secs(5);
/// The highest rate at which a node is taken to fill its disk.
const BYTES_PER_MS: u64 = 1 << 20;

/// Call it before the node answers peers. They would take a disk that is not measured yet for a full one.
pub(crate) async fn start(node: &Arc<Inner>) {
    let mut pause = check(node).await;
    let own = node.clone();
    node.env.tasks.spawn(async move {
        loop {
            sleep(pause).await;
            pause = check(&own).await;
        }
    });
    node.env.tasks.repeat(SIZES, node.clone(), |node| async move {
        // Fails only if the runtime ends.
        let _ = run_blocking(node.env.engine.blocks(), move || estimate_groups(&node)).await;
    });
}

/// A group that cannot be read has no size until its repair.
fn estimate_groups(node: &Inner) {
    let (env, held) = (&node.env, node.groups.all());
    let size = |id| Some((id, Reader::open(&*env.engine, id).ok()?.size().ok()?));
    let sizes =
        BTreeMap::from_iter(held.keys().copied().filter(|id| id.holds_wallets()).filter_map(size));
    env.disks.update_own(|own| Space { groups: sizes.clone(), ..own });
    env.metrics.largest_group.set(i64::try_from(node.largest_group()).unwrap_or(i64::MAX));
}

/// The time in which pushes could use the `room` above the reserve.
fn interval(room: u64) -> Duration {
    match room {
        // Peers ask no more often.
        0 => INTERVAL_MAX / 2,
        _ => Duration::from_millis(room / BYTES_PER_MS).clamp(INTERVAL_MIN, INTERVAL_MAX),
    }
}

/// Returns the time until the next check.
async fn check(node: &Inner) -> Duration {
    let env = &node.env;
    env.disks.age_arrivals();
    let (directory, engine) = (env.config.directory.clone(), env.engine.clone());
    let disk_free = env.metrics.disk_free.clone();
    let maintenance = env.config.maintenance;
    let look = move || -> io::Result<_> {
        let buffered = engine.buffered_bytes();
        let Space { free, reserve, .. } = maintenance.measure(&directory)?;
        disk_free.set(i64::try_from(free).unwrap_or(i64::MAX));
        Ok((free.saturating_sub(buffered), reserve))
    };
    let Some((free, reserve)) = measure(env.engine.blocks(), look).await else {
        return INTERVAL_MAX;
    };
    note(env, free, reserve);
    interval(free.saturating_sub(reserve))
}

/// Returns the free bytes and the reserve, or `None` and a log line if that fails. The caller tries again: without further
/// checks the node would take pushes until the disk is full, or refuse them forever.
async fn measure(
    blocks: bool,
    look: impl FnOnce() -> io::Result<(u64, u64)> + Send + 'static,
) -> Option<(u64, u64)> {
    match run_blocking(blocks, look).await.flatten() {
        Ok(found) => Some(found),
        Err(error) => {
            tracing::warn!(%error, "the free space of the disk cannot be read");
            None
        }
    }
}

fn note(env: &Env, free: u64, reserve: u64) {
    let before = env.disks.update_own(|own| Space { free, reserve, ..own });
    let now = env.disks.own();
    let low = now.is_low();
    env.metrics.disk_room.set(now.signed_room());
    env.metrics.disk_low.set(i64::from(low));
    if before.is_low() == low {
        return;
    }
    let (free_mib, reserve_mib) = (free >> 20, reserve >> 20);
    if low {
        tracing::error!(
            free_mib,
            reserve_mib,
            "the disk is below its reserve: this node does not count for pushes until there is room"
        );
    } else {
        tracing::info!(free_mib, "the disk is above its reserve again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_become_frequent_near_the_reserve() {
        let rooms = [u64::MAX, 100 << 20, 1, 0];
        assert_eq!(rooms.map(|room| interval(room).as_millis()), [500, 100, 20, 250]);
    }

    /// A failed check must not end the task.
    #[tokio::test]
    async fn errors_and_panics_of_a_check_are_skipped() {
        assert_eq!(measure(true, || panic!("as a check may")).await, None);
        let refused = || Err(io::ErrorKind::PermissionDenied.into());
        assert_eq!(measure(true, refused).await, None);
        assert_eq!(measure(true, || Ok((7, 9))).await, Some((7, 9)));
    }
}
