//! Recovery: gets a wallet back on a new device, with only the recovery code or the recovery passphrase.
//!
//! The recovered wallet is one that the code itself signed into, verified from its genesis on. A malicious cluster
//! can present an old state. Only a comparison code lets the client detect that ([`Recovery::at_least`]).
//!
//! A single commit revokes the devices that are not kept, changes the wallet key, and adds the new device. Nothing may
//! delay the revocation of a stolen device: the new device's name follows later if the wallet is full, and large
//! records are downloaded after a first commit with the revocations.

use std::sync::atomic::{AtomicBool, Ordering};

use crypto::{MemberKeys, RecoveryCode, SoftwareMember};
use parking_lot::Mutex;
use sync::draft::Chain;
use sync::random::rng;
use sync::record::Record;
use sync::verify::Tip;
use types::ids::{MemberId, WalletId};
use types::prefer::Prefer;
use types::{Head, MemberKind, SignedLink};

use super::by_code::{CodeReader, Opened};
use super::keep::Keep;
use crate::client::Client;
use crate::error::{AccessError, ClientError, Refusal, Result, Usage};
use crate::fetch::FOR_CONTROL;
use crate::keys::{Keys, Protection, Signer};
use crate::place::Storage;
use crate::settings::Settings;
use crate::wallet::audit::compare::HeadCode;
use crate::wallet::core::Core;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::control::Ahead;
use crate::wallet::lifecycle::open::{Env, Loaded, interrupted_recovery};
use crate::wallet::lifecycle::vacancy::Vacancy;
use crate::wallet::members::devices::{self, Device};
use crate::wallet::members::lost::mend_keys;

mod device;

use device::{after_revocations, is_refusal_of, leaving};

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

/// The recovery of a wallet on this device: show the user the [`plan`](Self::plan), then [`open`](Self::open) it.
pub struct Recovery {
    storage: Storage,
    settings: Settings,
    /// With the keys of the recovery code or the recovery passphrase.
    reader: CodeReader,
    /// The state that the plan has shown, so that it is downloaded once.
    planned: Mutex<Option<Box<Opened>>>,
    /// Whether [`Recovery::revoke_first`] has succeeded.
    has_revoked: AtomicBool,
}

/// The state in which a recovery has found the wallet.
struct Start {
    /// The head before the recovery.
    found: Head,
    /// Set if the local copy lacks that head.
    ahead: Option<Ahead>,
    /// See [`Recovery::revoke_first`].
    stand_in: Option<MemberId>,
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
    pub fn by_passphrase(
        storage: Storage,
        access: &super::passphrase::PassphraseAccess,
    ) -> Result<Self> {
        Ok(Self::new(storage, Env::of(&access.client), Signer::Software(access.member.clone())))
    }

    pub(crate) fn new(storage: Storage, env: Env, secret: Signer) -> Self {
        let reader = CodeReader { client: env.client, code: secret, oldest: None };
        Self {
            storage,
            settings: env.settings,
            reader,
            planned: Mutex::default(),
            has_revoked: false.into(),
        }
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

    /// Reports the state that [`Recovery::open`] would find and the devices that it would revoke, so that the user can
    /// confirm first. Only reads from the cluster and creates no wallet in the storage. Fails like [`Recovery::open`].
    pub async fn plan(&self, options: &RecoverOptions) -> Result<RecoveryReport, AccessError> {
        self.reader
            .client
            .deadline()
            .scope(self.preview(options))
            .await
            .map_err(|error| self.explain(error))
    }

    /// Like [`Recovery::plan`], but a stolen device cannot delay it: if the records exceed 256 KiB, it downloads none,
    /// and the devices have no names.
    pub async fn plan_briefly(
        &self,
        options: &RecoverOptions,
    ) -> Result<RecoveryReport, AccessError> {
        let plan = self.preview_with(options, FOR_CONTROL.brief());
        self.reader.client.deadline().scope(plan).await.map_err(|error| self.explain(error))
    }

    /// See [`Recovery::open`].
    pub(crate) async fn recover(
        self,
        options: RecoverOptions,
    ) -> Result<(Core, RecoveryReport), AccessError> {
        let added = self.reader.client.deadline().scope(self.add_device(options)).await;
        added.map_err(|error| self.explain(error))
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
        interrupted_recovery(self.storage.clone(), self.env(), &options.protection)
    }

    pub(crate) async fn preview(&self, options: &RecoverOptions) -> Result<RecoveryReport> {
        self.preview_with(options, FOR_CONTROL).await
    }

    async fn preview_with(
        &self,
        options: &RecoverOptions,
        prefer: Prefer,
    ) -> Result<RecoveryReport> {
        // An interrupted recovery has an old state, and its device may be a member by now.
        let (chosen, own) = match self.load(options)? {
            Loaded::Nothing(_) => (options.wallet, None),
            Loaded::Wallet(core) => (Some(core.exchange.wallet()), Some(core.exchange.device())),
        };
        let opened = self.reader.open(chosen, prefer).await?;
        let Tip { head, membership, .. } = &opened.tip;
        options.keep.check(membership)?;
        let devices = if prefer.is_brief && opened.received.lacks_records() {
            membership.members().iter().map(|state| Device::new(state, None, false)).collect()
        } else {
            let found = self.reader.decrypt(&opened).await?;
            let keys = Keys::generate(&Protection::FileMode)?;
            devices::list(device::prepare(self.env(), keys, found, options).await?.records())?
        };
        let mut report = report_at(head.head(), devices);
        report.revoked = leaving(membership, &options.keep, own);
        *self.planned.lock() = Some(Box::new(opened));
        Ok(report)
    }

    pub(crate) async fn add_device(
        &self,
        options: RecoverOptions,
    ) -> Result<(Core, RecoveryReport)> {
        match self.try_add_device(options).await {
            Err(error) if self.has_revoked.load(Ordering::Relaxed) => Err(after_revocations(error)),
            added => added,
        }
    }

    async fn try_add_device(&self, options: RecoverOptions) -> Result<(Core, RecoveryReport)> {
        let (mut core, begun) = match self.load(&options)? {
            Loaded::Wallet(core) => (*core, None),
            Loaded::Nothing(env) => {
                let vacancy = Vacancy::release(self.storage.clone(), env.place)?;
                let (core, start) = Box::pin(self.begin(&vacancy, &options)).await?;
                (core, Some(start))
            }
        };
        let steps = core.exchange.steps.clone();
        let report = steps.drive_setup(self.finish(&mut core, begun, &options.keep)).await?;
        core.exchange.records.reload()?;
        Ok((core, report))
    }

    /// Makes the device of a stored wallet a member. `begun` is `None` after an interruption.
    async fn finish(
        &self,
        core: &mut Core,
        begun: Option<Start>,
        keep: &Keep,
    ) -> Result<RecoveryReport> {
        let exchange = &mut core.exchange;
        exchange.code = Some(self.reader.code.clone());
        let Start { found, ahead, stand_in } = match begun {
            Some(start) => start,
            None => Box::pin(self.resume(exchange, keep)).await?,
        };
        let name_follows = exchange.records.is_member() || ahead.is_some();
        Box::pin(device::join(exchange, ahead, keep)).await?;
        if let Some(oldest) = self.reader.oldest.filter(|_| name_follows) {
            // The records have come with another pull, which must be of that history too.
            oldest.check(exchange.past_head(oldest.seq).await.map_err(after_revocations)?)?;
        }

        // The code may have keys that the new device cannot derive.
        mend_keys(exchange).await;
        exchange.complete_heads().await;
        device::forget_code(exchange);
        if name_follows && let Err(error) = core.push().await {
            tracing::warn!(%error, "the name of this device waits for the next push");
        }
        core.records().local.flush().await?;

        let mut all_devices = devices::list(core.records())?;
        let mut report = report_at(&found, all_devices.clone());
        for state in core.exchange.known()?.membership.members() {
            let is_device = state.member.kind() == MemberKind::Device && Some(state.id) != stand_in;
            if is_device && state.revoked.is_some_and(|link| link >= found.links) {
                report.revoked.push(state.id);
            }
        }
        all_devices
            .retain(|device| device.added >= found.links && report.revoked.contains(&device.id));
        report.devices.append(&mut all_devices);
        Ok(report)
    }

    /// Stores the wallet on this device.
    async fn begin(&self, vacancy: &Vacancy, options: &RecoverOptions) -> Result<(Core, Start)> {
        let may_revoke = options.keep != Keep::All;
        let prefer = if may_revoke { FOR_CONTROL.brief() } else { FOR_CONTROL };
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
        let mut stand_in = None;
        if may_revoke && opened.received.lacks_records() {
            stand_in = Box::pin(self.revoke_first(&opened, &options.keep, vacancy)).await?;
        }
        let opened = self.reader.with_records(opened).await?;
        let verified = self.reader.decrypt(&opened).await?;
        let env = Env { place: vacancy.claim().await?, ..self.env() };
        let mut core = device::prepare(env, keys, verified, options).await?;
        core.exchange.connection.set_session(Some(opened.session));
        core.was_restored = was_restored;
        Ok((core, Start { found, ahead: None, stand_in }))
    }

    fn take_plan(&self, options: &RecoverOptions) -> Option<Box<Opened>> {
        self.planned.lock().take().filter(|planned| {
            planned.session.is_fresh()
                && options.wallet.is_none_or(|chosen| chosen == planned.session.wallet)
                && options.keep.check(&planned.tip.membership).is_ok()
        })
    }

    /// Revokes without the records.
    ///
    /// A passphrase may not revoke, so it adds a stand-in device for that, whose id this returns. Its keys are never
    /// stored, and the commit that adds the new device revokes it. The new device cannot take that part: it is not
    /// stored yet, and after an interruption its outside keys could not be added again.
    async fn revoke_first(
        &self,
        opened: &Opened,
        keep: &Keep,
        vacancy: &Vacancy,
    ) -> Result<Option<MemberId>> {
        let is_passphrase = self.reader.code.member().kind() == MemberKind::Passphrase;
        let mut exchange = match is_passphrase {
            true => {
                self.reader.in_memory(opened, SoftwareMember::generate_device(&mut rng()).into())
            }
            false => self.reader.as_member(opened),
        };
        let build = |exchange: &Exchange, chain: &mut Chain, links: &[SignedLink]| -> Result<_> {
            // A device is stored before it is added, so this protects that of another recovery in the same profile.
            vacancy.check()?;
            let leaving = leaving(&chain.membership, keep, None);
            if is_passphrase && !leaving.is_empty() {
                return device::link_join(exchange, chain, links, keep);
            }
            leaving.into_iter().try_for_each(|device| chain.revoke(&exchange.member, device))?;
            Ok(None)
        };
        exchange.control_from(Some(opened.ahead()), &build).await?;
        self.has_revoked.store(true, Ordering::Relaxed);
        Ok(is_passphrase.then(|| exchange.device()))
    }

    /// Like [`Recovery::begin`], after an interruption.
    async fn resume(&self, exchange: &mut Exchange, keep: &Keep) -> Result<Start> {
        let code = self.reader.code.id();
        let stored = &exchange.known()?.membership;
        let is_new_code = stored.member(&code).is_none();
        let stored_seq = exchange.records.seq();
        // The comparison code, the code, or a device to keep may be newer than the interruption.
        let pulled = match self.reader.oldest {
            Some(oldest) if oldest.seq > stored_seq => {
                device::pull_briefly_to(exchange, oldest).await.map(Some)
            }
            _ if is_new_code || keep.check(stored).is_err() => exchange.pull_briefly().await,
            _ => Ok(None),
        };
        let ahead = match pulled {
            Err(error) if is_new_code && is_refusal_of(code, &error) => None,
            pulled => pulled?,
        };
        let members = exchange.members_at(ahead.as_ref())?;
        members.member(&code).ok_or(OTHER_WALLET)?;
        keep.check(members)?;
        if let Some(oldest) = self.reader.oldest.filter(|oldest| oldest.seq <= stored_seq) {
            oldest.check(exchange.past_head(oldest.seq).await?)?;
        }
        let stored = *exchange.known()?.head.head();
        let ahead = ahead.filter(|ahead| ahead.tip.head.head().seq > stored.seq);
        let found = ahead.as_ref().map_or(stored, |ahead| *ahead.tip.head.head());
        let revoked = leaving(&exchange.known()?.membership, keep, Some(exchange.device()));
        device::forget_other_choice(&exchange.records, &revoked)?;
        Ok(Start { found, ahead, stand_in: None })
    }
}

/// Reports the state at a head, without revocations. `devices` may be of a later head.
fn report_at(head: &Head, mut devices: Vec<Device>) -> RecoveryReport {
    devices.retain(|device| device.added < head.links);
    for device in &mut devices {
        device.active |= device.revoked.take_if(|n| *n >= head.links).is_some();
    }
    RecoveryReport {
        wallet: head.wallet,
        head_time_s: head.time_s,
        changes: head.seq,
        devices,
        revoked: Vec::new(),
        freshness: Freshness::Unproven,
    }
}

#[cfg(test)]
mod tests;
