//! Encrypted exports: a list of parts under a password (purpose 5).
//!
//! ```text
//! file     = "HFex" ‖ fmt 01 ‖ ( len u32 ‖ front ‖ Envelope ) for the manifest and for each part
//! manifest = number of parts u32 ‖ random 16
//! ```
//!
//! Each envelope names the manifest and its own position, so none can be dropped, moved or exchanged.

use rand::CryptoRng;
use types::hash::tagged_16;
use types::layout::{Reader, Writer};
use types::{
    Argon2Cost, Envelope, EnvelopeHeader, PassphraseFront, Purpose, RecordId, Secret, WalletId,
};

use crate::code::code;
use crate::padding::{pad, unpad};
use crate::passphrase::Stretched;
use crate::{SealError, SecretArray};

/// The first bytes of an export.
pub const MAGIC: &[u8; 4] = b"HFex";
const LABEL: &[u8] = b"export";

code! {
    /// A generated password of 128 bits, for exports and Migration Objects.
    Password, 16, "holdfast/1 password"
}

impl Password {
    /// The text from which keys are derived, with its dashes.
    pub fn text(&self) -> Secret {
        Secret::new(self.reveal().as_str().into())
    }
}

/// Encrypts parts, each no larger than a record.
pub fn seal(
    rng: &mut dyn CryptoRng,
    password: &Secret,
    wallet: WalletId,
    parts: &[Secret],
) -> Result<Vec<u8>, SealError> {
    let key = Stretched::fresh(rng, password, Argon2Cost::FLOOR, LABEL);
    let manifest = Writer::default()
        .u32(parts.len() as u32)
        .bytes(SecretArray::<16>::random(rng).expose())
        .finish();
    let id = RecordId::from_bytes(tagged_16("holdfast/1 export", &[&manifest]));
    let mut file = Writer::default().magic(MAGIC);
    for (version, part) in
        (1..).zip([&manifest[..]].into_iter().chain(parts.iter().map(Secret::expose)))
    {
        file = file.sized(key.seal(rng, &header(wallet, id, version), pad(part)?.expose()));
    }
    Ok(file.finish())
}

/// Decrypts all parts, or none.
pub fn open(password: &Secret, file: &[u8]) -> Result<Vec<Secret>, SealError> {
    let mut reader = Reader::new("export", file);
    reader.magic(MAGIC)?;
    let (front, first) = PassphraseFront::split(reader.clone().sized("manifest")?)?;
    let EnvelopeHeader { wallet, id, .. } = Envelope::parse(first)?.header;
    let key = Stretched::under(front, password, LABEL);
    let mut next = |version| unpad(&key.open(&header(wallet, id, version), reader.sized("part")?)?);
    let count = Reader::new("manifest", next(1)?.expose()).u32("number of parts")?;
    let parts = (2..2 + u64::from(count)).map(next).collect::<Result<_, _>>()?;
    reader.finish()?;
    Ok(parts)
}

fn header(wallet: WalletId, id: RecordId, version: u64) -> EnvelopeHeader {
    EnvelopeHeader { id, version, ..EnvelopeHeader::new(Purpose::Export, wallet) }
}
