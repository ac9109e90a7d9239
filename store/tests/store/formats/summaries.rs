//! The frozen formats of summarized pushes, and of the rows that they write.

use store::formats::{Levels, SUMMARY_LEVEL, level_of};
use store::keys::Key;
use test_wallet::{Edit, record};

use super::{apply, check, rows};
use crate::restore::{rows_of, send};
use crate::summaries::summarized;
use crate::support::custody::{described, group_with_wallet};

#[test]
fn a_summarized_push_and_its_row_are_written_as_ever() {
    let ((mut group, draft), mut today) = (group_with_wallet(), Vec::new());
    assert!(level_of(&send(&rows_of(&group), 0)) < SUMMARY_LEVEL);
    let edits = [Edit::Write(record("c"), vec![2]), Edit::Remove(record("a"))];
    let command = summarized(&described(&draft, &edits, 1).0);

    apply(&mut today, &mut group, &command);

    assert_eq!((Levels::OF_THIS_RELEASE.since)(&command), SUMMARY_LEVEL);
    assert_eq!(level_of(&send(&rows_of(&group), 0)), SUMMARY_LEVEL);
    today.extend(rows(&group, |key| matches!(key, Key::Wallet(_))));
    check("v013_summaries.hex", &today);
}
