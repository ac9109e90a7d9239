//! Payloads of links, by kind.

use crate::envelope::{Envelope, Purpose};
use crate::ids::MemberId;
use crate::key_grant::KeyGrant;
use crate::layout::{FormatError, Problem, Reader, Writer, kinds, strictly_ascending};
use crate::member::{Member, MemberKind};
use crate::suite::Suite;

const WHAT: &str = "link";

kinds! {
    /// Kind of a link.
    LinkKind, "link kind" {
        /// The first link of a wallet.
        Genesis = 1, "genesis";
        /// A new generation of the wallet key.
        Rotate = 2, "rotate";
        /// A new member.
        Add = 3, "add";
        /// Revocation of a member.
        Revoke = 4, "revoke";
        /// A higher minimum suite.
        MinSuite = 5, "min-suite";
        /// Erasure of the wallet.
        Erase = 6, "erase";
    }
}

/// Payload of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "links are few and short-lived")]
pub enum LinkPayload {
    /// Creates the wallet.
    Genesis(Genesis),
    /// Creates a new generation of the wallet key.
    Rotate(Rotate),
    /// Adds a member.
    Add(Add),
    /// Revokes a member.
    Revoke(Revoke),
    /// Raises the minimum suite of later objects.
    MinSuite(Suite),
    /// Erases the wallet.
    Erase,
}

/// Creates a wallet: `region u8 ‖ nonce 32 ‖ count u8 ‖ Members in any order`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Genesis {
    /// Residency region, the first byte of the wallet id.
    pub region: u8,
    /// Random, so that wallet ids are unique.
    pub nonce: [u8; 32],
    /// The first members, in the order chosen by the first device.
    pub members: Vec<Member>,
}

/// Rotates the wallet key:
/// `gen u32 ‖ wk_commit 32 ‖ hist_len u16 ‖ hist ‖ count u8 ‖ Seals sorted by MemberId`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rotate {
    /// New generation: 1 for the first, then one more each time.
    pub generation: u32,
    /// Commitment to the new wallet key. Members check it when they open the key.
    pub wk_commit: [u8; 32],
    /// Previous wallet key, encrypted under the new one: an envelope of purpose 2. Empty for the
    /// first generation only.
    pub history: Vec<u8>,
    /// New wallet key, encrypted for each active member with an encryption key and to no other.
    pub seals: Vec<KeyGrant>,
}

/// Adds a member: `len u16 ‖ Member ‖ gen u32 ‖ Seal, or nothing for a revoker`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Add {
    /// The new member.
    pub member: Member,
    /// The current generation.
    pub generation: u32,
    /// Current wallet key, encrypted for the new member; `None` for a revoker.
    pub seal: Option<KeyGrant>,
}

/// Revokes a member: `MemberId ‖ reason u8`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revoke {
    /// Member to revoke, which must be active.
    pub member: MemberId,
    /// Reason, for display only.
    pub reason: u8,
}

impl LinkPayload {
    /// Kind of the link.
    pub const fn kind(&self) -> LinkKind {
        match self {
            Self::Genesis(_) => LinkKind::Genesis,
            Self::Rotate(_) => LinkKind::Rotate,
            Self::Add(_) => LinkKind::Add,
            Self::Revoke(_) => LinkKind::Revoke,
            Self::MinSuite(_) => LinkKind::MinSuite,
            Self::Erase => LinkKind::Erase,
        }
    }

    pub(super) fn read(kind: LinkKind, reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(match kind {
            LinkKind::Genesis => Self::Genesis(Genesis::read(reader)?),
            LinkKind::Rotate => Self::Rotate(Rotate::read(reader)?),
            LinkKind::Add => Self::Add(Add::read(reader)?),
            LinkKind::Revoke => Self::Revoke(Revoke {
                member: MemberId::from_bytes(reader.fixed("revoked member")?),
                reason: reader.u8("reason")?,
            }),
            LinkKind::MinSuite => Self::MinSuite(reader.suite("lowest suite")?),
            LinkKind::Erase => Self::Erase,
        })
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, FormatError> {
        Ok(match self {
            Self::Genesis(genesis) => genesis.encode()?,
            Self::Rotate(rotate) => rotate.encode()?,
            Self::Add(add) => add.encode(),
            Self::Revoke(revoke) => {
                Writer::default().bytes(revoke.member).u8(revoke.reason).finish()
            }
            Self::MinSuite(suite) => Writer::default().u16(suite.get()).finish(),
            Self::Erase => Vec::new(),
        })
    }
}

impl Genesis {
    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let region = reader.u8("region")?;
        let nonce = reader.fixed("nonce")?;
        let count = reader.u8("number of members")?;
        let members = (0..count).map(|_| Member::read(reader)).collect::<Result<_, _>>()?;
        Ok(Self { region, nonce, members })
    }

    fn encode(&self) -> Result<Vec<u8>, FormatError> {
        let writer = Writer::with_capacity(34 + self.members.len() * Member::LEN_MAX)
            .u8(self.region)
            .bytes(self.nonce)
            .u8(count("members", self.members.len())?);
        Ok(self
            .members
            .iter()
            .fold(writer, |writer, member| writer.bytes(member.encode()))
            .finish())
    }
}

impl Rotate {
    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let generation = reader.u32("generation")?;
        reader.require(generation != 0, "generation", "1 or more")?;
        let wk_commit = reader.fixed("commitment")?;
        let len = reader.u16("history length")?;
        let expected = if generation == 1 { 0 } else { Envelope::HISTORY_LEN };
        let allowed = "0 in generation 1, else 180";
        reader.require(usize::from(len) == expected, "history length", allowed)?;
        let history = reader.bytes("history", expected)?.to_vec();
        if generation != 1 {
            check_history(reader, &history, generation)?;
        }
        let count = reader.u8("number of key grants")?;
        let seals: Vec<_> = (0..count).map(|_| KeyGrant::read(reader)).collect::<Result<_, _>>()?;
        strictly_ascending(WHAT, "key grants", seals.iter().map(|grant| grant.member))?;
        Ok(Self { generation, wk_commit, history, seals })
    }

    fn encode(&self) -> Result<Vec<u8>, FormatError> {
        let len = u16::try_from(self.history.len()).map_err(|_| {
            FormatError::length("history", Envelope::HISTORY_LEN, self.history.len())
        })?;
        let writer =
            Writer::with_capacity(39 + self.history.len() + self.seals.len() * KeyGrant::LEN)
                .u32(self.generation)
                .bytes(self.wk_commit)
                .u16(len)
                .bytes(&self.history)
                .u8(count("key grants", self.seals.len())?);
        Ok(self.seals.iter().fold(writer, |writer, grant| grant.write(writer)).finish())
    }
}

/// Checks that the history is an envelope of purpose 2 under the key of this generation.
/// [`crate::membership`] compares its wallet with the link's.
fn check_history(reader: &Reader<'_>, history: &[u8], generation: u32) -> Result<(), FormatError> {
    let header = Envelope::parse(history)?.header;
    reader.require(header.purpose == Purpose::History, "history", "an envelope of purpose 2")?;
    let is_ours = header.generation == generation;
    reader.require(is_ours, "history", "of the generation that its link makes")
}

impl Add {
    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let len = reader.u16("member length")?;
        let member = reader.part("member", usize::from(len))?.exactly(Member::read)?;
        let generation = reader.u32("generation")?;
        reader.require(generation != 0, "generation", "1 or more")?;
        let grant = match member.kind() {
            MemberKind::Revoker => None,
            _ => Some(KeyGrant::read(reader)?),
        };
        if let Some(grant) = &grant {
            reader.require(
                grant.member == member.id(),
                "key grant",
                "to the member that is added",
            )?;
        }
        Ok(Self { member, generation, seal: grant })
    }

    fn encode(&self) -> Vec<u8> {
        let member = self.member.encode();
        let writer = Writer::with_capacity(6 + member.len() + KeyGrant::LEN)
            .u16(member.len() as u16) // At most `Member::LEN_MAX`.
            .bytes(member)
            .u32(self.generation);
        match &self.seal {
            Some(grant) => grant.write(writer).finish(),
            None => writer.finish(),
        }
    }
}

fn count(field: &'static str, count: usize) -> Result<u8, FormatError> {
    u8::try_from(count)
        .map_err(|_| FormatError::new(WHAT, 0, Problem::TooMany { field, max: u8::MAX.into() }))
}
