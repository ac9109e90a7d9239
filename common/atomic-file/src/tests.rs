//! Replacements that succeed, fail and overlap.

use std::os::unix::fs::{PermissionsExt, symlink};

use tempfile::TempDir;

use super::*;

/// A directory with the file `key`, which all users can read.
fn old_file() -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let target = directory.path().join("key");
    fs::write(&target, "old").unwrap();
    fs::set_permissions(&target, fs::Permissions::from_mode(0o644)).unwrap();
    (directory, target)
}

fn count_files(directory: &TempDir) -> usize {
    fs::read_dir(directory).unwrap().count()
}

fn mode(file: &Path) -> u32 {
    fs::metadata(file).unwrap().permissions().mode() & 0o777
}

#[test]
fn a_secret_is_private_from_the_start_and_appears_with_the_commit() {
    let (directory, target) = old_file();

    let draft = Draft::new(&target, Access::Private).unwrap();
    assert_eq!(mode(&directory.path().join("key.new")), 0o600);
    let draft = draft.write(b"new").unwrap();
    assert_eq!(fs::read(&target).unwrap(), b"old");
    draft.commit().unwrap();

    assert_eq!(fs::read(&target).unwrap(), b"new");
    assert_eq!(mode(&target), 0o600);
    assert_eq!(count_files(&directory), 1);
}

#[test]
fn a_leftover_draft_is_removed_and_not_written_to() {
    let (directory, other) = old_file();
    let target = directory.path().join("codes");
    symlink(&other, directory.path().join("codes.new")).unwrap();

    replace(&target, b"new", Access::Private).unwrap();

    assert_eq!(fs::read(&other).unwrap(), b"old");
    assert_eq!(mode(&target), 0o600);
    assert_eq!(count_files(&directory), 2);
}

#[test]
fn a_draft_that_fails_or_is_dropped_leaves_nothing() {
    let (directory, target) = old_file();
    let folder = directory.path().join("folder");
    fs::create_dir(&folder).unwrap();
    let draft =
        || Draft::with_random_name(&target, Access::Private).unwrap().write(b"new").unwrap();

    drop(draft());
    assert_eq!(draft().commit_new().unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert!(replace(&folder, b"new", Access::Public).is_err());

    assert_eq!(fs::read(&target).unwrap(), b"old");
    assert_eq!(count_files(&directory), 2);
}

#[test]
fn drafts_with_random_names_disturb_neither_each_other_nor_other_files() {
    let (directory, target) = old_file();
    let neighbour = directory.path().join("key.new");
    fs::write(&neighbour, "mine").unwrap();
    let draft = || Draft::with_random_name(&target, Access::Private).unwrap();

    for (draft, content) in [(draft(), b"one"), (draft(), b"two")] {
        draft.write(content).unwrap().commit().unwrap();
        assert_eq!(fs::read(&target).unwrap(), content);
    }

    assert_eq!(fs::read(&neighbour).unwrap(), b"mine");
}
