//! The Migration Object in a file that this device keeps current.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use atomic_file::{Access, Draft};
use crypto::{export::Password, jwe};
use serde::{Deserialize, Serialize};
use sync::random::rng;
use types::{Secret, hash::sha256};
use zeroize::ZeroizeOnDrop;

use crate::error::{ProfileError, Result};
use crate::wallet::credentials::CredentialStore;
use crate::wallet::credentials::export::FILE_MAX;

const KEPT_NOTE: &str = "migration file";
/// Takes the place of the hash until the first write, which replaces any file.
const UNWRITTEN: [u8; 32] = [0; 32];

/// A file that this device keeps current.
#[derive(Serialize, Deserialize, ZeroizeOnDrop)]
struct KeptFile {
    #[zeroize(skip)]
    path: PathBuf,
    password: String,
    /// Hash of the content that the file has.
    content: [u8; 32],
}

impl CredentialStore<'_> {
    /// Sets the file that every push and pull replaces if the credentials have changed. `None` ends that.
    pub(crate) fn keep_migration_file(&self, file: Option<(&Path, &Password)>) -> Result<()> {
        let kept = file.map(|(path, password)| KeptFile {
            path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()),
            password: password.reveal().as_str().to_owned(),
            content: UNWRITTEN,
        });
        self.records.local.set_note(KEPT_NOTE, &kept)?;
        self.update_migration_file()
    }

    /// Brings that file up to date now, and reports a failure. Another file that has taken its place stays.
    pub(crate) fn update_migration_file(&self) -> Result<()> {
        let Some(mut kept) = self.records.local.note::<Option<KeptFile>>(KEPT_NOTE)?.flatten()
        else {
            return Ok(());
        };
        let data = self.migration_data()?;
        let before = std::mem::replace(&mut kept.content, sha256([data.expose()]));
        if before == kept.content && kept.path.exists() {
            return Ok(());
        }
        let failed = |source| ProfileError::Disk {
            action: "update the Migration Object",
            path: kept.path.clone(),
            source,
        };
        let password = Secret::new(kept.password.clone().into());
        if before != UNWRITTEN && kept.path.exists() {
            check_is_own(&kept.path, &password).map_err(failed)?;
        }
        let object = jwe::encrypt(&mut rng(), &password, data.expose());
        Draft::with_random_name(&kept.path, Access::Private)
            .and_then(|draft| draft.write(object.as_bytes())?.commit())
            .map_err(failed)?;
        Ok(self.records.local.set_note(KEPT_NOTE, &kept)?)
    }
}

fn check_is_own(path: &Path, password: &Secret) -> io::Result<()> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_MAX).read_to_end(&mut bytes)?;
    if str::from_utf8(&bytes).is_ok_and(|text| jwe::open(password, text.trim()).is_ok()) {
        return Ok(());
    }
    let problem = "it is damaged, or another file has taken its place; move it away";
    Err(io::Error::new(ErrorKind::AlreadyExists, problem))
}
