//! Signatures of members on links, heads and challenges.
//!
//! A link verifies only with every signature that its kind requires, each by the right member. New members in
//! a link must have keys on the curve.
//!
//! Before this check, the caller must check that the link is allowed (`types::Membership::admit`) or that the
//! head follows (`types::accept`, `types::follow`). Neither check is enough alone.

use rand::CryptoRng;
use types::challenge::CHALLENGE_TAG;
use types::hash::signed_message;
use types::head::HEAD_TAG;
use types::link::LINK_TAG;
use types::{
    Challenge, ChallengeUse, Head, Link, LinkPayload, Member, MemberId, MemberKind,
    MemberSignature, Membership, Right, SignedHead, SignedLink,
};

use crate::error::CryptoError;
use crate::es256;
use crate::member_keys::{MemberKeys, check_member};

/// Reason for refusing a signature. It names the signer, because signatures are not secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum SignatureRefused {
    #[error("{0} is not a member of the wallet")]
    NotAMember(MemberId),
    #[error("{0} is no longer a member of the wallet, or is only a reader")]
    Revoked(MemberId),
    /// The signature is not by this member over these bytes, or has the refused high `s`.
    #[error("the signature of member {0} does not verify")]
    BadSignature(MemberId),
    #[error("a key of member {0} is not a point of P-256")]
    BadKey(MemberId),
    #[error("the challenge is not one that this member signs")]
    WrongChallenge,
}

/// Signs a link with the keys of all members that must sign it.
///
/// # Errors
/// [`CryptoError::KeyUnavailable`] if the keys of a required signer are not in `signers` or cannot be used;
/// [`CryptoError::Format`] if the link cannot be encoded.
pub fn sign_link(
    rng: &mut dyn CryptoRng,
    signers: &[&dyn MemberKeys],
    link: &Link,
) -> Result<SignedLink, CryptoError> {
    let message = signed_message(LINK_TAG, &link.encode()?);
    let mut signatures = Vec::new();
    for member in link.required_signers() {
        let keys = signers.iter().find(|keys| keys.id() == member).ok_or_else(|| {
            CryptoError::KeyUnavailable(format!("the link needs the signature of member {member}"))
        })?;
        signatures.push(MemberSignature { member, signature: keys.sign(rng, &message)? });
    }
    Ok(SignedLink::new(link, signatures)?)
}

/// Verifies every signature of a link that `membership` admitted, now or earlier. The membership has the keys
/// of all signers, because keys never change and revoked members are kept.
///
/// # Errors
/// [`SignatureRefused`].
pub fn verify_link(membership: &Membership, link: &SignedLink) -> Result<(), SignatureRefused> {
    let brought: &[Member] = match &link.link().payload {
        LinkPayload::Genesis(genesis) => &genesis.members,
        LinkPayload::Add(add) => std::slice::from_ref(&add.member),
        _ => &[],
    };
    for member in brought {
        check_member(member).map_err(|_| SignatureRefused::BadKey(member.id()))?;
    }
    let message = signed_message(LINK_TAG, link.bytes());
    for signature in link.signatures() {
        let id = signature.member;
        let signer = membership.member(&id).ok_or(SignatureRefused::NotAMember(id))?;
        verify(&signer.member, &message, signature)?;
    }
    Ok(())
}

/// Signs a head. The head must name this member as its signer.
///
/// # Errors
/// [`CryptoError::Format`] if the head names another signer; [`CryptoError::KeyUnavailable`].
pub fn sign_head(
    rng: &mut dyn CryptoRng,
    keys: &dyn MemberKeys,
    head: &Head,
) -> Result<SignedHead, CryptoError> {
    let signature = keys.sign(rng, &signed_message(HEAD_TAG, &head.encode()))?;
    Ok(SignedHead::new(head, MemberSignature { member: keys.id(), signature })?)
}

/// Verifies a head's signature. `after` is the membership after the links of its commit. A reader counts as
/// [`SignatureRefused::Revoked`].
///
/// # Errors
/// [`SignatureRefused`].
pub fn verify_head(after: &Membership, head: &SignedHead) -> Result<(), SignatureRefused> {
    let id = head.head().signer;
    let state = after.member(&id).ok_or(SignatureRefused::NotAMember(id))?;
    verify(&state.member, &signed_message(HEAD_TAG, &head.bytes()), head.signature())?;
    // Only the holder of the key learns that it was revoked.
    if after.allows(&id, Right::SignHead) { Ok(()) } else { Err(SignatureRefused::Revoked(id)) }
}

/// Signs a challenge. The caller must check first that this member should answer it.
///
/// # Errors
/// [`CryptoError::KeyUnavailable`].
pub fn sign_challenge(
    rng: &mut dyn CryptoRng,
    keys: &dyn MemberKeys,
    challenge: &Challenge,
) -> Result<MemberSignature, CryptoError> {
    let signature = keys.sign(rng, &signed_message(CHALLENGE_TAG, &challenge.encode()))?;
    Ok(MemberSignature { member: keys.id(), signature })
}

/// Verifies that `member` signed the challenge and that the purpose fits the member's kind. The issuer of the
/// challenge must compare cluster, wallet, nonce and expiry.
///
/// # Errors
/// [`SignatureRefused`].
pub fn verify_challenge(
    member: &Member,
    challenge: &Challenge,
    signature: &MemberSignature,
) -> Result<(), SignatureRefused> {
    let usage = match member.kind() {
        MemberKind::Device => ChallengeUse::Session,
        _ => ChallengeUse::Recovery,
    };
    let id = member.id();
    if (challenge.usage, challenge.member, signature.member) != (usage, id, id) {
        return Err(SignatureRefused::WrongChallenge);
    }
    verify(member, &signed_message(CHALLENGE_TAG, &challenge.encode()), signature)
}

fn verify(
    member: &Member,
    message: &[u8],
    signature: &MemberSignature,
) -> Result<(), SignatureRefused> {
    es256::verify_own(member.sign(), message, &signature.signature)
        .map_err(|_| SignatureRefused::BadSignature(signature.member))
}

#[cfg(test)]
mod tests;
