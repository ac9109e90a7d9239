//! The schedule of backups.

use store::command::SystemCommand;
use store::formats::{SCHEDULE_LEVEL, level_of};
use store::rows::{Schedule, ScheduleChange::*, TaskRun};
use types::GroupId;

use crate::support::replica::Replica;

const DAILY: Schedule =
    Schedule { every_s: 86_400, offset_s: 7_200, keep_s: 604_800, drill_every_s: 0 };

/// One command of each kind.
pub(crate) fn commands() -> [SystemCommand; 4] {
    let run = TaskRun { task: "backup".into(), node: "a".into(), error: "no room".into() };
    [Set(DAILY), Request, Report(run), Finish("drill".into())].map(SystemCommand::Schedule)
}

#[test]
fn the_schedule_needs_its_format_level() {
    assert_eq!(commands().each_ref().map(level_of), [SCHEDULE_LEVEL; 4]);
}

#[test]
fn a_request_and_a_failure_stay_until_a_backup_succeeds() {
    let mut group = Replica::fresh(GroupId::SYSTEM);
    for command in commands() {
        group.admin(command);
    }
    let row = group.reader().schedule().unwrap();
    assert!(row.is_requested && row.run.is_some(), "{row:?}");

    group.admin(SystemCommand::Schedule(Finish("backup".into())));

    let row = group.reader().schedule().unwrap();
    assert_eq!((row.schedule, row.is_requested, row.run), (DAILY, false, None));
    group.check();
}
