//! The leader of each group moves its data keys or registers to the current epoch, and completes erasures.
//!
//! It first makes the group refuse older epochs, and then searches the group until a whole pass finds nothing to do.
//! The result holds while epoch, term and slots stay the same. Of slots that move, only those that arrive are searched. A
//! pass that was paused or interrupted continues at its slot, and a new leader begins again. Requests that leave work
//! behind cause no search: see [`super::unfinished`].

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Instant;

use futures::future::join_all;
use kms::KeyError;
use proto::peer::KeySurvey;
use proto::peer::task_request::Task;
use store::Reader;
use store::command::{Rewrap, SystemCommand};
use store::formats::AUDIT_LEVEL;
use store::read::SlotKeys;
use store::rows::{SlotsRow, Stage};
use types::{Ciphertext, GroupId, Slot, WalletId};

use super::{Keys, TICK};
use crate::clock::ticks;
use crate::error::{Result, ServiceError};

/// Keys in one command, and slots in one read.
pub(super) const BATCH: usize = 128;
/// Keys that are at the seals at once. Requests need the seals too.
const AT_ONCE: usize = 4;
/// After a pass that fails, a group rests so many times as long as the pass took.
const REST: u32 = 4;

/// The progress in one group.
#[derive(Clone)]
pub(super) struct Sweep {
    basis: Basis,
    /// At most so many keys are left.
    pending: u64,
    is_settled: bool,
    pass: Pass,
}

/// A search of wallets.
#[derive(Clone, Default)]
struct Pass {
    slots_left: Vec<Slot>,
    has_found_work: bool,
}

/// The outcome of the work on some wallets.
pub(super) struct Settled {
    /// Keys, erasures and passphrases that needed work.
    pub(super) found: u64,
    rewrapped: u64,
    /// The error of a key that does not open, or of a passphrase whose record stays for now.
    pub(super) failure: Option<ServiceError>,
}

/// The state for which a pass counts.
#[derive(Clone, PartialEq)]
struct Basis {
    epoch: u32,
    term: Option<u64>,
    slots: SlotsRow,
    restored: bool,
    searches: u64,
    can_delete_passphrases: bool,
    can_forget: bool,
}

impl Keys {
    /// `None` while the current epoch is not open.
    fn basis(&self, reader: &Reader) -> Result<Option<Basis>> {
        let epoch = self.cx.keyring.epochs().1.current().map(|current| current.name.epoch);
        let epoch = epoch.or_else(|| self.cx.keyring.service.epoch().ok());
        let Some(epoch) = epoch.filter(|epoch| self.cx.keyring.service.of(*epoch).is_ok()) else {
            return Ok(None);
        };
        let term = reader.position()?.map(|position| position.term);
        let restored = reader.restore()?.is_some();
        Ok(Some(Basis {
            epoch,
            term,
            slots: reader.slots()?,
            restored,
            searches: self.searches.load(Ordering::Relaxed),
            can_delete_passphrases: self.can_delete_passphrases(),
            can_forget: self.can_forget(),
        }))
    }

    fn sweep_of(&self, reader: &Reader) -> Result<Option<Sweep>> {
        let basis = self.basis(reader)?;
        let sweep = self.sweeps.lock().get(&reader.group()).cloned();
        Ok(sweep.filter(|sweep| Some(&sweep.basis) == basis.as_ref()))
    }

    /// The slots of a settled search that would still count if no slot had moved.
    fn settled_slots(&self, reader: &Reader) -> Result<Option<SlotsRow>> {
        let sweep =
            self.sweeps.lock().get(&reader.group()).filter(|sweep| sweep.is_settled).cloned();
        let Some((sweep, present)) = sweep.zip(self.basis(reader)?) else { return Ok(None) };
        let unmoved = Basis { slots: sweep.basis.slots.clone(), ..present };
        Ok((unmoved == sweep.basis).then_some(unmoved.slots))
    }

    /// At most so many keys of a group are left.
    fn pending_in(&self, reader: &Reader) -> Result<u64> {
        Ok(match self.sweep_of(reader)? {
            Some(sweep) => sweep.pending,
            // The keys of a slot that has arrived are pending in its former group.
            None if self.settled_slots(reader)?.is_some() => 0,
            None if self.may_need_rewraps() => reader.counters()?.wallets,
            None => 0,
        })
    }

    /// Whether a key can be of an old epoch, or lack the part of a second seal.
    fn may_need_rewraps(&self) -> bool {
        let (_, epochs) = self.cx.keyring.epochs();
        let in_use = epochs.live().filter(|epoch| epoch.unused_ms == 0);
        in_use.map(|epoch| epoch.seals().len()).sum::<usize>() > 1
    }

    /// The groups with keys that this node leads; none before the format level of rotations.
    fn led_groups(&self) -> Vec<Reader> {
        if self.cx.node.level() < AUDIT_LEVEL {
            return Vec::new();
        }
        let is_led = |group: &GroupId| *group != GroupId::SYSTEM && self.cx.node.is_leader(*group);
        let groups = self.cx.node.groups().into_iter().filter(is_led);
        let readers = groups.filter_map(|group| self.cx.node.replica(group).ok());
        readers.filter(|reader| reader.restoring().is_ok_and(|is| !is)).collect()
    }

    pub(crate) fn pending_keys(&self) -> u64 {
        let pending = |reader: &Reader| self.pending_in(reader).ok();
        let unfinished = self.unfinished.lock().len() as u64;
        self.led_groups().iter().filter_map(pending).sum::<u64>() + unfinished
    }

    pub(super) async fn sweep_groups(&self, is_own: fn(GroupId) -> bool) {
        let mut resting = BTreeMap::new();
        let mut ticks = ticks(TICK);
        let mut failure = String::new();
        loop {
            ticks.tick().await;
            let is_open = |reader: &Reader| {
                !self
                    .sweep_of(reader)
                    .is_ok_and(|sweep| sweep.is_some_and(|sweep| sweep.is_settled))
            };
            let groups: Vec<_> = self
                .led_groups()
                .into_iter()
                .filter(|reader| is_own(reader.group()) && is_open(reader))
                .map(|reader| reader.group())
                .collect();
            resting.retain(|_, until| Instant::now() < *until);
            for group in groups {
                let began = Instant::now();
                if !resting.contains_key(&group)
                    && let Err(error) = self.sweep(group).await
                {
                    // A key that does not open would otherwise keep the node searching.
                    if matches!(error, ServiceError::Key(_)) {
                        resting.insert(group, Instant::now() + began.elapsed() * REST);
                    }
                    if std::mem::replace(&mut failure, error.to_string()) != failure {
                        tracing::warn!(%group, %error, "the rewrap waits");
                    }
                }
            }
        }
    }

    /// Makes one pass.
    async fn sweep(&self, group: GroupId) -> Result<()> {
        let reader = self.cx.read(group).await?;
        self.confirm_epochs(reader.restore()?.map(|restore| restore.backup)).await?;
        let Some(basis) = self.basis(&reader)? else { return Ok(()) };
        let has_rotated = self.cx.keyring.epochs().1.0.len() > 1;
        if has_rotated && reader.min_epoch()? < basis.epoch {
            self.cx.submit_repeatable(group, SystemCommand::RequireEpoch(basis.epoch)).await?;
        }
        let total = self.pending_in(&reader)?;
        let mut pass = self.sweep_of(&reader)?.map(|sweep| sweep.pass).unwrap_or_default();
        if pass.slots_left.is_empty() {
            let settled = self.settled_slots(&reader)?.unwrap_or_default();
            let slots = Slot::all().filter(|slot| basis.slots.has(*slot) && !settled.has(*slot));
            pass = Pass { slots_left: slots.collect(), has_found_work: false };
        }
        drop(reader);
        let report = |pending, is_settled, pass: &Pass| {
            let sweep = Sweep { basis: basis.clone(), pending, is_settled, pass: pass.clone() };
            self.sweeps.lock().insert(group, sweep);
        };
        report(total, false, &pass);
        let has_found_work = match group {
            GroupId::PUBLIC if !has_rotated => false,
            GroupId::PUBLIC => {
                self.reencrypt_registers(basis.epoch, |left| report(left, false, &pass)).await? > 0
            }
            _ => {
                let report = |done, pass: &Pass| report(total.saturating_sub(done), false, pass);
                self.rewrap_slots(group, pass, report).await?
            }
        };
        report(0, !has_found_work, &Pass::default());
        Ok(())
    }

    /// Returns whether a key or an erasure needed work. One key that does not open holds up no other.
    async fn rewrap_slots(
        &self,
        group: GroupId,
        mut pass: Pass,
        report: impl Fn(u64, &Pass),
    ) -> Result<bool> {
        let mut done = 0;
        let mut failure = None;
        while !pass.slots_left.is_empty() {
            let reader = self.cx.read(group).await?;
            let (keys, read) = self.read_keys(reader, &pass.slots_left, BATCH).await?;
            let settled = self.settle(group, keys).await?;
            pass.slots_left.drain(..read);
            pass.has_found_work |= settled.found > 0 || settled.failure.is_some();
            done += settled.rewrapped;
            failure = settled.failure.or(failure);
            report(done, &pass);
        }
        failure.map_or(Ok(pass.has_found_work), Err)
    }

    /// Completes these erasures, deletes the records of these passphrases, and rewraps those of the keys that need it.
    pub(super) async fn settle(&self, group: GroupId, read: SlotKeys) -> Result<Settled> {
        let SlotKeys { mut keys, erasures, to_forget, erased_epoch, ended_passphrases } = read;
        self.note_erasure(erased_epoch);
        keys.retain(|(wallet, wrapped)| {
            !self.cx.keyring.is_settled(wrapped) && !erasures.contains(wallet)
        });
        let found = (keys.len() + erasures.len()) as u64;
        let mut settled = Settled { found, rewrapped: 0, failure: None };
        for wallet in erasures {
            let transfer = self.cx.node.replica(group)?.transfer()?;
            let is_moving = transfer.is_some_and(|row| row.is(Slot::of(&wallet), &Stage::Sending));
            while !self.erase_here(wallet, "cluster", "complete the erasure").await? && !is_moving {
            }
        }
        match Box::pin(self.delete_passphrases(ended_passphrases)).await {
            // Only the members lead to the records of passphrases.
            Ok(0) => match Box::pin(self.forget(group, to_forget)).await {
                Ok(found) => settled.found += found,
                Err(error) => settled.failure = Some(error),
            },
            Ok(found) => settled.found += found,
            Err(error) => settled.failure = Some(error),
        }
        for batch in keys.chunks(BATCH) {
            self.cx.node.check_background(group)?;
            let mut rewraps = Vec::new();
            for together in batch.chunks(AT_ONCE) {
                for rewrap in join_all(together.iter().map(|key| self.rewrap(key))).await {
                    match rewrap {
                        Ok(rewrap) => rewraps.push(rewrap),
                        Err(error) if self.cx.keyring.is_failing().await => {
                            return Err(error.into());
                        }
                        Err(error) => settled.failure = Some(ServiceError::Key(error)),
                    }
                }
            }
            settled.rewrapped += rewraps.len() as u64;
            if !rewraps.is_empty() {
                self.cx.submit_repeatable(group, SystemCommand::Rewrap(rewraps)).await?;
            }
        }
        Ok(settled)
    }

    async fn rewrap(
        &self,
        (wallet, old): &(WalletId, Ciphertext),
    ) -> std::result::Result<Rewrap, KeyError> {
        let new = self.cx.keyring.rewrap(*wallet, old).await?;
        Ok(Rewrap { wallet: *wallet, old: old.clone(), new })
    }

    /// Reads the first of these slots, until they have `count` keys. Also returns how many it has read.
    pub(super) async fn read_keys(
        &self,
        reader: Reader,
        slots: &[Slot],
        count: usize,
    ) -> Result<(SlotKeys, usize)> {
        let slots = slots.to_vec();
        let read = move || {
            let mut all = SlotKeys::default();
            let mut read = 0;
            while read < slots.len() && all.keys.len() < count {
                let SlotKeys { keys, erasures, to_forget, erased_epoch, ended_passphrases } =
                    reader.slot_keys(slots[read])?;
                all.keys.extend(keys);
                all.erasures.extend(erasures);
                all.to_forget.extend(to_forget);
                all.ended_passphrases.extend(ended_passphrases);
                all.erased_epoch = all.erased_epoch.max(erased_epoch);
                read += 1;
            }
            Ok((all, read))
        };
        self.cx.read_many_rows(read).await
    }

    /// Asks the leader of a group whether its rewrap is done, and lets it open so many keys with each seal.
    pub(crate) async fn survey(&self, group: GroupId, keys: u32) -> Result<KeySurvey> {
        self.cx.at_group(group, Task::Survey(keys), self.survey_here(group, keys)).await
    }

    pub(crate) async fn survey_here(&self, group: GroupId, count: u32) -> Result<KeySurvey> {
        let reader = self.cx.read(group).await?;
        let settled_epoch = self
            .sweep_of(&reader)?
            // Unfinished wallets have no key of an old epoch, but may lack the part of a seal.
            .filter(|sweep| sweep.is_settled && (count == 0 || !self.has_unfinished(group)))
            .map_or(0, |sweep| sweep.basis.epoch);
        let owned = reader.slots()?;
        let mut survey = KeySurvey {
            settled_epoch,
            wallets: reader.counters()?.wallets,
            ..KeySurvey::default()
        };
        // Each drill begins at another slot.
        let mut slots = Vec::from_iter(Slot::all().filter(|slot| owned.has(*slot)));
        let first = rand::random_range(0..=slots.len());
        slots.rotate_left(first);
        for (wallet, wrapped) in
            self.read_keys(reader, &slots, count as usize).await?.0.keys.iter().take(count as usize)
        {
            if let Err(error) = self.cx.keyring.drill(*wallet, wrapped).await {
                survey.failures.push(error.to_string());
                break;
            }
            survey.opened += 1;
        }
        Ok(survey)
    }
}
