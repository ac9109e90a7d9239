//! Revocations that the cluster has confirmed, and that the local copy lacks because their pull was brief.
//!
//! The known head does not protect them from a rollback, so the device notes them. It refuses later heads without them,
//! and repeats them before it encrypts a record.

use sync::draft::Chain;
use types::{LinkPayload, MemberId, MemberKind, Membership, SignedLink};

use super::Exchange;
use crate::error::{Result, Violation};
use crate::local::Known;

/// Note with the ids of the devices, each after the number of a head that revokes it.
const NOTE: &str = "revoked ahead";
const TAKEN_BACK: Violation = Violation::Malformed(
    "it lacks a change of the members that the cluster has confirmed: repeat the revocation or recovery",
);

/// Checks that a whole chain contains the links that led to `earlier`.
pub(crate) fn check_extends(links: &[SignedLink], earlier: &Membership) -> Result<(), Violation> {
    let last = links.get(earlier.links() as usize - 1).map(SignedLink::hash);
    if last == Some(earlier.last_link()) { Ok(()) } else { Err(TAKEN_BACK) }
}

impl Exchange {
    /// Notes the revoked devices among the `members` of head `seq`.
    pub(super) fn note_revocations(&self, seq: u64, members: &Membership) -> Result<()> {
        let Some(known) = self.records.known_if_any() else { return Ok(()) };
        let mut noted = self.revoked_ahead()?;
        for state in members.members() {
            let is_other = state.member.kind() == MemberKind::Device && state.id != self.device();
            if is_other && !state.is_active() && noted.iter().all(|(_, id)| *id != state.id) {
                noted.push((seq, state.id));
            }
        }
        noted.retain(|(_, id)| known.membership.member(id).is_none_or(|state| state.is_active()));
        let note: Vec<_> = noted.iter().map(|(seq, id)| (*seq, *id.as_bytes())).collect();
        Ok(self.records.local.set_note(NOTE, &note)?)
    }

    /// Checks a pulled state. An older head may be the answer to a pull that began before the revocation.
    pub(crate) fn check_revocations(&self, pulled: &Known) -> Result<()> {
        for (seq, id) in self.revoked_ahead()? {
            if seq <= pulled.head.head().seq && pulled.membership.active(&id).is_some() {
                return Err(TAKEN_BACK.into());
            }
        }
        Ok(())
    }

    /// Whether a whole chain has all noted revocations.
    pub(crate) fn has_revocations(&self, links: &[SignedLink]) -> Result<bool> {
        let mut noted = self.revoked_ahead()?;
        for link in links {
            if let LinkPayload::Revoke(revoke) = &link.link().payload {
                noted.retain(|(_, id)| *id != revoke.member);
            }
        }
        Ok(noted.is_empty())
    }

    /// Appends those that the chain lacks. A rotation is due then.
    pub(crate) fn repeat_revocations(&self, chain: &mut Chain) -> Result<()> {
        for (_, id) in self.revoked_ahead()? {
            if chain.membership.active(&id).is_some() {
                chain.revoke(&self.member, id)?;
            }
        }
        Ok(())
    }

    fn revoked_ahead(&self) -> Result<Vec<(u64, MemberId)>> {
        let note: Vec<(u64, [u8; 16])> = self.records.local.note(NOTE)?.unwrap_or_default();
        Ok(note.into_iter().map(|(seq, id)| (seq, MemberId::from_bytes(id))).collect())
    }
}
