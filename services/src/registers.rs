//! Reads and changes registers, from any node.
//!
//! A change reads a linearizable state, decides, and swaps. If another change came first, it decides again.

use std::sync::Arc;

use crypto::{KeyringError, Session};
use store::command::SystemCommand;
use store::formats::REGISTER_LEVEL;
use store::rows::{Register, Retention};
use types::{GroupId, RegisterId, Secret};

use crate::context::Context;
use crate::context::members::check_writer;
use crate::error::{Code, Result, ServiceError};
use crate::keys::Keys;
pub(crate) use crate::keys::register_ids::{IN_CLEAR, register_id};

const HOUR_S: u64 = 3600;

/// A register as it was read.
pub(crate) struct Loaded {
    pub(crate) id: RegisterId,
    pub(crate) version: u64,
    pub(crate) is_permanent: bool,
    /// Empty if the register does not exist.
    pub(crate) value: Secret,
}

/// Small values in group 1, which any node changes by compare-and-swap.
pub(crate) struct Registers {
    cx: Arc<Context>,
    keys: Arc<Keys>,
}

impl Registers {
    pub(crate) fn new(cx: Arc<Context>, keys: Arc<Keys>) -> Self {
        Self { cx, keys }
    }

    /// Reads the permanent register with this id, or else the temporary one.
    pub(crate) async fn load(&self, id: RegisterId) -> Result<Loaded> {
        self.cx.check_serving()?;
        self.cx.node.require_level(REGISTER_LEVEL).await?;
        let reader = self.cx.read(GroupId::PUBLIC).await?;
        self.keys.refresh_epochs();
        let _ = self.cx.keyring.open_epochs().await;
        let permanent = reader.register(id)?;
        let is_permanent = permanent.is_some();
        let stored = permanent.or(reader.temporary_register(id)?);
        let version = stored.as_ref().map_or(0, |stored| stored.version);
        let open = |stored: Register| match stored.value.as_bytes().strip_prefix(&IN_CLEAR) {
            Some(value) => Ok(Secret::new(value.to_vec())),
            None => self.cx.keyring.service.open_register(id, version, stored.value.as_bytes()),
        };
        let value = match stored.map(open) {
            // Temporary registers are not encrypted anew, and stay until others take their place.
            Some(Err(KeyringError::UnknownEpoch(epoch)))
                if !is_permanent && epoch < self.cx.keyring.service.epoch()? =>
            {
                Secret::new(Vec::new())
            }
            value => value.unwrap_or_else(|| Ok(Secret::new(Vec::new())))?,
        };
        Ok(Loaded { id, version, is_permanent, value })
    }

    /// Replaces the value. Returns false if the register has changed since it was read.
    pub(crate) async fn swap(
        &self,
        old: &Loaded,
        value: &[u8],
        retention: Retention,
    ) -> Result<bool> {
        self.cx.check_room(GroupId::PUBLIC)?;
        self.swap_urgently(old, value, retention).await
    }

    /// As [`Registers::swap`], for a step of a recovery. It passes even if the disk is nearly full.
    pub(crate) async fn swap_urgently(
        &self,
        old: &Loaded,
        value: &[u8],
        retention: Retention,
    ) -> Result<bool> {
        self.keys.ensure_epochs().await?;
        let encrypted = self.cx.keyring.service.encrypt_register(
            &mut kms::rng(),
            old.id,
            old.version.saturating_add(1),
            value,
        )?;
        self.swap_stored(old, encrypted, retention).await
    }

    /// As [`Registers::swap`], for a value that is no secret. Rotations need not encrypt it anew.
    pub(crate) async fn swap_in_clear(
        &self,
        old: &Loaded,
        value: &[u8],
        retention: Retention,
    ) -> Result<bool> {
        self.cx.check_room(GroupId::PUBLIC)?;
        self.swap_stored(old, [&IN_CLEAR, value].concat(), retention).await
    }

    async fn swap_stored(
        &self,
        old: &Loaded,
        value: Vec<u8>,
        retention: Retention,
    ) -> Result<bool> {
        let new =
            Register { id: old.id, version: old.version.saturating_add(1), value: value.into() };
        match self.cx.submit_repeatable(GroupId::PUBLIC, SystemCommand::Swap(new, retention)).await
        {
            Err(error) if error.code() == Code::Conflict => Ok(false),
            swapped => swapped.map(|_| true),
        }
    }

    /// Checks that the member of a session is active, and counts one of the actions that its wallet has per hour.
    /// Repeating the action for the same subject does not count.
    pub(crate) async fn count_action(
        &self,
        session: &Session,
        what: &'static str,
        subject: &[u8; 16],
        limit: usize,
    ) -> Result<()> {
        let id = register_id(what, session.wallet.as_bytes());
        let (members, old) = tokio::try_join!(self.cx.members_of(session.wallet), self.load(id))?;
        check_writer(members, session.member)?;
        self.add_action(old, what, subject, limit, |_| 1).await
    }

    /// Counts one of the actions that a wallet or account has per hour.
    pub(crate) async fn count(
        &self,
        owner: &[u8; 32],
        what: &'static str,
        subject: &[u8; 16],
        limit: usize,
    ) -> Result<()> {
        self.count_cost(owner, what, subject, limit, |_| 1).await
    }

    /// As [`Registers::count`], for actions whose subject tells how much of the limit they use.
    pub(crate) async fn count_cost(
        &self,
        owner: &[u8; 32],
        what: &'static str,
        subject: &[u8; 16],
        limit: usize,
        cost: fn(&[u8]) -> usize,
    ) -> Result<()> {
        let old = self.load(register_id(what, owner)).await?;
        self.add_action(old, what, subject, limit, cost).await
    }

    async fn add_action(
        &self,
        mut old: Loaded,
        what: &'static str,
        subject: &[u8; 16],
        limit: usize,
        cost: fn(&[u8]) -> usize,
    ) -> Result<()> {
        loop {
            let now_s = self.cx.clock.now_s();
            // Each action is its time, big-endian, and its subject.
            let mut actions = old.value.expose().as_chunks::<24>().0.to_vec();
            // One far ahead comes from a wrong clock, and must not use up the limit until then.
            actions.retain(|action| {
                let time_s = action.first_chunk().map_or(0, |time| u64::from_be_bytes(*time));
                now_s.abs_diff(time_s) < HOUR_S
            });
            if actions.iter().any(|action| action.ends_with(subject)) {
                return Ok(());
            }
            if actions.iter().map(|action| cost(&action[8..])).sum::<usize>() + cost(subject)
                > limit
            {
                return Err(ServiceError::TooOften { what, limit });
            }
            let actions = [actions.as_flattened(), &now_s.to_be_bytes(), subject].concat();
            if self.swap(&old, &actions, Retention::Temporary).await? {
                return Ok(());
            }
            old = self.load(old.id).await?;
        }
    }
}
