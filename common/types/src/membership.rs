//! Membership of a wallet, computed from its chain of links.
//!
//! A link is admitted only if the rules of chain and authority (docs/internals/formats.md, Link) allow it for the
//! members before it. A refused link changes nothing. Server and client run the same code.
//!
//! `crypto` verifies the signatures. Keys of members never change and revoked members are kept, so the
//! membership after a link has the keys of all its signers.

use serde::{Deserialize, Serialize};

use crate::envelope::Envelope;
use crate::ids::{LinkHash, Locator, MemberId, WalletId};
use crate::limits::GRANTEES_MAX;
use crate::link::{Add, Genesis, Link, LinkPayload, Revoke, Rotate, SignedLink};
use crate::member::{Member, MemberKind, Right};
use crate::suite::Suite;

mod refused;

pub use refused::LinkRefused;

/// A member, with the links that added and revoked it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberState {
    /// Member id, the hash of `member`.
    pub id: MemberId,
    /// Kind and keys.
    pub member: Member,
    /// Number of the link that added the member.
    pub added: u32,
    /// Number of the link that revoked the member, if any.
    pub revoked: Option<u32>,
}

impl MemberState {
    fn new(member: Member, added: u32) -> Self {
        Self { id: member.id(), member, added, revoked: None }
    }

    /// Whether the member is active now.
    pub const fn is_active(&self) -> bool {
        self.revoked.is_none()
    }

    /// Whether the member was active after the first `links` links.
    pub fn is_active_after(&self, links: u32) -> bool {
        self.added < links && self.revoked.is_none_or(|revoked| revoked >= links)
    }
}

/// Members of a wallet, and the other state that its links define.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    wallet: WalletId,
    links: u32,
    last_link: LinkHash,
    generation: u32,
    rotation_due: bool,
    erased: bool,
    min_suite: Suite,
    /// Active and revoked members, in the order of their addition.
    members: Vec<MemberState>,
}

impl Membership {
    /// Creates the membership from a genesis link.
    ///
    /// # Errors
    /// If the link is not a genesis or breaks a rule for one.
    pub fn genesis(link: &SignedLink) -> Result<Self, LinkRefused> {
        let LinkPayload::Genesis(genesis) = &link.link().payload else {
            return Err(LinkRefused::NoGenesis);
        };
        check_genesis(genesis, &link.link().signer)?;
        let members = genesis.members.iter();
        Ok(Self {
            wallet: link.wallet(),
            links: 1,
            last_link: link.hash(),
            generation: 0,
            rotation_due: false,
            erased: false,
            min_suite: Suite::P256,
            members: members.map(|member| MemberState::new(*member, 0)).collect(),
        })
    }

    /// Membership after `links`, which continue `before` or begin a wallet.
    ///
    /// # Errors
    /// The number of the first refused link, and the reason.
    pub fn after(before: Option<&Self>, links: &[SignedLink]) -> Result<Self, (u32, LinkRefused)> {
        let (mut membership, links) = match (before, links) {
            (Some(before), _) => (before.clone(), links),
            (None, [first, rest @ ..]) => (Self::genesis(first).map_err(|why| (0, why))?, rest),
            (None, []) => return Err((0, LinkRefused::NoGenesis)),
        };
        for link in links {
            let n = membership.links;
            membership.admit(link).map_err(|why| (n, why))?;
        }
        Ok(membership)
    }

    /// Applies the next link. A refused link changes nothing.
    ///
    /// # Errors
    /// The first rule that the link breaks.
    pub fn admit(&mut self, signed: &SignedLink) -> Result<(), LinkRefused> {
        let link = signed.link();
        self.check_position(link)?;
        let signer = self.active(&link.signer).ok_or(LinkRefused::SignerInactive)?;
        self.check_authority(signer, &link.payload)?;
        match &link.payload {
            LinkPayload::Genesis(_) => {
                return Err(LinkRefused::OutOfPlace { expected: self.links });
            }
            LinkPayload::Rotate(rotate) => {
                self.check_rotate(rotate)?;
                self.generation = rotate.generation;
                self.rotation_due = false;
            }
            LinkPayload::Add(add) => {
                self.check_add(add)?;
                self.members.push(MemberState::new(add.member, link.n));
            }
            LinkPayload::Revoke(Revoke { member, .. }) => {
                let revoked =
                    self.members.iter_mut().find(|state| state.id == *member && state.is_active());
                revoked.ok_or(LinkRefused::NotAMember)?.revoked = Some(link.n);
                self.rotation_due = true;
            }
            LinkPayload::MinSuite(suite) => {
                // Encryption keys need no check: all of them fit every suite that the parser knows.
                if *suite <= self.min_suite {
                    return Err(LinkRefused::SuiteNotRising);
                }
                self.min_suite = *suite;
            }
            LinkPayload::Erase => self.erased = true,
        }
        self.links += 1; // Cannot overflow: see `check_position`.
        self.last_link = signed.hash();
        Ok(())
    }

    /// Marks the wallet as erased without a link. Only servers do this, for an owner who has no key left.
    pub const fn erase(&mut self) {
        self.erased = true;
    }

    /// The rest that servers keep of an erased wallet: its id, and the number of links, which orders the journal.
    #[must_use]
    pub const fn forgotten(&self) -> Self {
        Self {
            wallet: self.wallet,
            links: self.links,
            last_link: LinkHash::ZERO,
            generation: 0,
            rotation_due: false,
            erased: true,
            min_suite: Suite::P256,
            members: Vec::new(),
        }
    }

    /// Whether this is the result of [`Membership::forgotten`].
    pub const fn is_forgotten(&self) -> bool {
        self.members.is_empty()
    }

    /// Checks the rules for every link: its place in the chain, its wallet, its suite, and whether its kind
    /// may stand here.
    fn check_position(&self, link: &Link) -> Result<(), LinkRefused> {
        if self.erased {
            return Err(LinkRefused::Erased);
        }
        if link.n != self.links || self.links == u32::MAX {
            return Err(LinkRefused::OutOfPlace { expected: self.links });
        }
        if link.wallet != self.wallet {
            return Err(LinkRefused::OtherWallet);
        }
        if link.prev != self.last_link {
            return Err(LinkRefused::OtherChain);
        }
        if link.suite < self.min_suite {
            return Err(LinkRefused::SuiteTooLow);
        }
        if self.generation == 0 && !matches!(link.payload, LinkPayload::Rotate(_)) {
            return Err(LinkRefused::RotateFirst);
        }
        Ok(())
    }

    fn check_authority(
        &self,
        signer: &MemberState,
        payload: &LinkPayload,
    ) -> Result<(), LinkRefused> {
        match signer.member.may(self.right_for(signer.id, payload)) {
            true => Ok(()),
            false => {
                Err(LinkRefused::NotAllowed { signer: signer.member.kind(), link: payload.kind() })
            }
        }
    }

    /// The right that the signer of a link needs.
    fn right_for(&self, signer: MemberId, payload: &LinkPayload) -> Right {
        use MemberKind::{Device, RecoveryCode};
        let had_code = || self.members.iter().any(|state| state.member.kind() == RecoveryCode);
        match payload {
            LinkPayload::Rotate(_) => Right::Rotate,
            LinkPayload::MinSuite(_) => Right::RaiseSuite,
            LinkPayload::Add(add) => match add.member.kind() {
                Device => Right::AddDevice,
                RecoveryCode if had_code() => Right::AddCode,
                RecoveryCode => Right::AddFirstCode,
                _ => Right::Own,
            },
            LinkPayload::Revoke(revoke) => match self.active(&revoke.member) {
                Some(target) if target.member.kind() != Device || target.id == signer => Right::Own,
                _ => Right::RevokeDevice,
            },
            LinkPayload::Genesis(_) | LinkPayload::Erase => Right::Own,
        }
    }

    fn check_rotate(&self, rotate: &Rotate) -> Result<(), LinkRefused> {
        if Some(rotate.generation) != self.generation.checked_add(1) {
            return Err(LinkRefused::Generation);
        }
        if !rotate.history.is_empty() {
            let history = Envelope::parse(&rotate.history).map_err(|_| LinkRefused::History)?;
            if history.header.wallet != self.wallet || history.header.suite < self.min_suite {
                return Err(LinkRefused::History);
            }
        }
        let mut expected: Vec<_> = self.grantees().map(|state| state.id).collect();
        expected.sort_unstable();
        if !rotate.seals.iter().map(|grant| grant.member).eq(expected) {
            return Err(LinkRefused::Seals);
        }
        if rotate.seals.iter().any(|grant| grant.suite < self.min_suite) {
            return Err(LinkRefused::SuiteTooLow);
        }
        Ok(())
    }

    fn check_add(&self, add: &Add) -> Result<(), LinkRefused> {
        if add.generation != self.generation {
            return Err(LinkRefused::Generation);
        }
        if add.seal.as_ref().is_some_and(|grant| grant.suite < self.min_suite) {
            return Err(LinkRefused::SuiteTooLow);
        }
        if self.members.iter().any(|state| state.member.shares_key_with(&add.member)) {
            return Err(LinkRefused::KeyReused);
        }
        if add.member.encryption_key().is_some() && self.grantees().count() >= GRANTEES_MAX {
            return Err(LinkRefused::TooManyMembers);
        }
        Ok(())
    }

    /// The wallet.
    pub const fn wallet(&self) -> WalletId {
        self.wallet
    }

    /// Number of links.
    pub const fn links(&self) -> u32 {
        self.links
    }

    /// Hash of the last link.
    pub const fn last_link(&self) -> LinkHash {
        self.last_link
    }

    /// The current generation of the wallet key; 0 between the genesis and the first rotation.
    pub const fn generation(&self) -> u32 {
        self.generation
    }

    /// Whether a member was revoked and the wallet key not rotated since. Until then no record may change.
    pub const fn rotation_due(&self) -> bool {
        self.rotation_due
    }

    /// Whether the wallet was erased. No link may follow.
    pub const fn erased(&self) -> bool {
        self.erased
    }

    /// Minimum suite of later links, heads, key grants and envelopes.
    pub const fn min_suite(&self) -> Suite {
        self.min_suite
    }

    /// Active and revoked members, in the order of their addition.
    pub fn members(&self) -> &[MemberState] {
        &self.members
    }

    /// Finds a member, active or revoked.
    pub fn member(&self, id: &MemberId) -> Option<&MemberState> {
        self.members.iter().find(|state| state.id == *id)
    }

    /// Finds an active member.
    pub fn active(&self, id: &MemberId) -> Option<&MemberState> {
        self.member(id).filter(|state| state.is_active())
    }

    /// Whether a member is active, and has this right.
    pub fn allows(&self, id: &MemberId, right: Right) -> bool {
        self.active(id).is_some_and(|state| state.member.may(right))
    }

    /// Whether the wallet has ever had a reader. Earlier versions cannot open such a wallet.
    pub fn has_had_reader(&self) -> bool {
        self.members.iter().any(|state| state.member.is_reader())
    }

    /// Active members.
    pub fn active_members(&self) -> impl Iterator<Item = &MemberState> {
        self.members.iter().filter(|state| state.is_active())
    }

    /// Locators of the passphrases that were revoked, or of all if the wallet is erased.
    pub fn ended_passphrases(&self) -> impl Iterator<Item = Locator> {
        self.members
            .iter()
            .filter(|state| state.member.kind() == MemberKind::Passphrase)
            .filter(|state| self.erased || !state.is_active())
            .filter_map(|state| state.member.locator().copied())
    }

    /// Members to which a rotation grants the wallet key: active, with an encryption key. In the order of their
    /// addition.
    pub fn grantees(&self) -> impl Iterator<Item = &MemberState> {
        self.active_members().filter(|state| state.member.encryption_key().is_some())
    }
}

fn check_genesis(genesis: &Genesis, signer: &MemberId) -> Result<(), LinkRefused> {
    let kinds = || genesis.members.iter().map(Member::kind);
    let first_device = genesis.members.iter().find(|member| member.may(Right::ChangeRecords));
    let first_device = first_device.ok_or(LinkRefused::GenesisWithoutDevice)?;
    if first_device.id() != *signer {
        return Err(LinkRefused::GenesisSigner);
    }
    if kinds().filter(|kind| *kind == MemberKind::RecoveryCode).count() > 1 {
        return Err(LinkRefused::GenesisRecoveryCodes);
    }
    if kinds().any(|kind| kind == MemberKind::Passphrase) {
        return Err(LinkRefused::GenesisPassphrase);
    }
    let before = |at| genesis.members.iter().take(at);
    let mut members = genesis.members.iter().enumerate();
    let reused = members.any(|(at, new)| before(at).any(|member| member.shares_key_with(new)));
    // Members with equal ids have equal keys, so this check also finds duplicates.
    if reused { Err(LinkRefused::KeyReused) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
