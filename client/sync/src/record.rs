//! Plaintext of a record and its CBOR encoding.
//!
//! ```text
//! { "kind": text, "name": text, "policy": text, "fields": {text: text}, "body": bytes,
//!   ? "sync": text, ? "devices": [bytes],
//!   ? "conflicts": [ {"base": uint, "path": text, "value": any} ] }        unknown keys are kept
//! ```
//!
//! If two devices change the same field, the value that reaches the cluster first wins. The other value moves to
//! `conflicts` as a whole, with path "", so no data is lost and the user can decide later.
//!
//! The device and time of a conflicting value are stored among the keys of that value. Earlier versions keep unknown
//! keys there but refuse them one level up.

use std::collections::BTreeMap;
use std::fmt;

use ciborium::Value;
use types::{ids::MemberId, limits};
use zeroize::Zeroizing;

use crate::error::Usage;
use crate::sharing::{Scope, Sharing, SyncPolicy};
use crate::{cbor, rfc3339};

mod fields;

/// Prefix of record names that are reserved for the SDK.
pub const RESERVED_PREFIX: &str = "holdfast/";
/// Maximum length of a record name, in bytes.
pub const NAME_MAX: usize = 1024;
/// Maximum size of an encoded record: the largest padded size minus the length field.
pub const DATA_MAX: usize = limits::RECORD_DATA_MAX;

const KNOWN_KEYS: [&str; 8] =
    ["sync", "devices", "kind", "name", "policy", "fields", "body", "conflicts"];
/// Keys inside a conflicting value: the member id as bytes, and the time in Unix seconds.
const ORIGIN_DEVICE: &str = "set_aside_device";
const ORIGIN_TIME: &str = "set_aside_time";
/// Also inside it: the parts on which the devices disagree. Without this key, that is the whole record.
const PARTS: &str = "set_aside_parts";

/// One record: a credential, a document or a setting.
#[derive(Clone, PartialEq)]
pub struct Record {
    /// Type of the record, for example `dc+sd-jwt`, `mso_mdoc` or `opaque`.
    pub kind: String,
    /// Name of the record, unique in the wallet.
    pub name: String,
    /// Whether the record works on other devices: `portable`, `re-issue`, or empty if that does not apply.
    pub policy: String,
    /// Metadata that can be shown without parsing the body, such as type, issuer or expiry.
    pub fields: BTreeMap<String, String>,
    /// The credential or file, byte for byte.
    pub body: Zeroizing<Vec<u8>>,
    /// Conflicting values of other devices. Empty unless two devices changed the record at the same time.
    pub conflicts: Vec<Conflict>,
    /// The devices that store the record.
    pub sharing: Sharing,
    /// Keys written by a newer version of Holdfast.
    unknown: Vec<(Value, Value)>,
}

/// A value that lost a conflict and is kept until the user resolves it. Two conflicts with equal values are equal,
/// even if different devices wrote them.
#[derive(Clone)]
pub struct Conflict {
    /// Version of the record on which the change was based; 0 if the record was new.
    pub base: u64,
    /// The part of the record that the value replaces; empty for the whole record.
    pub path: String,
    value: Value,
}

/// The device whose value lost a conflict, and when.
#[derive(Clone, Copy, Debug)]
pub struct ConflictOrigin {
    pub device: MemberId,
    /// Unix seconds, by the clock of that device.
    pub time_s: u64,
}

/// Why data cannot be decoded as a record. An older or newer program may have written it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The data is not a single valid CBOR value.
    #[error("{0}")]
    Cbor(&'static str),
    /// A key is missing or has the wrong type.
    #[error("its key \"{0}\" is missing or of another type")]
    Key(&'static str),
}

impl Record {
    /// Field of a conflicting value that was stored as a separate record: the name of the original record.
    pub const FIELD_ASIDE_FROM: &str = "set_aside_from";
    /// Field of such a record: the member id of the device that wrote the value.
    pub const FIELD_ASIDE_DEVICE: &str = ORIGIN_DEVICE;
    /// Field of such a record: when the conflict was found, in RFC 3339 format.
    pub const FIELD_ASIDE_TIME: &str = ORIGIN_TIME;

    /// Creates a record without policy, fields or conflicts.
    pub fn new(kind: impl Into<String>, name: impl Into<String>, body: impl Into<Vec<u8>>) -> Self {
        Self {
            kind: kind.into(),
            name: name.into(),
            policy: String::new(),
            fields: BTreeMap::new(),
            body: Zeroizing::new(body.into()),
            conflicts: Vec::new(),
            sharing: Sharing::default(),
            unknown: Vec::new(),
        }
    }

    /// The record with the name that the user gave a device.
    pub fn of_device(device: &MemberId, name: &str) -> Self {
        let mut record = Self::new("holdfast/device", format!("holdfast/device/{device}"), []);
        record.fields.insert("name".to_owned(), name.to_owned());
        record
    }

    /// Whether the record name is reserved for the SDK.
    pub fn is_reserved(&self) -> bool {
        self.name.starts_with(RESERVED_PREFIX)
    }

    /// Validates the record. Fails with [`Usage::Record`] if the name is empty, too long or contains control
    /// characters, or if the record is too large.
    pub fn check(&self) -> Result<(), Usage> {
        let problem = if self.name.is_empty() {
            "has no name"
        } else if self.name.len() > NAME_MAX {
            "has a name of more than 1024 bytes"
        } else if self.name.chars().any(char::is_control) {
            "has a control character in its name"
        } else if self.body.len() > limits::BODY_MAX || self.encoded_len() > DATA_MAX {
            "is larger than 8 MiB"
        } else {
            return Ok(());
        };
        Err(Usage::Record { name: self.name.chars().take(80).collect(), problem })
    }

    /// Encodes the record as deterministic CBOR, which is then encrypted.
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        cbor::encode(Value::Map(self.entries(true)))
    }

    fn encoded_len(&self) -> usize {
        cbor::encoded_len(&Value::Map(self.entries(true)))
    }

    /// Decodes the output of [`Record::encode`], also of a newer version. Fails with [`RecordError`], which names the
    /// invalid key.
    pub fn decode(data: &[u8]) -> Result<Self, RecordError> {
        match cbor::decode(data).map_err(RecordError::Cbor)? {
            Value::Map(entries) => Self::from_entries(entries),
            _ => Err(RecordError::Cbor("it is not a map")),
        }
    }

    /// Turns the value into a separate record. Its fields name the origin of the value, if the size limit allows.
    pub(crate) fn into_separate(self, name: String, origin: ConflictOrigin) -> Self {
        let mut separate = Self { name, ..self.clone() };
        let time = i64::try_from(origin.time_s).ok().and_then(rfc3339);
        separate.fields.insert(Self::FIELD_ASIDE_FROM.to_owned(), self.name);
        separate.fields.insert(Self::FIELD_ASIDE_DEVICE.to_owned(), origin.device.to_string());
        separate.fields.extend(time.map(|time| (Self::FIELD_ASIDE_TIME.to_owned(), time)));
        if separate.check().is_err() {
            separate.fields = self.fields;
        }
        separate
    }

    /// Whether both records hold the same value, ignoring conflicts and sharing.
    pub(crate) fn has_same_value(&self, other: &Self) -> bool {
        let encode = |record: &Self| {
            let record = Self { sharing: Sharing::default(), ..record.clone() };
            cbor::encode(Value::Map(record.entries(false)))
        };
        encode(self) == encode(other)
    }

    fn entries(&self, with_conflicts: bool) -> Vec<(Value, Value)> {
        let fields = self.fields.iter().map(|(key, value)| (text(key), text(value))).collect();
        let mut entries = self.unknown.clone();
        entries.extend([
            (text("kind"), text(&self.kind)),
            (text("name"), text(&self.name)),
            (text("policy"), text(&self.policy)),
            (text("fields"), Value::Map(fields)),
            (text("body"), Value::Bytes(self.body.to_vec())),
        ]);
        if self.sharing != Sharing::default() {
            let devices =
                self.sharing.devices.iter().map(|device| device.as_ref().into()).collect();
            entries.extend([
                (text("sync"), text(self.sharing.policy.name())),
                (text("devices"), Value::Array(devices)),
            ]);
        }
        if with_conflicts && !self.conflicts.is_empty() {
            let conflicts = self.conflicts.iter().map(Conflict::to_value).collect();
            entries.push((text("conflicts"), Value::Array(conflicts)));
        }
        entries
    }

    fn from_entries(entries: Vec<(Value, Value)>) -> Result<Self, RecordError> {
        let mut known = BTreeMap::from([("conflicts", Value::Array(Vec::new()))]);
        let mut unknown = Vec::new();
        for (key, value) in entries {
            match KNOWN_KEYS.into_iter().find(|known| key.as_text() == Some(*known)) {
                Some(key) => drop(known.insert(key, value)),
                None => unknown.push((key, value)),
            }
        }
        let into_text = |value: Value| value.into_text().ok();
        let into_body = |value: Value| value.into_bytes().ok().map(Zeroizing::new);
        let mut sharing = Sharing::default();
        if known.contains_key("sync") {
            sharing.policy = take(&mut known, "sync", |value| SyncPolicy::named(value.as_text()?))?;
            sharing.devices = take(&mut known, "devices", |value| {
                value.as_array()?.iter().map(|id| MemberId::parse(id.as_bytes()?).ok()).collect()
            })?;
        }
        Ok(Self {
            sharing,
            kind: take(&mut known, "kind", into_text)?,
            name: take(&mut known, "name", into_text)?,
            policy: take(&mut known, "policy", into_text)?,
            fields: take(&mut known, "fields", into_texts)?,
            body: take(&mut known, "body", into_body)?,
            conflicts: take(&mut known, "conflicts", |value| {
                value.into_array().ok()?.into_iter().map(Conflict::from_value).collect()
            })?,
            unknown,
        })
    }
}

impl Conflict {
    /// Wraps a whole record that lost a conflict. The losing change was based on version `base`.
    pub(crate) fn of_record(base: u64, loser: &Record, origin: ConflictOrigin) -> Self {
        let mut entries = loser.entries(false);
        entries.retain(|(key, _)| !is_origin_key(key));
        entries.extend([
            (text(ORIGIN_DEVICE), Value::Bytes(origin.device.as_bytes().to_vec())),
            (text(ORIGIN_TIME), Value::Integer(origin.time_s.into())),
        ]);
        Self { base, path: String::new(), value: cbor::sorted(Value::Map(entries)) }
    }

    /// Returns the conflicting value if it is a whole record.
    pub fn record(&self) -> Option<Record> {
        let is_record = self.path.is_empty() && self.value.is_map();
        is_record.then(|| Record::from_entries(self.content().cloned().collect()).ok())?
    }

    /// The device that wrote the value. `None` for conflicts that an earlier version wrote.
    pub fn device(&self) -> Option<MemberId> {
        MemberId::parse(self.origin(ORIGIN_DEVICE)?.as_bytes()?).ok()
    }

    /// When that device found the conflict, in Unix seconds by its own clock. `None` for conflicts that an earlier
    /// version wrote.
    pub fn time_s(&self) -> Option<u64> {
        self.origin(ORIGIN_TIME)?.as_integer()?.try_into().ok()
    }

    fn origin(&self, name: &str) -> Option<&Value> {
        let (_, value) = self.entries().iter().find(|(key, _)| key.as_text() == Some(name))?;
        Some(value)
    }

    /// The value without its device and time.
    fn content(&self) -> impl Iterator<Item = &(Value, Value)> {
        self.entries().iter().filter(|(key, _)| !is_origin_key(key))
    }

    fn entries(&self) -> &[(Value, Value)] {
        self.value.as_map().map_or(&[], Vec::as_slice)
    }

    fn to_value(&self) -> Value {
        Value::Map(vec![
            (text("base"), Value::Integer(self.base.into())),
            (text("path"), text(&self.path)),
            (text("value"), self.value.clone()),
        ])
    }

    fn from_value(value: Value) -> Option<Self> {
        let mut base = None;
        let mut path = None;
        let mut inner = None;
        for (key, value) in value.into_map().ok()? {
            match key.as_text()? {
                "base" => base = u64::try_from(value.into_integer().ok()?).ok(),
                "path" => path = value.into_text().ok(),
                "value" => inner = Some(value),
                _ => return None,
            }
        }
        Some(Self { base: base?, path: path?, value: inner? })
    }
}

impl Scope {
    /// Whether a device with this scope stores a record. All store the names of devices.
    pub fn covers(self, device: &MemberId, record: &Record) -> bool {
        matches!((self, record.sharing.policy), (Self::All, _) | (Self::Synced, SyncPolicy::Synced))
            || record.sharing.devices.contains(device)
            || (record.is_reserved() && record.body.is_empty())
    }
}

impl PartialEq for Conflict {
    fn eq(&self, other: &Self) -> bool {
        let same_value = match (&self.value, &other.value) {
            (Value::Map(_), Value::Map(_)) => self.content().eq(other.content()),
            (mine, theirs) => mine == theirs,
        };
        self.base == other.base && self.path == other.path && same_value
    }
}

fn is_origin_key(key: &Value) -> bool {
    key.as_text().is_some_and(|key| [ORIGIN_DEVICE, ORIGIN_TIME, PARTS].contains(&key))
}

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

fn into_texts(value: Value) -> Option<BTreeMap<String, String>> {
    let entries = value.into_map().ok()?.into_iter();
    entries.map(|(key, value)| Some((key.into_text().ok()?, value.into_text().ok()?))).collect()
}

/// Removes and converts the value of a required key.
fn take<T>(
    known: &mut BTreeMap<&str, Value>,
    key: &'static str,
    convert: impl FnOnce(Value) -> Option<T>,
) -> Result<T, RecordError> {
    known.remove(key).and_then(convert).ok_or(RecordError::Key(key))
}

/// Shows sizes only, because record contents are private.
impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = self.fields.len();
        let bytes = self.body.len();
        let conflicts = self.conflicts.len();
        write!(f, "Record({fields} fields, {bytes} bytes, {conflicts} conflicts)")
    }
}

impl fmt::Debug for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Conflict(base {})", self.base)
    }
}

#[cfg(test)]
mod tests;
