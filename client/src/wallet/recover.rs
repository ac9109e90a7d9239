//! Recovery: gets a wallet back on a new device, with only the recovery code or the recovery passphrase.
//!
//! The recovered wallet is one that the code itself signed into, verified from its genesis on. A malicious cluster
//! can present an old state. Only a comparison code lets the client detect that ([`Recovery::at_least`]).
//!
//! A single commit revokes the devices that are not kept, changes the wallet key, and adds the new device. Nothing may
//! delay the revocation of a stolen device: the new device's name follows later if the wallet is full, and large
//! records are downloaded after a first commit with the revocations.

use crypto::{MemberKeys, RecoveryCode, WalletKey};
use parking_lot::Mutex;
use sync::draft::Chain;
use sync::record::Record;
use sync::verify::{Tip, Verified};
use types::ids::{MemberId, WalletId};
use types::{Head, LinkPayload, MemberKind, Membership, SignedLink};

use super::by_code::{CodeReader, Opened};
use super::compare::HeadCode;
use super::remedy::Ahead;
use super::{Device, Env, Keep, Loaded, Protection, Storage, Wallet};
use crate::client::Client;
use crate::error::{AccessError, ClientError, Refusal, Result, Usage};
use crate::fetch::FOR_REMEDY;
use crate::keys::{Keys, Signer};
use crate::local::PENDING;
use crate::place::Place;
use crate::settings::Settings;

const OTHER_WALLET: Usage = Usage::Invalid(
    "this profile has the incomplete recovery of a wallet that this code does not open: use another profile",
);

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
    /// Members of the wallet at that head, and those in `revoked` that joined later.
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
    /// With the keys of the recovery code or the recovery passphrase.
    reader: CodeReader,
    /// The state that the plan has shown, so that it is downloaded once.
    planned: Mutex<Option<Box<Opened>>>,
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
        let reader = CodeReader { client: env.client, code: secret, oldest: None };
        Self { storage, settings: env.settings, reader, planned: Mutex::default() }
    }

    /// Accepts only a wallet whose history contains the head of this [comparison
    /// code](crate::SharedWallet::comparison_code). Otherwise the recovery changes nothing, and fails with the code
    /// `rollback` or `fork`. So the cluster cannot undo a revocation from before that head.
    ///
    /// Fails with [`Usage::Code`] if the code is mistyped.
    pub fn at_least(mut self, comparison_code: &str) -> Result<Self> {
        self.reader.oldest = Some(HeadCode::parse(comparison_code)?);
        Ok(Self { planned: Mutex::default(), ..self })
    }

    /// Reports the state that [`Recovery::run`] would find and the devices that it would revoke, so that the user can
    /// confirm first. Only reads from the cluster and creates no wallet in the storage. Fails like [`Recovery::run`].
    pub async fn plan(&self, options: &RecoverOptions) -> Result<RecoveryReport, AccessError> {
        self.reader
            .client
            .deadline()
            .scope(self.preview(options))
            .await
            .map_err(|error| self.explain(error))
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
        self.reader
            .client
            .deadline()
            .scope(self.add_device(options))
            .await
            .map_err(|error| self.explain(error))
    }

    /// A recovery passphrase that was replaced finds no wallet.
    fn explain(&self, error: ClientError) -> AccessError {
        let is_passphrase = self.reader.code.member().kind() == MemberKind::Passphrase;
        match error {
            ClientError::Refused(Refusal::NoWalletForCode) if is_passphrase => {
                AccessError::WrongPassphrase
            }
            error => error.into(),
        }
    }

    fn env(&self) -> Env {
        Env { settings: self.settings.clone(), ..Env::of(&self.reader.client) }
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
        // A plan stores nothing, so it releases the profile before it waits for the network.
        env.place = Place::Memory;
        let opened = self.reader.open(chosen, FOR_REMEDY).await?;
        let Tip { head, membership, .. } = &opened.tip;
        options.keep.check(membership)?;
        let keys = Keys::generate(&Protection::FileMode)?;
        let wallet = Wallet::prepare_recovery(env, keys, self.reader.decrypt(&opened)?, options)?;
        let mut report = wallet.recovery_report(head.head())?;
        report.revoked = leaving(membership, &options.keep, own);
        *self.planned.lock() = Some(Box::new(opened));
        Ok(report)
    }

    pub(super) async fn add_device(
        &self,
        options: RecoverOptions,
    ) -> Result<(Wallet, RecoveryReport)> {
        let (mut wallet, found) = match self.load(&options)? {
            Loaded::Wallet(wallet) => Box::pin(self.resume(*wallet, &options.keep)).await?,
            Loaded::Nothing(env) => Box::pin(self.begin(env, &options)).await?,
        };
        let mut report = wallet.recovery_report(&found)?;
        wallet.code = Some(self.reader.code.clone());
        let has_joined = !wallet.is_unfinished();
        Box::pin(wallet.join(&options.keep)).await?;
        // The code may have keys that the new device cannot derive.
        wallet.mend_keys().await;
        wallet.complete_heads().await;
        wallet.code = None;
        wallet.connection.set_session(None);
        wallet.forget_key();
        if has_joined && let Err(error) = wallet.push().await {
            tracing::warn!(%error, "the name of this device waits for the next push");
        }
        wallet.local.flush().await?;
        let members = wallet.known()?.membership.members().iter();
        let devices = members.filter(|state| state.member.kind() == MemberKind::Device);
        let revoked = devices.filter(|state| state.revoked.is_some_and(|n| n >= found.links));
        report.revoked = revoked.map(|state| state.id).collect();
        let mut later = wallet.members().list()?;
        later.retain(|device| device.added >= found.links && report.revoked.contains(&device.id));
        report.devices.append(&mut later);
        Ok((wallet, report))
    }

    /// Stores the wallet on this device. Also returns the head before the recovery.
    async fn begin(&self, env: Env, options: &RecoverOptions) -> Result<(Wallet, Head)> {
        let is_code = self.reader.code.member().kind() == MemberKind::RecoveryCode;
        // A passphrase must add the device to revoke. After an interruption, outside keys could not be added again.
        let is_outside = matches!(options.protection, Protection::Outside(_));
        let may_revoke = (is_code || !is_outside) && options.keep != Keep::All;
        let prefer = if may_revoke { FOR_REMEDY.brief() } else { FOR_REMEDY };
        let opened = match self.take_plan(options) {
            Some(planned) => *planned,
            None => self.reader.open(options.wallet, prefer).await?,
        };
        let keys = Keys::generate(&options.protection)?;
        options.keep.check(&opened.tip.membership)?;
        Record::of_device(&keys.signer.id(), &options.device_name).check()?;
        if opened.tip.membership.member(&keys.signer.id()).is_some() {
            let problem = "these keys are or were a device of the wallet: generate new ones";
            return Err(Usage::Invalid(problem).into());
        }
        let was_restored = opened.is_restored();
        let opened = self.reader.commit(opened, prefer).await?;
        let found = *opened.tip.head.head();
        if may_revoke && opened.received.lacks_records() {
            let device = (!is_code).then(|| keys.signer.clone());
            Box::pin(self.revoke_first(&opened, &options.keep, device)).await?;
        }
        let opened = self.reader.with_records(opened).await?;
        let mut wallet =
            Wallet::prepare_recovery(env, keys, self.reader.decrypt(&opened)?, options)?;
        wallet.connection.set_session(Some(opened.session));
        wallet.was_restored = was_restored;
        Ok((wallet, found))
    }

    fn take_plan(&self, options: &RecoverOptions) -> Option<Box<Opened>> {
        self.planned.lock().take().filter(|planned| {
            planned.session.is_fresh()
                && options.wallet.is_none_or(|chosen| chosen == planned.session.wallet)
                && options.keep.check(&planned.tip.membership).is_ok()
        })
    }

    /// Revokes without the records. With a `device`, also adds it; if it is never stored, the next recovery revokes it.
    async fn revoke_first(
        &self,
        opened: &Opened,
        keep: &Keep,
        device: Option<Signer>,
    ) -> Result<()> {
        let mut wallet = self.reader.as_member(opened);
        if let Some(device) = device {
            wallet.code = Some(std::mem::replace(&mut wallet.member, device));
        }
        let build = |wallet: &Wallet, chain: &mut Chain, links: &[SignedLink]| -> Result<_> {
            if wallet.code.is_some() {
                return wallet.link_join(chain, links, keep);
            }
            for device in leaving(&chain.membership, keep, None) {
                chain.revoke(&wallet.member, device)?;
            }
            Ok(None)
        };
        let ahead = Ahead { tip: opened.tip.clone(), links: opened.received.links.clone() };
        wallet.remedy_from(Some(ahead), &build).await.map(drop)
    }

    /// Like [`Recovery::begin`], after an interruption.
    async fn resume(&self, mut wallet: Wallet, keep: &Keep) -> Result<(Wallet, Head)> {
        wallet.code = Some(self.reader.code.clone());
        if wallet.known()?.membership.member(&self.reader.code.id()).is_none() {
            // The code may be newer than the interruption.
            match wallet.refresh().await {
                Err(ClientError::Refused(Refusal::NotActive(_) | Refusal::NoWalletForCode)) => {}
                pulled => pulled?,
            }
            wallet.known()?.membership.member(&self.reader.code.id()).ok_or(OTHER_WALLET)?;
        }
        if keep.check(&wallet.known()?.membership).is_err() {
            // The device to keep may have joined since the interruption.
            wallet.refresh().await?;
            keep.check(&wallet.known()?.membership)?;
        }
        if let Some(oldest) = self.reader.oldest {
            oldest.check(wallet.past_head(oldest.seq).await?)?;
        }
        let revoked = leaving(&wallet.known()?.membership, keep, Some(wallet.device()));
        wallet.forget_other_choice(&revoked)?;
        let found = *wallet.known()?.head.head();
        Ok((wallet, found))
    }
}

/// The active devices that are neither kept nor the `new` one.
fn leaving(members: &Membership, keep: &Keep, new: Option<MemberId>) -> Vec<MemberId> {
    let devices =
        members.active_members().filter(|state| state.member.kind() == MemberKind::Device);
    devices.map(|state| state.id).filter(|id| !keep.keeps(id) && Some(*id) != new).collect()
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
        let id = found.known.membership.wallet();
        let mut wallet = Self::prepare(env, keys, id)?;
        if options.keep != Keep::All {
            wallet.note_scope(crate::Scope::All)?;
        }
        wallet.advance(found)?;
        wallet.members_mut().name_this_device(&options.device_name)?;
        Ok(wallet)
    }

    /// Reports the state at a head up to the known one, without revocations.
    fn recovery_report(&self, head: &Head) -> Result<RecoveryReport> {
        let mut devices = self.members().list()?;
        devices.retain(|device| device.added < head.links);
        for device in &mut devices {
            device.active |= device.revoked.take_if(|n| *n >= head.links).is_some();
        }
        Ok(RecoveryReport {
            wallet: head.wallet,
            head_time_s: head.time_s,
            changes: head.seq,
            devices,
            revoked: Vec::new(),
            freshness: Freshness::Unproven,
        })
    }

    /// Makes this device a member, authorized by the code.
    async fn join(&mut self, keep: &Keep) -> Result<()> {
        let was_unfinished = self.is_unfinished();
        self.send_stored(Self::pending).await?;
        let mut ahead = None;
        if was_unfinished && !self.is_unfinished() {
            // The cluster may have accepted that commit long ago.
            ahead = Box::pin(self.pull_briefly()).await?;
        }
        let with_name = |wallet: &Self, chain: &mut Chain, links: &[SignedLink]| {
            wallet.link_join(chain, links, keep)
        };
        let without_name = |wallet: &Self, chain: &mut Chain, links: &[SignedLink]| {
            wallet.link_join(chain, links, keep).map(|_| None)
        };
        let mut joined = self.remedy_from(ahead, &with_name).await;
        if joined.as_ref().is_err_and(|error| error.refusal_code() == Some("quota_full")) {
            // Membership links have their own quota. The next push sends the records.
            joined = self.remedy_from(None, &without_name).await;
        }
        if let Some(members) = joined? {
            self.catch_up(&members).await?;
        }
        Ok(())
    }

    /// Appends the links of the recovery, and returns the new wallet key. `None` if an earlier commit has left nothing
    /// to do.
    fn link_join(
        &self,
        chain: &mut Chain,
        links: &[SignedLink],
        keep: &Keep,
    ) -> Result<Option<WalletKey>> {
        let (code, leaving) =
            (self.reader(), leaving(&chain.membership, keep, Some(self.device())));
        let is_new = match chain.membership.member(&self.device()) {
            Some(own) if !own.is_active() => return Err(Refusal::NotActive(own.id).into()),
            Some(_) if leaving.is_empty() => return Ok(None),
            own => own.is_none(),
        };
        let before = self.newest_key(links)?;
        if code.member().kind() != MemberKind::Passphrase {
            // The revocations make room in a wallet with the maximum number of members.
            leaving.into_iter().try_for_each(|device| chain.revoke(code, device))?;
            let key = chain.rotate(code, before.as_ref())?;
            if is_new {
                chain.add(&[code, &self.member], self.member.member(), &key)?;
            }
            return Ok(Some(key));
        }
        // A passphrase may not revoke, and the device that it has added may. Nodes keep a place for that device.
        let before = before.map_or_else(|| chain.rotate(code, None), Ok)?;
        if is_new {
            chain.add(&[code, &self.member], self.member.member(), &before)?;
        }
        leaving.into_iter().try_for_each(|device| chain.revoke(&self.member, device))?;
        Ok(Some(chain.rotate(code, Some(&before))?))
    }
}

#[cfg(test)]
mod tests;
