//! Encrypted exports: a list of parts under a password (purpose 5).
//!
//! ```text
//! file     = "HFex" ‖ fmt 01 ‖ ( len u32 ‖ front ‖ Envelope ) for the manifest and for each part
//! manifest = number of parts u32 ‖ random 16
//! ```
//!
//! Each envelope names the manifest and its own position, so none can be dropped, moved or exchanged unnoticed.

use rand::CryptoRng;
use types::hash::tagged_16;
use types::layout::{Reader, Writer};
use types::{
    Argon2Cost, Envelope, EnvelopeHeader, PassphraseFront, Purpose, RecordId, Secret, WalletId,
};

use crate::code::code;
use crate::padding::{pad, unpad};
use crate::passphrase::Stretched;
use crate::{CryptoError, SecretArray};

/// The first bytes of an export.
pub const MAGIC: &[u8; 4] = b"HFex";
const LABEL: &[u8] = b"export";

code! {
    /// A generated password of 128 bits, for exports and Migration Objects.
    Password, 16, "holdfast/1 password", "password"
}

impl Password {
    /// The text from which keys are derived, with its dashes.
    pub fn text(&self) -> Secret {
        Secret::new(self.reveal().as_str().into())
    }
}

#[doc(hidden)]
pub use encrypt as seal;

/// Encrypts parts, each no larger than a record.
pub fn encrypt(
    rng: &mut dyn CryptoRng,
    password: &Secret,
    wallet: WalletId,
    parts: &[Secret],
) -> Result<Vec<u8>, CryptoError> {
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
        file = file.sized(key.encrypt(rng, &header(wallet, id, version), pad(part)?.expose()));
    }
    Ok(file.finish())
}

/// Reads the beginning of an export, which needs no password. Fails if it belongs to another file.
pub fn check_start(start: &[u8]) -> Result<(), CryptoError> {
    manifest_header(start).map(drop)
}

fn manifest_header(file: &[u8]) -> Result<(PassphraseFront, EnvelopeHeader), CryptoError> {
    let mut reader = Reader::new("export", file);
    reader.magic(MAGIC)?;
    let (front, envelope) = PassphraseFront::split(reader.sized("manifest")?)?;
    Ok((front, Envelope::parse(envelope)?.header))
}

/// Decrypts all parts, or none.
pub fn open(password: &Secret, file: &[u8]) -> Result<Vec<Secret>, CryptoError> {
    let Opened { parts, count, is_exact } = open_each(password, file)?;
    let parts = parts.into_iter().collect::<Option<Vec<_>>>();
    parts.filter(|parts| is_exact && parts.len() == count).ok_or(CryptoError::DoesNotOpen)
}

/// The parts of an export that may be damaged.
pub struct Opened {
    /// The parts up to the end of the file; `None` for an altered one.
    pub parts: Vec<Option<Secret>>,
    /// Number of parts that the file was written with.
    pub count: usize,
    /// Whether the file ends with its last part.
    is_exact: bool,
}

/// Decrypts each part that is intact. Fails if the password is wrong or the manifest is damaged.
pub fn open_each(password: &Secret, file: &[u8]) -> Result<Opened, CryptoError> {
    let (front, EnvelopeHeader { wallet, id, .. }) = manifest_header(file)?;
    let key = Stretched::under(front, password, LABEL);
    let open = |version, part| unpad(&key.open(&header(wallet, id, version), part)?);
    let mut reader = Reader::new("export", file);
    reader.magic(MAGIC)?;
    let manifest = open(1, reader.sized("manifest")?)?;
    let count = Reader::new("manifest", manifest.expose()).u32("number of parts")?;
    let parts = (2..2 + u64::from(count))
        .map_while(|version| Some(open(version, reader.sized("part").ok()?).ok()))
        .collect();
    Ok(Opened { parts, count: count as usize, is_exact: reader.remaining() == 0 })
}

fn header(wallet: WalletId, id: RecordId, version: u64) -> EnvelopeHeader {
    EnvelopeHeader { id, version, ..EnvelopeHeader::new(Purpose::Export, wallet) }
}
