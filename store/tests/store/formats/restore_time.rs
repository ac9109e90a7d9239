//! The frozen formats of the time of a restore.

use store::command::SystemCommand::NoteArchive;
use store::formats::{VOLUME_LEVEL, level_of};
use store::keys::Key;
use store::rows::ArchiveNote;
use types::GroupId;

use super::{apply, check, rows};
use crate::support::{admin, replica::Replica};

#[test]
fn the_time_of_a_restore_keeps_its_bytes_and_needs_its_level() {
    let (mut system, mut today) = (Replica::fresh(GroupId::SYSTEM), Vec::new());
    for (bytes, restore_ms) in [(100, Some(3_000)), (200, None)] {
        let command =
            NoteArchive { is_scheduled: true, note: ArchiveNote::Size { bytes, restore_ms } };
        assert_eq!(level_of(&command), VOLUME_LEVEL);
        apply(&mut today, &mut system, &admin::request(1, 0, command));
    }

    assert_eq!(system.reader().restore_time().unwrap().estimate().unwrap().as_secs(), 6);
    today.extend(rows(&system, |key| matches!(key, Key::RestoreTime)));
    check("v010_restore_time.hex", &today);
}
