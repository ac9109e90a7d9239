//! Pairing, revocation and recovery.

use client::{AccessError, Scope};

use super::blocking::{Result, wait};
use super::wallet::{Setup, Wallet};
use crate::callbacks::CodeDisplay;
use crate::error::{CallbackError, SdkError, invalid};
use crate::members::Device;
use crate::pairing::JoinOptions;
use crate::recovery::{KeptDevices, RecoverOptions};

/// Asks the user whether the other device shows the same fingerprint and digits.
#[uniffi::export(callback_interface)]
trait Confirmation: Send + Sync {
    fn confirm(
        &self,
        device_name: String,
        fingerprint: String,
        digits: Option<String>,
    ) -> Result<bool, CallbackError>;
}

#[uniffi::export]
impl Wallet {
    /// Adds this device with the recovery code, or with the recovery passphrase of `handle`.
    #[uniffi::constructor(default(handle = None, device_passphrase = None))]
    fn recover(
        setup: Setup,
        secret: String,
        revokes_others: bool,
        handle: Option<String>,
        device_passphrase: Option<String>,
    ) -> Result<Self> {
        let (cluster, storage, protection) = setup.parts(device_passphrase)?;
        let recovery = match handle {
            Some(handle) => wait(cluster.passphrase_access(handle, secret))?,
            None => cluster.recovery(secret)?,
        };
        let keep = KeptDevices { all: !revokes_others, ids: Vec::new() };
        let options = RecoverOptions { device_name: setup.device_name, keep, wallet: None };
        Ok(Self::new(wait(recovery.run(&storage, &protection, options))?, setup.directory))
    }

    /// Shows an invitation, and waits until another device pairs with it.
    #[uniffi::constructor(default(by_digits = false, scope = "synced", device_passphrase = None))]
    fn join(
        setup: Setup,
        display: Box<dyn CodeDisplay>,
        user: Box<dyn Confirmation>,
        by_digits: bool,
        scope: String,
        device_passphrase: Option<String>,
    ) -> Result<Self> {
        let (cluster, storage, protection) = setup.parts(device_passphrase)?;
        let (device_name, scope) = (setup.device_name.clone(), Some(parse_scope(&scope)?.into()));
        let options = JoinOptions { device_name, scope, by_digits };
        let joining = wait(cluster.join(&storage, &protection, options))?;
        display.show(joining.invitation())?;
        let digits = wait(joining.connect())?;
        if !user.confirm(setup.device_name, joining.fingerprint(), digits)? {
            return Err(SdkError::from(AccessError::Declined).into());
        }
        Ok(Self::new(wait(joining.finish())?, setup.directory))
    }

    /// Adds the device that shows this invitation. Returns its id, or nothing if the user declines.
    fn pair(&self, invitation: String, user: Box<dyn Confirmation>) -> Result<Option<String>> {
        let request = wait(self.0.pairing_request(invitation))?;
        match user.confirm(request.name(), request.fingerprint(), request.digits())? {
            true => wait(self.0.pair(&request)).map(Some),
            false => wait(request.decline()).map(|()| None),
        }
    }

    /// Former name of `pair`.
    fn approve(&self, invitation: String, user: Box<dyn Confirmation>) -> Result<Option<String>> {
        self.pair(invitation, user)
    }

    fn devices(&self) -> Result<Vec<Device>> {
        Ok(self.0.devices()?)
    }

    /// Locks a device out. Returns the names of the records that it may still read.
    fn revoke(&self, id: String) -> Result<Vec<String>> {
        wait(self.0.revoke(id.clone()))?;
        Ok(self.0.exposure(id)?.records)
    }

    /// Encrypts all records with the current wallet key.
    fn reencrypt(&self) -> Result<()> {
        wait(self.0.reencrypt()).map(drop)
    }

    /// Former name of `reencrypt`.
    fn reseal(&self) -> Result<()> {
        self.reencrypt()
    }

    /// `display` gets the handle, and must not use this wallet.
    fn set_passphrase(
        &self,
        recovery_code: String,
        passphrase: String,
        display: Box<dyn CodeDisplay>,
    ) -> Result<()> {
        wait(self.0.set_passphrase(recovery_code, passphrase, display))
    }

    fn set_scope(&self, scope: String) -> Result<()> {
        wait(self.0.set_scope(parse_scope(&scope)?.into()))
    }
}

fn parse_scope(scope: &str) -> Result<Scope> {
    Ok(Scope::named(scope).ok_or_else(|| invalid("a scope is synced, all or marked"))?)
}
