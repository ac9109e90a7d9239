//! `holdfast admin backup schedule` and `now`: backups that the cluster takes itself.

use crate::{failure::Failure, output::Output};
use ops::{
    backup::schedule,
    cluster::nodes::Nodes,
    words::{DAY_S, duration_text},
};
use proto::admin::{BackupSchedule, schedule_backups_request::Change};
use serde_json::{Value, json};

/// The values of options that were never given.
const FIRST: BackupSchedule =
    BackupSchedule { every_s: DAY_S, offset_s: 0, keep_s: 30 * DAY_S, drill_every_s: 7 * DAY_S };

/// Arguments of `holdfast admin backup schedule`.
#[derive(Debug, clap::Args)]
pub(super) struct ScheduleArgs {
    /// Time between two backups, such as 6h or 1d. A new schedule has 1d.
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    every: Option<u64>,
    /// When the first backup of a day begins, as the time after midnight UTC. A new schedule has 0.
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    at: Option<u64>,
    /// How far back a restore can go; older scheduled backups are deleted. 0 keeps all. A shorter time needs two
    /// people. The first schedule has 30d.
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    keep: Option<u64>,
    /// Time between two restore drills; 0 for none. A new schedule has 7d.
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    drill_every: Option<u64>,
    /// Remove the schedule and any request. The backups stay.
    #[arg(long, conflicts_with_all = ["every", "at", "keep", "drill_every"])]
    off: bool,
}

pub(super) fn seconds(text: &str) -> Result<u64, String> {
    match humantime::parse_duration(text) {
        Ok(time) if time.subsec_nanos() == 0 => Ok(time.as_secs()),
        _ => Err("write whole seconds or more with their unit, as in 90s, 2h30m or 7d".into()),
    }
}

/// `3m` looks like three months. Both operators read this warning before the cluster deletes anything.
pub(super) fn warn_of_short_time(option: &str, seconds: Option<u64>, output: &Output) {
    if let Some(seconds @ 1..DAY_S) = seconds {
        let time = duration_text(seconds);
        output.warning(&format!("{option} is only {time}; for months, write days, such as 90d"));
    }
}

pub(super) async fn set(args: ScheduleArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let ScheduleArgs { every, at, keep, drill_every, off } = args;
    if every == Some(0) {
        return Err(Failure::usage("--every is 0; --off removes the schedule"));
    }
    warn_of_short_time("--keep", keep, output);
    let stored = nodes.status().await?.backup_schedule.unwrap_or_default();
    let old = match stored {
        BackupSchedule { every_s: 1.., .. } => stored,
        BackupSchedule { keep_s: 0, .. } => FIRST,
        BackupSchedule { keep_s, .. } => BackupSchedule { keep_s, ..FIRST },
    };
    let every_s = every.unwrap_or(old.every_s);
    let new = if off {
        BackupSchedule { keep_s: stored.keep_s, ..BackupSchedule::default() }
    } else {
        BackupSchedule {
            every_s,
            offset_s: at.unwrap_or(old.offset_s) % every_s,
            keep_s: keep.unwrap_or(old.keep_s),
            drill_every_s: drill_every.unwrap_or(old.drill_every_s),
        }
    };
    schedule::change(nodes, Change::Set(new)).await?;
    if off {
        // Withdraws a request of `backup now`.
        schedule::change(nodes, Change::Finish("backup".into())).await?;
    }
    output.result(format!("schedule: {}", schedule::describe(&new)), &to_json(&new));
    Ok(())
}

pub(super) async fn request(nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    schedule::change(nodes, Change::Now(true)).await?;
    output.result(
        "a backup is requested; `admin status` shows its progress",
        &json!({ "requested": true }),
    );
    Ok(())
}

pub(super) fn to_json(
    BackupSchedule { every_s, offset_s, keep_s, drill_every_s }: &BackupSchedule,
) -> Value {
    json!({ "every_s": every_s, "offset_s": offset_s, "keep_s": keep_s, "drill_every_s": drill_every_s })
}
