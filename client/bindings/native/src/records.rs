//! Records, and the devices that store them. Changes work offline, and wait for a push.

use std::collections::HashMap;
use std::fmt;

use crate::error::{Result, SdkError, parse_all};
use crate::synchronization::MergeReport;
use crate::wallet::{SharedWallet, on_runtime};

/// A credential, a document or a setting.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
#[cfg_attr(not(target_family = "wasm"), uniffi::export(Display))]
pub struct Record {
    pub name: String,
    pub body: Vec<u8>,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = "opaque"))]
    pub kind: String,
    #[cfg_attr(not(target_family = "wasm"), uniffi(default))]
    pub fields: HashMap<String, String>,
    /// Whether a credential works on other devices: `portable`, `re-issue`, or empty.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = ""))]
    pub policy: String,
    /// Without one, `put` keeps the sharing that the record has.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = None))]
    pub sharing: Option<Sharing>,
}

/// Hides the content.
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Record of {} bytes", self.body.len())
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Sharing {
    pub policy: SyncPolicy,
    /// Ids of the devices for which the record is marked.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default))]
    pub devices: Vec<String>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Enum))]
pub enum SyncPolicy {
    Synced,
    BackupOnly,
    DeviceOnly,
}

/// The records that a device stores.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Enum))]
pub enum Scope {
    All,
    Synced,
    Marked,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct RecordInfo {
    pub id: String,
    /// 0 if the record was never pushed.
    pub version: u64,
    /// Whether a change waits for a push.
    pub is_changed: bool,
    /// Nothing if it is unreadable, or if only a newer version can decode it.
    pub record: Option<Record>,
    pub conflicts: Vec<Conflict>,
}

/// A value that lost against that of another device.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Conflict {
    /// The record after `settle` has taken this value.
    pub record: Option<Record>,
    pub fields: Vec<String>,
    pub device: Option<String>,
    pub time_s: Option<u64>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    pub fn get(&self, name: String) -> Result<Record, SdkError> {
        Ok(self.0.get(&name)?.into())
    }

    /// The record with its version and its conflicts.
    pub fn info(&self, name: String) -> Result<RecordInfo, SdkError> {
        Ok(self.0.info(&name)?.into())
    }

    /// All records, sorted by name.
    pub fn list(&self) -> Result<Vec<RecordInfo>, SdkError> {
        Ok(self.0.list()?.into_iter().map(Into::into).collect())
    }

    pub async fn put(&self, record: Record) -> Result<(), SdkError> {
        self.change(move |wallet| Ok(wallet.put(record.try_into()?)?)).await
    }

    /// Saves a record that the user has edited since the app has `read` it, or a new one. A change that has arrived
    /// meanwhile stays, and becomes a conflict if it concerns the same part.
    pub async fn put_edited(
        &self,
        edited: Record,
        read: Option<Record>,
    ) -> Result<MergeReport, SdkError> {
        let edited = edited.try_into()?;
        let read: Option<client::Record> = read.map(TryInto::try_into).transpose()?;
        self.change(move |wallet| Ok(wallet.put_edited(edited, read.as_ref())?.into())).await
    }

    pub async fn delete(&self, name: String) -> Result<(), SdkError> {
        self.change(move |wallet| Ok(wallet.delete(&name)?)).await
    }

    /// Puts and deletes with one sync of the disk. Changes before a failed one stay.
    pub async fn batch(&self, puts: Vec<Record>, deletes: Vec<String>) -> Result<(), SdkError> {
        let apply = move |wallet: &mut client::Batch| -> Result<()> {
            for record in puts {
                wallet.put(record.try_into()?)?;
            }
            Ok(deletes.iter().try_for_each(|name| wallet.delete(name))?)
        };
        self.change(apply).await
    }

    /// Ends the conflicts of a record. Keeps its value, or takes the conflict with this number from 1.
    pub async fn settle(&self, name: String, take: Option<u32>) -> Result<(), SdkError> {
        self.change(move |wallet| Ok(wallet.settle(&name, take.map(|take| take as usize))?)).await
    }

    /// Drops all changes that were not pushed, except entries of the transaction log.
    pub async fn discard(&self) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.discard().await?)
    }

    pub async fn share(&self, name: String, sharing: Sharing) -> Result<(), SdkError> {
        self.change(move |wallet| Ok(wallet.share(&name, sharing.try_into()?)?)).await
    }

    pub fn scope(&self) -> Result<Scope, SdkError> {
        Ok(self.0.scope()?.into())
    }

    pub async fn set_scope(&self, scope: Scope) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| wallet.set_scope(scope.into()).await?)
    }

    /// Ids of the records outside the scope.
    pub fn omitted(&self) -> Result<Vec<String>, SdkError> {
        Ok(self.0.omitted()?.iter().map(ToString::to_string).collect())
    }
}

impl From<client::Record> for Record {
    fn from(record: client::Record) -> Self {
        let devices = record.sharing.devices.iter().map(ToString::to_string).collect();
        Self {
            sharing: Some(Sharing { policy: record.sharing.policy.into(), devices }),
            name: record.name,
            body: record.body.to_vec(),
            kind: record.kind,
            fields: record.fields.into_iter().collect(),
            policy: record.policy,
        }
    }
}

impl TryFrom<Record> for client::Record {
    type Error = SdkError;

    fn try_from(Record { name, body, kind, fields, policy, sharing }: Record) -> Result<Self> {
        let mut record = Self::new(kind, name, body);
        (record.fields, record.policy) = (fields.into_iter().collect(), policy);
        record.sharing = sharing.map(TryInto::try_into).transpose()?.unwrap_or_default();
        Ok(record)
    }
}

impl TryFrom<Sharing> for client::Sharing {
    type Error = SdkError;

    fn try_from(Sharing { policy, devices }: Sharing) -> Result<Self> {
        Ok(Self { policy: policy.into(), devices: parse_all(&devices)? })
    }
}

impl From<client::RecordInfo> for RecordInfo {
    fn from(client::RecordInfo { id, version, changed, record }: client::RecordInfo) -> Self {
        let conflicts = record.iter().flat_map(|present| {
            present.conflicts.iter().map(move |conflict| Conflict {
                record: conflict.applied_to(present).map(Into::into),
                fields: conflict.fields().map(Into::into).collect(),
                device: conflict.device().map(|device| device.to_string()),
                time_s: conflict.time_s(),
            })
        });
        let (id, conflicts) = (id.to_string(), conflicts.collect());
        Self { id, version, is_changed: changed, record: record.map(Into::into), conflicts }
    }
}

/// Converts between an enum and the SDK's with the same name and variants.
macro_rules! same_variants {
    ($name:ident: $($variant:ident),*) => {
        impl From<client::$name> for $name {
            fn from(value: client::$name) -> Self {
                match value { $(client::$name::$variant => Self::$variant),* }
            }
        }

        impl From<$name> for client::$name {
            fn from(value: $name) -> Self {
                match value { $($name::$variant => Self::$variant),* }
            }
        }
    };
}

same_variants!(SyncPolicy: Synced, BackupOnly, DeviceOnly);
same_variants!(Scope: All, Synced, Marked);
