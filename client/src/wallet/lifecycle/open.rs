//! Opens the place of a wallet, and prepares it for a new one.

use types::{Secret, WalletId};

use crate::client::Client;
use crate::error::{ClientError, ProfileError, Result, Usage};
use crate::keys::{Keys, Protection};
use crate::local::{Local, LocalError};
use crate::place::{KEYS, Place, Storage};
use crate::settings::Settings;
use crate::wallet::Wallet;

/// External dependencies of a wallet.
pub(crate) struct Env {
    pub(crate) settings: Settings,
    pub(crate) client: Client,
    pub(crate) place: Place,
}

impl Env {
    /// In memory, with new connections.
    pub(in crate::wallet) fn new(settings: Settings) -> Result<Self> {
        Ok(Self::of(&Client::from_settings(&settings)?))
    }

    /// In memory, with the connections of `client`.
    pub(in crate::wallet) fn of(client: &Client) -> Self {
        Self { settings: client.settings().clone(), client: client.clone(), place: Place::Memory }
    }

    /// With the settings that a directory has stored.
    #[cfg(feature = "directory")]
    pub(in crate::wallet) fn stored_in(
        directory: std::sync::Arc<crate::place::Directory>,
    ) -> Result<Self> {
        let settings = directory.profile.settings()?;
        Ok(Self { place: Place::Directory(directory), ..Self::new(settings)? })
    }
}

/// Contents of a storage location.
pub(in crate::wallet) enum Loaded {
    Nothing(Env),
    Wallet(Box<Wallet>),
}

impl Wallet {
    /// Opens the wallet in a profile directory, with the endpoints that it has stored.
    #[cfg(feature = "directory")]
    pub(in crate::wallet) fn open_directory(
        dir: &std::path::Path,
        passphrase: Option<&Secret>,
    ) -> Result<Self> {
        let directory = crate::place::Directory::open(dir, false)?;
        Self::open_in(Env::stored_in(directory)?, &by_passphrase(passphrase))
    }

    pub(in crate::wallet) fn open_in(env: Env, protection: &Protection) -> Result<Self> {
        match Self::load(env, protection)? {
            Loaded::Nothing(env) => Err(ProfileError::Empty(env.place.name()).into()),
            Loaded::Wallet(wallet) if !wallet.is_unfinished() => Ok(*wallet),
            Loaded::Wallet(wallet) => {
                wallet.known()?;
                Err(Usage::Unfinished("a recovery").into())
            }
        }
    }

    fn load(env: Env, protection: &Protection) -> Result<Loaded> {
        let Some(file) = env.place.read(KEYS)? else { return Ok(Loaded::Nothing(env)) };
        let Keys { signer, local, file } =
            Keys::open(file.expose(), protection, &env.place.name().join(KEYS))?;
        let local = env.place.open_copy()?.map(|store| Local::open(store, local, None));
        let Some(local) = local.transpose()?.flatten() else { return Ok(Loaded::Nothing(env)) };
        let mut wallet = Self::new(env, signer, file.into(), local);
        wallet.reload()?;
        if wallet.place.is_writable() {
            // After a failure, a search reads all records, and a damaged one is reported where it is read.
            let _ = wallet.local.index_spellings();
        }
        if wallet.known.is_some() {
            // An earlier process stopped after the cluster had confirmed the wallet.
            wallet.place.remove_codes()?;
        }
        Ok(Loaded::Wallet(Box::new(wallet)))
    }

    /// Loads the contents of the location in which a wallet is created or recovered. An interrupted wallet gets the
    /// current endpoints, and its plain keys are encrypted if a passphrase is given.
    pub(in crate::wallet) fn load_from(
        storage: Storage,
        env: Env,
        protection: &Protection,
    ) -> Result<Loaded> {
        let settings = env.settings.clone();
        let loaded = Self::load(Env { place: Place::open(storage, true)?, ..env }, protection)?;
        if let Loaded::Wallet(wallet) = &loaded
            && wallet.is_unfinished()
        {
            wallet.place.write_settings(&settings)?;
            if matches!(protection, Protection::Passphrase(_)) && wallet.key_file.is_plain() {
                wallet.store_keys(wallet.key_file.encode(protection)?)?;
            }
        }
        Ok(loaded)
    }

    pub(super) fn store_keys(&self, file: Secret) -> Result<()> {
        self.place.write(KEYS, file.expose())?;
        self.key_file.replace(file);
        Ok(())
    }

    /// Whether the creation or recovery of the wallet was interrupted.
    pub(in crate::wallet) fn is_unfinished(&self) -> bool {
        self.known.as_ref().is_none_or(|known| known.membership.member(&self.device()).is_none())
    }

    /// Deletes the local data of a wallet that the cluster does not have, and returns its environment for reuse.
    pub(in crate::wallet) fn abandon(self) -> Result<Env> {
        self.place.remove_copy()?;
        self.place.remove_codes()?;
        Ok(self.env())
    }

    /// The error for a location that already contains this wallet.
    pub(in crate::wallet) fn taken(&self) -> ClientError {
        ProfileError::Taken(self.place.name()).into()
    }

    /// Prepares the storage for a new wallet, or for a new device of an existing one.
    pub(in crate::wallet) fn prepare(env: Env, keys: Keys, id: WalletId) -> Result<Self> {
        env.place.write_settings(&env.settings)?;
        env.place.write(KEYS, keys.file.bytes().expose())?;
        let local = match env.place.open_copy()? {
            None => Local::in_memory(id),
            Some(store) => Local::open(store, keys.local, Some(id))?
                .ok_or(LocalError::Damaged("the wallet's id"))?,
        };
        Ok(Self::new(env, keys.signer, keys.file.into(), local))
    }
}

#[cfg(feature = "directory")]
pub(in crate::wallet) fn by_passphrase(passphrase: Option<&Secret>) -> Protection {
    let copy = |passphrase: &Secret| Secret::new(passphrase.expose().to_vec());
    passphrase.map(copy).map_or(Protection::FileMode, Protection::Passphrase)
}
