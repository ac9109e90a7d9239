//! Writes the secret file of a new device. The file appears last, so one that exists opens its wallet.

use crate::{failure::Failure, output::Output};
use atomic_file::{Access, Draft};
use client::{MemberId, SecretFile, SharedWallet};
use node::error::FileError;
use std::path::{Path, PathBuf};

/// More than a secret file with a few certificates needs.
const TRIAL_BYTES: usize = 4096;

/// A path at which a secret file can be written.
pub(crate) struct NewSecretFile(PathBuf);

impl NewSecretFile {
    /// Tries the file before the cluster changes. `option` has named it.
    pub(crate) fn new(path: PathBuf, option: &str) -> Result<Self, Failure> {
        if path.symlink_metadata().is_ok() {
            return Err(FileError::new(&path, "is there already; name another file").into());
        }
        let file = Self(path);
        match file.draft(&[0; TRIAL_BYTES]) {
            Ok(_trial) => Ok(file),
            // The path may be the content of another secret file, so this error does not repeat it.
            Err(error) => {
                Err(Failure::usage(format!("{option}: the file cannot be written: {error}")))
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn write(&self, wallet: &SharedWallet) -> Result<(), Failure> {
        self.write_content(&SecretFile::new(wallet.settings()?, &wallet.save()?))
    }

    pub(crate) fn write_content(&self, content: &SecretFile) -> Result<(), Failure> {
        let text = content.encode();
        let written = self.draft(text.expose()).and_then(Draft::commit_new);
        Ok(written.map_err(|error| FileError::new(&self.0, error))?)
    }

    pub(crate) fn announce(&self, wallet: &SharedWallet, id: MemberId, output: &Output) {
        output.text(format!("{} opens it; keep that file secret", self.0.display()));

        let devices = wallet.devices().unwrap_or_default();
        let this = devices.iter().find(|device| device.id == id);
        let Some(name) = this.and_then(|device| device.name.as_ref()) else { return };
        for other in
            devices.iter().filter(|other| other.active && other.id != id && other.has_name(name))
        {
            output.warning(&format!(
                "the earlier device {} has the same name; `wallet revoke` needs that id to revoke it",
                other.id
            ));
        }
    }

    fn draft(&self, bytes: &[u8]) -> std::io::Result<Draft> {
        Draft::with_random_name(&self.0, Access::Private)?.write(bytes)
    }
}
