//! The table of values that were replaced or deleted, and its limits. [`shown`](super::shown) decides what enters it.
//!
//! A value's 30 days begin at the next contact with the cluster, because the device's clock alone may be wrong.
//!
//! At the limit, values go that were current for less than a day, and among equals the newest first. A flood of writes
//! therefore displaces its own values, and none from before it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sync::record::Record;
use sync::sharing::{Sharing, SyncPolicy};
use types::{MemberId, RecordId, Secret};

use super::table::{Batch, Table};
use super::{Local, LocalError, META, RecordInfo, Result};
use crate::clock;

const LABELS: Table<u64, &[u8]> = Table::new("replaced");
const VALUES: Table<u64, &[u8]> = Table::new("replaced values");
/// Row of `meta` with the [`Totals`].
const TOTALS_ROW: &str = "replaced";
/// Row of `meta` with a recent time of the cluster, in Unix milliseconds.
const TIME_ROW: &str = "cluster time";

const DAY_MS: u64 = 24 * 3_600_000;
const KEPT_DAYS: u64 = 30;
/// At the limit, a quarter is freed. The rest still holds a full wallet.
const BYTES_MAX: u64 = 128 << 20;
/// A back end has thousands of wallets in memory.
const BYTES_MAX_IN_MEMORY: u64 = 1 << 20;
/// The size that a label counts for.
const LABEL_BYTES: u64 = 3 << 10;

/// The description of a kept value, stored as JSON.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Label {
    pub(crate) name: String,
    /// The version that the record had at the head.
    pub(crate) version: u64,
    pub(crate) is_deleted: bool,
    /// When this device first had the value, and when it last had it.
    pub(crate) since_ms: u64,
    pub(crate) until_ms: u64,
    pub(crate) cause: Cause,
    bytes: u64,
    /// The [origin](Local::origin) of the record. Earlier versions stored none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<[u8; 16]>,
    /// Policy and devices of the narrowest sharing that the record has had since, if it has become narrower.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    narrowed: Option<(String, Vec<[u8; 16]>)>,
}

impl Label {
    pub(crate) fn origin(&self) -> Option<RecordId> {
        self.origin.map(RecordId::from_bytes)
    }

    /// A policy that this version does not know counts as the narrowest.
    pub(crate) fn narrowed(&self) -> Option<Sharing> {
        let (policy, devices) = self.narrowed.as_ref()?;
        let policy = SyncPolicy::named(policy).unwrap_or(SyncPolicy::DeviceOnly);
        Some(Sharing {
            policy,
            devices: devices.iter().copied().map(MemberId::from_bytes).collect(),
        })
    }

    pub(super) fn set_narrowed(&mut self, sharing: &Sharing) {
        let devices = sharing.devices.iter().map(|device| *device.as_bytes()).collect();
        self.narrowed = Some((sharing.policy.name().to_owned(), devices));
    }
}

/// The change that has ended a value.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Cause {
    LocalEdit,
    /// One of the commits after the first head and up to the second. `signer` is its author, if that is known.
    Commits {
        after: u64,
        until: u64,
        signer: Option<[u8; 16]>,
    },
}

impl Cause {
    pub(crate) fn author(self, own: MemberId) -> Option<MemberId> {
        match self {
            Self::LocalEdit => Some(own),
            Self::Commits { signer, .. } => signer.map(MemberId::from_bytes),
        }
    }
}

/// Spares most writes a scan of the labels.
#[derive(Default, Serialize, Deserialize)]
struct Totals {
    last_number: u64,
    bytes: u64,
    /// For days since 1970, the last number at that day's last contact with the cluster.
    #[serde(default)]
    days: BTreeMap<u64, u64>,
}

impl Totals {
    fn add(&mut self, label: &Label) {
        self.bytes = self.bytes.saturating_add(label.bytes);
    }

    fn last_number_before(&self, day: u64) -> u64 {
        self.days.range(..day).map(|(_, number)| *number).max().unwrap_or(0)
    }
}

impl Local {
    /// The kept values by their numbers, which grow. It leaves out those with a damaged label.
    pub(crate) fn replaced(&self) -> Result<BTreeMap<u64, Label>> {
        Ok(self
            .labels()?
            .into_iter()
            .filter_map(|(number, label)| Some((number, label?)))
            .collect())
    }

    fn labels(&self) -> Result<BTreeMap<u64, Option<Label>>> {
        let mut labels = BTreeMap::new();
        self.tables.scan(LABELS, &[], |number, row| {
            labels.insert(number, self.open_label(number, row));
            Ok(())
        })?;
        Ok(labels)
    }

    fn open_label(&self, number: u64, row: &[u8]) -> Option<Label> {
        serde_json::from_slice(self.cipher.open_row(&row_name(LABELS, number), row)?.expose()).ok()
    }

    /// The number of the last value that was kept, or 0.
    #[cfg(feature = "credentials")]
    pub(crate) fn last_replaced(&self) -> Result<u64> {
        Ok(self.totals()?.last_number)
    }

    pub(crate) fn replaced_value(&self, number: u64) -> Result<Option<(Label, Record)>> {
        let Some(label) = self.tables.get(LABELS, number, |row| self.open_label(number, row))?
        else {
            return Ok(None);
        };
        let data = self
            .tables
            .get(VALUES, number, |row| self.cipher.open_row(&row_name(VALUES, number), row))?;
        let record = data.flatten().and_then(|data| Record::decode(data.expose()).ok());
        label.zip(record).map(Some).ok_or(LocalError::Damaged("a replaced value"))
    }

    /// Removes the kept values that `goes` selects, and returns their number.
    pub(crate) fn purge_replaced(&self, goes: impl Fn(u64, &Label) -> bool) -> Result<usize> {
        let mut labels = self.labels()?;
        let gone = labels.extract_if(.., |number, label| {
            label.as_ref().is_none_or(|label| goes(*number, label))
        });
        let gone = Vec::from_iter(gone.map(|(number, _)| number));
        let mut totals = Totals { bytes: 0, ..self.totals()? };
        labels.values().flatten().for_each(|label| totals.add(label));
        if !gone.is_empty() {
            self.write(|batch| {
                gone.iter().for_each(|number| remove(batch, *number));
                write_totals(batch, &totals)
            })?;
        }
        Ok(gone.len())
    }

    /// Begins the 30 days of new values, and removes expired ones. One wrong clock alone shortens no value's time.
    pub(crate) fn note_contact(&self, device_ms: u64, node_ms: u64) -> Result<()> {
        let (today, totals) = (device_ms.max(node_ms) / DAY_MS, self.totals()?);
        let expired = self.last_expired(device_ms.min(node_ms))?;
        let has_new_values =
            totals.bytes > 0 && totals.last_number_before(today + 1) < totals.last_number;
        if expired > 0 {
            self.purge_replaced(|number, _| number <= expired)?;
        }
        if expired > 0 || has_new_values {
            let mut totals = self.totals()?;
            totals.days.insert(today, totals.last_number);
            totals.days.retain(|_, number| *number > expired);
            self.write(|batch| write_totals(batch, &totals))?;
        }
        if self.cluster_time_ms()?.unwrap_or(0).abs_diff(node_ms) >= DAY_MS {
            self.set_row(TIME_ROW, Some(&node_ms.to_be_bytes()))?;
        }
        Ok(())
    }

    pub(super) fn cluster_time_ms(&self) -> Result<Option<u64>> {
        Ok(self.row(TIME_ROW)?.and_then(|row| row.try_into().ok()).map(u64::from_be_bytes))
    }

    /// The number up to which values have expired.
    pub(crate) fn last_expired(&self, now_ms: u64) -> Result<u64> {
        Ok(self.totals()?.last_number_before((now_ms / DAY_MS).saturating_sub(KEPT_DAYS)))
    }

    /// Describes the value that a record has shown until now, and whose encoding has so many bytes.
    pub(super) fn label(
        &self,
        shown: &RecordInfo,
        name: &str,
        encoded_bytes: usize,
        cause: Cause,
    ) -> Result<Label> {
        let arrived_ms = self.arrival(&shown.id)?.map_or(0, |arrival| arrival.time_ms);
        // A clock that is behind must not make a flood look older than the values before it.
        let until_ms = clock::now_ms().max(self.cluster_time_ms()?.unwrap_or(arrived_ms));
        let padded_bytes = types::padding::padded_size(encoded_bytes).unwrap_or(encoded_bytes);
        Ok(Label {
            name: name.to_owned(),
            version: shown.version,
            is_deleted: false,
            since_ms: if shown.changed { until_ms } else { arrived_ms },
            until_ms,
            cause,
            bytes: LABEL_BYTES + padded_bytes as u64,
            origin: Some(*self.origin(&shown.id)?.as_bytes()),
            narrowed: None,
        })
    }

    /// Adds values to the table, and makes room for them.
    pub(super) fn keep(&self, batch: &mut Batch, ended: Vec<(Label, Secret)>) -> Result<()> {
        if ended.is_empty() {
            return Ok(());
        }
        let mut totals = self.totals()?;
        let mut new = BTreeMap::new();
        for (label, data) in ended {
            totals.add(&label);
            totals.last_number = totals.last_number.saturating_add(1);
            new.insert(totals.last_number, (label, data));
        }
        let limit = if self.cipher.key.is_some() { BYTES_MAX } else { BYTES_MAX_IN_MEMORY };
        if totals.bytes > limit {
            let mut all = Vec::from_iter(self.replaced()?);
            all.extend(new.iter().map(|(number, (label, _))| (*number, label.clone())));
            let expired = self.last_expired(clock::now_ms())?;
            all.sort_by_key(|(number, label)| {
                let has_lasted = label.until_ms.saturating_sub(label.since_ms) >= DAY_MS;
                (*number <= expired, Reverse(has_lasted), label.since_ms, *number)
            });
            totals.bytes = 0;
            for (number, label) in all {
                if totals.bytes + label.bytes <= limit / 4 * 3 {
                    totals.add(&label);
                } else if new.remove(&number).is_none() {
                    remove(batch, number);
                }
            }
        }
        for (number, (label, data)) in new {
            self.write_label(batch, number, &label)?;
            batch.insert(
                VALUES,
                number,
                &*self.cipher.encrypt_row(&row_name(VALUES, number), data.expose())?,
            );
        }
        write_totals(batch, &totals)
    }

    pub(crate) fn relabel(&self, labels: &[(u64, Label)]) -> Result<()> {
        self.write(|batch| {
            labels.iter().try_for_each(|(number, label)| self.write_label(batch, *number, label))
        })
    }

    pub(super) fn write_label(&self, batch: &mut Batch, number: u64, label: &Label) -> Result<()> {
        let label = Secret::new(serde_json::to_vec(label).map_err(std::io::Error::from)?);
        batch.insert(
            LABELS,
            number,
            &*self.cipher.encrypt_row(&row_name(LABELS, number), label.expose())?,
        );
        Ok(())
    }

    /// Computes them again if their row is damaged.
    fn totals(&self) -> Result<Totals> {
        let Some(row) = self.row(TOTALS_ROW)? else { return Ok(Totals::default()) };
        serde_json::from_slice(&row).or_else(|_| {
            let labels = self.labels()?;
            let mut totals = Totals {
                last_number: labels.keys().copied().max().unwrap_or(0),
                ..Totals::default()
            };
            labels.values().flatten().for_each(|label| totals.add(label));
            Ok(totals)
        })
    }
}

fn row_name(table: Table<u64, &[u8]>, number: u64) -> String {
    format!("{} {number}", table.name)
}

fn remove(batch: &mut Batch, number: u64) {
    batch.remove(LABELS, number);
    batch.remove(VALUES, number);
}

fn write_totals(batch: &mut Batch, totals: &Totals) -> Result<()> {
    batch.insert(META, TOTALS_ROW, &serde_json::to_vec(totals).map_err(std::io::Error::from)?);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layouts_are_frozen() {
        let frozen = concat!(
            r#"[{"name":"a","version":1,"is_deleted":true,"since_ms":2,"until_ms":3,"#,
            r#""cause":{"Commits":{"after":4,"until":5,"signer":null}},"bytes":6},"#,
            r#""LocalEdit",{"last_number":7,"bytes":8,"days":{"9":7}}]"#,
        );
        let parsed: (Label, Cause, Totals) = serde_json::from_str(frozen).unwrap();
        assert_eq!(serde_json::to_string(&parsed).unwrap(), frozen);

        let frozen = concat!(
            r#"{"name":"a","version":1,"is_deleted":false,"since_ms":2,"until_ms":3,"cause":"LocalEdit","bytes":6,"#,
            r#""origin":[7,7,7,7,7,7,7,7,7,7,7,7,7,7,7,7],"narrowed":["backup-only",[]]}"#,
        );
        let parsed: Label = serde_json::from_str(frozen).unwrap();
        assert_eq!(serde_json::to_string(&parsed).unwrap(), frozen);
        assert_eq!(parsed.narrowed().unwrap().policy, SyncPolicy::BackupOnly);
    }
}
