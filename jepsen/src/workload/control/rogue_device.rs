//! A member with a modified client. It builds its own commits, since the SDK signs nothing unreadable.

use super::Abuse;
use crate::workload::{Access, HEALED, of_client, raw_session::RawSession, recover_options};
use client::{
    Client, ClientError, Deadlines, Keep, Protection, Record, RecoverOptions, RecoveryCode,
    Refusal, Settings, SharedWallet, Storage, Violation,
};
use crypto::{DeviceKeys, MemberKeys, SoftwareMember, WalletKey, sign_link};
use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};
use sync::{
    draft::{self, Chain, Draft, RecordChanges},
    error::SyncError,
    keyring::Keyring,
    known::Known,
    random::rng,
    verify::authenticate,
};
use tokio::time::sleep;
use types::{LinkPayload, LinkRefused, MemberId, RecordId, Secret};

/// Time between two writes.
const PAUSE: Duration = Duration::from_millis(30);
/// The record that it keeps replacing. That needs no room in a full wallet.
const NOISE: RecordId = RecordId::from_bytes([1; RecordId::LEN]);
/// The most links and bytes in one commit.
const LINKS_AT_ONCE: usize = 64;
const BYTES_AT_ONCE: usize = 256 << 10;
/// So often a device can add and revoke the maximum of members, and still add them once more.
const CROWDS: usize = 6;

/// Adds a device that writes unreadable records with these ids, and returns its id. For tests of how a program shows
/// such records.
///
/// # Errors
/// The cluster refuses the code, or does not answer.
pub async fn sign_unreadable_records(
    settings: Settings,
    code: &RecoveryCode,
    records: &[RecordId],
) -> Result<MemberId, ClientError> {
    let mut device = RogueDevice::join_at(settings, code).await?;
    let mut state = device.pull_at_next_node().await?;
    for record in records {
        state.victim = *record;
        state.commit(&device.keys, Abuse::Record, 1).await?;
    }
    Ok(device.id())
}

/// A device that works against the owner of its wallet.
pub struct RogueDevice {
    access: Arc<Access>,
    keys: Arc<SoftwareMember>,
    /// Only opens sessions.
    wallet: SharedWallet,
    deadlines: Deadlines,
    node: usize,
    /// `None` after a failure, which may have hidden a new head.
    state: Option<State>,
}

/// The wallet at its latest head, and the node that has served it.
struct State {
    session: RawSession,
    known: Known,
    key: WalletKey,
    /// The record that [`Abuse::Record`] writes.
    victim: RecordId,
}

impl RogueDevice {
    /// Adds a device that uses up all bytes of the wallet, and makes its chain of links as large as it can.
    ///
    /// # Errors
    /// The cluster refuses the code, or does not answer.
    pub async fn fill(settings: Settings, code: &RecoveryCode) -> Result<Self, ClientError> {
        let mut device = Self::join_at(settings, code).await?;
        let (mut state, keys) = (device.pull_at_next_node().await?, &*device.keys);
        state.commit(keys, Abuse::Write, 1).await?;
        state.use_up(keys, Abuse::Bytes, BYTES_AT_ONCE).await?;
        for _ in 0..CROWDS {
            state.use_up(keys, Abuse::Members, LINKS_AT_ONCE).await?;
            state.revoke_own_devices(keys, false).await?;
        }
        state.use_up(keys, Abuse::Members, LINKS_AT_ONCE).await?;
        state.use_up(keys, Abuse::Links, 4).await?;
        state.revoke_own_devices(keys, true).await?;
        Ok(device)
    }

    /// Pulls, and returns a future that writes without end. It pulls no more, so it loses after the first other commit.
    ///
    /// # Errors
    /// The cluster refuses this device, or does not answer.
    pub async fn race(&mut self) -> Result<impl Future<Output = ()>, ClientError> {
        let mut state = self.pull_at_next_node().await?;
        if state.known.membership.rotation_due() {
            state.commit(&self.keys, Abuse::Links, 1).await?;
        }
        state.commit(&self.keys, Abuse::Write, 1).await?;
        Ok(async move {
            loop {
                let _ = state.commit(&self.keys, Abuse::Write, 1).await;
                sleep(PAUSE).await;
            }
        })
    }

    async fn join_at(settings: Settings, code: &RecoveryCode) -> Result<Self, ClientError> {
        let Settings { endpoints, ca_pem } = settings;
        Self::join(Arc::new(Access { endpoints, ca_pem, ..Access::default() }), code, HEALED).await
    }

    pub(super) async fn join(
        access: Arc<Access>,
        code: &RecoveryCode,
        deadlines: Deadlines,
    ) -> Result<RogueDevice, ClientError> {
        let keys = Arc::new(SoftwareMember::generate_device(&mut rng()));
        let protection = Protection::outside(keys.clone()).await?;
        let options = RecoverOptions { protection, ..recover_options(Keep::All) };
        let recovery =
            Client::from_settings(&access.starting_with(0))?.recovery(Storage::Memory, code);
        let (wallet, _) = recovery.open(options).await.map_err(of_client)?;
        wallet.set_deadlines(deadlines)?;
        Ok(RogueDevice { access, keys, wallet, deadlines, node: 0, state: None })
    }

    /// Its id as a member.
    pub fn id(&self) -> MemberId {
        self.keys.id()
    }

    /// Writes until the future is dropped, also after refusals.
    pub(super) async fn keep_writing(mut self) {
        loop {
            let _ = self.abuse(Abuse::Write).await;
            sleep(PAUSE).await;
        }
    }

    pub(super) async fn abuse(&mut self, abuse: Abuse) -> Result<(), ClientError> {
        let mut state = match self.state.take() {
            Some(state) => state,
            None => self.pull_at_next_node().await?,
        };
        match abuse {
            Abuse::Members | Abuse::Links => state.use_up(&self.keys, abuse, LINKS_AT_ONCE).await?,
            Abuse::Bytes => state.use_up(&self.keys, abuse, BYTES_AT_ONCE).await?,
            _ => state.commit(&self.keys, abuse, 1).await?,
        }
        self.state = Some(state);
        Ok(())
    }

    /// Adds a reader, and lets that reader sign a new record. Returns whether the node has accepted that.
    pub(super) async fn write_as_reader(&mut self) -> Result<bool, ClientError> {
        self.state = None;
        let State { mut session, known, key, .. } = self.pull_at_next_node().await?;
        let reader = DeviceKeys::generate_reader(&mut rng()).member;
        let mut chain = Chain::of(&known);
        chain.add(&[&*self.keys, &reader], reader.member(), &key)?;
        let added = draft::commit(Some(&known), chain, RecordChanges::default(), &*self.keys, 0)?;
        session.push(&added.commit).await?;

        let known = added.after;
        let record = Record::new("opaque", "by a reader", "").encode();
        let mut changes = RecordChanges::default();
        changes.add(&random_id(), Some(Secret::new(record.to_vec())), Some(&known), &key)?;
        let written = draft::commit(Some(&known), Chain::of(&known), changes, &reader, 0)?;
        match session.push(&written.commit).await {
            Err(error) if error.refusal_code() == Some("not_authorised") => Ok(false),
            pushed => pushed.map(|()| true),
        }
    }

    async fn pull_at_next_node(&mut self) -> Result<State, ClientError> {
        self.node = (self.node + 1) % self.access.endpoints.len();
        let exported = Arc::new(self.wallet.session().await?);
        let mut session = RawSession::new(&self.access, self.node, exported, self.deadlines)?;
        let received = session.pull_all().await?;
        let known = authenticate(self.wallet.id(), &received)?;
        let keyring = Keyring::open(&*self.keys, self.wallet.id(), &received.links, u32::MAX)?;
        let generation = known.membership.generation();
        let key = keyring.newest().ok_or(Violation::Key { generation })?;
        Ok(State { session, known, key, victim: random_id() })
    }
}

impl State {
    /// Commits smaller and smaller amounts, until not even the smallest one fits.
    async fn use_up(
        &mut self,
        keys: &SoftwareMember,
        abuse: Abuse,
        mut amount: usize,
    ) -> Result<(), ClientError> {
        while amount > 0 {
            match self.commit(keys, abuse, amount).await {
                Err(error) if is_limit(&error) => amount /= 4,
                committed => committed?,
            }
        }
        Ok(())
    }

    /// Revokes all later devices. The rotations of the key pass every limit, so one for each makes the largest chain.
    async fn revoke_own_devices(
        &mut self,
        keys: &SoftwareMember,
        rotates_for_each: bool,
    ) -> Result<(), ClientError> {
        let active = self.known.membership.active_members().map(|state| state.id);
        let later = Vec::from_iter(active.skip_while(|id| *id != keys.id()).skip(1));
        for devices in later.chunks(if rotates_for_each { 1 } else { usize::MAX }) {
            let mut chain = Chain::of(&self.known);
            devices.iter().try_for_each(|device| chain.revoke(keys, *device))?;
            let key = chain.rotate(keys, Some(&self.key))?;
            let draft = draft::commit(Some(&self.known), chain, RecordChanges::default(), keys, 0)?;
            self.session.push(&draft.commit).await?;
            (self.known, self.key) = (draft.after, key);
        }
        Ok(())
    }

    async fn commit(
        &mut self,
        keys: &SoftwareMember,
        abuse: Abuse,
        amount: usize,
    ) -> Result<(), ClientError> {
        let (draft, new_key) = self.draft(keys, abuse, amount)?;
        self.session.push(&draft.commit).await?;
        self.known = draft.after;
        if let Some(key) = new_key {
            self.key = key;
        }
        Ok(())
    }

    /// Builds a commit with `amount` links or bytes. Also returns the wallet key, if the commit changes it.
    fn draft(
        &self,
        keys: &SoftwareMember,
        abuse: Abuse,
        amount: usize,
    ) -> Result<(Draft, Option<WalletKey>), SyncError> {
        let (mut chain, mut changes) = (Chain::of(&self.known), RecordChanges::default());
        let mut write = |id: RecordId, key: &WalletKey| {
            let record = Record::new("opaque", id.to_string(), vec![0; amount]);
            changes.add(&id, Some(Secret::new(record.encode().to_vec())), Some(&self.known), key)
        };
        let mut new_key = None;
        match abuse {
            Abuse::Write => write(NOISE, &self.key)?,
            Abuse::Bytes => write(random_id(), &self.key)?,
            Abuse::Record => write(self.victim, &self.foreign_key())?,
            Abuse::Grant => new_key = Some(self.rotate_for_itself(keys, &mut chain)?),
            Abuse::History => new_key = Some(chain.rotate(keys, Some(&self.foreign_key()))?),
            Abuse::Links => {
                for _ in 0..amount {
                    new_key = Some(chain.rotate(keys, new_key.as_ref().or(Some(&self.key)))?);
                }
            }
            Abuse::Members => {
                for _ in 0..amount {
                    let new = SoftwareMember::generate_device(&mut rng());
                    chain.add(&[keys, &new], new.member(), &self.key)?;
                }
            }
        }
        let now_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        Ok((draft::commit(Some(&self.known), chain, changes, keys, now_s)?, new_key))
    }

    /// A key of the current generation that no member has.
    fn foreign_key(&self) -> WalletKey {
        let first = WalletKey::generate(&mut rng(), *self.key.wallet());
        (1..self.key.generation()).fold(first, |key, _| key.successor(&mut rng()))
    }

    /// Appends a rotation in which the grants of all other members are damaged.
    fn rotate_for_itself(
        &self,
        keys: &SoftwareMember,
        chain: &mut Chain,
    ) -> Result<WalletKey, SyncError> {
        let key = self.key.successor(&mut rng());
        let members = chain.membership.grantees().map(|state| &state.member);
        let mut rotate = key.rotate(&mut rng(), Some(&self.key), members)?;
        for grant in rotate.seals.iter_mut().filter(|grant| grant.member != keys.id()) {
            grant.ct[0] ^= 1;
        }
        let link = chain.next_link(keys.id(), LinkPayload::Rotate(rotate));
        chain.push(sign_link(&mut rng(), &[keys], &link)?)?;
        Ok(key)
    }
}

fn random_id() -> RecordId {
    RecordId::from_bytes(rand::random())
}

fn is_limit(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused(Refusal::Link(LinkRefused::TooManyMembers)))
        || error.refusal_code() == Some("quota_full")
}
