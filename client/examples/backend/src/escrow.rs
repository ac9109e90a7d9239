//! Keeps recovery codes for a later erasure, encrypted with RSA-OAEP. Replicas have only the public key, so a thief of
//! their database and data keys gets no code from the escrow.

use std::{fs, path::Path};

use anyhow::{Context, Result};
use aws_lc_rs::rsa::{
    OAEP_SHA256_MGF1SHA256, OaepPrivateDecryptingKey, OaepPublicEncryptingKey,
    PrivateDecryptingKey, PublicEncryptingKey,
};
use zeroize::Zeroizing;

pub(crate) struct Escrow(OaepPublicEncryptingKey);

impl Escrow {
    pub(crate) fn read(public_key: &Path) -> Result<Self> {
        let key = PublicEncryptingKey::from_der(&read(public_key)?).ok();
        let key = key.and_then(|key| OaepPublicEncryptingKey::new(key).ok());
        key.map(Self).context(format!("{} needs a public RSA key in DER", public_key.display()))
    }

    /// The result opens only for this user.
    pub(crate) fn encrypt(&self, user: &str, code: &str) -> Result<Vec<u8>> {
        let (mut buffer, label) = (vec![0; self.0.ciphertext_size()], Some(user.as_bytes()));
        let encrypted =
            self.0.encrypt(&OAEP_SHA256_MGF1SHA256, code.as_bytes(), &mut buffer, label);
        Ok(encrypted.ok().context("encrypt the recovery code for the escrow")?.to_vec())
    }
}

pub(crate) fn decrypt(private_key: &Path, user: &str, code: &[u8]) -> Result<Zeroizing<String>> {
    let file = private_key.display();
    let key = PrivateDecryptingKey::from_pkcs8(&read(private_key)?).ok();
    let key = key.and_then(|key| OaepPrivateDecryptingKey::new(key).ok());
    let key = key.context(format!("{file} needs a private RSA key as PKCS #8 in DER"))?;
    let mut buffer = Zeroizing::new(vec![0; key.min_output_size()]);
    let code = key.decrypt(&OAEP_SHA256_MGF1SHA256, code, &mut buffer, Some(user.as_bytes()));
    let code = code.ok().context(format!("{file} does not open this user's recovery code"))?;
    Ok(Zeroizing::new(str::from_utf8(code)?.to_owned()))
}

fn read(file: &Path) -> Result<Zeroizing<Vec<u8>>> {
    fs::read(file).map(Zeroizing::new).context(format!("read {}", file.display()))
}
