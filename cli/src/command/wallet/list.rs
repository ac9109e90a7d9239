//! `wallet list`: shows the stored records, decoded on this device, and which of them a new phone will
//! have.

use super::sync::aside::Aside;
use crate::{failure::Failure, output::Output};
use client::{
    ClientError, Device, RecordInfo, SyncPolicy, Wallet,
    credential::{
        Moment,
        filing::{FIELD_ISSUER, FIELD_TYPE, FIELD_VALID_UNTIL, REISSUE},
        status::Check,
    },
};
use serde::Serialize;
use serde_json::json;
use std::{
    fmt,
    time::{SystemTime, UNIX_EPOCH},
};

/// Maximum number of names per line.
const NAMES_MAX: usize = 20;
const COLUMNS: [&str; 8] =
    ["NAME", "KIND", "TYPE", "ISSUER", "VALID UNTIL", "STATUS", "NEW PHONE", "NOTES"];

pub(super) async fn refresh(wallet: &mut Wallet, output: &Output) -> Result<(), Failure> {
    wallet.refresh_status().await?;
    run(wallet, output)
}

pub(super) fn run(wallet: &Wallet, output: &Output) -> Result<(), Failure> {
    let (records, devices) = (wallet.list()?, wallet.devices()?);
    let here =
        records.iter().map(|info| LocalState::of(wallet, info)).collect::<Result<Vec<_>, _>>()?;
    if output.is_json() {
        let mut new_phone = NewPhone::default();
        records.iter().for_each(|info| new_phone.add(info));
        let records: Vec<_> =
            records.iter().zip(here).map(|(info, here)| as_json(info, here, &devices)).collect();
        output.value(&json!({
            "wallet": wallet.id().to_string(), "records": records, "new_phone": new_phone,
        }));
        return Ok(());
    }
    if records.is_empty() {
        output.line("no records; `import FILE` or `put NAME FILE` stores one");
        return Ok(());
    }
    let now = now();
    let mut rows = vec![COLUMNS.map(str::to_owned)];
    rows.extend(records.iter().zip(here).map(|(info, here)| as_row(info, here, now)));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..COLUMNS.len()).filter_map(width).collect();
    for row in &rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        output.line(cells.collect::<Vec<_>>().join("  ").trim_end());
    }
    for value in records.iter().flat_map(|info| set_aside(info, &devices)) {
        output.line(value);
    }
    Ok(())
}

/// Conflicting values that a record holds, with device and time.
fn set_aside(info: &RecordInfo, devices: &[Device]) -> Vec<Aside> {
    info.record.as_ref().map_or_else(Vec::new, |record| Aside::of(record, devices))
}

/// The facts about a record that differ between devices.
struct LocalState {
    /// Whether this device has the record's file.
    here: bool,
    check: Option<Check>,
}

impl LocalState {
    fn of(wallet: &Wallet, info: &RecordInfo) -> Result<Self, Failure> {
        let Some(record) = &info.record else { return Ok(Self { here: false, check: None }) };
        Ok(Self {
            here: record.policy != REISSUE || wallet.content(record)?.is_some(),
            check: wallet.status(record)?,
        })
    }
}

fn checked_at(check: &Check) -> Option<String> {
    Some(Moment::from_unix_s(check.time_s?.try_into().ok()?)?.to_string())
}

/// The first names of a list.
pub(super) fn names_text(names: &[String]) -> String {
    let first = names
        .iter()
        .take(NAMES_MAX)
        .map(|name| quote_invisible(name))
        .collect::<Vec<_>>()
        .join(", ");
    match names.len() {
        0 => "nothing".to_owned(),
        1..=NAMES_MAX => first,
        all => format!("{first} and {} more, see `list`", all - NAMES_MAX),
    }
}

fn as_row(
    info: &RecordInfo,
    LocalState { here, check }: LocalState,
    now: Option<Moment>,
) -> [String; COLUMNS.len()] {
    let Some(record) = &info.record else {
        let mut row = COLUMNS.map(|_| String::new());
        row[0] = info.id.to_string();
        row[COLUMNS.len() - 1] = "written by a newer version; update this program".to_owned();
        return row;
    };
    let field = |name: &str| record.fields.get(name).map_or("", String::as_str);
    let until = field(FIELD_VALID_UNTIL);
    let mut notes = Vec::new();
    if Moment::parse(until).zip(now).is_some_and(|(until, now)| until < now) {
        notes.push("EXPIRED".to_owned());
    }
    match info.conflicts() {
        0 => {}
        1 => notes.push("CONFLICT: one value set aside".to_owned()),
        n => notes.push(format!("CONFLICT: {n} values set aside")),
    }
    if info.changed {
        notes.push("not pushed".to_owned());
    }
    if !here {
        notes.push("not on this device".to_owned());
    }
    if record.sharing.policy != SyncPolicy::Synced {
        notes.push(record.sharing.policy.name().to_owned());
    }
    notes.extend(check.as_ref().and_then(|check| check.note.clone()).filter(|_| here));
    let status = check.map(|check| match checked_at(&check) {
        Some(time) => format!("{}, checked {time}", check.status),
        None => check.status.to_string(),
    });
    let new_phone = match (record.policy.as_str(), info.changed) {
        _ if record.sharing.policy == SyncPolicy::DeviceOnly => "will not have it",
        (REISSUE, _) => "issuer must reissue",
        (_, true) => "after push",
        (_, false) => "will have it",
    };
    [
        quote_invisible(&record.name),
        quote_invisible(&record.kind),
        quote_invisible(field(FIELD_TYPE)),
        quote_invisible(field(FIELD_ISSUER)),
        quote_invisible(until),
        status.unwrap_or_default(),
        new_phone.to_owned(),
        notes.join(", "),
    ]
}

fn as_json(
    info: &RecordInfo,
    LocalState { here, check }: LocalState,
    devices: &[Device],
) -> serde_json::Value {
    let record = info.record.as_ref();
    json!({
        "id": info.id.to_string(),
        "version": info.version,
        "changed": info.changed,
        "conflicts": info.conflicts(),
        "set_aside": set_aside(info, devices),
        "readable": record.is_some(),
        "name": record.map(|record| &record.name),
        "kind": record.map(|record| &record.kind),
        "policy": record.map(|record| &record.policy),
        "portable": record.map(|record| record.policy != REISSUE),
        "here": here,
        "status": check.as_ref().map(|check| check.status),
        "status_checked": check.as_ref().and_then(checked_at),
        "status_note": check.and_then(|check| check.note),
        "sync": record.map(|record| record.sharing.policy.name()),
        "marked_for": record.map(|record| &record.sharing.devices),
        "fields": record.map(|record| &record.fields),
        "bytes": record.map(|record| record.body.len()),
    })
}

/// Returns a text unchanged if all its characters are visible, otherwise quoted and escaped. So different
/// values never look the same.
pub(super) fn quote_invisible(text: &str) -> String {
    let quoted = format!("{text:?}");
    let plain = quoted.len() == text.len() + 2 && text.trim() == text;
    if plain { text.to_owned() } else { quoted }
}

/// Records that a new phone gets with the recovery code, and those that it does not get, by name.
#[derive(Debug, Default, Serialize)]
pub(super) struct NewPhone {
    /// Records that are restored.
    restored: Vec<String>,
    /// Records that are restored once this device has pushed them.
    after_push: Vec<String>,
    /// Device-bound credentials, which their issuer must issue again.
    reissue: Vec<String>,
}

impl NewPhone {
    /// Reads the records one by one, because a push must not need more memory for a larger wallet.
    pub(super) fn of(wallet: &Wallet) -> Result<NewPhone, ClientError> {
        let mut new_phone = NewPhone::default();
        for info in wallet.records()? {
            new_phone.add(&info?);
        }
        let NewPhone { restored, after_push, reissue } = &mut new_phone;
        for names in [restored, after_push, reissue] {
            names.sort_unstable();
        }
        Ok(new_phone)
    }

    fn add(&mut self, info: &RecordInfo) {
        let Some(record) = &info.record else { return };
        let names = match (record.policy.as_str(), info.changed) {
            _ if record.sharing.policy == SyncPolicy::DeviceOnly => return,
            (REISSUE, _) => &mut self.reissue,
            (_, true) => &mut self.after_push,
            (_, false) => &mut self.restored,
        };
        names.push(record.name.clone());
    }
}

impl fmt::Display for NewPhone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = [
            ("a new phone will have", &self.restored),
            ("a new phone will have after `push`", &self.after_push),
            ("the issuer must reissue for a new phone", &self.reissue),
        ];
        if lines.iter().all(|(_, names)| names.is_empty()) {
            return f.write_str("a new phone would get nothing yet");
        }
        let mut line_end = "";
        for (what, names) in lines.into_iter().filter(|(_, names)| !names.is_empty()) {
            write!(f, "{line_end}{what}: {}", names_text(names))?;
            line_end = "\n";
        }
        Ok(())
    }
}

/// Describes whether a new phone will have a record.
pub(crate) fn portability_text(policy: &str) -> &str {
    match policy {
        REISSUE => "the issuer must reissue it for a new phone",
        _ => "a new phone will have it",
    }
}

fn now() -> Option<Moment> {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
    Moment::from_unix_s(i64::try_from(since.as_secs()).ok()?)
}
