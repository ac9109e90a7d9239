//! Invitations: registration tokens that create one wallet.
//!
//! Each is a register, found by the hash of its token. The value is its expiry, and after its use the hash of token and
//! wallet. So the same wallet can try again, and the register does not show which wallet that is.
//!
//! Its use makes the register temporary, so it is deleted after an hour. A search deletes those that have expired.

use std::sync::Arc;

use proto::v1::Invitation;
use rand::RngExt;
use store::command::SystemCommand;
use store::formats::{AUDIT_LEVEL, RECOVERABLE_LEVEL};
use store::rows::{Register, Retention};
use types::{GroupId, WalletId, tagged};

use crate::context::Context;
use crate::error::{Result, ServiceError};
use crate::registers::{IN_CLEAR, Registers, register_id};

mod registration;

pub use registration::Registration;

const DAY_S: u64 = 86_400;

/// Decides who may create a wallet.
pub struct Invitations {
    cx: Arc<Context>,
    registers: Arc<Registers>,
    registration: Registration,
}

impl Invitations {
    pub(crate) fn new(
        cx: Arc<Context>,
        registers: Arc<Registers>,
        registration: Registration,
    ) -> Self {
        Self { cx, registers, registration }
    }

    fn has_invitations(&self) -> bool {
        matches!(self.registration, Registration::Invitation | Registration::Oidc)
    }

    /// Issues an invitation that is valid for this time, or with 0 for a week.
    pub async fn invite(&self, valid_s: u64) -> Result<Invitation> {
        if !self.has_invitations() {
            return Err(ServiceError::Refused(
                "invitations need registration.mode = \"invitation\" or \"oidc\"".into(),
            ));
        }
        if valid_s > 366 * DAY_S {
            return Err(ServiceError::malformed("an invitation is valid for at most a year"));
        }
        self.cx.node.require_level(AUDIT_LEVEL).await?;
        let token = format!("hfinvite-{}", hex::encode(kms::rng().random::<[u8; 16]>()));
        let expires =
            self.cx.clock.now_s().saturating_add(if valid_s == 0 { 7 * DAY_S } else { valid_s });
        let old = self.registers.load(register_id("invitation", token.as_bytes())).await?;
        self.registers.swap_in_clear(&old, &expires.to_be_bytes(), Retention::Permanent).await?;
        Ok(Invitation { token, expires })
    }

    /// Whether every owner of an account may have an invitation.
    pub(crate) fn invites_accounts(&self) -> bool {
        matches!(self.registration, Registration::Oidc)
    }

    /// Whether a client with this token may create this wallet. Uses an invitation up.
    pub(crate) async fn admits(&self, token: &str, wallet: &WalletId) -> Result<bool> {
        if !self.has_invitations() {
            return Ok(self.registration.admits(token));
        }
        let claim = tagged("holdfast/1 invitation", &[wallet.as_bytes(), token.as_bytes()]);
        loop {
            let old =
                Box::pin(self.registers.load(register_id("invitation", token.as_bytes()))).await?;
            match old.value.expose().split_first_chunk() {
                Some((expires, []))
                    if old.is_permanent && self.cx.clock.now_s() < u64::from_be_bytes(*expires) =>
                {
                    let used = [&expires[..], &claim].concat();
                    // The next round shows whose claim came first.
                    if self.cx.node.level() >= RECOVERABLE_LEVEL {
                        let version = old.version + 1;
                        let value = [&IN_CLEAR, &used[..]].concat();
                        let used = Register { id: old.id, version, value: value.into() };
                        Box::pin(self.retire(vec![used])).await?;
                    } else {
                        Box::pin(self.registers.swap_in_clear(&old, &used, Retention::Journaled))
                            .await?;
                    }
                }
                value => return Ok(value.is_some_and(|(_, claimed)| claimed == claim)),
            }
        }
    }

    /// Deletes the invitations that expired before this time, and the used ones that older programs have left.
    pub(crate) async fn delete_invitations(&self, expired_s: u64) -> Result<()> {
        let mut last = None;
        loop {
            let page = self.cx.registers_after(&mut last).await?;
            if page.is_empty() {
                return Ok(());
            }
            let next = |old: Register| Register { version: old.version + 1, ..old };
            let over = page.into_iter().filter(|register| is_over(register, expired_s));
            let over = Vec::from_iter(over.map(next));
            if !over.is_empty() {
                self.retire(over).await?;
            }
        }
    }

    async fn retire(&self, registers: Vec<Register>) -> Result<()> {
        self.cx.submit_repeatable(GroupId::PUBLIC, SystemCommand::Retire(registers)).await.map(drop)
    }
}

/// Whether a register is an invitation that was used, or that expired before this time.
fn is_over(register: &Register, expired_s: u64) -> bool {
    let value = register.value.as_bytes().strip_prefix(&IN_CLEAR);
    let is_other = [Register::EPOCHS, Register::BARS].contains(&register.id);
    match value.filter(|_| !is_other).and_then(<[u8]>::split_first_chunk) {
        Some((expires, [])) => u64::from_be_bytes(*expires) < expired_s,
        Some((_, claim)) => claim.len() == 32,
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_used_and_expired_invitations_are_deleted() {
        let (id, expires) = (register_id("invitation", b"token"), 100_u64.to_be_bytes());
        let is_deleted = |id, parts: &[&[u8]], now_s| {
            is_over(&Register { id, version: 1, value: parts.concat().into() }, now_s)
        };

        assert!(is_deleted(id, &[&IN_CLEAR, &expires], 101));
        assert!(is_deleted(id, &[&IN_CLEAR, &expires, &[7; 32]], 0));
        assert!(!is_deleted(id, &[&IN_CLEAR, &expires], 100));
        assert!(!is_deleted(id, &[&[0, 0, 0, 1], &expires, &[7; 32]], 101), "it is encrypted");
        assert!(!is_deleted(Register::EPOCHS, &[&IN_CLEAR, &expires, &[7; 32]], 101));
    }
}
