//! Pairing, revocation and recovery.

use std::sync::Arc;

use client::{
    AccessError, Handle, JoinOptions, Joining, Keep, PassphraseAccess, RecoverOptions, Recovery,
    RecoveryCode,
};

use crate::{CodeDisplay, RUNTIME, Result, Setup, Wallet, protection, records::parse_scope, usage};

#[derive(uniffi::Record)]
pub struct Device {
    pub id: String,
    pub kind: String,
    pub name: Option<String>,
    pub is_active: bool,
    pub is_this: bool,
}

/// Asks the user whether the other device shows the same fingerprint and digits.
#[uniffi::export(with_foreign)]
pub trait Confirmation: Send + Sync {
    fn confirm(&self, device_name: String, fingerprint: String, digits: Option<String>) -> bool;
}

/// Six random words.
#[uniffi::export]
fn propose_passphrase() -> String {
    client::propose_passphrase().to_string()
}

#[uniffi::export]
impl Wallet {
    /// Adds this device with the recovery code, or with the recovery passphrase of `handle`.
    #[uniffi::constructor(default(handle = None, device_passphrase = None))]
    pub fn recover(
        setup: Setup,
        secret: &str,
        revokes_others: bool,
        handle: Option<String>,
        device_passphrase: Option<String>,
    ) -> Result<Self> {
        let (storage, settings) = setup.place();
        let keep = if revokes_others { Keep::None } else { Keep::All };
        let options = RecoverOptions {
            device_name: setup.device_name,
            protection: protection(device_passphrase),
            keep,
            wallet: None,
        };
        RUNTIME.block_on(Box::pin(async {
            let recovery = match handle {
                Some(handle) => {
                    let handle = Handle::parse(&handle).map_err(usage)?;
                    let access = PassphraseAccess::open(settings, &handle, secret).await?;
                    Recovery::by_passphrase(storage, &access)?
                }
                None => {
                    let code = RecoveryCode::parse(secret).map_err(usage)?;
                    Recovery::by_code(storage, settings, &code)?
                }
            };
            let (wallet, _) = recovery.run(options).await?;
            Ok(Self(wallet.into()))
        }))
    }

    /// Shows an invitation, and waits until another device pairs with it.
    #[uniffi::constructor(default(by_digits = false, scope = "synced", device_passphrase = None))]
    pub fn join(
        setup: Setup,
        display: Arc<dyn CodeDisplay>,
        user: Arc<dyn Confirmation>,
        by_digits: bool,
        scope: String,
        device_passphrase: Option<String>,
    ) -> Result<Self> {
        let (_runtime, (storage, settings)) = (RUNTIME.enter(), setup.place());
        let options = JoinOptions {
            device_name: setup.device_name.clone(),
            protection: protection(device_passphrase),
            scope: parse_scope(&scope)?,
            by_digits,
        };
        let mut joining = Joining::begin(storage, settings, options)?;
        display.show(joining.invitation().into());
        let digits = RUNTIME.block_on(joining.connect())?;
        if !user.confirm(setup.device_name, joining.fingerprint(), digits) {
            return Err(AccessError::Declined.into());
        }
        Ok(Self(RUNTIME.block_on(joining.finish())?.into()))
    }

    /// Adds the device that shows this invitation. Returns its id, or nothing if the user declines.
    pub fn pair(&self, invitation: &str, user: Arc<dyn Confirmation>) -> Result<Option<String>> {
        let request = RUNTIME.block_on(self.0.lock().members_mut().pairing_request(invitation))?;
        if !user.confirm(request.name.clone(), request.fingerprint.clone(), request.digits.clone())
        {
            return Ok(RUNTIME.block_on(request.decline()).map(|()| None)?);
        }
        Ok(Some(RUNTIME.block_on(self.0.lock().members_mut().pair(request))?.to_string()))
    }

    /// Former name of `pair`.
    pub fn approve(&self, invitation: &str, user: Arc<dyn Confirmation>) -> Result<Option<String>> {
        self.pair(invitation, user)
    }

    pub fn devices(&self) -> Result<Vec<Device>> {
        let device = |client::Device { id, kind, name, active, this, .. }| Device {
            id: id.to_string(),
            kind: kind.to_string(),
            name,
            is_active: active,
            is_this: this,
        };
        Ok(self.0.lock().members().list()?.into_iter().map(device).collect())
    }

    /// Locks a device out. Returns the names of the records that it may still read.
    pub fn revoke(&self, id: &str) -> Result<Vec<String>> {
        let mut wallet = self.0.lock();
        let id = id.parse().map_err(usage)?;
        RUNTIME.block_on(wallet.members_mut().revoke(id))?;
        Ok(wallet.members().exposure(id)?.records)
    }

    /// Encrypts all records with the current wallet key.
    pub fn reencrypt(&self) -> Result<()> {
        Ok(RUNTIME.block_on(self.0.lock().members_mut().reencrypt()).map(drop)?)
    }

    /// Former name of `reencrypt`.
    pub fn reseal(&self) -> Result<()> {
        self.reencrypt()
    }

    /// `display` gets the handle, and must not use the wallet.
    pub fn set_passphrase(
        &self,
        recovery_code: &str,
        passphrase: &str,
        display: Arc<dyn CodeDisplay>,
    ) -> Result<()> {
        let code = RecoveryCode::parse(recovery_code).map_err(usage)?;
        let announce = |handle: &Handle| display.show(handle.reveal().as_str().into());
        Ok(RUNTIME
            .block_on(self.0.lock().recovery().set_passphrase(&code, passphrase, announce))?)
    }
}
