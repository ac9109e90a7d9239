//! The Migration Object in a file that this device keeps current.

use std::path::{Path, PathBuf};

use atomic_file::{Access, Draft};
use crypto::{export::Password, jwe};
use serde::{Deserialize, Serialize};
use sync::random::rng;
use types::{Secret, hash::sha256};
use zeroize::ZeroizeOnDrop;

use crate::error::{ProfileError, Result};
use crate::wallet::{Transfer, Wallet};

const KEPT_NOTE: &str = "migration file";

/// A file that this device keeps current.
#[derive(Serialize, Deserialize, ZeroizeOnDrop)]
struct KeptFile {
    #[zeroize(skip)]
    path: PathBuf,
    password: String,
    /// Hash of the content that the file has.
    content: [u8; 32],
}

impl Transfer<&mut Wallet> {
    /// Sets the file that every push and pull replaces if the credentials have changed. `None` ends that.
    pub fn keep_migration_file(&mut self, file: Option<(&Path, &Password)>) -> Result<()> {
        let kept = file.map(|(path, password)| KeptFile {
            path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()),
            password: password.reveal().as_str().to_owned(),
            content: [0; 32],
        });
        self.wallet.local.set_note(KEPT_NOTE, &kept)?;
        self.update_migration_file()
    }

    /// Brings that file up to date now, and reports a failure.
    pub fn update_migration_file(&mut self) -> Result<()> {
        let Some(mut kept) = self.wallet.local.note::<Option<KeptFile>>(KEPT_NOTE)?.flatten()
        else {
            return Ok(());
        };
        let data = self.migration_data()?;
        if std::mem::replace(&mut kept.content, sha256([data.expose()])) == kept.content
            && kept.path.exists()
        {
            return Ok(());
        }
        let object =
            jwe::encrypt(&mut rng(), &Secret::new(kept.password.clone().into()), data.expose());
        let failed = |source| ProfileError::Disk {
            action: "update the Migration Object",
            path: kept.path.clone(),
            source,
        };
        Draft::with_random_name(&kept.path, Access::Private)
            .and_then(|draft| draft.write(object.as_bytes())?.commit())
            .map_err(failed)?;
        Ok(self.wallet.local.set_note(KEPT_NOTE, &kept)?)
    }
}
