//! A storage without a wallet, which a recovery or a pairing does not hold while it waits for the network.
//!
//! Every new device begins by writing its key file, so an unchanged file shows that the storage is still vacant.

use types::Secret;

use crate::error::Result;
use crate::place::waiting::when_free;
use crate::place::{KEYS, Place, Storage};
use crate::wallet::exchange::steps::TAKEN_OVER;

pub(crate) struct Vacancy {
    storage: Storage,
    /// The key file of an abandoned attempt.
    keys: Option<Secret>,
}

impl Vacancy {
    /// Releases the opened `storage`, in which the caller has found no wallet.
    pub(crate) fn release(storage: Storage, opened: Place) -> Result<Self> {
        Ok(Self { storage, keys: opened.read(KEYS)? })
    }

    /// Opens the storage again. Fails if another call has begun a wallet in it.
    pub(crate) async fn claim(&self) -> Result<Place> {
        when_free(|| self.checked(Place::open(self.storage.clone(), true)?)).await
    }

    /// Fails like [`Vacancy::claim`], and takes no lock.
    pub(crate) fn check(&self) -> Result<()> {
        let place = match &self.storage {
            #[cfg(feature = "directory")]
            Storage::Directory(dir) => {
                Place::Directory(crate::place::Directory::read_only(dir, false)?)
            }
            Storage::Memory | Storage::Custom(_) => Place::open(self.storage.clone(), false)?,
        };
        self.checked(place).map(drop)
    }

    fn checked(&self, place: Place) -> Result<Place> {
        let found = place.read(KEYS)?;
        if found.as_ref().map(Secret::expose) != self.keys.as_ref().map(Secret::expose) {
            return Err(TAKEN_OVER.into());
        }
        Ok(place)
    }
}
