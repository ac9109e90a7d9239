//! The features that need a file system. JavaScript lacks them.

use std::path::Path;

use client::{Password, Secret, SecretFile};

use crate::cluster::Deadlines;
use crate::error::{Result, SdkError, invalid};
use crate::key_value::{self, KeyValue};
use crate::platform::{blocking, run};
use crate::storage::Storage;
use crate::wallet::SharedWallet;

#[uniffi::export]
impl Storage {
    /// A profile directory. Other processes can use it between the wallet's calls.
    #[uniffi::constructor]
    pub fn directory(path: String) -> Self {
        Self(client::Storage::Directory(path.into()))
    }
}

/// Opens a profile directory with the endpoints that it has stored, over connections of its own. Works offline.
#[uniffi::export]
pub async fn open_profile(
    directory: String,
    passphrase: Option<String>,
) -> Result<SharedWallet, SdkError> {
    let passphrase = passphrase.map(|text| Secret::new(text.into()));
    let open = move || client::SharedWallet::open(Path::new(&directory), passphrase.as_ref());
    run(async { Ok(SharedWallet(blocking(open)?)) }).await
}

/// Opens the wallet of a service with the secret file that `holdfast kv create` has written. The deadlines hold for the
/// opening and for all calls.
#[uniffi::export(default(deadlines = None))]
pub async fn open_key_value(
    path: String,
    deadlines: Option<Deadlines>,
) -> Result<KeyValue, SdkError> {
    key_value::open(SecretFile::read(path)?, deadlines).await
}

/// Like `open_key_value`, with the content of the file.
#[uniffi::export(default(deadlines = None))]
pub async fn load_key_value(
    secret_file: Vec<u8>,
    deadlines: Option<Deadlines>,
) -> Result<KeyValue, SdkError> {
    key_value::open(SecretFile::parse(&secret_file)?, deadlines).await
}

#[uniffi::export]
impl SharedWallet {
    /// Keeps a Migration Object up to date in this file. `password` is one that `migration_object` has returned.
    pub async fn keep_migration_file(
        &self,
        path: String,
        password: String,
    ) -> Result<(), SdkError> {
        let password = Password::parse(&password).map_err(invalid)?;
        self.change(move |wallet| Ok(wallet.keep_migration_file(Path::new(&path), &password)?))
            .await
    }

    pub async fn end_migration_file(&self) -> Result<(), SdkError> {
        self.change(|wallet| Ok(wallet.end_migration_file()?)).await
    }

    /// Writes that file now, and reports a failure.
    pub async fn update_migration_file(&self) -> Result<(), SdkError> {
        self.change(|wallet| Ok(wallet.update_migration_file()?)).await
    }
}
