//! The Migration Object of the European wallet framework (TS10, version 1.2).
//!
//! It has the credentials that are bound to no key, and lists the others for a new issuance. Its transaction log
//! is the one that was imported or that the app has set, followed by the presentations of this wallet.

use std::error::Error;

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use crypto::export::Password;
use crypto::jwe::{self, JweError};
use serde_json::{Value, json};
use sync::random::rng;
use types::Secret;

use super::files::Items;
use super::status::is_credential;
use crate::credential::filing::{FIELD_FORMAT, FIELD_ISSUER, FIELD_TYPE, REISSUE};
use crate::credential::{BATCH_KIND, Binding, Filing, Format, Item, Pointer, Problem, text};
use crate::error::Result;
use crate::wallet::credentials::CredentialStore;
use crate::wallet::records::edit::is_private;
use crate::{Record, RecordInfo};

#[cfg(feature = "directory")]
mod kept;

/// Name and kind of the record with the transaction log.
pub(super) const LOG: &str = "holdfast/transaction-log";
/// Field with an imported `CredentialInfo`, which tells more about the issuer than a credential does.
const FIELD_INFO: &str = "credential_info";

impl CredentialStore<'_> {
    /// The Migration Object for the credentials that this device stores, and its new password.
    pub(crate) fn migration_object(&self) -> Result<(String, Password)> {
        let password = Password::generate(&mut rng());
        Ok((jwe::encrypt(&mut rng(), &password.text(), self.migration_data()?.expose()), password))
    }

    /// A sentence about each credential that the Migration Object lacks, and each record that may be one.
    pub(crate) fn missing_from_migration(&self) -> Result<Vec<String>> {
        let elsewhere = |id| format!("record {id} is not on this device");
        let mut missing: Vec<_> = self.records.omitted()?.into_iter().map(elsewhere).collect();
        for info in self.records.iter()? {
            missing.extend(match info {
                Err(error) => Some(format!("a record cannot be read: {error}")),
                Ok(RecordInfo { id, record: None, .. }) => {
                    Some(format!("record {id} needs a newer version of this program"))
                }
                Ok(RecordInfo { record: Some(record), .. }) => (is_credential(&record)
                    && is_private(&record))
                .then(|| format!("{:?} is device-only", record.name)),
            });
        }
        Ok(missing)
    }

    /// The transactions of TS10, section 3.1, that were imported or set. [`Self::transactions`] has this
    /// wallet's own presentations.
    pub(crate) fn transaction_log(&self) -> Result<Vec<Value>> {
        let log = self.records.find_record(LOG)?;
        Ok(log.and_then(|log| serde_json::from_slice(&log.body).ok()).unwrap_or_default())
    }

    fn migration_data(&self) -> Result<Secret> {
        let mut bound = Vec::new();
        let mut unbound = Vec::new();
        for info in self.records.iter()?.flatten() {
            let Some(record) =
                info.record.filter(|record| is_credential(record) && !is_private(record))
            else {
                continue;
            };
            match self.parse(&record).ok().flatten().filter(|item| {
                item.details().is_some_and(|details| details.binding == Binding::None)
            }) {
                Some(item) => unbound
                    .push(json!({ "format": format_of(&record), "credential": item.token() })),
                None => bound.push(credential_info(&record)),
            }
        }
        let log = [self.transaction_log()?, self.presentations_for_migration()?].concat();
        let data = json!({ "transactionLog": log, "listOfCredentials": bound, "nonDeviceBoundCredentials": unbound });
        Ok(Secret::new(data.to_string().into()))
    }

    /// Replaces the transaction log. It is synchronized like a record.
    pub(crate) fn set_transaction_log(&self, transactions: &[Value]) -> Result<()> {
        self.records.put_any(Record::new(LOG, LOG, json!(transactions).to_string()))
    }
}

fn format_of(record: &Record) -> &str {
    record.fields.get(FIELD_FORMAT).filter(|_| record.kind == BATCH_KIND).unwrap_or(&record.kind)
}

/// A credential names neither the legal identifier nor the class of its issuer, so these are derived from it.
fn credential_info(record: &Record) -> Value {
    let field = |name: &str| record.fields.get(name).map_or("", String::as_str);
    let kind = field(FIELD_TYPE);
    let issuer = field(FIELD_ISSUER);
    let is_pid = kind.split([':', '.', '/']).any(|part| part == "pid");
    serde_json::from_str(field(FIELD_INFO)).unwrap_or_else(|_| {
        json!({
            "credentialIdentifier": kind,
            "format": format_of(record),
            // The types are those of the table in section 3.19.1. The language is undetermined.
            "issuerName": { "lang": "und", "content": issuer },
            "issuerIdentifier": [{ "type": "urn:holdfast:issuer", "identifier": issuer }],
            "issuerType": if is_pid { "PIDProvider" } else { "NonQEAAProvider" },
            "supplyPointURL": if issuer.starts_with("https://") { issuer } else { "" },
        })
    })
}

/// Whether the beginning of a file has the header of a JWE.
pub(super) fn resembles(start: &[u8]) -> bool {
    // The header is ASCII in every encoding.
    let start: Vec<u8> = start.iter().copied().filter(u8::is_ascii_graphic).collect();
    let is_header = |text: &[u8]| {
        let json = BASE64_URL_SAFE_NO_PAD.decode(text).unwrap_or_default();
        crypto::json::parse(&json).is_ok_and(|header| header["enc"].is_string())
    };
    // A title may stand before it. In base64, an object begins with `e`.
    let mut starts = start.split(|letter| *letter == b'.').flat_map(|segment| {
        (0..segment.len()).map(move |at| &segment[at..]).filter(|text| text.starts_with(b"e"))
    });
    starts.any(is_header)
}

/// Decrypts a Migration Object of any wallet with one of the passwords, and verifies its credentials.
pub(crate) fn read(file: &[u8], passwords: &[Secret]) -> Result<Items, Box<dyn Error>> {
    let object = text::unwrap(&text::decode(file).unwrap_or_default()).replace(text::is_blank, "");
    let mut attempts = passwords.iter().map(|password| jwe::open(password, &object));
    let opened = attempts.find(|opened| !matches!(opened, Err(JweError::DoesNotOpen)));
    let data = crypto::json::parse(opened.ok_or(JweError::DoesNotOpen)??.expose())?;
    let bound = data["listOfCredentials"].as_array().ok_or("it has no listOfCredentials")?;
    let unbound = data["nonDeviceBoundCredentials"].as_array().into_iter().flatten();
    let mut items = Items::new();
    for (number, item) in (1..).zip(bound.iter().map(read_info).chain(unbound.flat_map(read_entry)))
    {
        let name = format!("credential {number}");
        items.push(item.map_err(|reason| format!("{name}: {reason}")).map(|mut filing| {
            filing.record.name = name;
            filing
        }));
    }
    if data["transactionLog"].as_array().is_some_and(|log| !log.is_empty()) {
        let record = Record::new(LOG, LOG, data["transactionLog"].to_string());
        items.push(Ok(Filing { record, kept_here: None }));
    }
    Ok(items)
}

/// Converts the `CredentialInfo` of a credential that its issuer must issue again.
fn read_info(info: &Value) -> Result<Filing, String> {
    // The example of TS10 has a text where its table has a text with a language.
    let text = |name: &str| {
        let forms = [&info[name], &info[name]["content"], &info[name][0]["content"]];
        forms
            .into_iter()
            .find_map(Value::as_str)
            .filter(|text| !text.is_empty())
            .map(crate::retry::printable)
    };
    let (kind, credential_type) =
        text("format").zip(text("credentialIdentifier")).ok_or("it lacks format or identifier")?;
    let pointer = Pointer {
        format: Format::Opaque,
        issuer: text("supplyPointURL").or(text("issuerName")),
        credential_type,
        configuration: None,
    };
    let mut record = Record::new(&kind, "", pointer.to_json_as(&kind));
    record.policy = REISSUE.to_owned();
    record.fields.extend([
        (FIELD_TYPE.into(), pointer.credential_type),
        (FIELD_INFO.into(), info.to_string()),
    ]);
    record.fields.extend(pointer.issuer.map(|issuer| (FIELD_ISSUER.into(), issuer)));
    Ok(Filing { record, kept_here: None })
}

/// Converts an entry with a credential that is bound to no key.
fn read_entry(entry: &Value) -> Items {
    let Some(credential) = entry.get("credential") else {
        return vec![Err("its entry has no credential".into())];
    };
    let token = credential.as_str().map_or_else(|| credential.to_string(), str::to_owned);
    let items = Item::read_each("", token.as_bytes()).unwrap_or_else(|error| match error.problem {
        Problem::Unsupported { .. } => vec![Item::unread("", token.as_bytes())],
        _ => vec![Err(error)],
    });
    let filing = |item: Item| item.filing(|_| true);
    items.into_iter().map(|item| item.map(filing).map_err(|error| error.to_string())).collect()
}
