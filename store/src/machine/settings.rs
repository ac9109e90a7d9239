//! Settings of the cluster and its groups: policies, key epochs, format level, and backups.

use types::ids::NodeId;
use types::node::NodeState;

use super::error::{Outcome, refuse};
use super::nodes::{self, cluster, in_service};
use super::view::View;
use crate::command::SystemReply;
use crate::formats::{FIRST_LEVEL, RECOVERABLE_LEVEL};
use crate::keys::Key;
use crate::policy::Policy;
use crate::rows::{
    BackupRow, ClusterRow, EpochRow, EpochState, LevelRow, ScheduleChange, ScheduleRow,
};

pub(super) fn set_policy(view: &mut View<'_>, policy: &Policy) -> Outcome {
    check_policy(policy)?;
    view.put(&Key::Policy, policy);
    Ok(SystemReply::Done)
}

pub(super) fn set_retention(view: &mut View<'_>, seconds: u64) -> Outcome {
    view.put(&Key::RetentionTime, &seconds);
    Ok(SystemReply::Done)
}

pub(super) fn use_proposer_time(view: &mut View<'_>) -> Outcome {
    view.put(&Key::UsesProposerTime, &true);
    Ok(SystemReply::Done)
}

/// Refuses limits with which a cluster could not operate.
pub(super) fn check_policy(policy: &Policy) -> Outcome<()> {
    if let Some((name, floor)) = policy.below_floor() {
        refuse!("below_floor", "{name} must be at least {floor}");
    }
    Ok(())
}

/// Allows, or refuses again, voter sets in which one data centre holds a majority.
pub(super) fn allow_single_dc(view: &mut View<'_>, allow: bool) -> Outcome {
    let cluster = cluster(view)?;
    view.put(&Key::Cluster, &ClusterRow { allow_single_dc: allow, ..cluster });
    Ok(SystemReply::Done)
}

/// Adds a key epoch and makes it the current one.
pub(super) fn add_epoch(
    view: &mut View<'_>,
    epoch: u32,
    commitment: [u8; 32],
    since_ms: u64,
) -> Outcome {
    let cluster = cluster(view)?;
    if epoch.checked_sub(1) != Some(cluster.epoch) {
        let next = u64::from(cluster.epoch) + 1;
        refuse!("epoch", "epoch {epoch} is not the next one, which is {next}");
    }
    if cluster.epoch > 0 {
        let last: EpochRow = view.expect(&Key::Epoch(cluster.epoch))?;
        let retired = EpochRow { state: EpochState::Retired, since_ms, ..last };
        view.put(&Key::Epoch(cluster.epoch), &retired);
    }
    view.put(&Key::Epoch(epoch), &EpochRow { commitment, state: EpochState::Current, since_ms });
    view.put(&Key::Cluster, &ClusterRow { epoch, ..cluster });
    Ok(SystemReply::Done)
}

/// Records that the key of an epoch was destroyed.
pub(super) fn destroy_epoch(view: &mut View<'_>, epoch: u32, since_ms: u64) -> Outcome {
    cluster(view)?;
    let key = Key::Epoch(epoch);
    let Some(row) = view.get::<EpochRow>(&key)? else {
        refuse!("epoch", "there is no epoch {epoch}");
    };
    match row.state {
        EpochState::Current => {
            refuse!("epoch", "epoch {epoch} is the current one: add the next one first");
        }
        EpochState::Retired => {
            view.put(&key, &EpochRow { state: EpochState::Destroyed, since_ms, ..row });
        }
        EpochState::Destroyed => {}
    }
    Ok(SystemReply::Done)
}

/// Records the newest format level that a node's program knows.
pub(super) fn announce_level(view: &mut View<'_>, id: NodeId, level: u8) -> Outcome {
    cluster(view)?;
    let node = in_service(view, id)?;
    let present = level_of(view, &Key::Level)?;
    if level < present {
        refuse!(
            "level",
            "node {} runs a program that knows format level {level}, and the cluster is at {present}: start a newer one",
            node.name
        );
    }
    view.put(&Key::NodeLevel(id), &LevelRow { level });
    Ok(SystemReply::Done)
}

/// Begins the next level, if every node knows it. Only this function decides that, from the levels that the
/// nodes announced.
pub(super) fn begin_level(view: &mut View<'_>, level: u8) -> Outcome {
    let cluster = cluster(view)?;
    let present = level_of(view, &Key::Level)?;
    if level <= present {
        return Ok(SystemReply::Done);
    }
    if level - present != 1 {
        refuse!("level", "level {level} does not follow {present}: begin the levels one by one");
    }
    for node in nodes::all(view, &cluster)? {
        let known = level_of(view, &Key::NodeLevel(node.id))?;
        if node.state != NodeState::Removed && known < level {
            refuse!("level", "node {} knows format level {known} only", node.name);
        }
    }
    view.put(&Key::Level, &LevelRow { level });
    Ok(SystemReply::Done)
}

/// A missing row means the first level.
fn level_of(view: &mut View<'_>, key: &Key) -> Outcome<u8> {
    Ok(view.get::<LevelRow>(key)?.map_or(FIRST_LEVEL, |row| row.level))
}

/// Records that a backup was taken, or compared.
pub(super) fn note_backup(
    view: &mut View<'_>,
    backup: [u8; 32],
    verified: bool,
    time_ms: u64,
) -> Outcome {
    cluster(view)?;
    let key = Key::Backup(verified.into());
    if view.get::<BackupRow>(&key)?.is_none_or(|earlier| earlier.time_ms < time_ms) {
        view.put(&key, &BackupRow { backup, time_ms });
    }
    Ok(SystemReply::Done)
}

pub(super) fn change_schedule(
    view: &mut View<'_>,
    change: &ScheduleChange,
    [group_ms, proposed_ms]: [u64; 2],
) -> Outcome {
    cluster(view)?;
    // The group's clock may be stuck in the future. Programs below this level store it all the same.
    let time_ms =
        if level_of(view, &Key::Level)? < RECOVERABLE_LEVEL { group_ms } else { proposed_ms };
    let mut row: ScheduleRow = view.get(&Key::Schedule)?.unwrap_or_default();
    row.change(change, time_ms);
    view.put(&Key::Schedule, &row);
    Ok(SystemReply::Done)
}
