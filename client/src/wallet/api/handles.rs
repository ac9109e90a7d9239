//! Handles: the methods of a wallet, grouped by feature. The file of each feature implements its methods.
//!
//! A handle only borrows the wallet. A handle with methods that work on a [`crate::Snapshot`] has two accessors:
//! `members` reads, and `members_mut` also changes the wallet. No accessor is called `devices` or `history`, because
//! those methods return lists in released versions.

use crate::wallet::Wallet;

/// Devices and other members: lists, pairing, revocation.
///
/// `W` is `&Wallet` from [`Wallet::members`], or `&mut Wallet` from [`Wallet::members_mut`].
#[doc(hidden)]
pub struct Members<W> {
    pub(in crate::wallet) wallet: W,
}

/// The recovery code and the recovery passphrase. [`crate::Recovery`] uses them on a new device.
#[doc(hidden)]
pub struct RecoverySecrets<'a> {
    pub(in crate::wallet) wallet: &'a mut Wallet,
}

/// Credential files: storage, portability and status.
///
/// `W` is `&Wallet` from [`Wallet::credentials`], or `&mut Wallet` from [`Wallet::credentials_mut`].
#[cfg(feature = "credentials")]
#[doc(hidden)]
pub struct Credentials<W> {
    pub(in crate::wallet) wallet: W,
}

/// The wallet's part of the audit log: history, proofs and receipts.
#[doc(hidden)]
pub struct AuditTrail<'a> {
    pub(in crate::wallet) wallet: &'a mut Wallet,
}

/// The binding to an account, and erasure. Each needs the recovery code.
#[doc(hidden)]
pub struct Ownership<'a> {
    pub(in crate::wallet) wallet: &'a mut Wallet,
}

/// Export and import of the whole wallet, and Migration Objects for other wallet apps.
///
/// `W` is `&Wallet` from [`Wallet::transfer`], or `&mut Wallet` from [`Wallet::transfer_mut`].
#[cfg(feature = "credentials")]
#[doc(hidden)]
pub struct Transfer<W> {
    pub(in crate::wallet) wallet: W,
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
