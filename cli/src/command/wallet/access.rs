//! Opens the wallet of a profile or a secret file, and selects its cluster.

use super::new_secret_file::NewSecretFile;
use super::progress::ProgressLine;
use super::region::{self, Label, RegionArgs};
use crate::{failure::Failure, output::Output, passphrase};
use client::{
    Class, Client, ClientError, Deadlines, ProfileError, Protection, Region, Secret, SecretFile,
    Settings, SharedWallet, Snapshot, Storage, WalletId,
};
use std::{
    env,
    path::{Path, PathBuf},
    sync::OnceLock,
    time::Duration,
};

/// Where the wallet is, and how it is reached.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Wallet and cluster")]
pub(crate) struct ProfileArgs {
    /// Directory of this device's wallet.
    #[arg(
        long,
        global = true,
        value_name = "DIR",
        env = "HOLDFAST_PROFILE",
        hide_env_values = true
    )]
    profile: Option<PathBuf>,
    /// A service's secret file in place of a profile, for `kv`, `history`, and the commands that add and revoke devices
    /// [env: HOLDFAST_SECRET_FILE].
    #[arg(long, global = true, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Public endpoints of the cluster. The profile stores them after a successful request.
    #[arg(long, global = true, value_name = "URL", value_delimiter = ',')]
    endpoints: Vec<String>,
    /// CA certificate of the cluster. The profile stores it after a successful request. Default: the system's roots.
    #[arg(long, global = true, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Read the profile passphrase, which protects the device keys, from this file (mode 0600), not from the terminal.
    #[arg(long, global = true, value_name = "FILE")]
    passphrase_file: Option<PathBuf>,
    /// Give up on the cluster after this time, such as 90s or 5m. Default: after 30 s without progress.
    #[arg(long, global = true, value_name = "TIME", value_parser = humantime::parse_duration)]
    deadline: Option<Duration>,
    #[command(flatten)]
    regions: RegionArgs,
    /// The profile passphrase, so that a command that opens the wallet twice asks once.
    #[arg(skip)]
    passphrase: OnceLock<Secret>,
    #[arg(skip)]
    pub(super) progress: ProgressLine,
}

/// How the keys of a new device rest.
#[derive(Debug, clap::Args)]
pub(crate) struct ProtectionArgs {
    /// Keep the device keys in a file that only you can read, without a profile passphrase.
    #[arg(long, conflicts_with = "passphrase_file")]
    no_passphrase: bool,
}

/// A device that a command adds to a wallet.
pub(super) struct NewDevice {
    pub(super) storage: Storage,
    pub(super) protection: Protection,
    /// A device in memory lives on in this file.
    pub(super) file: Option<NewSecretFile>,
}

impl ProfileArgs {
    /// The secret file, if the command is to use one. An option takes precedence over a variable.
    pub(crate) fn secret_file(&self) -> Result<Option<PathBuf>, Failure> {
        // An empty variable counts too. Otherwise, a script would write to the wallet in the home directory.
        let variable = |name| env::var_os(name).map(PathBuf::from);
        let of_variable = variable("HOLDFAST_SECRET_FILE");
        if self.secret_file.is_some() || self.profile.is_none() {
            return Ok(self.secret_file.clone().or(of_variable));
        }
        if of_variable.is_some() && self.profile == variable("HOLDFAST_PROFILE") {
            let hint = "HOLDFAST_PROFILE and HOLDFAST_SECRET_FILE are both set; unset one of them";
            return Err(Failure::usage(hint));
        }
        Ok(None)
    }

    /// The profile's directory: the given one, or `.holdfast` in the home directory.
    pub(super) fn dir(&self) -> Result<PathBuf, Failure> {
        // Without a profile, local changes would end with the command.
        if self.secret_file()?.is_some() {
            return Err(Failure::usage(
                "this command needs a profile in place of the secret file; name it with --profile DIR, or use `holdfast kv`",
            ));
        }
        if let Some(dir) = &self.profile {
            return Ok(dir.clone());
        }
        let home = env::home_dir().filter(|home| !home.as_os_str().is_empty());
        let hint = "no home directory is known; name the wallet's directory with --profile DIR";
        Ok(home.ok_or_else(|| Failure::usage(hint))?.join(".holdfast"))
    }

    /// Location for a new wallet.
    pub(super) fn location(&self) -> Result<Storage, Failure> {
        Ok(Storage::Directory(self.dir()?))
    }

    /// Opens the secret file or the profile, for a command that leaves no local changes.
    pub(crate) async fn open_device(&self) -> Result<SharedWallet, Failure> {
        let Some(path) = self.secret_file()? else { return self.open() };
        let file = SecretFile::read(path)
            .map_err(|error| Failure::usage(error).context("--secret-file"))?;
        let client = self.connect_to(Some(&file.settings))?;
        // `SecretFile::open` would also fetch the earlier heads, which only a service needs.
        Ok(client.load(&file.state, &Protection::FileMode).await?)
    }

    /// Opens the profile for changes, with the given endpoints and CA, if any.
    pub(super) fn open(&self) -> Result<SharedWallet, Failure> {
        let wallet = self.unlock(SharedWallet::open)?;
        if !self.endpoints.is_empty() || self.ca.is_some() {
            let settings = self.settings(Some(&wallet.settings()?))?;
            wallet.try_settings(settings)?;
        }
        wallet.set_deadlines(self.deadlines())?;
        let followed = wallet.clone();
        self.progress.follow(move || followed.progress());
        Ok(wallet)
    }

    /// Connects to the cluster, for a command that has no wallet yet.
    pub(crate) fn connect(&self) -> Result<Client, Failure> {
        self.connect_to(None)
    }

    /// The given endpoints and CA replace the `known` ones.
    fn connect_to(&self, known: Option<&Settings>) -> Result<Client, Failure> {
        let client = Client::builder()
            .settings(&self.settings(known)?)
            .deadlines(self.deadlines())
            .build()?;
        let followed = client.clone();
        self.progress.follow(move || followed.progress());
        Ok(client)
    }

    /// Runs a command, and shows its long transfers.
    pub(crate) async fn run(
        &self,
        command: impl Future<Output = Result<(), Failure>>,
        output: &Output,
    ) -> Result<(), Failure> {
        self.progress.show_during(command, output).await.map_err(|failure| self.explain(failure))
    }

    fn explain(&self, failure: Failure) -> Failure {
        match self.deadline.is_some() && failure.exit_code() == Class::Unavailable.exit_code() {
            true => failure.advise("over a slow link, leave out --deadline"),
            false => failure,
        }
    }

    fn deadlines(&self) -> Deadlines {
        Deadlines {
            overall: self.deadline.unwrap_or(Deadlines::UNTIL_STALLED),
            ..Deadlines::default()
        }
    }

    /// Runs a command that changes records, and keeps the Migration Object current.
    pub(super) async fn change<A>(
        &self,
        command: impl AsyncFnOnce(&SharedWallet, &A, &Output) -> Result<(), Failure>,
        args: &A,
        output: &Output,
    ) -> Result<(), Failure> {
        let wallet = self.open()?;
        let result = command(&wallet, args, output).await;
        super::migration::update(&wallet, output).await;
        result
    }

    /// Opens a read-only snapshot of the wallet. Works while another process uses the profile, on read-only
    /// file systems, and without the cluster; endpoints and CA are ignored.
    pub(super) fn open_to_read(&self) -> Result<Snapshot, Failure> {
        self.unlock(|dir, passphrase| Snapshot::open(dir, passphrase))
    }

    /// Calls `read` with the wallet, and returns its result. As [`Self::open_to_read`], but needs little memory for a
    /// large wallet, and may call `read` twice.
    pub(super) fn read<T>(&self, mut read: impl FnMut(&Snapshot) -> T) -> Result<T, Failure> {
        self.unlock(|dir, passphrase| Snapshot::read(dir, passphrase, &mut read))
    }

    /// Opens the profile. Asks for a passphrase only if the profile has one.
    fn unlock<T>(
        &self,
        mut open: impl FnMut(&Path, Option<&Secret>) -> Result<T, ClientError>,
    ) -> Result<T, Failure> {
        let dir = self.dir()?;
        match open(&dir, self.passphrase.get()) {
            Err(ClientError::Profile(ProfileError::PassphraseNeeded)) => {
                let file = self.passphrase_file.as_deref();
                let secret = passphrase::passphrase(file, &dir.display().to_string())?;
                Ok(open(&dir, Some(self.passphrase.get_or_init(|| secret)))?)
            }
            opened => Ok(opened?),
        }
    }

    /// The region of the file of regions that a command without a wallet asks.
    pub(super) fn region(&self) -> Result<Option<Region>, Failure> {
        self.regions.chosen(!self.endpoints.is_empty())
    }

    /// The region of a new wallet.
    pub(crate) fn new_region(&self) -> Result<Label, Failure> {
        Ok(match self.region()? {
            Some(region) => Label { id: region.id, name: Some(region.name) },
            None => Label { id: self.regions.number()?, name: None },
        })
    }

    /// The region of a wallet, with its name if the file of regions has it.
    pub(super) fn label(&self, wallet: &WalletId) -> Result<Label, Failure> {
        let regions = self.regions.all()?;
        let region = regions.as_ref().and_then(|regions| regions.of_wallet(wallet));
        Ok(Label { id: wallet.region(), name: region.map(|region| region.name.clone()) })
    }

    /// Returns the given endpoints and CA. Where none are given: the known ones, or those of the chosen region.
    pub(super) fn settings(&self, known: Option<&Settings>) -> Result<Settings, Failure> {
        let region = if known.is_none() { self.region()? } else { None };
        let known = known.or(region.as_ref().map(|region| &region.settings));
        let missing = "--endpoints is missing; name at least one https://HOST:PORT of the cluster";
        let endpoints = match (self.endpoints.is_empty(), known) {
            (false, _) => self.endpoints.clone(),
            (true, Some(known)) => known.endpoints.clone(),
            (true, None) => return Err(Failure::usage(missing)),
        };
        let ca_pem = match (&self.ca, known) {
            (Some(file), _) => region::read_ca(file)?,
            (None, Some(known)) => known.ca_pem.clone(),
            (None, None) => String::new(),
        };
        Ok(Settings { endpoints, ca_pem })
    }

    /// Decides where a further device of a wallet is stored.
    pub(super) fn new_device(&self, args: &ProtectionArgs) -> Result<NewDevice, Failure> {
        let Some(path) = self.secret_file()? else {
            let protection = self.protection(args)?;
            return Ok(NewDevice { storage: self.location()?, protection, file: None });
        };
        let file = Some(NewSecretFile::new(path, "--secret-file")?);
        Ok(NewDevice { storage: Storage::Memory, protection: Protection::FileMode, file })
    }

    /// Returns how to protect the keys of a new device.
    pub(super) fn protection(&self, args: &ProtectionArgs) -> Result<Protection, Failure> {
        if args.no_passphrase {
            return Ok(Protection::FileMode);
        }
        let file = self.passphrase_file.as_deref();
        Ok(Protection::Passphrase(passphrase::new_passphrase(file, "this device's keys")?))
    }
}
