//! Envelopes: the part of encrypted data that is readable without a key.
//!
//! ```text
//! Envelope = header ‖ salt 32 ‖ commit 32 ‖ ct ‖ tag 16
//! header   = "HFev" ‖ fmt 01 ‖ suite u16 ‖ purpose u8 ‖ wallet 32 ‖ id 16 ‖ version u64 ‖ gen u32
//! ```

use crate::ids::{RecordId, WalletId};
use crate::layout::{FormatError, Reader, Writer, kinds};
use crate::padding::is_padded_size;
use crate::suite::Suite;

kinds! {
    /// Purpose of an envelope. Purposes never share a key.
    Purpose, "purpose" {
        /// A record, under the wallet key.
        Record = 1, "record";
        /// The previous wallet key, under the current one.
        History = 2, "history";
        /// The server's second encryption layer, under the wallet's data key.
        Outer = 3, "outer";
        /// A value in a device's local copy.
        Local = 4, "local copy";
        /// A part of an export, under a passphrase.
        Export = 5, "export";
        /// The private keys of a device, under a passphrase.
        DeviceKeys = 6, "device keys";
        /// A wallet's data key, under an epoch key.
        DataKey = 7, "data key";
        /// A server's epoch key, under a passphrase.
        EpochKey = 8, "epoch key";
    }
}

impl Purpose {
    /// Whether the content is padded.
    pub const fn is_padded(self) -> bool {
        matches!(self, Self::Record | Self::Local | Self::Export)
    }
}

/// Header of an envelope. Opening the envelope authenticates every field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EnvelopeHeader {
    /// Suite of the encryption.
    pub suite: Suite,
    /// Purpose.
    pub purpose: Purpose,
    /// Wallet id; zero if there is none.
    pub wallet: WalletId,
    /// Id of the content, defined by the purpose. For a record, the record id.
    pub id: RecordId,
    /// Version of the content; zero if there is none.
    pub version: u64,
    /// Generation or epoch of the key; zero if there is none.
    pub generation: u32,
}

impl EnvelopeHeader {
    /// Length in bytes.
    pub const LEN: usize = 68;
    const MAGIC: &'static [u8; 4] = b"HFev";

    /// Header of a purpose and wallet. All other fields are zero.
    pub const fn new(purpose: Purpose, wallet: WalletId) -> Self {
        let (suite, id) = (Suite::P256, RecordId::ZERO);
        Self { suite, purpose, wallet, id, version: 0, generation: 0 }
    }

    /// Encodes the header. The bytes are also the associated data of the cipher.
    pub fn encode(&self) -> Vec<u8> {
        Writer::with_capacity(Self::LEN)
            .opening(Self::MAGIC, self.suite)
            .u8(self.purpose as u8)
            .bytes(self.wallet)
            .bytes(self.id)
            .u64(self.version)
            .u32(self.generation)
            .finish()
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        use Purpose::{DataKey, DeviceKeys, Export, History, Outer, Record};
        let suite = reader.opening(Self::MAGIC)?;
        let purpose = Purpose::read(reader)?;
        let wallet = WalletId::from_bytes(reader.fixed("wallet")?);
        let needs_wallet = matches!(purpose, Outer | DataKey);
        reader.require(!needs_wallet || !wallet.is_zero(), "wallet", "set")?;
        reader.require(purpose != DeviceKeys || wallet.is_zero(), "wallet", "0")?;
        let id = RecordId::from_bytes(reader.fixed("id")?);
        reader.require(purpose != History || id.is_zero(), "id", "0")?;
        let version = reader.u64("version")?;
        let needs_version = matches!(purpose, Record | Export);
        reader.require(!needs_version || version != 0, "version", "1 or more")?;
        reader.require(purpose != History || version == 0, "version", "0")?;
        let generation = reader.u32("generation")?;
        reader.require(purpose != Record || generation != 0, "generation", "1 or more")?;
        reader.require(purpose != History || generation > 1, "generation", "2 or more")?;
        reader.require(purpose != Outer || generation == 0, "generation", "0")?;
        Ok(Self { suite, purpose, wallet, id, version, generation })
    }
}

/// Parsed envelope, borrowed from its bytes.
#[derive(Clone, Copy, Debug)]
pub struct Envelope<'a> {
    /// The header.
    pub header: EnvelopeHeader,
    /// Bytes of the header: the associated data.
    pub header_bytes: &'a [u8],
    /// Salt from which the envelope's own key is derived.
    pub salt: &'a [u8; 32],
    /// The commitment to that key.
    pub commit: &'a [u8; 32],
    /// Ciphertext; the last 16 bytes are the tag.
    pub ciphertext: &'a [u8],
}

impl<'a> Envelope<'a> {
    /// Number of bytes that an envelope adds to its content.
    pub const OVERHEAD: usize = EnvelopeHeader::LEN + 32 + 32 + Self::TAG_LEN;
    /// Length of the authentication tag.
    pub const TAG_LEN: usize = 16;
    /// Length of an envelope of purpose 2, whose content is one wallet key.
    pub const HISTORY_LEN: usize = Self::OVERHEAD + 32;

    /// Parses exactly one envelope.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new("envelope", bytes);
        let header = EnvelopeHeader::read(&mut reader)?;
        let salt = reader.array("salt")?;
        let commit = reader.array("commitment")?;
        let ciphertext = reader.bytes("ciphertext", reader.remaining().max(Self::TAG_LEN))?;
        let len = ciphertext.len() - Self::TAG_LEN;
        if header.purpose.is_padded() {
            let allowed =
                "of a padded length: 1, 2, 4, …, 256 KiB, or a multiple of that up to 8448 KiB";
            reader.require(is_padded_size(len), "ciphertext", allowed)?;
        }
        let is_key = header.purpose != Purpose::History || len == 32;
        reader.require(is_key, "ciphertext", "that of one key")?;
        Ok(Self { header, header_bytes: &bytes[..EnvelopeHeader::LEN], salt, commit, ciphertext })
    }
}
