//! Reads the files that settings name. Errors name the setting, and never quote a secret.

use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine};
use credentials::pem;
use subtle::ConstantTimeEq;
use types::Secret;
use types::hash::sha256;

/// Largest file, in bytes.
const FILE_MAX: usize = 4 << 20;
/// Shortest bearer token, in characters.
const TOKEN_MIN: usize = 16;

/// A setting, or a file that it names, has to be changed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SettingsError(String);

impl SettingsError {
    pub(crate) fn new(setting: impl Display, problem: impl Display) -> Self {
        Self(format!("{setting}: {problem}"))
    }

    pub(crate) fn of_file(setting: &str, file: &Path, problem: impl Display) -> Self {
        Self::new(setting, format_args!("{}: {problem}", file.display()))
    }
}

pub(crate) fn read(setting: &str, file: &Path) -> Result<Vec<u8>, SettingsError> {
    let mut bytes = Vec::new();
    let length = File::open(file)
        .and_then(|opened| opened.take(FILE_MAX as u64 + 1).read_to_end(&mut bytes));
    let problem = match length {
        Ok(..=FILE_MAX) => return Ok(bytes),
        Ok(_) => format!("has more than {FILE_MAX} bytes; it is the wrong file"),
        Err(error) => format!("cannot be read: {error}"),
    };
    Err(SettingsError::of_file(setting, file, problem))
}

/// The certificates of a PEM file in DER; at least one. The file may have a key too.
pub(crate) fn read_certificates(setting: &str, file: &Path) -> Result<Vec<Vec<u8>>, SettingsError> {
    let blocks = pem::blocks(Secret::new(read(setting, file)?).expose()).unwrap_or_default();
    let found = blocks.iter().filter(|block| block.label == "CERTIFICATE");
    Some(Vec::from_iter(found.map(|block| block.der.to_vec())))
        .filter(|found| !found.is_empty())
        .ok_or_else(|| {
            SettingsError::of_file(setting, file, "holds no certificate in PEM, or a damaged block")
        })
}

/// The same in the strict PEM that HTTP clients read. An empty file trusts no server.
pub(crate) fn read_authorities(setting: &str, file: &Path) -> Result<Vec<u8>, SettingsError> {
    if read(setting, file)?.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }
    let block = |der| {
        let content = BASE64_STANDARD.encode(der);
        format!("-----BEGIN CERTIFICATE-----\n{content}\n-----END CERTIFICATE-----\n").into_bytes()
    };
    Ok(read_certificates(setting, file)?.into_iter().flat_map(block).collect())
}

/// Reads a file to which other users have no access.
pub(crate) fn read_secret(setting: &str, file: &Path) -> Result<Secret, SettingsError> {
    net::secret_file::check(file).map_err(|why| SettingsError::of_file(setting, file, why))?;
    read(setting, file).map(Secret::new)
}

/// The hash of a bearer token.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Token([u8; 32]);

impl Token {
    pub(crate) fn read(setting: &str, file: &Path) -> Result<Self, SettingsError> {
        let content = read_secret(setting, file)?;
        let token = content.expose().trim_ascii();
        if token.len() < TOKEN_MIN || !token.iter().all(u8::is_ascii_graphic) {
            let problem =
                format!("must hold one token of at least {TOKEN_MIN} visible ASCII characters");
            return Err(SettingsError::of_file(setting, file, problem));
        }
        Ok(Self(sha256([token])))
    }

    /// Compares in constant time.
    pub(crate) fn matches(&self, token: &str) -> bool {
        sha256([token.as_bytes()]).ct_eq(&self.0).into()
    }
}
