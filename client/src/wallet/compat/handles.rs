//! Handles: the methods of a wallet, grouped by feature. [`crate::SharedWallet`] describes them.
//!
//! A handle only borrows the wallet. A handle with methods that work on a [`crate::Snapshot`] has two accessors:
//! `members` reads, and `members_mut` also changes the wallet. No accessor is called `devices` or `history`, because
//! those methods return lists in released versions.

use std::ops::Deref;
#[cfg(all(feature = "credentials", feature = "directory"))]
use std::path::Path;

use futures::{TryFutureExt, future::BoxFuture};
#[cfg(feature = "credentials")]
use {
    crate::credential::status::{Check, TrustAnchors},
    crate::credential::{Filed, Filing, Item, Prospect, Refiled},
    crate::wallet::credentials::{export, status},
    crate::{BatchInfo, Imported, LogEntry, Password, Record, RecordInfo, Secret},
    ::credentials::openid4vp::RegisteredVerifier,
    serde_json::Value,
    std::collections::BTreeSet,
};

use crate::error::{AccessError, Result};
use crate::wallet::Wallet;
use crate::wallet::api::shared::methods::infallible;
use crate::wallet::audit::history;
use crate::wallet::members::{devices, lost, ownership, pairing, revocation};
use crate::wallet::recovery::codes;
use crate::{
    Account, Action, Authority, Device, Exposure, Keep, MemberId, PairingRequest, RecoveryCode,
};
#[cfg(feature = "passphrase")]
use crate::{Handle, wallet::recovery::passphrase};

/// Devices and other members: lists, pairing, revocation.
///
/// `W` is `&Wallet` from [`Wallet::members`], or `&mut Wallet` from [`Wallet::members_mut`].
#[doc(hidden)]
pub struct Members<W> {
    pub(crate) wallet: W,
}

/// The recovery code and the recovery passphrase. [`crate::Recovery`] uses them on a new device.
#[doc(hidden)]
pub struct RecoverySecrets<'a> {
    pub(crate) wallet: &'a mut Wallet,
}

/// Credential files: storage, portability and status.
///
/// `W` is `&Wallet` from [`Wallet::credentials`], or `&mut Wallet` from [`Wallet::credentials_mut`].
#[cfg(feature = "credentials")]
#[doc(hidden)]
pub struct Credentials<W> {
    pub(crate) wallet: W,
}

/// The wallet's part of the audit log: history, proofs and receipts.
#[doc(hidden)]
pub struct AuditTrail<'a> {
    pub(crate) wallet: &'a mut Wallet,
}

/// The binding to an account, and erasure. Each needs the recovery code.
#[doc(hidden)]
pub struct Ownership<'a> {
    pub(crate) wallet: &'a mut Wallet,
}

/// Export and import of the whole wallet, and Migration Objects for other wallet apps.
///
/// `W` is `&Wallet` from [`Wallet::transfer`], or `&mut Wallet` from [`Wallet::transfer_mut`].
#[cfg(feature = "credentials")]
#[doc(hidden)]
pub struct Transfer<W> {
    pub(crate) wallet: W,
}

/// Handles by feature.
impl Wallet {
    /// The read-only handle for devices and other members.
    pub fn members(&self) -> Members<&Self> {
        Members { wallet: self }
    }

    /// Like [`Wallet::members`], with the methods that change the wallet.
    pub fn members_mut(&mut self) -> Members<&mut Self> {
        Members { wallet: self }
    }

    /// The handle for the recovery code and the recovery passphrase.
    pub fn recovery(&mut self) -> RecoverySecrets<'_> {
        RecoverySecrets { wallet: self }
    }

    /// The read-only handle for credential files.
    #[cfg(feature = "credentials")]
    pub fn credentials(&self) -> Credentials<&Self> {
        Credentials { wallet: self }
    }

    /// Like [`Wallet::credentials`], with the methods that change the wallet.
    #[cfg(feature = "credentials")]
    pub fn credentials_mut(&mut self) -> Credentials<&mut Self> {
        Credentials { wallet: self }
    }

    /// The handle for history, proofs and receipts.
    pub fn audit(&mut self) -> AuditTrail<'_> {
        AuditTrail { wallet: self }
    }

    /// The handle for the binding to an account, and erasure.
    pub fn ownership(&mut self) -> Ownership<'_> {
        Ownership { wallet: self }
    }

    /// The read-only handle for exports, imports and Migration Objects.
    #[cfg(feature = "credentials")]
    pub fn transfer(&self) -> Transfer<&Self> {
        Transfer { wallet: self }
    }

    /// Like [`Wallet::transfer`], with the methods that change the wallet.
    #[cfg(feature = "credentials")]
    pub fn transfer_mut(&mut self) -> Transfer<&mut Self> {
        Transfer { wallet: self }
    }
}

impl<W: Deref<Target = Wallet>> Members<W> {
    pub fn list(&self) -> Result<Vec<Device>> {
        devices::list(self.wallet.core.records())
    }

    pub fn admitted_by_code(&self) -> Result<Vec<Device>> {
        devices::admitted_by_code(self.wallet.core.records())
    }

    pub fn exposure(&self, device: MemberId) -> Result<Exposure> {
        lost::exposure(self.wallet.core.records(), device)
    }
}

impl Members<&mut Wallet> {
    pub fn pull(&mut self) -> BoxFuture<'_, Result<Vec<Device>>> {
        Box::pin(async { devices::present(self.wallet.core.healed().await?).await })
    }

    pub fn name_this_device(&mut self, name: &str) -> Result<()> {
        devices::name_this_device(self.wallet.core.records(), name)
    }

    pub fn revoke(&mut self, device: MemberId) -> BoxFuture<'_, Result<()>> {
        Box::pin(revocation::revoke(&mut self.wallet.core.exchange, device).map_ok(drop))
    }

    pub async fn reencrypt(&mut self) -> Result<usize> {
        lost::reencrypt(self.wallet.core.healed().await?).await
    }

    pub async fn pairing_request(
        &mut self,
        invitation: &str,
    ) -> Result<PairingRequest, AccessError> {
        let sharing = self.wallet.sharing();
        let request = pairing::pairing_request(&mut self.wallet.core.exchange, invitation);
        let request = sharing.during(Box::pin(request)).await;
        self.wallet.take_back(request).await
    }

    pub async fn pair(&mut self, request: PairingRequest) -> Result<MemberId, AccessError> {
        let sharing = self.wallet.sharing();
        let paired = pairing::pair(self.wallet.core.healed().await?, request);
        let paired = sharing.during(Box::pin(paired)).await;
        self.wallet.take_back(paired).await
    }
}

impl RecoverySecrets<'_> {
    pub async fn renew_code(
        &mut self,
        authority: Authority<'_>,
        keep: &Keep,
        announce: impl FnOnce(&RecoveryCode),
    ) -> Result<()> {
        self.try_renew_code(authority, keep, infallible(announce)).await?
    }

    pub async fn try_renew_code<E>(
        &mut self,
        authority: Authority<'_>,
        keep: &Keep,
        announce: impl FnOnce(&RecoveryCode) -> Result<(), E>,
    ) -> Result<Result<(), E>> {
        codes::renew_code(self.wallet.core.healed().await?, authority, keep, announce).await
    }

    #[cfg(feature = "passphrase")]
    pub async fn set_passphrase(
        &mut self,
        code: &RecoveryCode,
        passphrase: &str,
        announce: impl FnOnce(&Handle),
    ) -> Result<(), AccessError> {
        self.try_set_passphrase(code, passphrase, infallible(announce)).await?
    }

    #[cfg(feature = "passphrase")]
    pub async fn try_set_passphrase<E>(
        &mut self,
        code: &RecoveryCode,
        passphrase: &str,
        announce: impl FnOnce(&Handle) -> Result<(), E>,
    ) -> Result<Result<(), E>, AccessError> {
        passphrase::set_passphrase(self.wallet.core.healed().await?, code, passphrase, announce)
            .await
    }
}

impl AuditTrail<'_> {
    pub async fn history(&mut self) -> Result<Vec<Action>> {
        history::history(self.wallet.core.healed().await?).await
    }

    pub async fn prove(&mut self, action: &Action) -> Result<String> {
        history::prove(&mut self.wallet.core.exchange, action).await
    }

    pub fn request_receipts(&mut self) {
        self.wallet.core.exchange.connection.request_receipts();
    }

    pub fn take_receipts(&mut self) -> Vec<String> {
        self.wallet.core.exchange.connection.take_receipts()
    }
}

impl Ownership<'_> {
    pub async fn bind(&mut self, code: &RecoveryCode, account: &Account) -> Result<()> {
        ownership::bind(self.wallet.core.healed().await?, code, account).await
    }

    pub async fn unbind(&mut self, code: &RecoveryCode) -> Result<()> {
        ownership::unbind(self.wallet.core.healed().await?, code).await
    }

    pub async fn erase(&mut self, code: &RecoveryCode) -> Result<()> {
        ownership::erase(&mut self.wallet.core.exchange, code).await
    }
}

#[cfg(feature = "credentials")]
impl<W: Deref<Target = Wallet>> Credentials<W> {
    pub fn kept_here(&self, name: &str) -> Result<Option<Secret>> {
        self.wallet.core.credentials().kept_here(name)
    }

    pub fn stray_files(&self) -> Result<Vec<Filing>> {
        self.wallet.core.credentials().stray_files()
    }

    pub fn is_only_here(&self, name: &str) -> Result<bool> {
        self.wallet.core.credentials().is_only_here(name)
    }

    pub fn holder_keys(&self) -> Result<BTreeSet<String>> {
        self.wallet.core.credentials().holder_keys()
    }

    pub fn transactions(&self) -> Result<Vec<LogEntry>> {
        self.wallet.core.credentials().transactions()
    }

    pub fn status(&self, record: &Record) -> Result<Option<Check>> {
        self.wallet.core.credentials().status(record)
    }

    pub fn parse(&self, record: &Record) -> Result<Option<Item>> {
        self.wallet.core.credentials().parse(record)
    }

    pub fn content(&self, record: &Record) -> Result<Option<Secret>> {
        self.wallet.core.records().content(record)
    }

    pub fn batch(&self, record: &Record) -> Result<Option<BatchInfo>> {
        self.wallet.core.credentials().batch_info(record)
    }

    pub fn prospects(self) -> Result<impl FnMut(&RecordInfo) -> Result<Prospect>> {
        self.wallet.core.credentials().prospects()
    }
}

#[cfg(feature = "credentials")]
impl Credentials<&mut Wallet> {
    pub fn put(&mut self, filing: Filing) -> Result<()> {
        self.wallet.core.credentials().put(filing)
    }

    pub fn add(&mut self, filing: Filing) -> Result<Filed> {
        self.wallet.core.credentials().add(filing)
    }

    pub fn refile_kept(&mut self) -> Result<Vec<Refiled>> {
        self.wallet.core.credentials().refile_kept()
    }

    pub fn set_trust_anchors(&mut self, anchors: &TrustAnchors) -> Result<()> {
        self.wallet.core.credentials().set_trust_anchors(anchors)
    }

    pub fn set_verifier_anchors(&mut self, anchors: &TrustAnchors) -> Result<()> {
        self.wallet.core.credentials().set_verifier_anchors(anchors)
    }

    pub fn set_registered_verifiers(&mut self, verifiers: &[RegisteredVerifier]) -> Result<()> {
        self.wallet.core.credentials().set_registered_verifiers(verifiers)
    }

    pub async fn refresh_status(&mut self) -> Result<()> {
        status::refresh_status(&self.wallet.core.exchange).await
    }
}

#[cfg(feature = "credentials")]
impl<W: Deref<Target = Wallet>> Transfer<W> {
    pub fn migration_object(&self) -> Result<(String, Password)> {
        self.wallet.core.credentials().migration_object()
    }

    pub fn missing_from_migration(&self) -> Result<Vec<String>> {
        self.wallet.core.credentials().missing_from_migration()
    }

    pub fn transaction_log(&self) -> Result<Vec<Value>> {
        self.wallet.core.credentials().transaction_log()
    }
}

#[cfg(feature = "credentials")]
impl Transfer<&mut Wallet> {
    pub async fn export(&mut self) -> Result<(Vec<u8>, Password)> {
        export::export(&mut self.wallet.core.exchange).await
    }

    pub async fn export_available(&mut self) -> Result<(Vec<u8>, Password, Vec<String>)> {
        export::export_available(&mut self.wallet.core.exchange).await
    }

    pub fn import(&mut self, file: &[u8], password: &str) -> Result<Imported, AccessError> {
        self.wallet.core.credentials().import(file, password)
    }

    pub fn import_available(
        &mut self,
        file: &[u8],
        password: &str,
    ) -> Result<Imported, AccessError> {
        self.wallet.core.credentials().import_available(file, password)
    }

    pub fn set_transaction_log(&mut self, transactions: &[Value]) -> Result<()> {
        self.wallet.core.credentials().set_transaction_log(transactions)
    }

    #[cfg(feature = "directory")]
    pub fn keep_migration_file(&mut self, file: Option<(&Path, &Password)>) -> Result<()> {
        self.wallet.core.credentials().keep_migration_file(file)
    }

    #[cfg(feature = "directory")]
    pub fn update_migration_file(&mut self) -> Result<()> {
        self.wallet.core.credentials().update_migration_file()
    }
}
