//! Ids and hashes of fixed length, each with its own type.
//!
//! `parse` (bytes) and `FromStr` (hex) read external input. `Display` prints the full lower-case hex. `Debug`
//! prints only four bytes, because ids are frequent in log lines.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::hash::{tagged, tagged_16};
use crate::layout::{FormatError, Problem};
use crate::serial::serde_by_bytes;

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident $len:literal $what:literal;)*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
            pub struct $name([u8; $len]);

            impl $name {
                /// Length in bytes.
                pub const LEN: usize = $len;
                /// All bytes zero: stands for "none" in a layout.
                pub const ZERO: Self = Self([0; $len]);

                /// Creates the id from its bytes.
                pub const fn from_bytes(bytes: [u8; $len]) -> Self {
                    Self(bytes)
                }

                /// Creates the id from a slice, which must have exactly the right length.
                pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
                    bytes.try_into().map(Self).map_err(|_| FormatError::length($what, $len, bytes.len()))
                }

                /// The bytes.
                pub const fn as_bytes(&self) -> &[u8; $len] {
                    &self.0
                }

                /// Whether every byte is zero.
                pub fn is_zero(&self) -> bool {
                    *self == Self::ZERO
                }
            }

            impl fmt::Display for $name {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    f.write_str(&hex::encode(self.0))
                }
            }

            impl fmt::Debug for $name {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    write!(f, concat!(stringify!($name), "({}…)"), hex::encode(&self.0[..4]))
                }
            }

            impl FromStr for $name {
                type Err = FormatError;

                fn from_str(text: &str) -> Result<Self, FormatError> {
                    let bytes = hex::decode(text).map_err(|_| FormatError::new($what, 0, Problem::NotHex))?;
                    Self::parse(&bytes)
                }
            }

            impl AsRef<[u8]> for $name {
                fn as_ref(&self) -> &[u8] {
                    &self.0
                }
            }

            serde_by_bytes!($name, $what, as_bytes, $name::parse);
        )*
    };
}

ids! {
    /// Wallet id: the residency region, then the first 31 bytes of the genesis link's hash.
    WalletId 32 "wallet id";
    /// Member id: the first 16 bytes of the hash of the member's description.
    MemberId 16 "member id";
    /// Record id: 16 random bytes from the device, never reused after a deletion.
    RecordId 16 "record id";
    /// Hash of a head.
    HeadHash 32 "head hash";
    /// Hash of a link.
    LinkHash 32 "link hash";
    /// Hash of a record's complete envelope.
    BodyHash 32 "body hash";
    /// Hash over all record entries of a wallet.
    Root 32 "root";
    /// Hash of a node in an RFC 6962 Merkle tree.
    TreeHash 32 "tree hash";
    /// Id by which a code or passphrase finds its wallet. Only the wallet's members and the servers know it.
    Locator 16 "locator";
    /// Id of a client's request, so that a retry has no second effect. A push uses the hash of its head.
    RequestId 32 "request id";
    /// Id of a register: the hash of its purpose and subject.
    RegisterId 32 "register id";
    /// Cluster id, which never changes.
    ClusterId 16 "cluster id";
    /// Random id of a node's data directory, created at its first start. A wiped directory gets a new one.
    Incarnation 16 "incarnation";
}

impl WalletId {
    /// Computes the wallet id from the region and the hash of the genesis link.
    pub fn of_genesis(region: u8, genesis: &LinkHash) -> Self {
        let mut id = [region; 32];
        id[1..].copy_from_slice(&genesis.as_bytes()[..31]);
        Self(id)
    }

    /// Residency region, fixed by the genesis.
    pub const fn region(&self) -> u8 {
        self.0[0]
    }
}

impl Locator {
    /// The locator that a passphrase has as a member, if this one names its record. Devices read the members, and
    /// cannot use up the attempts at the passphrase with it.
    pub fn concealed(&self) -> Self {
        Self(tagged_16("holdfast/1 concealed locator", &[&self.0]))
    }
}

impl RecordId {
    /// Id that keeps an edit of version `base` when the record was deleted in the meantime.
    ///
    /// Every device that finds the same edit derives the same id. If the id is taken, hash again with
    /// `base = 0` until one is free.
    pub fn again(&self, base: u64) -> Self {
        Self(tagged_16("holdfast/1 again", &[&self.0, &base.to_be_bytes()]))
    }

    /// First id after [`RecordId::again`] for which `taken` returns false.
    pub fn again_free(&self, base: u64, mut taken: impl FnMut(&Self) -> bool) -> Self {
        let mut id = self.again(base);
        while taken(&id) {
            id = id.again(0);
        }
        id
    }
}

impl From<HeadHash> for RequestId {
    fn from(head: HeadHash) -> Self {
        Self(head.0)
    }
}

macro_rules! numbers {
    ($($(#[$doc:meta])* $name:ident($number:ident);)*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
            #[serde(transparent)]
            pub struct $name(pub $number);

            impl fmt::Display for $name {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    self.0.fmt(f)
                }
            }
        )*
    };
}

numbers! {
    /// Node id. Never reused: a node that returns with a new data directory gets a new one.
    NodeId(u64);
    /// Id of a Raft group.
    GroupId(u32);
}

impl GroupId {
    /// Group of the nodes, placement, slots and policies. User requests never write to it.
    pub const SYSTEM: Self = Self(0);
    /// Group of the registers: mailboxes and passphrases, whose users do not know their wallet yet.
    pub const PUBLIC: Self = Self(1);
    /// The first group that holds wallets.
    pub const FIRST_WALLET: Self = Self(2);

    /// Whether the group may hold wallets.
    pub const fn holds_wallets(self) -> bool {
        self.0 >= Self::FIRST_WALLET.0
    }
}

/// One of 4,096 fixed partitions of the wallets. Slots, not single wallets, move between groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct Slot(u16);

impl Slot {
    /// Number of slots.
    pub const COUNT: u16 = 4096;

    /// The slot of a wallet: the first 12 bits of `H("holdfast/1 slot", wallet)`.
    pub fn of(wallet: &WalletId) -> Self {
        let [first, second, ..] = tagged("holdfast/1 slot", &[wallet.as_bytes()]);
        Self(u16::from_be_bytes([first, second]) >> 4)
    }

    /// The slot with this number, or `None` if it is out of range.
    pub const fn new(number: u16) -> Option<Self> {
        if number < Self::COUNT { Some(Self(number)) } else { None }
    }

    /// Slot number, below [`Slot::COUNT`].
    pub const fn get(self) -> u16 {
        self.0
    }

    /// All slots, in order.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..Self::COUNT).map(Self)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<'de> Deserialize<'de> for Slot {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = u16::deserialize(deserializer)?;
        Self::new(number).ok_or_else(|| serde::de::Error::custom("a slot above the last"))
    }
}

#[cfg(test)]
mod tests;
