//! Opens the seals of a node, and changes key files offline.
//!
//! All nodes of a cluster have the same seals. Without one, no stored wallet can be served again: operators must back
//! up a key file, apart from the data.

use crate::{
    error::FileError,
    files::{authorities, read_secret},
    settings::{EpochKeyFile, EpochKeySource, Settings, TransitLogin},
};
use crypto::{EpochKey, Secret32, shamir};
use kms::{Credential, KeyFile, Keyring, Login, Pkcs11, Pkcs11Settings, Protection, Seal, Transit};
use proto::admin::{OpenKeysReply, OpenKeysRequest};
use std::{path::Path, time::Duration};
use types::{Argon2Cost, PassphraseFront, Secret};

/// Number of a new cluster's first epoch.
const FIRST: u32 = 1;

/// Generates a key and returns the content of its file, encrypted if there is a passphrase.
pub fn generate(passphrase: Option<&Secret>) -> Secret {
    let mut rng = kms::rng();
    let key = EpochKey::generate(&mut rng, FIRST);
    match passphrase {
        None => key.to_file(),
        Some(passphrase) => {
            Secret::new(key.to_encrypted_file(&mut rng, passphrase, Argon2Cost::FLOOR))
        }
    }
}

/// Returns the keyring that a node starts with. No HSM or transit server needs to answer yet.
pub(crate) fn keyring(settings: &Settings) -> Result<Keyring, FileError> {
    let seals = [&settings.epoch_key].into_iter().chain(&settings.second_key);
    Ok(Keyring::new(seals.map(seal).collect::<Result<_, _>>()?))
}

fn seal(key: &EpochKeyFile) -> Result<Seal, FileError> {
    let (name, file, timeout) =
        (key.seal_name(), key.file.clone(), Duration::from_millis(key.timeout_ms));
    let protection = match key.source {
        EpochKeySource::File => Protection::Plain,
        EpochKeySource::Passphrase => Protection::Passphrase,
        EpochKeySource::Shamir => Protection::Shares,
        EpochKeySource::Pkcs11 => {
            let settings = Pkcs11Settings {
                module: key.module.clone(),
                token: key.token.clone(),
                pin_file: file,
                sessions: key.sessions as usize,
                timeout,
            };
            let hsm = Pkcs11::new(settings).map_err(|error| FileError::new(&key.module, error))?;
            return Ok(Seal::new(name, hsm));
        }
        EpochKeySource::Transit => {
            let is_kubernetes = key.login == TransitLogin::Kubernetes;
            let path = match key.login_path.trim_matches('/') {
                "" if is_kubernetes => "auth/kubernetes",
                "" => "auth/approle",
                path => path,
            };
            let login = Login { path: path.into(), role: key.role.clone(), is_kubernetes };
            let credential =
                Credential { file, login: (key.login != TransitLogin::Token).then_some(login) };
            let transit =
                Transit::new(&key.url, authorities(&key.ca)?.as_deref(), credential, timeout);
            return Ok(Seal::new(name, transit.map_err(|error| FileError::at(&key.url, error))?));
        }
    };
    Ok(Seal::new(name, key_file(&file, protection, "set epoch_key.source to match")?))
}

fn key_file(file: &Path, protection: Protection, hint: &str) -> Result<KeyFile, FileError> {
    let bytes = read_secret(file)?;
    let is_encrypted = EpochKey::is_encrypted_file(bytes.expose());
    match protection {
        Protection::Plain if is_encrypted && PassphraseFront::split(bytes.expose()).is_ok() => {
            let problem = format!("encrypted with a passphrase or with shares; {hint}");
            Err(FileError::new(file, problem))
        }
        Protection::Passphrase | Protection::Shares if !is_encrypted => {
            Err(FileError::new(file, format_args!("not encrypted; {hint}")))
        }
        _ => KeyFile::open(file, protection).map_err(|error| {
            let hint = "copy the epoch.key of another node of this cluster";
            FileError::new(file, format_args!("{error}; {hint}"))
        }),
    }
}

/// Tries data keys of a backup with a key file that is not encrypted, as a node with that file would.
///
/// # Errors
/// The file has no such key, or the request is invalid.
pub async fn open_keys(file: &Path, request: &OpenKeysRequest) -> Result<OpenKeysReply, FileError> {
    let key = key_file(file, Protection::Plain, "name a cluster that is unlocked instead")?;
    let keyring = Keyring::new(vec![Seal::new("file", key)]);
    services::open_keys(&keyring, request).await.map_err(|error| FileError::new(file, error))
}

/// The secrets that open a key file.
pub enum Opening {
    /// None: the file is not encrypted.
    Plain,
    /// Its passphrase.
    Passphrase(Secret),
    /// Enough of its shares.
    Shares(Vec<Secret>),
}

fn open(path: &Path, opening: &Opening) -> Result<KeyFile, FileError> {
    let protection =
        if matches!(opening, Opening::Plain) { Protection::Plain } else { Protection::Passphrase };
    let hint = "an encrypted file needs --passphrase-file or --share-file, and no other does";
    let file = key_file(path, protection, hint)?;
    let missing = match opening {
        Opening::Plain => Ok(0),
        Opening::Passphrase(passphrase) => file.unlock(passphrase).map(|()| 0),
        Opening::Shares(shares) => shares.iter().try_fold(1, |_, share| file.add_share(share)),
    };
    match missing.map_err(|error| FileError::new(path, error))? {
        0 => Ok(file),
        missing => Err(FileError::new(path, format_args!("needs {missing} more of its shares"))),
    }
}

/// Encrypts the key of a file with a new secret. Returns the content of the new file, and the shares of the secret.
///
/// # Errors
/// The file does not open.
pub fn split(
    path: &Path,
    opening: &Opening,
    threshold: u8,
    count: u8,
) -> Result<(Secret, Vec<Secret>), FileError> {
    let (key, mut rng) =
        (open(path, opening)?.key().ok_or_else(|| FileError::new(path, "is locked"))?, kms::rng());
    let secret = Secret32::random(&mut rng);
    let file =
        key.to_encrypted_file(&mut rng, &Secret::new(secret.expose().to_vec()), Argon2Cost::FLOOR);
    let shares =
        shamir::split(&mut rng, &secret, std::array::from_fn(|at| file[at]), threshold, count);
    Ok((Secret::new(file), shares.iter().map(shamir::Share::to_text).collect()))
}

/// Overwrites a key file, so that it opens no epoch before this one.
///
/// # Errors
/// The file does not open, or cannot be written.
pub fn advance(path: &Path, opening: &Opening, epoch: u32) -> Result<(), FileError> {
    open(path, opening)?.advance(epoch).map_err(|error| FileError::new(path, error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use tempfile::NamedTempFile;

    fn keyring(key: &EpochKeyFile) -> Result<Keyring, FileError> {
        Ok(Keyring::new(vec![seal(key)?]))
    }

    fn key_file(source: EpochKeySource, bytes: &Secret) -> (EpochKeyFile, NamedTempFile) {
        let mut file = NamedTempFile::new().unwrap();
        file.write_all(bytes.expose()).unwrap();
        (EpochKeyFile { source, file: file.path().to_owned(), ..EpochKeyFile::default() }, file)
    }

    #[test]
    fn a_plain_key_opens_at_start_and_an_encrypted_one_with_its_passphrase() {
        let (plain, _file) = key_file(EpochKeySource::File, &generate(None));
        assert!(!keyring(&plain).unwrap().is_locked());

        let passphrase = Secret::new(b"correct horse".to_vec());
        let (encrypted, _file) = key_file(EpochKeySource::Passphrase, &generate(Some(&passphrase)));
        assert!(keyring(&encrypted).unwrap().is_locked());
        let wrong = Opening::Passphrase(Secret::new(b"battery staple".to_vec()));
        assert!(open(&encrypted.file, &wrong).is_err());
        assert!(open(&encrypted.file, &Opening::Passphrase(passphrase)).unwrap().key().is_some());

        for (key, source) in
            [(plain, EpochKeySource::Passphrase), (encrypted, EpochKeySource::File)]
        {
            let refused = keyring(&EpochKeyFile { source, ..key }).err().unwrap().to_string();
            assert!(refused.contains("set epoch_key.source"), "{refused}");
        }
    }

    #[test]
    fn an_invalid_key_is_refused() {
        let good = generate(None);
        let cut = Secret::new(good.expose()[..good.len() - 1].to_vec());
        for bad in [Secret::new(Vec::new()), Secret::new(b"epoch key".to_vec()), cut] {
            let refused = keyring(&key_file(EpochKeySource::File, &bad).0).err().unwrap();
            assert!(refused.to_string().contains("no epoch key"), "{refused}");
        }
    }
}
