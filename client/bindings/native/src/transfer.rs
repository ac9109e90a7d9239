//! Exports, imports and Migration Objects.

use std::fmt;

use crate::error::{Result, SdkError, invalid};
use crate::wallet::{SharedWallet, on_runtime};

/// An encrypted file with its new password.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
#[cfg_attr(not(target_family = "wasm"), uniffi::export(Display))]
pub struct Export {
    pub file: Vec<u8>,
    pub password: String,
    /// A sentence about each record that the file lacks.
    pub missing: Vec<String>,
}

impl Export {
    fn new(file: Vec<u8>, password: &client::Password, missing: Vec<String>) -> Self {
        Self { file, password: password.reveal().as_str().into(), missing }
    }
}

/// Hides the password.
impl fmt::Display for Export {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Export of {} bytes", self.file.len())
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Imported {
    pub restored: Vec<String>,
    /// Credentials that their issuers must issue again.
    pub reissue: Vec<String>,
    /// A sentence about each damaged item.
    pub skipped: Vec<String>,
}

impl From<client::Imported> for Imported {
    fn from(client::Imported { restored, reissue, skipped, .. }: client::Imported) -> Self {
        Self { restored, reissue, skipped }
    }
}

/// Checks the first bytes and the size of a file, so that a wrong one need not be read.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn check_import(start: Vec<u8>, size: u32) -> Result<(), SdkError> {
    Ok(client::SharedWallet::check_import(&start, size.into())?)
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Encrypts all records, or fails.
    pub async fn export_wallet(&self) -> Result<Export, SdkError> {
        let (file, password) = on_runtime!(self, |wallet| wallet.export_wallet().await?)?;
        Ok(Export::new(file, &password, Vec::new()))
    }

    /// Like `export_wallet`, but also works offline, on a revoked device and after a fork.
    pub async fn export_available(&self) -> Result<Export, SdkError> {
        let (file, password, missing) =
            on_runtime!(self, |wallet| wallet.export_available().await?)?;
        Ok(Export::new(file, &password, missing))
    }

    /// Imports an export or a Migration Object into this wallet, which must be empty.
    pub async fn import_wallet(
        &self,
        file: Vec<u8>,
        password: String,
    ) -> Result<Imported, SdkError> {
        self.change(move |wallet| Ok(wallet.import_wallet(&file, &password)?.into())).await
    }

    /// Like `import_wallet`, but imports the intact items of a damaged file.
    pub async fn import_available(
        &self,
        file: Vec<u8>,
        password: String,
    ) -> Result<Imported, SdkError> {
        self.change(move |wallet| Ok(wallet.import_available(&file, &password)?.into())).await
    }

    pub async fn migration_object(&self) -> Result<Export, SdkError> {
        self.change(|wallet| {
            let (object, password) = wallet.migration_object()?;
            Ok(Export::new(object.into(), &password, wallet.missing_from_migration()?))
        })
        .await
    }

    /// A sentence about each credential that the Migration Object lacks.
    pub fn missing_from_migration(&self) -> Result<Vec<String>, SdkError> {
        Ok(self.0.missing_from_migration()?)
    }

    /// The transactions of the Migration Object, each in JSON.
    pub fn transaction_log(&self) -> Result<Vec<String>, SdkError> {
        Ok(self.0.transaction_log()?.iter().map(ToString::to_string).collect())
    }

    pub async fn set_transaction_log(&self, transactions: Vec<String>) -> Result<(), SdkError> {
        let parsed = transactions.iter().map(|json| json.parse().map_err(invalid));
        let transactions = parsed.collect::<Result<Vec<_>>>()?;
        self.change(move |wallet| Ok(wallet.set_transaction_log(&transactions)?)).await
    }
}
