//! The member behind a commit, and the precedence of that commit over others for the same head.
//!
//! A link gives precedence only if it would change the present members, or if a code has signed the head too. So a
//! device gains nothing by repeating the links of a recovery code, which it reads in the chain.

use crypto::{SignatureRefused, es256, verify_head};
use types::hash::signed_message;
use types::link::LINK_TAG;
use types::{Commit, Link, LinkPayload, MemberId, MemberKind, Membership, Right, SignedLink};

/// The smaller one goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Precedence {
    /// A recovery code or passphrase adds or revokes a member, or erases the wallet.
    Recovery,
    /// A revoker code or an account revokes a device.
    Revoker,
    /// A device revokes the one at this place of [`Membership::members`]. The older one goes first, because a thief can
    /// add any number of young ones.
    Revocation(usize),
    Write,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Contender {
    pub(super) member: MemberId,
    pub(super) precedence: Precedence,
    /// The last precedence that passes while this contender has its turn. A device never holds back the revocation of
    /// itself or of an older device.
    pub(super) yields_to: Precedence,
}

impl Contender {
    /// The contender of a commit whose signatures are verified. `members` are those before it, if the wallet exists.
    pub(super) fn of(members: Option<&Membership>, commit: &Commit) -> Self {
        if let Some((contender, _)) = members.and_then(|members| first_remedy(members, commit)) {
            return contender;
        }
        // A thief may move to a new device and revoke its last one, before the revocation of a code arrives.
        let member = commit.head.head().signer;
        let mut links = commit.links.iter().map(SignedLink::link);
        let revokes = links
            .any(|link| link.signer == member && matches!(link.payload, LinkPayload::Revoke(_)));
        let signer = members.filter(|_| revokes).and_then(|members| members.active(&member));
        let precedence = match signer.map(|signer| signer.member.kind()) {
            Some(MemberKind::RecoveryCode) => Precedence::Recovery,
            Some(MemberKind::Revoker) => Precedence::Revoker,
            _ => Precedence::Write,
        };
        Self { member, precedence, yields_to: precedence }
    }

    /// The contender of a commit that may follow an earlier head. Verifies at most two signatures.
    pub(super) fn authenticate(
        members: &Membership,
        commit: &Commit,
    ) -> Result<Self, SignatureRefused> {
        let head = verify_head(members, &commit.head);
        let Some((contender, link)) = first_remedy(members, commit) else {
            return head.map(|()| Self::of(Some(members), commit));
        };
        let is_signed = is_signed_by_its_signer(members, link);
        match head {
            // The new device signs the head of a recovery.
            Ok(()) | Err(SignatureRefused::NotAMember(_)) if is_signed => Ok(contender),
            Ok(()) => Err(SignatureRefused::BadSignature(contender.member)),
            Err(refused) => Err(refused),
        }
    }

    fn of_link(members: &Membership, link: &Link) -> Option<Self> {
        use MemberKind::{Device, Passphrase, RecoveryCode, Revoker};
        let find = |id: MemberId| {
            let mut all = members.members().iter().enumerate();
            let (place, state) = all.find(|(_, state)| state.id == id && state.is_active())?;
            Some((place, state.member.kind()))
        };
        if link.wallet != members.wallet() || !members.allows(&link.signer, Right::SignHead) {
            return None;
        }
        let (own_place, kind) = find(link.signer)?;
        let precedence = match (kind, &link.payload) {
            (RecoveryCode, LinkPayload::Erase) if !members.erased() => Precedence::Recovery,
            (RecoveryCode | Passphrase, LinkPayload::Add(add))
                if members.member(&add.member.id()).is_none() =>
            {
                Precedence::Recovery
            }
            (_, LinkPayload::Revoke(revoke)) => match (kind, find(revoke.member)?) {
                (RecoveryCode, _) => Precedence::Recovery,
                (Revoker, (_, Device)) => Precedence::Revoker,
                (Device, (place, Device)) if place != own_place => Precedence::Revocation(place),
                _ => return None,
            },
            _ => return None,
        };
        let yields_to = match kind {
            Device => precedence.max(Precedence::Revocation(own_place)),
            _ => precedence,
        };
        Some(Self { member: link.signer, precedence, yields_to })
    }
}

/// The link with the highest precedence, if one has any.
fn first_remedy<'a>(
    members: &Membership,
    commit: &'a Commit,
) -> Option<(Contender, &'a SignedLink)> {
    commit
        .links
        .iter()
        .filter_map(|link| Some((Contender::of_link(members, link.link())?, link)))
        .min_by_key(|(contender, _)| contender.precedence)
}

fn is_signed_by_its_signer(members: &Membership, link: &SignedLink) -> bool {
    let message = signed_message(LINK_TAG, link.bytes());
    members.member(&link.link().signer).zip(link.signatures().first()).is_some_and(
        |(signer, first)| {
            es256::verify_own(signer.member.sign(), &message, &first.signature).is_ok()
        },
    )
}
