//! Test fixtures: members, chains and wallets with made-up keys and signatures, which this crate never checks.

use crate::cost::Argon2Cost;
use crate::envelope::{Envelope, EnvelopeHeader, Purpose};
use crate::hash::tagged;
use crate::head::{Head, SignedHead};
use crate::ids::{LinkHash, Locator, MemberId, RecordId, WalletId};
use crate::key_grant::KeyGrant;
use crate::link::{Add, Genesis, Link, LinkPayload, Revoke, Rotate, SignedLink};
use crate::member::{Member, MemberKind, PublicKey};
use crate::membership::{LinkRefused, Membership};
use crate::signature::MemberSignature;
use crate::suite::Suite;

mod wallet;

pub(crate) use wallet::{Edit, Wallet, record_id, wallet};

/// 32 bytes derived from a number.
pub(crate) fn bytes_of(number: u64) -> [u8; 32] {
    tagged("holdfast/1 fixture", &[&number.to_be_bytes()])
}

/// Key with a valid form that is not a point on the curve.
pub(crate) fn key(number: u64) -> PublicKey {
    PublicKey::parse(&[&[4_u8][..], &bytes_of(number), &bytes_of(!number)].concat()).unwrap()
}

/// Member of this kind and number, with its own keys.
pub(crate) fn member(kind: MemberKind, number: u64) -> Member {
    let number = number * 8 + kind as u64;
    let (sign, encryption) = (key(number), key(number + (1 << 32)));
    let locator = Locator::from_bytes([number as u8; 16]);
    match kind {
        MemberKind::Device => Member::device(sign, encryption).unwrap(),
        MemberKind::RecoveryCode => Member::recovery_code(sign, encryption, locator).unwrap(),
        MemberKind::Passphrase => {
            Member::passphrase(sign, encryption, locator, Argon2Cost::FLOOR).unwrap()
        }
        MemberKind::Revoker => Member::revoker(sign, locator),
    }
}

/// A device.
pub(crate) fn device(number: u64) -> Member {
    member(MemberKind::Device, number)
}

/// A reader.
pub(crate) fn reader() -> Member {
    Member::reader(key(5), key(5 + (1 << 32))).unwrap()
}

/// Id of the first device.
pub(crate) fn phone() -> MemberId {
    device(1).id()
}

/// A recovery code.
pub(crate) fn recovery(number: u64) -> Member {
    member(MemberKind::RecoveryCode, number)
}

/// A key grant for a member.
pub(crate) fn grant_to(member: MemberId) -> KeyGrant {
    KeyGrant { member, suite: Suite::P256, enc: *key(7).as_bytes(), ct: [9; 48] }
}

/// Envelope with made-up content of this length.
pub(crate) fn envelope(header: EnvelopeHeader, content_len: usize, fill: u8) -> Vec<u8> {
    let mut bytes = header.encode();
    bytes.resize(EnvelopeHeader::LEN + 64 + content_len + Envelope::TAG_LEN, fill);
    bytes
}

/// Envelope of a record.
pub(crate) fn record(wallet: WalletId, id: RecordId, version: u64, generation: u32) -> Vec<u8> {
    let header = EnvelopeHeader::new(Purpose::Record, wallet);
    envelope(EnvelopeHeader { id, version, generation, ..header }, 1024, version as u8)
}

/// History envelope of a generation.
pub(crate) fn history(wallet: WalletId, generation: u32) -> Vec<u8> {
    let header = EnvelopeHeader::new(Purpose::History, wallet);
    envelope(EnvelopeHeader { generation, ..header }, 32, 3)
}

/// A made-up signature.
pub(crate) fn signature(member: MemberId) -> MemberSignature {
    MemberSignature { member, signature: [5; 64] }
}

/// Adds made-up signatures of all required signers to a link.
pub(crate) fn signed(link: &Link) -> SignedLink {
    SignedLink::new(link, link.required_signers().into_iter().map(signature).collect()).unwrap()
}

/// A head with a made-up signature.
pub(crate) fn sign(head: &Head) -> SignedHead {
    SignedHead::new(head, signature(head.signer)).unwrap()
}

/// Genesis with these members, signed first by the first device.
pub(crate) fn genesis(members: &[Member]) -> Link {
    let first = members.iter().find(|member| member.kind() == MemberKind::Device);
    let signer = first.unwrap_or(&device(99)).id();
    let genesis = Genesis { region: 2, nonce: [1; 32], members: members.to_vec() };
    let (wallet, prev, payload) = (WalletId::ZERO, LinkHash::ZERO, LinkPayload::Genesis(genesis));
    Link { suite: Suite::P256, wallet, n: 0, prev, signer, payload }
}

/// Chain of links, and the membership after it.
#[derive(Clone, Debug)]
pub(crate) struct Chain {
    pub(crate) links: Vec<SignedLink>,
    pub(crate) membership: Membership,
}

impl Chain {
    /// Chain with a genesis only.
    pub(crate) fn unkeyed(members: &[Member]) -> Self {
        let link = signed(&genesis(members));
        Self { membership: Membership::genesis(&link).unwrap(), links: vec![link] }
    }

    /// Chain with a genesis and the first rotation, signed by the first device.
    pub(crate) fn new(members: &[Member]) -> Self {
        let mut chain = Self::unkeyed(members);
        let signer = chain.links[0].link().signer;
        chain.admit(signer, chain.rotate()).unwrap();
        chain
    }

    /// The next link, unsigned.
    pub(crate) fn link(&self, signer: MemberId, payload: LinkPayload) -> Link {
        Link {
            suite: Suite::P256,
            wallet: self.membership.wallet(),
            n: self.membership.links(),
            prev: self.membership.last_link(),
            signer,
            payload,
        }
    }

    /// Signs the next link and tries to admit it.
    pub(crate) fn admit(
        &mut self,
        signer: MemberId,
        payload: LinkPayload,
    ) -> Result<(), LinkRefused> {
        let link = signed(&self.link(signer, payload));
        self.membership.admit(&link)?;
        self.links.push(link);
        Ok(())
    }

    /// Payload of the next rotation.
    pub(crate) fn rotate(&self) -> LinkPayload {
        let generation = self.membership.generation() + 1;
        let mut seals: Vec<_> =
            self.membership.grantees().map(|state| grant_to(state.id)).collect();
        seals.sort_by_key(|grant| grant.member);
        let history = if generation == 1 {
            Vec::new()
        } else {
            history(self.membership.wallet(), generation)
        };
        LinkPayload::Rotate(Rotate { generation, wk_commit: [8; 32], history, seals })
    }

    /// Payload that adds a member now.
    pub(crate) fn add(&self, member: Member) -> LinkPayload {
        let grant = member.encryption_key().map(|_| grant_to(member.id()));
        LinkPayload::Add(Add { member, generation: self.membership.generation(), seal: grant })
    }
}

/// Payload that revokes a member.
pub(crate) fn revoke(member: MemberId) -> LinkPayload {
    LinkPayload::Revoke(Revoke { member, reason: 1 })
}
