//! Lock file of a profile, with the process id of its holder. The operating system releases the lock when the process
//! ends for any reason. Older versions leave the file empty.
//!
//! This calls `flock` itself, because the standard library has no file locks on Android.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;
use std::{io, process, thread};

use rustix::fs::{FlockOperation, flock};
use rustix::io::{Errno, retry_on_intr};

use crate::error::lock_holder;

/// How long a process waits for another one to release the lock.
const PATIENCE: Duration = Duration::from_secs(5);

/// The lock file of a profile, opened.
#[derive(Debug)]
pub(super) struct Lock(File);

impl Lock {
    /// Takes the lock without waiting. Returns `None` if another handle holds it.
    pub(super) fn try_take(file: File) -> io::Result<Option<Self>> {
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => return Ok(None),
            locked => locked?,
        }
        // Only for error messages of other processes. On a full disk the id is missing.
        let _ = file.set_len(0);
        let _ = file.write_all_at(process::id().to_string().as_bytes(), 0);
        Ok(Some(Self(file)))
    }

    /// Takes the lock and waits a few seconds if another process holds it. Does not wait if this process already
    /// holds it through another handle, which could be the caller's own.
    pub(super) fn take(file: File, path: &Path) -> io::Result<Option<Self>> {
        let lock = Self::try_take(file.try_clone()?)?;
        if lock.is_some() || lock_holder(path) == Some(process::id()) {
            return Ok(lock);
        }
        let (taken, wait) = mpsc::channel();
        // After a timeout, the lock is released with the last handle of the file.
        thread::spawn(move || {
            let locked = retry_on_intr(|| flock(&file, FlockOperation::LockExclusive));
            drop(taken.send(locked.map(|()| file)));
        });
        wait.recv_timeout(PATIENCE).map_or(Ok(None), |locked| Self::try_take(locked?))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        let _ = self.0.set_len(0);
        // A child process may have a handle of the file for a moment. Unlocking cannot fail for a locked file.
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}
