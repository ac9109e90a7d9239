//! A profile directory with its open local copy. The copy is open only while this process holds the lock.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::{ProfileError, Result};
use crate::local::Local;
use crate::profile::Profile;
use crate::store::{DirectoryStore, Store};

mod lease;

pub(super) use lease::Hold;
use lease::{Lease, LeasedStore};

pub(crate) struct Directory {
    pub(crate) profile: Profile,
    lease: Mutex<Lease>,
    copy: Mutex<Option<Arc<DirectoryStore>>>,
    /// Tells this local copy from one that has replaced it while it was released.
    identity: Mutex<Option<Vec<u8>>>,
    /// Whether a reader leaves the rows in the file.
    reads_in_place: bool,
}

impl Directory {
    /// Takes the lock. Creates a missing directory if the wallet `is_new`.
    pub(crate) fn open(dir: &Path, is_new: bool) -> Result<Arc<Self>> {
        let profile = if is_new { Profile::open(dir)? } else { Profile::existing(dir)? };
        Ok(Arc::new(Self {
            profile,
            lease: Mutex::default(),
            copy: Mutex::default(),
            identity: Mutex::default(),
            reads_in_place: false,
        }))
    }

    /// Takes no lock. With `reads_in_place`, check [`Directory::is_current`] after the last read.
    pub(crate) fn read_only(dir: &Path, reads_in_place: bool) -> Result<Arc<Self>> {
        Ok(Arc::new(Self {
            profile: Profile::read_only(dir)?,
            lease: Mutex::default(),
            copy: Mutex::default(),
            identity: Mutex::default(),
            reads_in_place,
        }))
    }

    pub(super) fn open_copy(self: &Arc<Self>) -> Result<Option<Arc<dyn Store>>> {
        let mut open = self.copy.lock();
        // redb opens a file only once.
        open.take().inspect(|copy| copy.close());
        let copy = if self.profile.is_held() {
            DirectoryStore::open_file(&self.profile.copy()?)?
        } else {
            match self.profile.existing_copy()? {
                None => return Ok(None),
                Some(path) if self.reads_in_place => DirectoryStore::read_in_place(&path)?,
                Some(path) => DirectoryStore::read(&path)?,
            }
        };
        let copy = open.insert(Arc::new(copy)).clone();
        Ok(Some(Arc::new(LeasedStore { directory: Arc::downgrade(self), copy })))
    }

    pub(super) fn remove_copy(&self) -> Result<()> {
        self.copy.lock().take().inspect(|copy| copy.close());
        *self.identity.lock() = None;
        Ok(self.profile.remove_copy()?)
    }

    /// Whether no other process has changed the copy since it was opened.
    pub(crate) fn is_current(&self) -> Result<bool> {
        Ok(self.copy.lock().as_ref().map_or(Ok(true), |copy| copy.is_current())?)
    }

    fn close(&self) {
        if let Some(copy) = &*self.copy.lock() {
            if let Ok(Some(identity)) = Local::identity(&**copy) {
                self.identity.lock().get_or_insert(identity);
            }
            copy.close();
        }
        self.profile.release();
    }

    fn is_released(&self) -> bool {
        self.copy.lock().as_ref().is_some_and(|copy| copy.is_closed())
    }

    fn take_back(&self) -> Result<()> {
        if let Some(copy) = self.copy.lock().as_ref().filter(|copy| copy.is_closed()) {
            self.profile.take_back()?;
            self.reopen(copy).inspect_err(|_| {
                copy.close();
                self.profile.release();
            })?;
        }
        Ok(())
    }

    fn reopen(&self, copy: &DirectoryStore) -> Result<()> {
        let gone = || ProfileError::Empty(self.profile.dir.clone());
        copy.reopen(&self.profile.existing_copy()?.ok_or_else(gone)?)?;
        let found = Local::identity(copy)?;
        let own = self.identity.lock();
        Ok((own.is_none() || *own == found).then_some(()).ok_or_else(gone)?)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        self.close();
    }
}
