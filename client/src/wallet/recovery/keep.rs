//! The devices that stay members after a recovery.

use types::{MemberKind, Membership, ids::MemberId};

use crate::error::{Refusal, Result};

/// Which existing devices stay members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Keep {
    /// None: all devices are lost, or it is unknown which one is lost.
    None,
    /// All: the user adds another device.
    All,
    /// Only these devices. Each must be active.
    Devices(Vec<MemberId>),
}

impl Keep {
    /// Refuses an id that no active device has, because the device that the user meant would be revoked.
    pub(crate) fn check(&self, members: &Membership) -> Result<()> {
        let Keep::Devices(ids) = self else { return Ok(()) };
        let is_device = |id: &MemberId| {
            members.active(id).is_some_and(|state| state.member.kind() == MemberKind::Device)
        };
        ids.iter()
            .find(|id| !is_device(id))
            .map_or(Ok(()), |id| Err(Refusal::NotActive(*id).into()))
    }

    pub(super) fn keeps(&self, id: &MemberId) -> bool {
        match self {
            Keep::None => false,
            Keep::All => true,
            Keep::Devices(ids) => ids.contains(id),
        }
    }
}
