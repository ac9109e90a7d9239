//! The frozen formats of a push that adds a reader, and of the members after it.

use store::formats::{Levels, READER_LEVEL, level_of};
use store::keys::Key;
use test_wallet::{Edit, device};
use types::Member;

use super::{apply, check, rows};
use crate::restore::{rows_of, send};
use crate::summaries::summarized;
use crate::support::custody::{described, group_with_wallet};

#[test]
fn a_reader_and_its_push_are_written_as_ever() {
    let ((mut group, draft), mut today) = (group_with_wallet(), Vec::new());
    let keys = device("reader");
    let reader = Member::reader(*keys.sign(), *keys.encryption_key().unwrap()).unwrap();
    let with_device = summarized(&described(&draft, &[Edit::Add(keys)], 1).0);
    let command = summarized(&described(&draft, &[Edit::Add(reader)], 1).0);

    apply(&mut today, &mut group, &command);

    assert!((Levels::OF_THIS_RELEASE.since)(&with_device) < READER_LEVEL);
    assert_eq!((Levels::OF_THIS_RELEASE.since)(&command), READER_LEVEL);
    assert_eq!(level_of(&send(&rows_of(&group), 0)), READER_LEVEL);
    today.extend(rows(&group, |key| matches!(key, Key::Membership(_))));
    check("v014_readers.hex", &today);
}
