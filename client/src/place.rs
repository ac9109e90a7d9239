//! The place of a wallet on this device: its key file, its codes during the creation, and its local copy.

use std::path::PathBuf;
use std::sync::Arc;

use types::Secret;

use crate::error::Result;
use crate::local::{Local, LocalError};
use crate::settings::Settings;
use crate::store::{RowChange, Store};

#[cfg(feature = "directory")]
mod directory;
pub(crate) mod waiting;

#[cfg(feature = "directory")]
pub(crate) use directory::Directory;

/// Names of files in a directory, and of rows in the table [`FILES`] of a store.
pub(crate) const KEYS: &str = "device.keys";
pub(crate) const CODES: &str = "codes";
const FILES: &str = "profile";

/// Storage location of a wallet on this device.
#[derive(Clone, Debug)]
pub enum Storage {
    /// A profile directory.
    #[cfg(feature = "directory")]
    Directory(PathBuf),
    /// Memory only. A [`SavedState`](crate::SavedState) opens the wallet again, without changes that were not pushed.
    Memory,
    /// The caller's own store.
    Custom(Arc<dyn Store>),
}

/// An opened [`Storage`].
#[derive(Clone)]
pub(crate) enum Place {
    #[cfg(feature = "directory")]
    Directory(Arc<Directory>),
    Memory,
    Custom(Arc<dyn Store>),
}

/// Keeps a directory open once it is taken.
pub(crate) struct Hold {
    #[cfg(feature = "directory")]
    directory: Option<directory::Hold>,
}

impl Hold {
    pub(crate) fn has_directory(&self) -> bool {
        #[cfg(feature = "directory")]
        if self.directory.is_some() {
            return true;
        }
        false
    }
}

impl Place {
    /// Creates a missing directory if the wallet `is_new`.
    #[cfg_attr(not(feature = "directory"), expect(unused_variables, reason = "only directories"))]
    pub(crate) fn open(storage: Storage, is_new: bool) -> Result<Self> {
        Ok(match storage {
            #[cfg(feature = "directory")]
            Storage::Directory(dir) => Self::Directory(Directory::open(&dir, is_new)?),
            Storage::Memory => Self::Memory,
            Storage::Custom(store) => Self::Custom(store),
        })
    }

    #[cfg(feature = "directory")]
    pub(crate) fn directory(&self) -> Option<&Arc<Directory>> {
        if let Self::Directory(directory) = self { Some(directory) } else { None }
    }

    /// False for a directory that is only read.
    pub(crate) fn is_writable(&self) -> bool {
        match self {
            #[cfg(feature = "directory")]
            Self::Directory(directory) => directory.profile.is_held(),
            Self::Memory | Self::Custom(_) => true,
        }
    }

    /// Names the place in errors.
    pub(crate) fn name(&self) -> PathBuf {
        match self {
            #[cfg(feature = "directory")]
            Self::Directory(directory) => directory.profile.dir.clone(),
            Self::Memory => "memory".into(),
            Self::Custom(_) => "the store".into(),
        }
    }

    pub(crate) fn read(&self, name: &str) -> Result<Option<Secret>> {
        match self {
            #[cfg(feature = "directory")]
            Self::Directory(directory) => Ok(directory.profile.read(name)?),
            Self::Memory => Ok(None),
            Self::Custom(store) => {
                Ok(store.get(FILES, name.as_bytes()).map_err(LocalError::from)?.map(Secret::new))
            }
        }
    }

    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<()> {
        match self {
            #[cfg(feature = "directory")]
            Self::Directory(directory) => {
                let _hold = directory.enter()?;
                Ok(directory.profile.write(name, bytes)?)
            }
            Self::Memory => Ok(()),
            Self::Custom(store) => write_row(&**store, name, Some(bytes)),
        }
    }

    /// Only a directory stores the settings.
    #[cfg_attr(not(feature = "directory"), expect(unused_variables, reason = "only directories"))]
    pub(crate) fn write_settings(&self, settings: &Settings) -> Result<()> {
        #[cfg(feature = "directory")]
        if let Some(directory) = self.directory() {
            let _hold = directory.enter()?;
            directory.profile.write_settings(settings)?;
        }
        Ok(())
    }

    /// Does nothing in a directory that is only read.
    pub(crate) fn remove_codes(&self) -> Result<()> {
        match self {
            #[cfg(feature = "directory")]
            Self::Directory(directory) if directory.profile.is_held() => {
                Ok(directory.profile.remove_codes()?)
            }
            Self::Custom(store) if self.read(CODES)?.is_some() => write_row(&**store, CODES, None),
            _ => Ok(()),
        }
    }

    /// Opens the store of the local copy. Returns `None` in memory, and for a missing file that is only read.
    pub(crate) fn open_copy(&self) -> Result<Option<Arc<dyn Store>>> {
        match self {
            #[cfg(feature = "directory")]
            Self::Directory(directory) => directory.open_copy(),
            Self::Memory => Ok(None),
            Self::Custom(store) => Ok(Some(store.clone())),
        }
    }

    /// Removes the local copy of a wallet whose creation was abandoned.
    pub(crate) fn remove_copy(&self) -> Result<()> {
        match self {
            #[cfg(feature = "directory")]
            Self::Directory(directory) => directory.remove_copy(),
            Self::Memory => Ok(()),
            Self::Custom(store) => Ok(Local::clear(&**store)?),
        }
    }

    /// Lets other processes change a directory now, unless it has a [`Hold`].
    pub(crate) fn release(&self) {
        #[cfg(feature = "directory")]
        if let Some(directory) = self.directory() {
            directory.release();
        }
    }

    pub(crate) fn hold(&self) -> Hold {
        Hold {
            #[cfg(feature = "directory")]
            directory: self.directory().map(Directory::hold),
        }
    }

    /// Sets whether a directory is taken when the local copy is used, and released soon after. Otherwise the copy of a
    /// released directory fails until [`Place::take_back`] succeeds. Returns the former setting.
    pub(crate) fn set_on_demand(&self, is_on_demand: bool) -> bool {
        #[cfg(feature = "directory")]
        if let Some(directory) = self.directory() {
            return directory.set_on_demand(is_on_demand);
        }
        is_on_demand
    }

    /// How often a directory was taken back.
    pub(crate) fn takes(&self) -> u64 {
        #[cfg(feature = "directory")]
        if let Some(directory) = self.directory() {
            return directory.takes();
        }
        0
    }

    /// Takes a released directory back, without waiting. Other processes may have changed the wallet.
    pub(crate) fn take_back(&self) -> Result<()> {
        #[cfg(feature = "directory")]
        if let Some(directory) = self.directory() {
            directory.take()?;
        }
        Ok(())
    }
}

fn write_row(store: &dyn Store, name: &str, value: Option<&[u8]>) -> Result<()> {
    let change = RowChange::new(FILES, name.as_bytes(), value);
    Ok(store.write(vec![change], true).map_err(LocalError::from)?)
}
