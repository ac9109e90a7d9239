//! The limits on a wallet's links, with a reserve for its owner.
//!
//! No links of a device can keep the owner from revoking, recovering or erasing:
//!
//! | link | passes |
//! |---|---|
//! | Revoke, Erase, the first Rotate after a Revoke or an Add | always; the Adds bound their number |
//! | others of a recovery code or passphrase | up to [`CODE_LINKS_MAX`] |
//! | others of a device | up to the wallet's limit, [`DEVICE_BYTES_MAX`] and [`DEVICE_GRANTEES_MAX`] |
//!
//! Only servers apply these limits. Devices follow every chain that [`Membership`] admits.

use crate::limits::{GRANTEES_MAX, MAIL_MAX, WALLET_LINKS};
use crate::link::{Link, LinkPayload, SignedLink};
use crate::member::MemberKind;
use crate::membership::Membership;
use crate::rejection::Rejection;
use crate::signature::MemberSignature;

/// Number of links up to which a recovery code or passphrase adds members.
pub const CODE_LINKS_MAX: u32 = WALLET_LINKS + 2_048;
/// Size of the chain up to which a device adds members, in bytes. Every recovery downloads the chain, and a pairing
/// transfers at most half as much.
pub const DEVICE_BYTES_MAX: usize = 2 * MAIL_MAX;
/// Number of members with an encryption key up to which a device adds one. A passphrase needs a free place, because it
/// cannot revoke. A device can also revoke them one by one beyond all limits, each time with a key grant for all others.
/// That adds about 1 MiB to the chain, and four times as much for twice the members.
pub const DEVICE_GRANTEES_MAX: usize = GRANTEES_MAX.div_ceil(2);

/// The chain before the new links.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Used {
    bytes: usize,
    is_rotation_due: bool,
}

impl Used {
    /// A chain of so many bytes that leads to these members.
    pub const fn new(bytes: usize, members: &Membership) -> Self {
        Self { bytes, is_rotation_due: members.rotation_due() }
    }
}

/// Size of a link with its signatures, in bytes.
pub fn size(link: &SignedLink) -> usize {
    link.bytes().len() + link.signatures().len() * MemberSignature::LEN
}

/// Checks the new links of a wallet that may have `limit` links. `after` has admitted them.
///
/// # Errors
/// [`Rejection::QuotaFull`].
pub fn check(
    links: &[SignedLink],
    after: &Membership,
    used: Used,
    limit: u32,
) -> Result<(), Rejection> {
    let Used { mut bytes, is_rotation_due: mut may_rotate } = used;
    for signed in links {
        let link = signed.link();
        bytes = bytes.saturating_add(size(signed));
        match link.payload {
            LinkPayload::Genesis(_) | LinkPayload::Revoke(_) | LinkPayload::Erase => {}
            LinkPayload::Rotate(_) if may_rotate => {}
            _ => check_growth(link, after, bytes, limit)?,
        }
        may_rotate = !matches!(link.payload, LinkPayload::Rotate(_));
    }
    Ok(())
}

/// Checks a link that its signer could repeat without end. The chain has `bytes` with it.
fn check_growth(
    link: &Link,
    after: &Membership,
    bytes: usize,
    limit: u32,
) -> Result<(), Rejection> {
    let within = |found: usize, limit: usize, what: &str| match found <= limit {
        true => Ok(()),
        false => Err(Rejection::QuotaFull { what: what.to_owned(), limit: limit as u64 }),
    };
    let links = link.n.saturating_add(1);
    if after.member(&link.signer).is_some_and(|signer| signer.member.kind() != MemberKind::Device) {
        return within(links as usize, CODE_LINKS_MAX as usize, "links");
    }
    within(links as usize, limit as usize, "links")?;
    within(bytes, DEVICE_BYTES_MAX, "bytes of links")?;
    if matches!(link.payload, LinkPayload::Add(_)) {
        let active = after.members().iter().filter(|state| state.is_active_after(links));
        let grantees = active.filter(|state| state.member.encryption_key().is_some());
        within(grantees.count(), DEVICE_GRANTEES_MAX, "members")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
