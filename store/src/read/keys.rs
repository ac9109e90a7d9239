//! Reads what rotations and erasures work on: wrapped data keys, encrypted registers, and erased wallets.

use std::ops::ControlFlow;

use types::{Ciphertext, Locator, Membership, RegisterId, Slot, WalletId};

use super::Reader;
use crate::engine::Direction;
use crate::fault::Fault;
use crate::keys::{Key, WalletRef};
use crate::rows::{ErasureRow, MinMembershipRow, Register};

/// The keys of the wallets of one slot.
#[derive(Debug, Default)]
pub struct SlotKeys {
    /// Wrapped data keys. A restored wallet may have two.
    pub keys: Vec<(WalletId, Ciphertext)>,
    /// Erased wallets that still lack their certificate or have rows to delete.
    pub erasures: Vec<WalletId>,
    /// The members of wallets that were erased in an earlier epoch. They must go before that epoch is destroyed.
    pub to_forget: Vec<Membership>,
    /// The last epoch that may have wrapped the key of an erased wallet; 0 without one.
    pub erased_epoch: u32,
    /// The passphrases that were revoked or erased. Group 1 may still have their records.
    pub ended_passphrases: Vec<Locator>,
}

impl Reader {
    /// The lowest epoch that the group accepts for new keys; 0 if it accepts all.
    pub fn min_epoch(&self) -> Result<u32, Fault> {
        Ok(self.get(&Key::MinEpoch)?.unwrap_or_default())
    }

    pub fn erasure(&self, wallet: WalletId) -> Result<Option<ErasureRow>, Fault> {
        self.get(&Key::Erasure(WalletRef::of(wallet)))
    }

    /// A wallet's wrapped data key, also if only the journal of a lost cluster knows the wallet.
    pub(super) fn wrapped_key(&self, wallet: WalletId) -> Result<Option<Ciphertext>, Fault> {
        let restored = self.min_membership(wallet)?.map(|min| min.data_key);
        Ok(self.data_key(wallet)?.or(restored).filter(|key| !key.as_bytes().is_empty()))
    }

    pub fn slot_keys(&self, slot: Slot) -> Result<SlotKeys, Fault> {
        self.keys_between(WalletRef::bounds(slot))
    }

    /// As [`Reader::slot_keys`], for one wallet.
    pub fn wallet_keys(&self, wallet: WalletId) -> Result<SlotKeys, Fault> {
        self.keys_between([WalletRef::of(wallet); 2])
    }

    fn keys_between(&self, bounds: [WalletRef; 2]) -> Result<SlotKeys, Fault> {
        let range = |key: fn(WalletRef) -> Key| bounds.map(key).into();
        let id = |key: Key| key.wallet().map_or(WalletId::ZERO, WalletRef::id);
        let mut keys = self.collect(range(Key::DataKey), |key, wrapped| (id(key), wrapped))?;
        let mut ended_passphrases = Vec::new();
        let mut erased = self.collect(range(Key::Membership), |_, members: Membership| {
            ended_passphrases.extend(members.ended_passphrases());
            members.erased().then_some(members)
        })?;
        for min in self.collect(range(Key::MinMembership), |_, min: MinMembershipRow| min)? {
            let wallet = min.membership.wallet();
            ended_passphrases.extend(min.membership.ended_passphrases());
            erased.push(min.membership.erased().then_some(min.membership));
            keys.extend((!min.data_key.as_bytes().is_empty()).then_some((wallet, min.data_key)));
        }
        let mut found = SlotKeys { keys, ended_passphrases, ..SlotKeys::default() };
        for members in erased.into_iter().flatten() {
            let row = self.erasure(members.wallet())?;
            found.erased_epoch = found.erased_epoch.max(row.as_ref().map_or(0, |row| row.epoch));
            match row.filter(|row| row.is_purged) {
                None => found.erasures.push(members.wallet()),
                Some(row) if !members.is_forgotten() && row.epoch < self.min_epoch()? => {
                    found.to_forget.push(members);
                }
                Some(_) => {}
            }
        }
        Ok(found)
    }

    /// The next `count` permanent registers after this one, or the first ones.
    pub fn registers_after(
        &self,
        last: Option<RegisterId>,
        count: usize,
    ) -> Result<Vec<Register>, Fault> {
        let range = [last.unwrap_or(RegisterId::ZERO), RegisterId::from_bytes([0xff; 32])];
        let mut page = Vec::new();
        self.each(range.map(Key::Register).into(), Direction::Forward, |_, register: Register| {
            page.extend((Some(register.id) != last).then_some(register));
            if page.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(page)
    }

    /// The encrypted activity of the push that brought this head.
    pub fn push_activity(&self, wallet: WalletId, seq: u64) -> Result<Option<Ciphertext>, Fault> {
        self.get(&Key::Activity(WalletRef::of(wallet), seq, 0))
    }

    /// A wallet's encrypted activities at the heads from `seq` on, each with its head. Ends before the next head once
    /// there are `count`.
    pub fn activities(
        &self,
        wallet: WalletId,
        seq: u64,
        count: usize,
    ) -> Result<Vec<(u64, Ciphertext)>, Fault> {
        let (wallet, mut found) = (WalletRef::of(wallet), Vec::<(u64, Ciphertext)>::new());
        let range = (Key::Activity(wallet, seq, 0), Key::Activity(wallet, u64::MAX, u64::MAX));
        self.each(range, Direction::Forward, |key, sealed| match key {
            Key::Activity(_, seq, _)
                if found.len() < count || found.last().is_some_and(|last| last.0 == seq) =>
            {
                found.push((seq, sealed));
                ControlFlow::Continue(())
            }
            _ => ControlFlow::Break(()),
        })?;
        Ok(found)
    }
}
