//! `wallet list`: shows the stored records, decoded on this device, and which of them a new phone will
//! have.

use super::{files::read_anchors, sync::aside::Aside};
use crate::{
    escape::{escape_hidden, unescape_marks},
    failure::Failure,
    output::Output,
};
use client::{
    BatchInfo, ClientError, Device, RecordInfo, SharedWallet, Snapshot, SyncPolicy,
    credential::{
        BATCH_KIND, Moment, Prospect, composed,
        filing::{FIELD_ISSUER, FIELD_TYPE, FIELD_VALID_UNTIL, REISSUE},
        status::{Check, Status},
    },
};
use serde::Serialize;
use serde_json::json;
use std::{
    collections::BTreeSet,
    fmt,
    path::Path,
    time::{SystemTime, UNIX_EPOCH},
};
use unicode_width::UnicodeWidthStr;

/// Maximum number of names per line.
const NAMES_MAX: usize = 20;
const COLUMNS: [&str; 8] =
    ["NAME", "KIND", "TYPE", "ISSUER", "VALID UNTIL", "STATUS", "NEW PHONE", "NOTES"];

pub(super) async fn refresh(
    wallet: &SharedWallet,
    anchors: Option<&Path>,
    output: &Output,
) -> Result<(), Failure> {
    if let Some(file) = anchors {
        wallet.set_trust_anchors(&read_anchors(file)?).await?;
    }
    output.waiting("the cluster and the issuers", wallet.refresh_status()).await?;
    wallet.inspect(|state| run(state, output))
}

/// Warns if records are set aside. It must not fail a command that has done its work.
pub(super) fn warn_of_unreadable(wallet: &SharedWallet, output: &Output) {
    let found = wallet.unreadable().unwrap_or_default();
    if !found.is_empty() {
        output.warning(&format!(
            "unreadable records or key grants are set aside: {}; `unreadable` names their signers",
            found.len()
        ));
    }
}

pub(super) fn run(wallet: &Snapshot, output: &Output) -> Result<(), Failure> {
    let records = wallet.list()?;
    let devices = wallet.devices()?;
    let mut prospect = wallet.prospects()?;
    let state = |info| LocalState::of(wallet, info, prospect(info)?);
    let here = records.iter().map(state).collect::<Result<Vec<_>, _>>()?;
    if output.is_json() {
        let mut new_phone = NewPhone::default();
        records.iter().zip(&here).for_each(|(info, here)| new_phone.add(info, here.prospect));
        let records: Vec<_> =
            records.iter().zip(here).map(|(info, here)| as_json(info, here, &devices)).collect();
        output.value(&json!({
            "wallet": wallet.id().to_string(), "records": records, "new_phone": new_phone,
        }));
        return Ok(());
    }
    if records.is_empty() {
        output.line(match wallet.omitted()?.len() {
            0 => "no records; `import FILE` or `put NAME FILE` stores one".to_owned(),
            n => format!("no records on this device; `scope all` fetches {n} of other devices"),
        });
        return Ok(());
    }
    let now = now();
    let mut rows = vec![COLUMNS.map(str::to_owned)];
    rows.extend(records.iter().zip(here).map(|(info, here)| as_row(info, here, now)));
    escape_twins(&mut rows[1..], &records);
    let width = |column: usize| rows.iter().map(|row| row[column].width()).max();
    let widths: Vec<usize> = (0..COLUMNS.len()).filter_map(width).collect();
    for row in &rows {
        let pad =
            |(cell, width): (&String, &usize)| cell.clone() + &" ".repeat(width - cell.width());
        let cells = row.iter().zip(&widths).map(pad);
        output.line(cells.collect::<Vec<_>>().join("  ").trim_end());
    }
    for value in records.iter().flat_map(|info| set_aside(info, &devices)) {
        output.line(value);
    }
    output.note("NEW PHONE is as of this device's last pull or push");
    Ok(())
}

/// Escapes a name that looks like another one, of which it is a second spelling.
fn escape_twins(rows: &mut [[String; COLUMNS.len()]], records: &[RecordInfo]) {
    let names: Vec<_> = records.iter().map(|info| Some(&info.record.as_ref()?.name)).collect();
    let all: BTreeSet<_> = names.iter().flatten().copied().collect();
    for (row, name) in rows.iter_mut().zip(names) {
        if let Some(name) = name
            && composed(name) != *name
            && all.contains(&composed(name))
        {
            row[0] = format!("\"{}\"", name.escape_default());
        }
    }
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
    prospect: Prospect,
    /// `None` unless it is a received credential.
    batch: Option<BatchInfo>,
}

impl LocalState {
    fn of(wallet: &Snapshot, info: &RecordInfo, prospect: Prospect) -> Result<Self, Failure> {
        let Some(record) = &info.record else {
            return Ok(Self { here: false, check: None, prospect, batch: None });
        };
        Ok(Self {
            here: record.policy != REISSUE || wallet.content(record)?.is_some(),
            check: wallet.status(record)?,
            prospect,
            batch: wallet.batch_info(record)?,
        })
    }
}

fn checked_at(check: &Check) -> Option<String> {
    time_text(check.time_s?)
}

/// A Unix time in the format of RFC 3339.
pub(super) fn time_text(time_s: u64) -> Option<String> {
    Some(Moment::from_unix_s(time_s.try_into().ok()?)?.to_string())
}

/// The state of a received credential, with the command that helps.
fn batch_note(batch: &BatchInfo) -> String {
    let copies = format!("{} of {} copies unused", batch.unused, batch.copies);
    match batch {
        BatchInfo { needs_login: Some(_), .. } => {
            format!("{copies}, NEEDS A LOGIN: `receive --again`")
        }
        BatchInfo { is_deferred: true, copies: 0, .. } => {
            "deferred: `renew` collects it".to_owned()
        }
        BatchInfo { is_deferred: true, .. } => format!("{copies}, renewal deferred"),
        BatchInfo { is_renewable: false, .. } => format!("{copies}, not renewable"),
        _ => copies,
    }
}

/// All names of a list, quoted where necessary.
pub(super) fn all_names(names: &[String]) -> String {
    Vec::from_iter(names.iter().map(|name| quote_invisible(name))).join(", ")
}

/// The first names of a list.
pub(super) fn names_text(names: &[String]) -> String {
    let first = all_names(&names[..names.len().min(NAMES_MAX)]);
    match names.len() {
        0 => "nothing".to_owned(),
        1..=NAMES_MAX => first,
        all => format!("{first} and {} more, see `list`", all - NAMES_MAX),
    }
}

fn as_row(
    info: &RecordInfo,
    LocalState { here, check, prospect, batch }: LocalState,
    now: Option<Moment>,
) -> [String; COLUMNS.len()] {
    let Some(record) = &info.record else {
        let mut row = COLUMNS.map(|_| String::new());
        row[0] = info.id.to_string();
        row[COLUMNS.len() - 1] =
            "written by a newer version; update this program, or see `unreadable`".to_owned();
        return row;
    };
    let field = |name: &str| record.fields.get(name).map_or("", String::as_str);
    let until = field(FIELD_VALID_UNTIL);
    let mut notes = Vec::new();
    if check.as_ref().is_some_and(|check| check.status == Status::Expired)
        || Moment::parse(until).zip(now).is_some_and(|(until, now)| until < now)
    {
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
    if !here && record.kind == BATCH_KIND {
        notes.push("`receive --again` gets it".to_owned());
    }
    notes.extend(batch.as_ref().map(batch_note));
    if record.sharing.policy != SyncPolicy::Synced {
        notes.push(record.sharing.policy.name().to_owned());
    }
    if prospect == Prospect::WithoutKey {
        notes.push("its key is not backed up".to_owned());
    }
    notes.extend(check.as_ref().and_then(|check| check.note.clone()).filter(|_| here));
    let status = check.map(|check| match checked_at(&check) {
        Some(time) => format!("{}, checked {time}", check.status),
        None => check.status.to_string(),
    });
    let new_phone = match prospect {
        Prospect::Restored => "will have it",
        Prospect::AfterPush => "after push",
        Prospect::Reissue | Prospect::WithoutKey => "issuer must reissue",
        Prospect::Lost => "will not have it",
        Prospect::Unknown => "unknown",
    };
    [
        quote_invisible(&record.name),
        quote_invisible(&record.kind),
        quote_invisible(field(FIELD_TYPE)),
        quote_invisible(field(FIELD_ISSUER)),
        quote_invisible(until),
        status.unwrap_or_default(),
        new_phone.to_owned(),
        escape_hidden(&notes.join(", ")),
    ]
}

fn as_json(
    info: &RecordInfo,
    LocalState { here, check, prospect, batch }: LocalState,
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
        "portable": record.map(|record| record.policy != REISSUE && prospect != Prospect::WithoutKey),
        "here": here,
        "status": check.as_ref().map(|check| check.status),
        "status_checked": check.as_ref().and_then(checked_at),
        "status_note": check.and_then(|check| check.note),
        "sync": record.map(|record| record.sharing.policy.name()),
        "marked_for": record.map(|record| &record.sharing.devices),
        "fields": record.map(|record| &record.fields),
        "bytes": record.map(|record| record.body.len()),
        "batch": batch.map(|batch| json!({
            "copies": batch.copies, "unused": batch.unused, "renewable": batch.is_renewable,
            "deferred": batch.is_deferred, "device_bound": batch.is_device_bound,
            "needs_login": batch.needs_login, "exposure": batch.exposure,
        })),
    })
}

/// Returns a text unchanged if all its characters are visible, otherwise quoted and escaped. So different
/// values never look the same.
pub(super) fn quote_invisible(text: &str) -> String {
    let quoted = unescape_marks(&format!("{text:?}"));
    let plain = quoted.len() == text.len() + 2 && text.trim() == text;
    if plain { text.to_owned() } else { quoted }
}

/// Records that a new phone gets with the recovery code, and those that it does not get, by name.
#[derive(Debug, Default, Serialize)]
pub(super) struct NewPhone {
    /// Records that a recovery brings back.
    restored: Vec<String>,
    /// Records that a recovery brings back once this device has pushed them.
    after_push: Vec<String>,
    /// Credentials whose key stays behind, which their issuer must issue again.
    reissue: Vec<String>,
    /// Records about which this device cannot tell.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unknown: Vec<String>,
}

impl NewPhone {
    /// Reads the records one by one, because a push must not need more memory for a larger wallet.
    pub(super) fn of(wallet: &Snapshot) -> Result<NewPhone, ClientError> {
        let mut new_phone = NewPhone::default();
        let mut prospect = wallet.prospects()?;
        for info in wallet.records()? {
            let info = info?;
            new_phone.add(&info, prospect(&info)?);
        }
        let NewPhone { restored, after_push, reissue, unknown } = &mut new_phone;
        for names in [restored, after_push, reissue, unknown] {
            names.sort_unstable();
        }
        Ok(new_phone)
    }

    fn add(&mut self, info: &RecordInfo, prospect: Prospect) {
        let Some(record) = &info.record else { return };
        let names = match prospect {
            Prospect::Restored => &mut self.restored,
            Prospect::AfterPush => &mut self.after_push,
            Prospect::Reissue | Prospect::WithoutKey => &mut self.reissue,
            Prospect::Unknown => &mut self.unknown,
            Prospect::Lost => return,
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
            ("this device cannot tell whether a new phone can use", &self.unknown),
        ];
        let filled = lines.iter().filter(|(_, names)| !names.is_empty());
        let lines = filled.map(|(what, names)| format!("{what}: {}", names_text(names)));
        match Vec::from_iter(lines).join("\n").as_str() {
            "" => f.write_str("a new phone would get none of this device's records"),
            text => f.write_str(text),
        }
    }
}

/// Describes whether a new phone will have a record.
pub(crate) fn portability_text(prospect: Prospect) -> &'static str {
    match prospect {
        Prospect::Restored => "a new phone will have it",
        Prospect::AfterPush => "a new phone gets it after `push`",
        Prospect::Reissue => "the issuer must reissue it for a new phone",
        Prospect::WithoutKey => {
            "its key is not backed up, so the issuer must reissue it for a new phone"
        }
        Prospect::Lost => "this device only",
        Prospect::Unknown => "this device cannot tell whether a new phone can use it",
    }
}

fn now() -> Option<Moment> {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
    Moment::from_unix_s(i64::try_from(since.as_secs()).ok()?)
}

/// Describes how many changes `push` would send.
pub(super) fn waiting_text(changes: u64) -> String {
    match changes {
        1 => "1 change waits for `push`".to_owned(),
        n => format!("{n} changes wait for `push`"),
    }
}
