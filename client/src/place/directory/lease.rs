//! Takes the directory of a shared wallet when its local copy is used, and releases it soon after. So other processes
//! can use it while a call waits for the network. iOS also ends a suspended app that holds a file lock.
//!
//! Opening the local copy verifies the whole file, so the directory stays open for a moment after a use. A thread
//! releases it, because the caller's runtime may not run while the app is idle.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{mem, thread};

use super::Directory;
use crate::error::Result;
use crate::place::waiting::when_free_blocking;
use crate::store::{DirectoryStore, LocalError, RowChange, Store, StoreError};

/// The directory is released between one and two such periods after the last use.
const LINGER: Duration = Duration::from_millis(100);
/// A wallet that never rests lets other processes in after this time.
const TENURE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Lease {
    is_on_demand: bool,
    holds: usize,
    /// Whether the local copy was used since the thread last looked.
    was_used: bool,
    /// When the thread began, if there is one.
    since: Option<Instant>,
    takes: u64,
}

/// Keeps the directory open once it is taken.
pub(crate) struct Hold(Arc<Directory>);

impl Directory {
    pub(crate) fn hold(self: &Arc<Self>) -> Hold {
        self.lease.lock().holds += 1;
        Hold(self.clone())
    }

    /// Returns the former setting.
    pub(crate) fn set_on_demand(&self, is_on_demand: bool) -> bool {
        mem::replace(&mut self.lease.lock().is_on_demand, is_on_demand)
    }

    pub(crate) fn takes(&self) -> u64 {
        self.lease.lock().takes
    }

    /// Releases the directory now, unless it has a [`Hold`].
    pub(crate) fn release(&self) {
        let lease = self.lease.lock();
        if lease.holds == 0 {
            self.close();
        }
    }

    /// Fails at once if another process holds the directory.
    pub(crate) fn take(self: &Arc<Self>) -> Result<()> {
        let _hold = self.hold();
        let mut lease = self.lease.lock();
        if self.is_released() {
            self.take_back()?;
            lease.takes += 1;
            lease.since = lease.since.map(|_| Instant::now());
        }
        lease.was_used = true;
        Ok(())
    }

    /// Takes a directory that is on demand. Blocks for a few seconds if another process holds it.
    pub(crate) fn enter(self: &Arc<Self>) -> Result<Hold> {
        let hold = self.hold();
        if self.lease.lock().is_on_demand {
            when_free_blocking(|| self.take())?;
        }
        Ok(hold)
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut lease = self.0.lease.lock();
        lease.holds -= 1;
        if lease.holds > 0 || !lease.is_on_demand || self.0.is_released() {
            return;
        }
        match lease.since {
            Some(since) if since.elapsed() > TENURE => self.0.close(),
            Some(_) => {}
            None => {
                let directory = Arc::downgrade(&self.0);
                match thread::Builder::new().spawn(move || release_when_idle(&directory)) {
                    Ok(_) => lease.since = Some(Instant::now()),
                    Err(_) => self.0.close(),
                }
            }
        }
    }
}

fn release_when_idle(directory: &Weak<Directory>) {
    loop {
        thread::sleep(LINGER);
        let Some(directory) = directory.upgrade() else { return };
        let mut lease = directory.lease.lock();
        if !lease.is_on_demand {
            lease.since = None;
            return;
        }
        if !mem::take(&mut lease.was_used) && lease.holds == 0 {
            directory.close();
            lease.since = None;
            return;
        }
    }
}

/// The local copy of a directory. It does not keep the directory alive.
pub(super) struct LeasedStore {
    pub(super) directory: Weak<Directory>,
    pub(super) copy: Arc<DirectoryStore>,
}

impl LeasedStore {
    fn enter(&self) -> Result<Hold, StoreError> {
        match self.directory.upgrade().ok_or(LocalError::Busy)?.enter() {
            Err(error) if error.is_busy() => Err(LocalError::Busy.into()),
            Err(crate::error::ClientError::Local(error)) => Err(error.into()),
            entered => Ok(entered?),
        }
    }
}

impl Store for LeasedStore {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.enter().and_then(|_hold| self.copy.get(table, key))
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        self.enter().and_then(|_hold| self.copy.scan(table, prefix, visit))
    }

    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError> {
        self.enter().and_then(|_hold| self.copy.write(changes, is_durable))
    }

    fn count(&self, table: &str) -> Result<u64, StoreError> {
        self.enter().and_then(|_hold| self.copy.count(table))
    }
}
