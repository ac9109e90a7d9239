//! `holdfast admin backup schedule` and `now`: backups that the cluster takes itself.

use crate::{failure::Failure, output::Output};
use anyhow::anyhow;
use ops::{backup::schedule, cluster::nodes::Nodes};
use proto::admin::{BackupSchedule, schedule_backups_request::Change};
use serde_json::{Value, json};

/// Arguments of `holdfast admin backup schedule`.
#[derive(Debug, clap::Args)]
pub(super) struct ScheduleArgs {
    /// Time between two backups, such as 6h or 1d.
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = seconds)]
    every: u64,
    /// When the first backup of a day begins, as the time after midnight UTC.
    #[arg(long, value_name = "TIME", default_value = "0", value_parser = seconds)]
    at: u64,
    /// How far back a restore can go; older scheduled backups are deleted. 0 keeps all.
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = seconds)]
    keep: u64,
    /// Time between two restore drills; 0 for none.
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = seconds)]
    drill_every: u64,
    /// Remove the schedule and any request. The backups stay.
    #[arg(long, conflicts_with_all = ["every", "at", "keep", "drill_every"])]
    off: bool,
}

fn seconds(text: &str) -> Result<u64, String> {
    match humantime::parse_duration(text) {
        Ok(time) if time.subsec_nanos() == 0 => Ok(time.as_secs()),
        _ => Err("write whole seconds or more with their unit, as in 90s, 2h30m or 7d".into()),
    }
}

pub(super) async fn set(args: ScheduleArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let ScheduleArgs { every: every_s, at, keep: keep_s, drill_every: drill_every_s, off } = args;
    let offset_s = at
        .checked_rem(every_s)
        .ok_or_else(|| Failure::usage(anyhow!("--every is 0; --off removes the schedule")))?;
    let new = if off {
        BackupSchedule::default()
    } else {
        BackupSchedule { every_s, offset_s, keep_s, drill_every_s }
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
