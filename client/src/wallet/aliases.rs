//! Methods of released versions. Each one calls a handle or a [`Recovery`], and new methods do not go here.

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

use super::{
    Action, Authority, Device, Exposure, Keep, PairingRequest, RecoverOptions, Recovery,
    RecoveryReport, Storage, Wallet,
};
use crate::error::{AccessError, Result};
use crate::{Account, Settings};
#[cfg(feature = "passphrase")]
use crate::{Handle, PassphraseAccess};

/// Defines a method that passes its arguments to a method of a handle.
macro_rules! alias {
    (fn $old:ident(&self $(, $name:ident: $type:ty)*) $(-> $result:ty)? => $handle:ident().$new:ident) => {
        #[doc = concat!("See `", stringify!($new), "` of [`Wallet::", stringify!($handle), "`].")]
        pub fn $old(&self $(, $name: $type)*) $(-> $result)? {
            self.$handle().$new($($name),*)
        }
    };
    (fn $old:ident(&mut self $(, $name:ident: $type:ty)*) $(-> $result:ty)? => $handle:ident().$new:ident) => {
        #[doc = concat!("See `", stringify!($new), "` of [`Wallet::", stringify!($handle), "`].")]
        pub fn $old(&mut self $(, $name: $type)*) $(-> $result)? {
            self.$handle().$new($($name),*)
        }
    };
    (async fn $old:ident(&mut self $(, $name:ident: $type:ty)*) $(-> $result:ty)? => $handle:ident().$new:ident) => {
        #[doc = concat!("See `", stringify!($new), "` of [`Wallet::", stringify!($handle), "`].")]
        pub async fn $old(&mut self $(, $name: $type)*) $(-> $result)? {
            self.$handle().$new($($name),*).await
        }
    };
}

/// Methods of released versions. New programs use the handles.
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
    pub fn present_devices(&mut self) -> BoxFuture<'_, Result<Vec<Device>>> {
        Box::pin(async move { self.members_mut().pull().await })
    }

    /// See [`crate::Members::revoke`].
    pub fn revoke(&mut self, device: MemberId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.members_mut().revoke(device).await })
    }

    /// [`crate::RecoverySecrets::renew_code`] with the `old` code, keeping all devices.
    pub async fn replace_recovery_code(
        &mut self,
        old: &RecoveryCode,
        announce: impl FnOnce(&RecoveryCode),
    ) -> Result<()> {
        self.recovery().renew_code(Authority::Code(old), &Keep::All, announce).await
    }

    /// See [`Recovery::plan`].
    pub fn plan_recovery<'a>(
        storage: Storage,
        settings: Settings,
        code: &'a RecoveryCode,
        options: &'a RecoverOptions,
    ) -> BoxFuture<'a, Result<RecoveryReport>> {
        Box::pin(async move { Recovery::by_code(storage, settings, code)?.preview(options).await })
    }

    /// See [`Recovery::run`].
    pub fn recover(
        storage: Storage,
        settings: Settings,
        code: &RecoveryCode,
        options: RecoverOptions,
    ) -> BoxFuture<'_, Result<(Self, RecoveryReport)>> {
        Box::pin(
            async move { Recovery::by_code(storage, settings, code)?.add_device(options).await },
        )
    }
}

#[cfg(feature = "passphrase")]
impl PassphraseAccess {
    /// See [`Recovery::plan`].
    pub async fn plan(
        &self,
        storage: Storage,
        options: &RecoverOptions,
    ) -> Result<RecoveryReport, AccessError> {
        Recovery::by_passphrase(storage, self)?.plan(options).await
    }

    /// See [`Recovery::run`].
    pub async fn recover(
        self,
        storage: Storage,
        options: RecoverOptions,
    ) -> Result<(Wallet, RecoveryReport), AccessError> {
        Recovery::by_passphrase(storage, &self)?.run(options).await
    }
}
