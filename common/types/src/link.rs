//! Links: the signed chain that defines the members of a wallet, starting with the genesis.
//!
//! ```text
//! Link = "HFln" ‖ fmt 01 ‖ suite u16 ‖ wallet 32 ‖ n u32 ‖ prev 32 ‖ kind u8 ‖ signer 16 ‖ len u32 ‖ payload
//! ```
//!
//! This module defines the layout. [`crate::membership`] decides whether a link may follow a chain, and
//! `crypto` verifies its signatures.

use crate::hash::tagged;
use crate::ids::{LinkHash, MemberId, WalletId};
use crate::layout::{FormatError, Problem, Reader, Writer};
use crate::member::Member;
use crate::serial::serde_by_bytes;
use crate::signature::MemberSignature;
use crate::suite::Suite;

mod payload;

pub use payload::{Add, Genesis, LinkKind, LinkPayload, Revoke, Rotate};

/// The tag under which links are hashed and signed.
pub const LINK_TAG: &str = "holdfast/1 link";

/// One change of a wallet's members, keys or minimum suite, or its erasure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// Suite of the signatures.
    pub suite: Suite,
    /// Wallet id; zero in the genesis, whose hash determines the id.
    pub wallet: WalletId,
    /// Number of links before this one.
    pub n: u32,
    /// Hash of the previous link; zero in the genesis.
    pub prev: LinkHash,
    /// Member under whose authority the link stands.
    pub signer: MemberId,
    /// The change.
    pub payload: LinkPayload,
}

impl Link {
    const MAGIC: &'static [u8; 4] = b"HFln";
    const WHAT: &'static str = "link";
    /// Length of the fields before the payload.
    pub const FIXED_LEN: usize = 96;

    /// Parses exactly one link.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new(Self::WHAT, bytes);
        let suite = reader.opening(Self::MAGIC)?;
        let wallet = WalletId::from_bytes(reader.fixed("wallet")?);
        let wallet_error = reader.clone();
        let n = reader.u32("number")?;
        let number_error = reader.clone();
        let prev = LinkHash::from_bytes(reader.fixed("previous hash")?);
        let prev_error = reader.clone();
        let kind = LinkKind::read(&mut reader)?;
        let first = kind == LinkKind::Genesis;
        number_error.require(first == (n == 0), "number", "0 for a genesis, and for it alone")?;
        wallet_error.require(!first || wallet.is_zero(), "wallet", "0 in a genesis")?;
        prev_error.require(!first || prev.is_zero(), "previous hash", "0 in a genesis")?;
        let signer = MemberId::from_bytes(reader.fixed("signer")?);
        let len = reader.u32("payload length")?;
        let is_rest = usize::try_from(len) == Ok(reader.remaining());
        reader.require(is_rest, "payload length", "that of what follows")?;
        let payload = LinkPayload::read(kind, &mut reader)?;
        reader.finish()?;
        Ok(Self { suite, wallet, n, prev, signer, payload })
    }

    /// Encodes the link.
    ///
    /// # Errors
    /// If a list has more elements than its count field can hold.
    pub fn encode(&self) -> Result<Vec<u8>, FormatError> {
        let payload = self.payload.encode()?;
        Ok(Writer::with_capacity(Self::FIXED_LEN + payload.len())
            .opening(Self::MAGIC, self.suite)
            .bytes(self.wallet)
            .u32(self.n)
            .bytes(self.prev)
            .u8(self.payload.kind() as u8)
            .bytes(self.signer)
            .sized(payload)
            .finish())
    }

    /// Exact list of the members that must sign: the signer first, then the others by member id.
    pub fn required_signers(&self) -> Vec<MemberId> {
        let mut others = match &self.payload {
            LinkPayload::Genesis(genesis) => genesis.members.iter().map(Member::id).collect(),
            LinkPayload::Add(add) => vec![add.member.id()],
            _ => vec![],
        };
        others.retain(|member| *member != self.signer);
        others.sort_unstable();
        others.insert(0, self.signer);
        others
    }
}

/// Link with its signatures. The received bytes are kept and hashed, never re-encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedLink {
    link: Link,
    bytes: Vec<u8>,
    hash: LinkHash,
    signatures: Vec<MemberSignature>,
}

impl SignedLink {
    /// Combines a locally built link with its signatures.
    ///
    /// # Errors
    /// As [`SignedLink::parse`].
    pub fn new(link: &Link, signatures: Vec<MemberSignature>) -> Result<Self, FormatError> {
        Self::of(link.encode()?, signatures)
    }

    /// Parses a link and its concatenated signatures.
    ///
    /// # Errors
    /// If either is malformed, or the signers are not exactly [`Link::required_signers`] in that order.
    pub fn parse(link: &[u8], signatures: &[u8]) -> Result<Self, FormatError> {
        Self::of(link.to_vec(), MemberSignature::parse_all(signatures)?)
    }

    fn of(bytes: Vec<u8>, signatures: Vec<MemberSignature>) -> Result<Self, FormatError> {
        let link = Link::parse(&bytes)?;
        if !signatures.iter().map(|signature| signature.member).eq(link.required_signers()) {
            let allowed = "exactly those whose signature the link needs, in order";
            let problem = Problem::Value { field: "signers", allowed };
            return Err(FormatError::new("signature", 0, problem));
        }
        let hash = LinkHash::from_bytes(tagged(LINK_TAG, &[&bytes]));
        Ok(Self { link, bytes, hash, signatures })
    }

    /// The link.
    pub const fn link(&self) -> &Link {
        &self.link
    }

    /// Encoded link: the bytes that are hashed and signed.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Hash of the link without the signatures.
    pub const fn hash(&self) -> LinkHash {
        self.hash
    }

    /// Signatures: the signer's first, then the others by member id.
    pub fn signatures(&self) -> &[MemberSignature] {
        &self.signatures
    }

    /// Concatenated signatures, as sent.
    pub fn signature_bytes(&self) -> Vec<u8> {
        MemberSignature::encode_all(&self.signatures)
    }

    /// Wallet of the link, also if the link is the genesis.
    pub fn wallet(&self) -> WalletId {
        match &self.link.payload {
            LinkPayload::Genesis(genesis) => WalletId::of_genesis(genesis.region, &self.hash),
            _ => self.link.wallet,
        }
    }

    /// Encodes link and signatures together, for storage: `len u32 ‖ link ‖ signatures`.
    pub fn to_stored(&self) -> Vec<u8> {
        Writer::with_capacity(4 + self.bytes.len() + self.signatures.len() * MemberSignature::LEN)
            .sized(&self.bytes)
            .bytes(self.signature_bytes())
            .finish()
    }

    /// Parses the output of [`SignedLink::to_stored`].
    pub fn from_stored(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new("stored link", bytes);
        let len = reader.u32("length")?;
        let link = reader.bytes("link", usize::try_from(len).unwrap_or(usize::MAX))?;
        Self::parse(link, reader.rest())
    }
}

serde_by_bytes!(SignedLink, "signed link", to_stored, SignedLink::from_stored);
