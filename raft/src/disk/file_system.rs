//! Finds out whether a file system has all that a node needs. Some network and FUSE file systems do not.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;

/// A repair shares the intact files of a database through these. Without them, it copies the database twice.
pub(crate) const HARD_LINKS: &str = "hard links";

/// The first feature that the file system of a directory lacks. Other failures, such as a full disk, show later.
pub(crate) fn missing_feature(directory: &Path) -> Option<&'static str> {
    let original = directory.join("features");
    let link = original.with_extension("link");
    let file = File::create(&original).ok()?;

    let locked = fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive);
    let outcomes = [
        ("file locks", locked.map_err(io::Error::from)),
        ("syncs of directories", File::open(directory).and_then(|opened| opened.sync_all())),
        (HARD_LINKS, fs::hard_link(&original, &link)),
    ];
    for path in [link, original] {
        // The next start removes a file that stays.
        let _ = fs::remove_file(path);
    }

    let missing = outcomes.iter().find(|(_, outcome)| outcome.as_ref().is_err_and(is_unsupported));
    missing.map(|(feature, _)| *feature)
}

fn is_unsupported(error: &io::Error) -> bool {
    let unsupported = [Errno::OPNOTSUPP, Errno::NOSYS, Errno::PERM, Errno::INVAL, Errno::NOLCK];
    Errno::from_io_error(error).is_some_and(|errno| unsupported.contains(&errno))
}
