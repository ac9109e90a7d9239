//! Reads secret files, PEM files and other texts, each up to a size limit.

use crate::error::FileError;
use crypto::typed;
use net::secret_file::{self, SECRET_MAX};
use rustls_pki_types::{
    CertificateDer, PrivateKeyDer,
    pem::{self, PemObject},
};
use std::{fs::File, io::Read, path::Path};
use types::Secret;

/// Maximum size of a text file, in bytes: certificates, settings or a proof.
const TEXT_MAX: u64 = 64 << 20;

/// Checks that only the owner has access to a file, and that it is not too large.
///
/// # Errors
/// The file is missing, gives group or others access, or is too large.
pub fn check_secret(file: &Path) -> Result<(), FileError> {
    secret_file::check(file).map_err(|problem| FileError::new(file, problem))
}

/// Reads a secret file into memory that is wiped on drop.
///
/// # Errors
/// As [`check_secret`].
pub fn read_secret(file: &Path) -> Result<Secret, FileError> {
    check_secret(file)?;
    read_limited(file, SECRET_MAX)
}

/// Reads a text in UTF-8 or UTF-16, with or without a byte-order mark.
///
/// # Errors
/// The file cannot be read, is larger than 64 MiB, or is no such text.
pub fn read_text(file: &Path) -> Result<String, FileError> {
    let text = decode(file, &read_limited(file, TEXT_MAX)?)?;
    Ok(String::from_utf8_lossy(text.expose()).into())
}

/// Converts the content of a file from UTF-8 or UTF-16 to UTF-8 without a byte-order mark.
///
/// # Errors
/// The content is no such text.
pub fn decode(file: &Path, content: &Secret) -> Result<Secret, FileError> {
    let text = typed::decode(content.expose()).map(|text| Secret::new(text.as_bytes().to_vec()));
    text.ok_or_else(|| FileError::new(file, "is no text in UTF-8 or UTF-16; save it as UTF-8"))
}

/// Refuses a file by its size before it is read. Pipes and devices have no size, so reading ends at the limit too.
fn read_limited(file: &Path, max: u64) -> Result<Secret, FileError> {
    let read = || {
        let opened = File::open(file)?;
        let size = opened.metadata()?.len();
        if size > max {
            return Ok(None);
        }
        let mut bytes = Vec::with_capacity(size as usize);
        opened.take(max + 1).read_to_end(&mut bytes)?;
        Ok(Some(Secret::new(bytes)).filter(|bytes| bytes.len() as u64 <= max))
    };
    read().map_err(FileError::unreadable(file))?.ok_or_else(|| {
        FileError::new(file, format_args!("has more than {max} bytes; it is the wrong file"))
    })
}

/// Reads a PEM file. Other bytes pass unchanged, because the parser skips comments in any encoding.
fn read_pem(file: &Path) -> Result<Secret, FileError> {
    let bytes = read_limited(file, TEXT_MAX)?;
    Ok(decode(file, &bytes).unwrap_or(bytes))
}

/// Reads all certificates of a PEM file.
///
/// # Errors
/// The file cannot be read, or holds no certificate.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let bytes = read_pem(file)?;
    let found = CertificateDer::pem_slice_iter(bytes.expose()).collect::<Result<Vec<_>, _>>();
    found
        .and_then(|found| if found.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(found) })
        .map_err(|error| FileError::new(file, format_args!("no certificate in PEM: {error}")))
}

/// Reads the private key of a PEM file. Does not check who has access.
///
/// # Errors
/// The file cannot be read, or holds no private key.
pub fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, FileError> {
    let bytes = read_pem(file)?;
    PrivateKeyDer::from_pem_slice(bytes.expose())
        .map_err(|error| FileError::new(file, format_args!("no private key in PEM: {error}")))
}

/// Reads the PEM file that replaces the system's authorities; `None` for an empty path.
///
/// # Errors
/// As [`certificates`].
pub fn authorities(file: &Path) -> Result<Option<Vec<u8>>, FileError> {
    if file.as_os_str().is_empty() {
        return Ok(None);
    }
    certificates(file)?;
    Ok(Some(read_pem(file)?.into_public()))
}
