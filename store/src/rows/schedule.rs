//! The schedule of backups: a row of group 0, and its changes.

use serde::{Deserialize, Serialize};

/// When the leader of group 0 takes, verifies and deletes backups. 0 means never.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// Backups are due at the multiples of this in Unix time, plus `offset_s`.
    pub every_s: u64,
    pub offset_s: u64,
    /// How far back a restore can go.
    pub keep_s: u64,
    pub drill_every_s: u64,
}

/// A task of the schedule that runs, or has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskRun {
    /// `backup`, `cleanup`, `drill` or `journal`.
    pub task: String,
    /// Name of the node that runs it.
    pub node: String,
    /// Empty while it runs.
    pub error: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRow {
    pub schedule: Schedule,
    /// Whether an operator waits for a backup outside the schedule.
    pub is_requested: bool,
    /// The last report, with its time in Unix milliseconds.
    pub run: Option<(TaskRun, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScheduleChange {
    Set(Schedule),
    Request,
    Report(TaskRun),
    /// The task of this name has succeeded.
    Finish(String),
}

impl ScheduleRow {
    pub(crate) fn change(&mut self, change: &ScheduleChange, time_ms: u64) {
        match change {
            ScheduleChange::Set(schedule) => (self.schedule, self.run) = (*schedule, None),
            ScheduleChange::Request => self.is_requested = true,
            ScheduleChange::Report(run) => self.run = Some((run.clone(), time_ms)),
            ScheduleChange::Finish(task) => {
                self.run.take_if(|(run, _)| run.task == *task);
                self.is_requested &= task != "backup";
            }
        }
    }
}
