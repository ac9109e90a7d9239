//! The temporary directory of a drill. One that a killed process has left would take the room of later drills.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::cluster::Scratch;

const PREFIX: &str = "holdfast-drill";
/// A file that is locked while the drill runs. Its name tells the directory from those of other programs.
const LOCK: &str = "removed-by-holdfast-when-unlocked";

/// Dropping it removes the directory.
pub(super) struct DrillDirectory {
    scratch: Scratch,
    _lock: File,
}

impl DrillDirectory {
    /// Also removes the abandoned directories of the same user.
    pub(super) fn create() -> io::Result<Self> {
        let scratch = Scratch::new(PREFIX)?;
        let unlocked = scratch.path().join("unlocked");
        let lock = File::create(&unlocked)?;
        // Without locks, no drill can tell that another one has ended.
        if lock.try_lock().is_ok() {
            fs::rename(unlocked, scratch.path().join(LOCK))?;
            remove_abandoned(lock.metadata()?.uid());
        }
        Ok(Self { scratch, _lock: lock })
    }

    pub(super) fn path(&self) -> &Path {
        self.scratch.path()
    }
}

fn remove_abandoned(user: u32) {
    for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == user)
            && let Ok(lock) = File::options().write(true).open(entry.path().join(LOCK))
            && lock.try_lock().is_ok()
        {
            // The drill reports a lack of room by itself.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

#[test]
fn only_the_directory_of_an_ended_drill_is_removed() {
    let [running, killed] = [(); 2].map(|()| DrillDirectory::create().unwrap());
    let foreign = Scratch::new(PREFIX).unwrap();
    fs::write(foreign.path().join("lock"), []).unwrap();
    killed._lock.unlock().unwrap();

    DrillDirectory::create().unwrap();

    let paths = [running.path(), killed.path(), foreign.path()];
    assert_eq!(paths.map(Path::exists), [true, false, true]);
}
