//! Credential files, their content and their status.

use std::fmt;

use client::credential::status::{Check, TrustAnchors};
use client::credential::{self, Binding, Item};
use client::{Class, Refusal};

use crate::error::{Result, SdkError, invalid};
use crate::wallet::{SharedWallet, on_runtime};

/// An item of a file: a credential, a holder's key, or opaque data.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct FileItem {
    pub name: String,
    pub credential: Option<Credential>,
    /// The thumbprint, if this is a holder's private key.
    pub holder_key: Option<String>,
    /// Checks that were not possible, and why a file is opaque.
    pub notes: Vec<String>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
#[cfg_attr(not(target_family = "wasm"), uniffi::export(Display))]
pub struct Credential {
    pub credential_type: String,
    pub issuer: Option<String>,
    pub valid_from_s: Option<i64>,
    pub valid_until_s: Option<i64>,
    pub claims: Vec<Claim>,
    pub withheld: u64,
    /// The thumbprint of the key that a presentation needs.
    pub bound_to: Option<String>,
    /// How the signature was checked, in words.
    pub checked: String,
    /// The credential as OpenID4VCI delivers it.
    pub token: Option<String>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Claim {
    pub space: Option<String>,
    pub name: String,
    /// As text for the user.
    pub value: String,
    pub is_disclosable: bool,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Filed {
    pub name: String,
    pub was_stored_before: bool,
    pub notes: Vec<String>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Refiled {
    pub name: String,
    pub before: String,
    pub is_portable: bool,
}

/// Hides the claims and the token.
impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credential of type {:?}", self.credential_type)
    }
}

/// A device-bound file whose record another device has deleted or replaced.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
#[cfg_attr(not(target_family = "wasm"), uniffi::export(Display))]
pub struct StrayFile {
    pub name: String,
    pub file: Vec<u8>,
}

/// Hides the content.
impl fmt::Display for StrayFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StrayFile of {} bytes", self.file.len())
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct StatusCheck {
    /// valid, expired, suspended, revoked or unknown.
    pub status: String,
    /// When the issuer was asked.
    pub time_s: Option<u64>,
    pub note: Option<String>,
}

/// The fate of a record if this device is lost.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Enum))]
pub enum Prospect {
    Restored,
    AfterPush,
    Reissue,
    WithoutKey,
    Lost,
    Unknown,
}

fn read_all(name: &str, file: &[u8]) -> Result<Vec<Item>> {
    Item::read_all(name, file)
        .map_err(|error| SdkError::new(Class::Refused, "invalid_credential", error))
}

pub(crate) fn parse_anchors(file: &[u8]) -> Result<TrustAnchors> {
    TrustAnchors::parse(file).ok_or_else(|| invalid("the file has no certificate in PEM or DER"))
}

/// Parses and verifies a file without storing it.
#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
pub fn read_file(name: String, file: Vec<u8>) -> Result<Vec<FileItem>, SdkError> {
    Ok(read_all(&name, &file)?.into_iter().map(Into::into).collect())
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Verifies and stores the items of a file. Without `replaces`, an item whose name is taken gets another.
    pub async fn add_file(
        &self,
        name: String,
        file: Vec<u8>,
        replaces: bool,
    ) -> Result<Vec<Filed>, SdkError> {
        self.change(move |wallet| {
            let (items, keys) = (read_all(&name, &file)?, wallet.holder_keys()?);
            let store = |item: &Item| {
                let (filing, notes) =
                    (item.filing(|key| keys.contains(&key.to_string())), item.notes().to_vec());
                if replaces {
                    let name = filing.record.name.clone();
                    wallet.put_file(filing)?;
                    return Ok(Filed { name, was_stored_before: false, notes });
                }
                let filed = wallet.add_file(filing)?;
                Ok(Filed { name: filed.name, was_stored_before: filed.stored_before, notes })
            };
            items.iter().map(store).collect()
        })
        .await
    }

    /// The file of a record, or of its conflict with this number from 1. Nothing if it is bound to another device.
    pub fn content(
        &self,
        name: String,
        conflict: Option<u32>,
    ) -> Result<Option<Vec<u8>>, SdkError> {
        self.read(|wallet| {
            let mut record = wallet.get(&name)?;
            if let Some(number) = conflict.map(|number| number as usize) {
                let value = number.checked_sub(1).and_then(|at| record.conflicts.get(at)?.record());
                record = value.ok_or(Refusal::NoSuchConflict { name, number })?;
            }
            Ok(wallet.content(&record)?.map(|file| file.expose().to_vec()))
        })
    }

    /// The device-bound file of a record, if this device has imported it.
    pub fn kept_here(&self, name: String) -> Result<Option<Vec<u8>>, SdkError> {
        Ok(self.0.kept_here(&name)?.map(|file| file.expose().to_vec()))
    }

    pub fn is_only_here(&self, name: String) -> Result<bool, SdkError> {
        Ok(self.0.is_only_here(&name)?)
    }

    pub fn stray_files(&self) -> Result<Vec<StrayFile>, SdkError> {
        let convert = |credential::Filing { record, kept_here }| StrayFile {
            file: kept_here.unwrap_or_else(|| record.body.to_vec()),
            name: record.name,
        };
        Ok(self.0.stray_files()?.into_iter().map(convert).collect())
    }

    /// Thumbprints of the holders' private keys in this wallet.
    pub fn holder_keys(&self) -> Result<Vec<String>, SdkError> {
        Ok(Vec::from_iter(self.0.holder_keys()?))
    }

    /// Updates the records of device-bound files. Pushes and pulls do that too.
    pub async fn refile_kept(&self) -> Result<Vec<Refiled>, SdkError> {
        let convert = |credential::Refiled { name, before, portable }| Refiled {
            name,
            before,
            is_portable: portable,
        };
        let refiled = self.change(|wallet| Ok(wallet.refile_kept()?)).await?;
        Ok(refiled.into_iter().map(convert).collect())
    }

    pub fn prospect(&self, name: String) -> Result<Prospect, SdkError> {
        let prospect = self.read(|wallet| Ok(wallet.prospect(&wallet.info(&name)?)?))?;
        Ok(match prospect {
            credential::Prospect::Restored => Prospect::Restored,
            credential::Prospect::AfterPush => Prospect::AfterPush,
            credential::Prospect::Reissue => Prospect::Reissue,
            credential::Prospect::WithoutKey => Prospect::WithoutKey,
            credential::Prospect::Lost => Prospect::Lost,
            credential::Prospect::Unknown => Prospect::Unknown,
        })
    }

    /// Parses the credential of a record, if this device has it.
    pub fn credential(&self, name: String) -> Result<Option<FileItem>, SdkError> {
        self.read(|wallet| Ok(wallet.credential(&wallet.get(&name)?)?.map(Into::into)))
    }

    /// The status of a credential by its dates and the last refresh. Nothing for other records.
    pub fn status(&self, name: String) -> Result<Option<StatusCheck>, SdkError> {
        let check = self.read(|wallet| Ok(wallet.status(&wallet.get(&name)?)?))?;
        Ok(check.map(Into::into))
    }

    /// Keeps the certificates with which status lists are verified, from a file in PEM or DER.
    pub async fn set_trust_anchors(&self, file: Vec<u8>) -> Result<(), SdkError> {
        let anchors = parse_anchors(&file)?;
        self.change(move |wallet| Ok(wallet.set_trust_anchors(&anchors)?)).await
    }

    /// Fetches the status lists of all credentials.
    pub async fn refresh_status(&self) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.refresh_status().await?)
    }
}

impl From<Check> for StatusCheck {
    fn from(check: Check) -> Self {
        Self { status: check.status.to_string(), time_s: check.time_s, note: check.note }
    }
}

impl From<Item> for FileItem {
    fn from(item: Item) -> Self {
        let claim = |claim: &credential::Claim| Claim {
            space: claim.space.clone(),
            name: claim.name.clone(),
            value: claim.value.to_string(),
            is_disclosable: claim.disclosable,
        };
        let credential = item.details().map(|details| Credential {
            credential_type: details.credential_type.clone(),
            issuer: details.issuer.clone(),
            valid_from_s: details.valid_from.map(|moment| moment.unix_s()),
            valid_until_s: details.valid_until.map(|moment| moment.unix_s()),
            claims: details.claims.iter().map(claim).collect(),
            withheld: details.withheld as u64,
            bound_to: match details.binding {
                Binding::Key(thumbprint) => Some(thumbprint.to_string()),
                Binding::None | Binding::Unnamed => None,
            },
            checked: details.checked.to_string(),
            token: item.token().map(Into::into),
        });
        let (holder_key, notes) =
            (item.holder_key().map(ToString::to_string), item.notes().to_vec());
        Self { name: item.name, credential, holder_key, notes }
    }
}
