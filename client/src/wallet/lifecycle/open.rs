//! Opens the place of a wallet, and prepares it for a new one.

use types::{Secret, WalletId};

use crate::client::Client;
use crate::error::{ClientError, ProfileError, Result, Usage};
use crate::keys::{KeyFile, Keys, Protection, Signer};
use crate::local::{Local, LocalError, PENDING};
use crate::place::{KEYS, Place, Storage};
use crate::settings::Settings;
use crate::wallet::core::Core;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::pull::first_head;

/// External dependencies of a wallet.
pub(crate) struct Env {
    pub(crate) settings: Settings,
    pub(crate) client: Client,
    pub(crate) place: Place,
}

impl Env {
    /// In memory, with new connections.
    pub(crate) fn new(settings: Settings) -> Result<Self> {
        Ok(Self::of(&Client::from_settings(&settings)?))
    }

    /// In memory, with the connections of `client`.
    pub(crate) fn of(client: &Client) -> Self {
        Self { settings: client.settings().clone(), client: client.clone(), place: Place::Memory }
    }

    /// Returns a wallet here, which has no head until it reloads.
    pub(crate) fn into_core(self, member: Signer, key_file: KeyFile, local: Local) -> Core {
        Core::new(Exchange::new(local, member, self.place, self.client), key_file)
    }

    /// With the settings that a directory has stored.
    #[cfg(feature = "directory")]
    pub(crate) fn stored_in(directory: std::sync::Arc<crate::place::Directory>) -> Result<Self> {
        let settings = directory.profile.settings()?;
        Ok(Self { place: Place::Directory(directory), ..Self::new(settings)? })
    }
}

/// Contents of a storage location.
pub(crate) enum Loaded {
    Nothing(Env),
    Wallet(Box<Core>),
}

/// Like [`open`] for a profile directory, with the endpoints that it has stored.
#[cfg(feature = "directory")]
pub(crate) fn open_directory(dir: &std::path::Path, passphrase: Option<&Secret>) -> Result<Core> {
    let directory = crate::place::Directory::open(dir, false)?;
    open(Env::stored_in(directory)?, &by_passphrase(passphrase))
}

/// Also opens a device whose pairing or recovery was interrupted, because the cluster may have admitted it.
pub(crate) fn open(env: Env, protection: &Protection) -> Result<Core> {
    let mut core = match load(env, protection)? {
        Loaded::Nothing(env) => return Err(ProfileError::Empty(env.place.name()).into()),
        Loaded::Wallet(core) => *core,
    };
    if first_head(core.records())?.is_some() {
        core.interrupted = Some("a pairing");
    } else if core.exchange.known()?.membership.member(&core.exchange.device()).is_none() {
        core.interrupted = Some("a recovery");
    }
    Ok(core)
}

fn load(env: Env, protection: &Protection) -> Result<Loaded> {
    let Some(file) = env.place.read(KEYS)? else { return Ok(Loaded::Nothing(env)) };
    let Keys { signer, local, file } =
        Keys::open(file.expose(), protection, &env.place.name().join(KEYS))?;
    let local = env.place.open_copy()?.map(|store| Local::open(store, local, None));
    let Some(local) = local.transpose()?.flatten() else { return Ok(Loaded::Nothing(env)) };

    let mut core = env.into_core(signer, file, local);
    let Exchange { records, place, .. } = &mut core.exchange;
    records.reload()?;
    if place.is_writable() {
        // After a failure, a search reads all records, and a damaged one is reported where it is read.
        let _ = records.local.index_spellings();
    }
    if records.known_if_any().is_some() {
        // An earlier process stopped after the cluster had confirmed the wallet.
        place.remove_codes()?;
    }
    Ok(Loaded::Wallet(Box::new(core)))
}

/// Loads the contents of the location in which a wallet is created or recovered. An interrupted wallet gets the
/// current endpoints, and its plain keys are encrypted if a passphrase is given.
pub(super) fn load_from(storage: Storage, env: Env, protection: &Protection) -> Result<Loaded> {
    let settings = env.settings.clone();
    let loaded = load(Env { place: Place::open(storage, true)?, ..env }, protection)?;
    if let Loaded::Wallet(core) = &loaded
        && !core.records().is_member()
    {
        core.exchange.place.write_settings(&settings)?;
        if matches!(protection, Protection::Passphrase(_)) && core.key_file.is_plain() {
            store_keys(core, core.key_file.encode(protection)?)?;
        }
    }
    Ok(loaded)
}

/// Returns an interrupted recovery in this location, if there is one. Fails if the location has another wallet.
pub(crate) fn interrupted_recovery(
    storage: Storage,
    env: Env,
    protection: &Protection,
) -> Result<Loaded> {
    let loaded = load_from(storage, env, protection)?;
    let Loaded::Wallet(core) = loaded else { return Ok(loaded) };

    let records = core.records();
    if records.is_member() {
        Err(taken(&core))
    } else if records.known_if_any().is_some() {
        Ok(Loaded::Wallet(core))
    } else if records.local.row(PENDING)?.is_some() {
        Err(Usage::Unfinished("the creation of a wallet").into())
    } else {
        Ok(Loaded::Nothing(abandon(*core)?))
    }
}

pub(super) fn store_keys(core: &Core, file: Secret) -> Result<()> {
    core.exchange.place.write(KEYS, file.expose())?;
    core.key_file.replace(file);
    Ok(())
}

/// Deletes the local data of a wallet that the cluster does not have, and returns its environment for reuse.
pub(super) fn abandon(core: Core) -> Result<Env> {
    let Exchange { place, client, .. } = &core.exchange;
    place.remove_copy()?;
    place.remove_codes()?;
    Ok(Env { place: place.clone(), ..Env::of(client) })
}

/// The error for a location that already contains this wallet.
pub(super) fn taken(core: &Core) -> ClientError {
    ProfileError::Taken(core.exchange.place.name()).into()
}

/// Prepares the storage for a new wallet, or for a new device of an existing one.
pub(crate) fn prepare(env: Env, keys: Keys, id: WalletId) -> Result<Core> {
    env.place.write_settings(&env.settings)?;
    env.place.write(KEYS, keys.file.bytes().expose())?;
    let local = match env.place.open_copy()? {
        None => Local::in_memory(id),
        Some(store) => Local::open(store, keys.local, Some(id))?
            .ok_or(LocalError::Damaged("the wallet's id"))?,
    };
    Ok(env.into_core(keys.signer, keys.file, local))
}

#[cfg(feature = "directory")]
pub(crate) fn by_passphrase(passphrase: Option<&Secret>) -> Protection {
    let copy = |passphrase: &Secret| Secret::new(passphrase.expose().to_vec());
    passphrase.map(copy).map_or(Protection::FileMode, Protection::Passphrase)
}
