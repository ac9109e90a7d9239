//! Recovery: gets a wallet back on a new device, with only the recovery code or the recovery passphrase.
//!
//! The recovered wallet is one that the code itself signed into, verified from its genesis on. A malicious cluster
//! can present an old state, and a client with only the code cannot detect that ([`Freshness`]).
//!
//! A single commit adds the new device, revokes the devices that are not kept, and changes the wallet key. If the
//! wallet has no room for the device's name, the name follows later, so that a stolen device is revoked without
//! delay.

use crypto::{MemberKeys, RecoveryCode};
use sync::draft::Chain;
use sync::verify::Verified;
use types::ids::{MemberId, WalletId};
use types::{LinkPayload, MemberKind};

use super::by_code::open_by_code;
use super::{Device, Env, Keep, Loaded, Protection, Storage, Wallet, commit::Pending};
use crate::client::Client;
use crate::error::{AccessError, ClientError, Refusal, Result, Usage};
use crate::keys::{Keys, Signer};
use crate::local::PENDING;
use crate::place::Place;
use crate::settings::Settings;

/// Options for a recovery.
#[derive(Debug)]
pub struct RecoverOptions {
    /// Name of the new device, chosen by the user.
    pub device_name: String,
    /// Protection of the new device's keys.
    pub protection: Protection,
    /// The devices to keep.
    pub keep: Keep,
    /// The wallet to recover, if the code opens several.
    pub wallet: Option<WalletId>,
}

/// Whether the recovered state is known to be the latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// Unknown: with the recovery code alone, a client cannot tell an old state from the latest one.
    Unproven,
}

/// State of the recovered wallet, and the devices that were revoked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryReport {
    /// The wallet's id.
    pub wallet: WalletId,
    /// When the recovered head was signed, in Unix seconds by the signer's clock.
    pub head_time_s: u64,
    /// Sequence number of that head, which equals the number of commits.
    pub changes: u64,
    /// Members of the wallet at that head.
    pub devices: Vec<Device>,
    /// The devices that the recovery revoked.
    pub revoked: Vec<MemberId>,
    /// Whether that head is known to be the latest.
    pub freshness: Freshness,
}

/// The recovery of a wallet on this device: show the user the [`plan`](Self::plan), then [`run`](Self::run) it.
pub struct Recovery {
    storage: Storage,
    settings: Settings,
    client: Client,
    /// The keys of the recovery code or the recovery passphrase.
    secret: Signer,
}

impl Client {
    /// Prepares a recovery into `storage` with the recovery code. Sends nothing.
    pub fn recovery(&self, storage: Storage, code: &RecoveryCode) -> Recovery {
        Recovery::new(storage, Env::of(self), code.member_keys().into())
    }
}

impl Recovery {
    /// [`Client::recovery`] over new connections. Fails if the settings are invalid.
    pub fn by_code(storage: Storage, settings: Settings, code: &RecoveryCode) -> Result<Self> {
        Ok(Client::from_settings(&settings)?.recovery(storage, code))
    }

    /// Prepares a recovery into `storage` with the keys and the connections of [`Client::passphrase_access`].
    #[cfg(feature = "passphrase")]
    pub fn by_passphrase(storage: Storage, access: &super::PassphraseAccess) -> Result<Self> {
        Ok(Self::new(storage, Env::of(&access.client), Signer::Software(access.member.clone())))
    }

    pub(super) fn new(storage: Storage, env: Env, secret: Signer) -> Self {
        Self { storage, settings: env.settings, client: env.client, secret }
    }

    /// Reports the state that [`Recovery::run`] would find and the devices that it would revoke, so that the user can
    /// confirm first. Only reads from the cluster and creates no wallet in the storage. Fails like [`Recovery::run`].
    pub async fn plan(&self, options: &RecoverOptions) -> Result<RecoveryReport, AccessError> {
        Box::pin(self.preview(options)).await.map_err(|error| self.explain(error))
    }

    /// Recovers the wallet, or continues an interrupted recovery in the same profile. Afterwards, offer the user a new
    /// recovery code ([`crate::RecoverySecrets::renew_code`]), because the old one was typed in.
    ///
    /// Fails with [`Refusal::NoWalletForCode`], or [`AccessError::WrongPassphrase`] for a recovery passphrase that was
    /// replaced; [`Usage::SeveralWallets`]; [`Refusal::NotActive`] if a device to keep is not active;
    /// [`ClientError::Integrity`] if the data is not signed by the wallet's members; otherwise like [`Wallet::push`].
    pub async fn run(
        self,
        options: RecoverOptions,
    ) -> Result<(Wallet, RecoveryReport), AccessError> {
        Box::pin(self.add_device(options)).await.map_err(|error| self.explain(error))
    }

    /// A recovery passphrase that was replaced finds no wallet.
    fn explain(&self, error: ClientError) -> AccessError {
        let is_passphrase = self.secret.member().kind() == MemberKind::Passphrase;
        match error {
            ClientError::Refused(Refusal::NoWalletForCode) if is_passphrase => {
                AccessError::WrongPassphrase
            }
            error => error.into(),
        }
    }

    fn env(&self) -> Env {
        Env { settings: self.settings.clone(), ..Env::of(&self.client) }
    }

    fn load(&self, options: &RecoverOptions) -> Result<Loaded> {
        Wallet::interrupted_recovery(self.storage.clone(), self.env(), &options.protection)
    }

    pub(super) async fn preview(&self, options: &RecoverOptions) -> Result<RecoveryReport> {
        // An interrupted recovery has an old state, and its device may be a member by now.
        let (mut env, chosen, own) = match self.load(options)? {
            Loaded::Nothing(env) => (env, options.wallet, None),
            Loaded::Wallet(wallet) => (self.env(), Some(wallet.id()), Some(wallet.device())),
        };
        // Use memory. The profile stays locked meanwhile.
        let _place = std::mem::replace(&mut env.place, Place::Memory);
        let found = open_by_code(&env.client, &self.secret, chosen).await?.verified;
        options.keep.check(&found.known.membership)?;
        let keys = Keys::generate(&Protection::FileMode)?;
        let mut report =
            Wallet::prepare_recovery(env, keys, found, options)?.recovery_report(&options.keep)?;
        report.revoked.retain(|id| Some(*id) != own);
        Ok(report)
    }

    pub(super) async fn add_device(
        &self,
        options: RecoverOptions,
    ) -> Result<(Wallet, RecoveryReport)> {
        let mut wallet = match self.load(&options)? {
            Loaded::Wallet(wallet) => *wallet,
            Loaded::Nothing(env) => {
                let opened = open_by_code(&env.client, &self.secret, options.wallet).await?;
                options.keep.check(&opened.verified.known.membership)?;
                let was_restored = opened.is_restored();
                let found = opened.commit(&env.client, &self.secret).await?;
                let keys = Keys::generate(&options.protection)?;
                let mut wallet = Wallet::prepare_recovery(env, keys, found, &options)?;
                wallet.was_restored = was_restored;
                wallet
            }
        };
        wallet.code = Some(self.secret.clone());
        if options.keep.check(&wallet.known()?.membership).is_err() {
            // The device to keep may have joined since the interruption.
            wallet.refresh().await?;
            options.keep.check(&wallet.known()?.membership)?;
        }
        let mut report = wallet.recovery_report(&options.keep)?;
        wallet.forget_other_choice(&report.revoked)?;
        wallet.join(&options.keep).await?;
        wallet.local.flush().await?;
        let now = &wallet.known()?.membership;
        let were_active = report.devices.iter().filter(|device| device.active);
        let devices = were_active.filter(|device| device.kind == MemberKind::Device);
        let devices = devices.map(|device| device.id);
        report.revoked = devices.filter(|id| now.active(id).is_none()).collect();
        Ok((wallet, report))
    }
}

impl Wallet {
    /// Returns an interrupted recovery in this location, if there is one.
    pub(super) fn interrupted_recovery(
        storage: Storage,
        env: Env,
        protection: &Protection,
    ) -> Result<Loaded> {
        match Self::load_from(storage, env, protection)? {
            Loaded::Wallet(wallet) if !wallet.is_unfinished() => Err(wallet.taken()),
            Loaded::Wallet(wallet) if wallet.known.is_some() => Ok(Loaded::Wallet(wallet)),
            Loaded::Wallet(wallet) => match wallet.local.row(PENDING)? {
                Some(_) => Err(Usage::Unfinished("the creation of a wallet").into()),
                None => Ok(Loaded::Nothing(wallet.abandon()?)),
            },
            nothing => Ok(nothing),
        }
    }

    /// Removes a commit of an earlier call that revokes other devices than `revoked`. If the cluster accepted it
    /// after all, the next commit conflicts with it, and this device is already a member.
    fn forget_other_choice(&mut self, revoked: &[MemberId]) -> Result<()> {
        let Some(pending) = self.pending()? else { return Ok(()) };
        let payloads = pending.commit.links.iter().map(|link| &link.link().payload);
        let leaving = payloads.filter_map(|payload| match payload {
            LinkPayload::Revoke(revoke) => Some(&revoke.member),
            _ => None,
        });
        if leaving.eq(revoked) { Ok(()) } else { self.forget(&pending) }
    }

    /// Prepares the local storage for the wallet of the code. This device is not a member yet.
    fn prepare_recovery(
        env: Env,
        keys: Keys,
        found: Verified,
        options: &RecoverOptions,
    ) -> Result<Self> {
        if found.known.membership.member(&keys.signer.id()).is_some() {
            return Err(Usage::Invalid(
                "these keys are or were a device of the wallet: generate new ones",
            )
            .into());
        }
        let id = found.known.membership.wallet();
        let mut wallet = Self::prepare(env, keys, id)?;
        if options.keep != Keep::All {
            wallet.note_scope(crate::Scope::All)?;
        }
        wallet.advance(found)?;
        wallet.members_mut().name_this_device(&options.device_name)?;
        Ok(wallet)
    }

    /// Reports the state before the recovery changes anything.
    fn recovery_report(&self, keep: &Keep) -> Result<RecoveryReport> {
        let head = self.known()?.head.head();
        Ok(RecoveryReport {
            wallet: head.wallet,
            head_time_s: head.time_s,
            changes: head.seq,
            devices: self.members().list()?,
            revoked: self.leaving(keep)?,
            freshness: Freshness::Unproven,
        })
    }

    fn leaving(&self, keep: &Keep) -> Result<Vec<MemberId>> {
        let active = self.known()?.membership.active_members();
        let devices = active.filter(|state| state.member.kind() == MemberKind::Device);
        let leaving = devices.filter(|state| !keep.keeps(&state.id) && state.id != self.device());
        Ok(leaving.map(|state| state.id).collect())
    }

    /// Makes this device a member, authorized by the code. Keeps the code's key until the commit is accepted, because
    /// the code must sign again after a conflict.
    async fn join(&mut self, keep: &Keep) -> Result<()> {
        let mut joined = self.commit(true, |wallet| wallet.draft_join(keep, true)).await;
        if joined.as_ref().is_err_and(|error| error.refusal_code() == Some("quota_full")) {
            // Membership links have their own quota. The next push sends the records.
            joined = self.commit(true, |wallet| wallet.draft_join(keep, false)).await;
        }
        (self.code, self.session, self.key) = (None, None, None);
        joined.map(drop)
    }

    /// Returns the commit that adds this device, revokes those not kept, and changes the wallet key. The code signs
    /// the links, and this device signs the head. `None` if a commit whose response was lost has added the device.
    fn draft_join(&mut self, keep: &Keep, with_records: bool) -> Result<Option<Pending>> {
        if !self.is_unfinished() {
            return Ok(None);
        }
        if let Some(pending) = self.pending()? {
            return Ok(Some(pending));
        }
        let before = self.wallet_key()?;
        let leaving = self.leaving(keep)?;
        let changes = if with_records { self.push_order()? } else { Vec::new() };
        let mut chain = Chain::of(self.known()?);
        let code = self.code.as_ref().ok_or(Refusal::NoWalletForCode)?;
        chain.add(&[code, &self.member], self.member.member(), &before)?;
        // A passphrase may not revoke, and the device that it has added may.
        let revoker =
            if code.member().kind() == MemberKind::Passphrase { &self.member } else { code };
        for member in leaving {
            chain.revoke(revoker, member)?;
        }
        let key = chain.rotate(code, Some(&before))?;
        let changes = self.local.encrypt_changes(&changes, self.known.as_ref(), &key)?;
        self.draft(chain, changes).map(Some)
    }
}

#[cfg(test)]
mod tests;
