//! Parsers for credential files: format, validity, content and portability.
//!
//! A file that is recognizably a credential is parsed strictly and completely, or rejected with the part, the byte
//! offset and the reason. No input panics or exhausts the stack, and the work is proportional to the file size. The
//! crate has no I/O, no clock and no wallet: callers pass in the files, the time and the status lists.
//!
//! [`Item`] reads all formats in the forms in which users have them. [`Credential`] reads SD-JWT VC and mdoc strictly.
//!
//! Checked: the format, the digest of every claim, and the issuer's signature if its key is at hand. Not checked:
//! trust in that key. [`status`] tells whether a credential is expired or revoked.
//!
//! [`dcql`], [`present`] and [`openid4vp`] have the queries, presentations and messages of wallets and verifiers.
//! [`trust`] validates certificate paths and trusted lists, and [`verify`] gives the verdict on a presentation.
//!
//! These parsers are our own: the available crates (`sd-jwt-payload`, `identity-kit`, `isomdl` and others)
//! report no file offsets, and most bring OpenSSL, ring or a second generation of RustCrypto.

pub mod claim;
mod compact;
pub mod dcql;
pub mod details;
mod encoding;
pub mod error;
mod format;
pub mod holder_key;
mod import;
mod json;
mod jws;
pub mod key;
pub mod mdoc;
pub mod moment;
pub mod openid4vp;
mod parsed;
pub mod pem;
pub mod portability;
pub mod present;
pub mod sd_jwt;
mod signer;
pub mod status;
pub mod text;
pub mod trust;
pub mod verify;
mod w3c;
mod x509;

use error::Result;
use types::limits::BODY_MAX;

pub use claim::{Claim, ClaimValue};
pub use details::{Binding, Checked, Details, Standing};
pub use error::{CredentialError, Part, Problem};
pub use format::Format;
pub use holder_key::HolderKey;
pub use import::Item;
pub use key::Thumbprint;
pub use mdoc::Mdoc;
pub use moment::Moment;
pub use portability::{Pointer, Portability};
pub use sd_jwt::SdJwtVc;

impl Format {
    /// Determines the format from the file name extension, or else from the content.
    pub fn of(name: &str, file: &[u8]) -> Self {
        Self::promised_by(name).unwrap_or_else(|| Self::detect(file))
    }

    /// Detects the format from the content. A damaged credential is still detected, so that it is rejected instead of
    /// stored as an unknown file. If too little of it is left, the result is [`Format::Opaque`].
    pub fn detect(file: &[u8]) -> Self {
        if Mdoc::resembles(file) {
            Self::Mdoc
        } else if sd_jwt::resembles(file) {
            Self::SdJwtVc
        } else if HolderKey::resembles(file) {
            Self::HolderKey
        } else {
            Self::Opaque
        }
    }
}

/// A parsed file.
#[derive(Debug)]
pub enum Credential {
    /// An SD-JWT VC.
    SdJwtVc(SdJwtVc),
    /// An mdoc.
    Mdoc(Mdoc),
    /// A holder's private key.
    HolderKey(HolderKey),
    /// A file in no known format.
    Opaque,
}

impl Credential {
    /// Detects the format of a file and parses it. Fails if the credential is damaged or unsupported, or if the file
    /// exceeds the record size limit.
    pub fn read(file: &[u8]) -> Result<Self> {
        Self::read_as(Format::detect(file), file)
    }

    /// Parses a file in the given format. [`Format::Opaque`] accepts any file that fits into a record. Fails with
    /// [`CredentialError`] if the file is damaged, has another format, or exceeds the record size limit.
    pub fn read_as(format: Format, file: &[u8]) -> Result<Self> {
        if file.len() > BODY_MAX {
            let end = Part::File.at(BODY_MAX);
            return Err(end.refused(Problem::TooLarge(BODY_MAX)));
        }
        Ok(match format {
            Format::SdJwtVc => Self::SdJwtVc(SdJwtVc::read(file, None)?),
            Format::Mdoc => Self::Mdoc(Mdoc::read(file)?),
            Format::HolderKey => Self::HolderKey(HolderKey::read(file)?),
            Format::Opaque => Self::Opaque,
        })
    }

    /// The format of the file.
    pub const fn format(&self) -> Format {
        match self {
            Self::SdJwtVc(_) => Format::SdJwtVc,
            Self::Mdoc(_) => Format::Mdoc,
            Self::HolderKey(_) => Format::HolderKey,
            Self::Opaque => Format::Opaque,
        }
    }

    /// The decoded content, if the file is a credential.
    pub fn details(&self) -> Option<&Details> {
        match self {
            Self::SdJwtVc(credential) => Some(credential.details()),
            Self::Mdoc(credential) => Some(credential.details()),
            Self::HolderKey(_) | Self::Opaque => None,
        }
    }
}

#[cfg(test)]
mod tests;
