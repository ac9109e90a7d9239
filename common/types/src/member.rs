//! Members of a wallet: they sign for it, and the wallet key is encrypted for them.
//!
//! ```text
//! Member = kind u8 ‖ flags u8 = 0 ‖ nkeys u8 ‖ nkeys × (use u8 ‖ alg u16 ‖ len u16 ‖ key) ‖ ext_len u16 ‖ ext
//! ```
//!
//! A member has one signing key and one different encryption key. A revoker has no encryption key. Device names are
//! stored in an encrypted record. `crypto` checks that the keys are points on the curve.
//!
//! A reader is a device without any [`Right`]. It has its own number in `kind`, which earlier versions refuse.

use std::fmt;

use crate::cost::Argon2Cost;
use crate::hash::tagged_16;
use crate::ids::{Locator, MemberId};
use crate::layout::{FormatError, Reader, Writer, kinds};
use crate::serial::serde_by_bytes;

/// The frozen vectors use 5 as a kind that no version knows.
const KIND_READER: u8 = 6;
const USE_SIGN: u8 = 1;
const USE_ENCRYPT: u8 = 2;
const ALG_ES256: u16 = 0x0001;
const ALG_DHKEM_P256: u16 = 0x0010;

/// A P-256 public key, uncompressed (SEC 1): `04 ‖ x 32 ‖ y 32`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PublicKey([u8; 65]);

impl PublicKey {
    /// Length in bytes.
    pub const LEN: usize = 65;

    /// Parses a key. Checks its form, not whether it is a point on the curve.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        Reader::new("public key", bytes).exactly(Self::read)
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let key: [u8; Self::LEN] = reader.fixed("public key")?;
        reader.require(key[0] == 4, "public key", "uncompressed, beginning with 04")?;
        Ok(Self(key))
    }

    /// The bytes, beginning with 04.
    pub const fn as_bytes(&self) -> &[u8; 65] {
        &self.0
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKey({}…)", hex::encode(&self.0[..5]))
    }
}

impl AsRef<[u8]> for PublicKey {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

serde_by_bytes!(PublicKey, "public key", as_bytes, PublicKey::parse);

kinds! {
    /// Kind of a member.
    MemberKind, "member kind" {
        /// A phone or computer, which stores its keys.
        Device = 1, "device";
        /// A code on paper.
        RecoveryCode = 2, "recovery code";
        /// A passphrase, stretched with the servers' help.
        Passphrase = 3, "passphrase";
        /// A code that can only revoke devices.
        Revoker = 4, "revoker";
    }
}

/// A change of a wallet that only some members may sign. Reading needs no right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Right {
    /// Sign a head, and so make any commit.
    SignHead,
    /// Sign a head with other records than the head before it.
    ChangeRecords,
    /// Replace the wallet key.
    Rotate,
    /// Raise the minimum suite.
    RaiseSuite,
    /// Add a device or a reader.
    AddDevice,
    /// Revoke another device or a reader.
    RevokeDevice,
    /// Add a recovery code to a wallet that has never had one.
    AddFirstCode,
    /// Add a further recovery code.
    AddCode,
    /// Erase the wallet, and add or revoke any other member.
    Own,
}

/// Member as described in a link. Its keys never change: a new key makes a new member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    kind: MemberKind,
    is_reader: bool,
    sign: PublicKey,
    encryption: Option<PublicKey>,
    locator: Option<Locator>,
    cost: Option<Argon2Cost>,
}

impl Member {
    /// Maximum encoded length, that of a passphrase.
    pub const LEN_MAX: usize = 3 + 2 * (5 + PublicKey::LEN) + 2 + 28;

    /// Creates a device.
    ///
    /// # Errors
    /// If both keys are equal. This holds for every constructor with two keys.
    pub fn device(sign: PublicKey, encryption: PublicKey) -> Result<Self, FormatError> {
        Self::with_keys(MemberKind::Device, sign, encryption, None, None)
    }

    /// Creates a reader: a device that gets the wallet key, and may change nothing.
    pub fn reader(sign: PublicKey, encryption: PublicKey) -> Result<Self, FormatError> {
        Ok(Self { is_reader: true, ..Self::device(sign, encryption)? })
    }

    /// Creates a recovery code.
    pub fn recovery_code(
        sign: PublicKey,
        encryption: PublicKey,
        locator: Locator,
    ) -> Result<Self, FormatError> {
        Self::with_keys(MemberKind::RecoveryCode, sign, encryption, Some(locator), None)
    }

    /// Creates a passphrase.
    pub fn passphrase(
        sign: PublicKey,
        encryption: PublicKey,
        locator: Locator,
        cost: Argon2Cost,
    ) -> Result<Self, FormatError> {
        Self::with_keys(MemberKind::Passphrase, sign, encryption, Some(locator), Some(cost))
    }

    /// Creates a revoker.
    pub const fn revoker(sign: PublicKey, locator: Locator) -> Self {
        Self {
            kind: MemberKind::Revoker,
            is_reader: false,
            sign,
            encryption: None,
            locator: Some(locator),
            cost: None,
        }
    }

    fn with_keys(
        kind: MemberKind,
        sign: PublicKey,
        encryption: PublicKey,
        locator: Option<Locator>,
        cost: Option<Argon2Cost>,
    ) -> Result<Self, FormatError> {
        check_keys_differ(&Reader::new("member", &[]), &sign, &encryption)?;
        Ok(Self { kind, is_reader: false, sign, encryption: Some(encryption), locator, cost })
    }

    /// Kind of the member.
    pub const fn kind(&self) -> MemberKind {
        self.kind
    }

    /// Whether the member is a reader. Its [kind](Self::kind) is that of a device.
    pub const fn is_reader(&self) -> bool {
        self.is_reader
    }

    /// Whether the member has this right while it is active. Nodes and devices decide by this function alone.
    ///
    /// The signatures of two devices do not replace a recovery code, because one device can add the other.
    pub const fn may(&self, right: Right) -> bool {
        use Right::*;
        match self.kind {
            MemberKind::Device if self.is_reader => false,
            MemberKind::Device => !matches!(right, AddCode | Own),
            MemberKind::RecoveryCode => !matches!(right, ChangeRecords),
            MemberKind::Passphrase => {
                matches!(right, SignHead | Rotate | AddDevice | AddFirstCode | AddCode)
            }
            MemberKind::Revoker => matches!(right, SignHead | RevokeDevice),
        }
    }

    /// Key that verifies the member's signatures.
    pub const fn sign(&self) -> &PublicKey {
        &self.sign
    }

    /// Key for which the wallet key is encrypted; a revoker has none.
    pub const fn encryption_key(&self) -> Option<&PublicKey> {
        self.encryption.as_ref()
    }

    /// Locator of the wallet; a device has none.
    pub const fn locator(&self) -> Option<&Locator> {
        self.locator.as_ref()
    }

    /// Argon2id parameters, for a passphrase only.
    pub const fn cost(&self) -> Option<&Argon2Cost> {
        self.cost.as_ref()
    }

    /// Member id: the first 16 bytes of `H("holdfast/1 member", Member)`.
    pub fn id(&self) -> MemberId {
        MemberId::from_bytes(tagged_16("holdfast/1 member", &[&self.encode()]))
    }

    /// Whether the two members have a key in common, in any use.
    pub fn shares_key_with(&self, other: &Self) -> bool {
        let theirs = [Some(other.sign), other.encryption];
        [Some(self.sign), self.encryption].iter().any(|key| key.is_some() && theirs.contains(key))
    }

    /// Encodes the member.
    pub fn encode(&self) -> Vec<u8> {
        let kind = if self.is_reader { KIND_READER } else { self.kind as u8 };
        let mut writer = Writer::with_capacity(Self::LEN_MAX).u8(kind).u8(0);
        writer = writer.u8(if self.encryption.is_some() { 2 } else { 1 });
        writer = write_key(writer, USE_SIGN, ALG_ES256, &self.sign);
        if let Some(encryption) = &self.encryption {
            writer = write_key(writer, USE_ENCRYPT, ALG_DHKEM_P256, encryption);
        }
        writer = writer.u16(ext_len(self.kind));
        if let Some(locator) = &self.locator {
            writer = writer.bytes(locator);
        }
        match &self.cost {
            Some(cost) => cost.write(writer).finish(),
            None => writer.finish(),
        }
    }

    /// Parses exactly one member.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        Reader::new("member", bytes).exactly(Self::read)
    }

    /// Parses a member. Other bytes may follow.
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let (kind, is_reader) = read_kind(reader)?;
        let flags = reader.u8("flags")?;
        reader.require(flags == 0, "flags", "0")?;
        let count = reader.u8("number of keys")?;
        let is_revoker = kind == MemberKind::Revoker;
        let allowed = "2, or 1 for a revoker";
        reader.require(count == if is_revoker { 1 } else { 2 }, "number of keys", allowed)?;
        let sign = read_key(reader, USE_SIGN, ALG_ES256)?;
        let mut encryption = None;
        if !is_revoker {
            let key = read_key(reader, USE_ENCRYPT, ALG_DHKEM_P256)?;
            check_keys_differ(reader, &sign, &key)?;
            encryption = Some(key);
        }
        let len = reader.u16("extension length")?;
        reader.require(len == ext_len(kind), "extension length", "that of the member's kind")?;
        let (mut locator, mut cost) = (None, None);
        if kind != MemberKind::Device {
            locator = Some(Locator::from_bytes(reader.fixed("locator")?));
        }
        if kind == MemberKind::Passphrase {
            cost = Some(Argon2Cost::read(reader)?);
        }
        Ok(Self { kind, is_reader, sign, encryption, locator, cost })
    }
}

serde_by_bytes!(Member, "member", encode, Member::parse);

/// Returns the kind, and whether the member is a reader.
fn read_kind(reader: &mut Reader<'_>) -> Result<(MemberKind, bool), FormatError> {
    let mut after_kind = reader.clone();
    if after_kind.u8("member kind")? != KIND_READER {
        return Ok((MemberKind::read(reader)?, false));
    }
    *reader = after_kind;
    Ok((MemberKind::Device, true))
}

/// Length of the extension: a locator, and the Argon2id parameters of a passphrase.
const fn ext_len(kind: MemberKind) -> u16 {
    match kind {
        MemberKind::Device => 0,
        MemberKind::RecoveryCode | MemberKind::Revoker => 16,
        MemberKind::Passphrase => 28,
    }
}

fn check_keys_differ(
    reader: &Reader<'_>,
    sign: &PublicKey,
    encryption: &PublicKey,
) -> Result<(), FormatError> {
    reader.require(encryption != sign, "encryption key", "another than the signing key")
}

fn write_key(writer: Writer, usage: u8, alg: u16, key: &PublicKey) -> Writer {
    writer.u8(usage).u16(alg).u16(PublicKey::LEN as u16).bytes(key)
}

fn read_key(reader: &mut Reader<'_>, usage: u8, alg: u16) -> Result<PublicKey, FormatError> {
    let found = reader.u8("key use")?;
    let allowed = "1 (sign) for the first key, 2 (encrypt) for the second";
    reader.require(found == usage, "key use", allowed)?;
    let found = reader.u16("key algorithm")?;
    reader.require(found == alg, "key algorithm", "0001 for signing, 0010 for encryption")?;
    let len = reader.u16("key length")?;
    reader.require(usize::from(len) == PublicKey::LEN, "key length", "65")?;
    PublicKey::read(reader)
}
