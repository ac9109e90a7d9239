//! Deprecated names of released versions.

use std::future::poll_fn;
use std::ops::ControlFlow;
#[cfg(all(feature = "credentials", feature = "directory"))]
use std::path::Path;

use crypto::RecoveryCode;
use futures::future::BoxFuture;
use types::MemberId;
#[cfg(feature = "credentials")]
use {
    crate::credential::status::{Check, TrustAnchors},
    crate::credential::{Filed, Filing, Item, Prospect, Refiled},
    crate::{Imported, Password, Record, RecordInfo, Secret},
    serde_json::Value,
    std::collections::BTreeSet,
};

use crate::error::{AccessError, ClientError, Result};
use crate::place::Place;
use crate::wallet::core::follower::{Follower, Progress, Source, news_since};
use crate::wallet::exchange::steps::Steps;
use crate::wallet::lifecycle::open::Env;
use crate::wallet::members::pairing::resume_after;
use crate::wallet::{
    Action, Authority, Codes, CreateOptions, Device, Exposure, Keep, NewWallet, PairingRequest,
    PullReport, RecoverOptions, Recovery, RecoveryReport, SharedWallet, Wallet,
};
use crate::{Account, Client, Settings, Storage};
#[cfg(feature = "passphrase")]
use crate::{Handle, PassphraseAccess};

/// Defines a method that passes its arguments to a method of a handle.
macro_rules! alias {
    (fn $old:ident(&self $(, $name:ident: $type:ty)*) $(-> $result:ty)? => $handle:ident().$new:ident) => {
        #[doc = concat!("See `", stringify!($new), "` of [`Wallet::", stringify!($handle), "`].")]
        #[deprecated = "use the method of `SharedWallet`"]
        pub fn $old(&self $(, $name: $type)*) $(-> $result)? {
            self.$handle().$new($($name),*)
        }
    };
    (fn $old:ident(&mut self $(, $name:ident: $type:ty)*) $(-> $result:ty)? => $handle:ident().$new:ident) => {
        #[doc = concat!("See `", stringify!($new), "` of [`Wallet::", stringify!($handle), "`].")]
        #[deprecated = "use the method of `SharedWallet`"]
        pub fn $old(&mut self $(, $name: $type)*) $(-> $result)? {
            self.$handle().$new($($name),*)
        }
    };
    (async fn $old:ident(&mut self $(, $name:ident: $type:ty)*) $(-> $result:ty)? => $handle:ident().$new:ident) => {
        #[doc = concat!("See `", stringify!($new), "` of [`Wallet::", stringify!($handle), "`].")]
        #[deprecated = "use the method of `SharedWallet`"]
        pub async fn $old(&mut self $(, $name: $type)*) $(-> $result)? {
            self.$handle().$new($($name),*).await
        }
    };
}

impl Wallet {
    alias!(fn admitted_by_code(&self) -> Result<Vec<Device>> => members().admitted_by_code);
    alias!(fn devices(&self) -> Result<Vec<Device>> => members().list);
    alias!(fn name_device(&mut self, name: &str) -> Result<()> => members_mut().name_this_device);
    alias!(fn exposure(&self, device: MemberId) -> Result<Exposure> => members().exposure);
    alias!(async fn reseal(&mut self) -> Result<usize> => members_mut().reencrypt);
    alias!(async fn approval_request(&mut self, invitation: &str)
        -> Result<PairingRequest, AccessError> => members_mut().pairing_request);
    alias!(async fn approve(&mut self, request: PairingRequest) -> Result<MemberId, AccessError> => members_mut().pair);

    alias!(async fn renew_recovery_code(&mut self, authority: Authority<'_>, keep: &Keep, announce: impl FnOnce(&RecoveryCode))
        -> Result<()> => recovery().renew_code);
    #[cfg(feature = "passphrase")]
    alias!(async fn set_passphrase(&mut self, code: &RecoveryCode, passphrase: &str, announce: impl FnOnce(&Handle))
        -> Result<(), AccessError> => recovery().set_passphrase);

    #[cfg(feature = "credentials")]
    alias!(fn file(&mut self, filing: Filing) -> Result<()> => credentials_mut().put);
    #[cfg(feature = "credentials")]
    alias!(fn add_file(&mut self, filing: Filing) -> Result<Filed> => credentials_mut().add);
    #[cfg(feature = "credentials")]
    alias!(fn kept_here(&self, name: &str) -> Result<Option<Secret>> => credentials().kept_here);
    #[cfg(feature = "credentials")]
    alias!(fn content(&self, record: &Record) -> Result<Option<Secret>> => credentials().content);
    #[cfg(feature = "credentials")]
    alias!(fn stray_files(&self) -> Result<Vec<Filing>> => credentials().stray_files);
    #[cfg(feature = "credentials")]
    alias!(fn is_only_here(&self, name: &str) -> Result<bool> => credentials().is_only_here);
    #[cfg(feature = "credentials")]
    alias!(fn holder_keys(&self) -> Result<BTreeSet<String>> => credentials().holder_keys);
    #[cfg(feature = "credentials")]
    alias!(fn prospects(&self) -> Result<impl FnMut(&RecordInfo) -> Result<Prospect>> => credentials().prospects);
    #[cfg(feature = "credentials")]
    alias!(fn refile_kept(&mut self) -> Result<Vec<Refiled>> => credentials_mut().refile_kept);
    #[cfg(feature = "credentials")]
    alias!(fn status(&self, record: &Record) -> Result<Option<Check>> => credentials().status);
    #[cfg(feature = "credentials")]
    alias!(fn set_trust_anchors(&mut self, anchors: &TrustAnchors)
        -> Result<()> => credentials_mut().set_trust_anchors);
    #[cfg(feature = "credentials")]
    alias!(async fn refresh_status(&mut self) -> Result<()> => credentials_mut().refresh_status);
    #[cfg(feature = "credentials")]
    alias!(fn credential(&self, record: &Record) -> Result<Option<Item>> => credentials().parse);

    alias!(async fn history(&mut self) -> Result<Vec<Action>> => audit().history);
    alias!(async fn prove(&mut self, action: &Action) -> Result<String> => audit().prove);
    alias!(fn request_receipts(&mut self) => audit().request_receipts);
    alias!(fn take_receipts(&mut self) -> Vec<String> => audit().take_receipts);

    alias!(async fn bind(&mut self, code: &RecoveryCode, account: &Account) -> Result<()> => ownership().bind);
    alias!(async fn unbind(&mut self, code: &RecoveryCode) -> Result<()> => ownership().unbind);
    alias!(async fn erase(&mut self, code: &RecoveryCode) -> Result<()> => ownership().erase);

    #[cfg(feature = "credentials")]
    alias!(async fn export(&mut self) -> Result<(Vec<u8>, Password)> => transfer_mut().export);
    #[cfg(feature = "credentials")]
    alias!(async fn export_available(&mut self)
        -> Result<(Vec<u8>, Password, Vec<String>)> => transfer_mut().export_available);
    #[cfg(feature = "credentials")]
    alias!(fn import(&mut self, file: &[u8], password: &str) -> Result<Imported, AccessError> => transfer_mut().import);
    #[cfg(feature = "credentials")]
    alias!(fn import_available(&mut self, file: &[u8], password: &str)
        -> Result<Imported, AccessError> => transfer_mut().import_available);
    #[cfg(feature = "credentials")]
    alias!(fn migration_object(&self) -> Result<(String, Password)> => transfer().migration_object);
    #[cfg(feature = "credentials")]
    alias!(fn missing_from_migration(&self) -> Result<Vec<String>> => transfer().missing_from_migration);
    #[cfg(all(feature = "credentials", feature = "directory"))]
    alias!(fn keep_migration_file(&mut self, file: Option<(&Path, &Password)>)
        -> Result<()> => transfer_mut().keep_migration_file);
    #[cfg(all(feature = "credentials", feature = "directory"))]
    alias!(fn update_migration_file(&mut self) -> Result<()> => transfer_mut().update_migration_file);
    #[cfg(feature = "credentials")]
    alias!(fn transaction_log(&self) -> Result<Vec<Value>> => transfer().transaction_log);
    #[cfg(feature = "credentials")]
    alias!(fn set_transaction_log(&mut self, transactions: &[Value])
        -> Result<()> => transfer_mut().set_transaction_log);

    /// See [`crate::Members::pull`].
    #[deprecated = "use `SharedWallet::present_devices`"]
    pub fn present_devices(&mut self) -> BoxFuture<'_, Result<Vec<Device>>> {
        Box::pin(async move { self.members_mut().pull().await })
    }

    /// See [`crate::Members::revoke`].
    #[deprecated = "use `SharedWallet::revoke`"]
    pub fn revoke(&mut self, device: MemberId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.members_mut().revoke(device).await })
    }

    /// [`crate::RecoverySecrets::renew_code`] with the `old` code, keeping all devices.
    #[deprecated = "use `SharedWallet::renew_code`"]
    pub async fn replace_recovery_code(
        &mut self,
        old: &RecoveryCode,
        announce: impl FnOnce(&RecoveryCode),
    ) -> Result<()> {
        self.recovery().renew_code(Authority::Code(old), &Keep::All, announce).await
    }

    /// See [`Recovery::plan`].
    #[deprecated = "use `Recovery::plan`"]
    pub fn plan_recovery<'a>(
        storage: Storage,
        settings: Settings,
        code: &'a RecoveryCode,
        options: &'a RecoverOptions,
    ) -> BoxFuture<'a, Result<RecoveryReport>> {
        Box::pin(async move { Recovery::by_code(storage, settings, code)?.preview(options).await })
    }

    /// See [`Recovery::run`].
    #[deprecated = "use `Recovery::open`"]
    pub fn recover(
        storage: Storage,
        settings: Settings,
        code: &RecoveryCode,
        options: RecoverOptions,
    ) -> BoxFuture<'_, Result<(Self, RecoveryReport)>> {
        Box::pin(async move {
            let (core, report) =
                Recovery::by_code(storage, settings, code)?.add_device(options).await?;
            Ok((Self::new(core), report))
        })
    }
}

impl Wallet {
    /// Opens a profile directory, and holds it until the wallet is dropped.
    #[cfg(feature = "directory")]
    #[deprecated = "use `SharedWallet::open`"]
    pub fn open(
        dir: impl Into<std::path::PathBuf>,
        passphrase: Option<&crate::Secret>,
    ) -> Result<Self> {
        let core = crate::wallet::lifecycle::open::open_directory(&dir.into(), passphrase)?;
        core.check_finished()?;
        Ok(Self::new(core))
    }

    #[cfg(feature = "directory")]
    #[deprecated = "use `Snapshot::open`"]
    pub fn snapshot(
        dir: impl Into<std::path::PathBuf>,
        passphrase: Option<&crate::Secret>,
    ) -> Result<crate::wallet::Snapshot> {
        crate::wallet::Snapshot::open(dir, passphrase)
    }

    #[cfg(feature = "directory")]
    #[deprecated = "use `Snapshot::read`"]
    pub fn read<T>(
        dir: impl Into<std::path::PathBuf>,
        passphrase: Option<&crate::Secret>,
        mut read: impl FnMut(&Self) -> T,
    ) -> Result<T> {
        crate::wallet::Snapshot::read(dir, passphrase, |snapshot| read(&snapshot.0))
    }

    /// Creates a wallet. `announce` receives the codes before the first request to the cluster.
    #[deprecated = "use `Client::new_wallet`"]
    pub async fn create(
        storage: Storage,
        settings: Settings,
        options: CreateOptions,
        announce: impl FnOnce(&Codes),
    ) -> Result<Self> {
        Self::create_in(storage, Env::new(settings)?, options, announce).await
    }

    /// The same over the connections of `client`, which must lead to the cluster of `settings`.
    #[deprecated = "use `Client::new_wallet`"]
    pub async fn create_with(
        client: Client,
        storage: Storage,
        settings: Settings,
        options: CreateOptions,
        announce: impl FnOnce(&Codes),
    ) -> Result<Self> {
        Self::create_in(storage, Env { settings, ..Env::of(&client) }, options, announce).await
    }

    pub(crate) async fn create_in(
        storage: Storage,
        env: Env,
        options: CreateOptions,
        announce: impl FnOnce(&Codes),
    ) -> Result<Self> {
        let new = NewWallet::begin(storage, env, options).await?;
        if let Some(codes) = new.codes() {
            announce(codes);
        }
        new.send().await.map(Self::new)
    }

    /// Lets other processes change the profile while this wallet watches, except while `on_change` runs. If the future
    /// of that watch is dropped, offline calls fail with [`crate::LocalError::Busy`].
    #[deprecated = "use `SharedWallet`"]
    pub fn share_while_watching(&mut self) {
        self.shares = true;
    }

    /// Awaits a future that does not need the wallet, and shares the profile like a watch.
    #[deprecated = "use `SharedWallet`"]
    pub async fn share_during<T>(
        &mut self,
        wait: impl Future<Output = T>,
    ) -> Result<T, AccessError> {
        if self.shares {
            self.core.exchange.place.release();
        }
        resume_after(&mut self.core.exchange, wait).await
    }

    /// Pulls, and then calls `on_change` for each change until it returns `Break`.
    #[deprecated = "use `SharedWallet::watch`"]
    pub async fn watch(
        &mut self,
        mut on_change: impl FnMut(&PullReport) -> ControlFlow<()>,
    ) -> Result<()> {
        let mut follower = Follower::new(&self.core, Source::Pull);
        loop {
            let seen = self.core.exchange.known()?.clone();
            let progress = self.sharing().during(Box::pin(follower.next())).await;
            self.core.exchange.resume_patiently().await?;
            let progress = progress?;
            if let Some(error) = progress.local_failure() {
                return Err(error);
            }
            let is_live = matches!(progress, Progress::Stored { is_live: true });
            if news_since(self.core.records(), &seen, is_live)?
                .is_some_and(|report| on_change(&report).is_break())
            {
                return Ok(());
            }
        }
    }

    pub(super) fn sharing(&self) -> Sharing {
        let exchange = &self.core.exchange;
        Sharing {
            shares: self.shares,
            steps: exchange.steps.clone(),
            place: exchange.place.clone(),
        }
    }

    /// Holds the directory again after [`Sharing::during`], and then returns its result.
    pub(super) async fn take_back<T>(
        &mut self,
        result: Result<T, AccessError>,
    ) -> Result<T, AccessError> {
        resume_after(&mut self.core.exchange, std::future::ready(result)).await?
    }
}

/// Lets other processes use the directory of a wallet that [shares](Wallet::share_while_watching).
pub(super) struct Sharing {
    shares: bool,
    steps: Steps,
    place: Place,
}

impl Sharing {
    /// Releases the directory whenever `work` waits.
    pub(super) async fn during<T>(self, mut work: BoxFuture<'_, T>) -> T {
        if !self.shares {
            return work.await;
        }
        poll_fn(|context| {
            let polled = self.steps.run(|| {
                let before = self.place.set_on_demand(true);
                let polled = work.as_mut().poll(context);
                self.place.set_on_demand(before);
                polled
            });
            if polled.is_pending() {
                self.place.release();
            }
            polled
        })
        .await
    }
}

/// Released programs may name this trait in a bound.
impl Drop for Wallet {
    fn drop(&mut self) {}
}

#[doc(hidden)]
impl SharedWallet {
    /// Calls any method of the core that works offline. `call` must not use another shared wallet.
    #[deprecated = "use the flat methods of `SharedWallet`"]
    pub fn offline<T, E: From<ClientError>>(
        &self,
        call: impl FnOnce(&mut Wallet) -> Result<T, E>,
    ) -> Result<T, E> {
        self.inspect_core(|core| call(&mut Wallet::new(core.view())))
    }

    /// Calls any method of the core, after earlier calls of this method and earlier commits of records. `call` must not
    /// use another shared wallet.
    #[deprecated = "use the flat methods of `SharedWallet`"]
    pub async fn online<T, E: From<ClientError>>(
        &self,
        call: impl AsyncFnOnce(&mut Wallet) -> Result<T, E>,
    ) -> Result<T, E> {
        let _turn = self.await_turn(&self.deadline()).await?;
        self.call_unbounded(async move |core| call(&mut Wallet::new(core.view())).await).await
    }
}

#[cfg(feature = "passphrase")]
#[doc(hidden)]
impl PassphraseAccess {
    /// See [`Recovery::plan`].
    #[deprecated = "use `Recovery::plan`"]
    pub async fn plan(
        &self,
        storage: Storage,
        options: &RecoverOptions,
    ) -> Result<RecoveryReport, AccessError> {
        Recovery::by_passphrase(storage, self)?.plan(options).await
    }

    /// See [`Recovery::run`].
    #[deprecated = "use `Recovery::open`"]
    pub async fn recover(
        self,
        storage: Storage,
        options: RecoverOptions,
    ) -> Result<(Wallet, RecoveryReport), AccessError> {
        Recovery::by_passphrase(storage, &self)?.run(options).await
    }
}
