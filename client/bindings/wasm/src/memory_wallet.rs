//! The class `Wallet`: a [`SharedWallet`] in memory, which is saved as a whole and has synchronous methods.
//!
//! A save is `HFjs`, the byte 2, and the rows of the store as a CBOR array of table, key and value.

use std::sync::Arc;

use ciborium::Value;
use client::store::{MemoryStore, RowChange, Store};
use client::{
    Client, CreateOptions, Keep, Protection, Record, RecoverOptions, RecoveryCode, Refusal,
    SharedWallet, Storage, Usage,
};
use ffi::error::SdkError;
use futures::FutureExt;
use js_sys::Promise;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::future_to_promise;
use zeroize::Zeroizing;

use crate::callback::Callback;
use crate::convert::{Fields, Result, Thrown, ToJs, object};

const MAGIC: &[u8] = b"HFjs";
const NO_SAVE: Usage = Usage::Invalid("this is no wallet that this version has saved");

/// Each method takes its arguments in an object.
#[wasm_bindgen]
pub struct MemoryWallet {
    wallet: SharedWallet,
    store: MemoryStore,
}

#[wasm_bindgen]
impl MemoryWallet {
    /// Waits for `showCode` before it sends the wallet.
    pub fn create(given: JsValue) -> Result<Promise> {
        let given = Fields::arguments(given, "Wallet.create");
        let (cluster, store, storage) = prepare(&given)?;
        let show = Callback::new(given.get("showCode")?, "Wallet.create: showCode", &["showCode"])?;
        let options = CreateOptions {
            registration_token: given.get("registrationToken")?,
            region: given.get("region")?,
            ..CreateOptions::new(given.get::<String>("deviceName")?, Protection::FileMode)
        };
        Ok(promise(async move {
            let new = cluster.new_wallet(storage, options).await?;
            if let Some(code) = new.codes().and_then(|codes| codes.recovery.as_ref()) {
                let shown = show.start("showCode", vec![code.reveal().as_str().into()]);
                shown.await.map_err(Thrown)?;
            }
            Ok(Self { wallet: new.create().await?, store }.into())
        }))
    }

    #[wasm_bindgen(js_name = addDevice)]
    pub fn add_device(given: JsValue) -> Result<Promise> {
        let given = Fields::arguments(given, "Wallet.addDevice");
        let (cluster, store, storage) = prepare(&given)?;
        let code = RecoveryCode::parse(&given.get::<String>("recoveryCode")?).map_err(|error| {
            SdkError::Usage { code: "invalid_argument".into(), reason: error.to_string() }
        })?;
        let options = RecoverOptions {
            device_name: given.get("deviceName")?,
            protection: Protection::FileMode,
            keep: Keep::All,
            wallet: None,
        };
        Ok(promise(async move {
            let (wallet, _) = cluster.recovery(storage, &code).open(options).await?;
            Ok(Self { wallet, store }.into())
        }))
    }

    pub fn load(given: JsValue) -> Result<MemoryWallet> {
        let given = Fields::arguments(given, "Wallet.load");
        let (cluster, store, storage) = prepare(&given)?;
        let saved = Zeroizing::new(given.get::<Vec<u8>>("saved")?);
        let wallet = match saved.strip_prefix(MAGIC) {
            Some([1, rest @ ..]) => {
                cluster.load_released_js(rest, Arc::new(store.clone()))?.into_shared()
            }
            Some([2, rest @ ..]) => {
                let rows = parse_rows(rest).ok_or(NO_SAVE)?;
                store.write(rows, true).map_err(client::LocalError::from)?;
                cluster.open(storage, &Protection::FileMode).now_or_never().ok_or(NO_SAVE)??
            }
            _ => return Err(NO_SAVE.into()),
        };
        Ok(Self { wallet, store })
    }

    pub fn save(&self) -> JsValue {
        let row = |RowChange { table, key, value }| {
            (table, Value::Bytes(key), Value::Bytes(value.unwrap_or_default()))
        };
        let rows: Vec<_> = self.store.rows().into_iter().map(row).collect();
        let mut saved = [MAGIC, &[2]].concat();
        ciborium::into_writer(&rows, &mut saved).expect("a Vec accepts any length");
        saved.to_js()
    }

    /// Keeps the fields of an opaque record with this name.
    pub fn put(&self, given: JsValue) -> Result<()> {
        let given = Fields::arguments(given, "Wallet.put");
        let (name, content): (String, Vec<u8>) = (given.get("name")?, given.get("content")?);
        let mut record = Record::new("opaque", name, content);
        if let Ok(present) = self.wallet.get(&record.name)
            && present.kind == record.kind
        {
            record.fields = present.fields;
        }
        at_once(self.wallet.put(record))
    }

    #[wasm_bindgen(js_name = setField)]
    pub fn set_field(&self, given: JsValue) -> Result<()> {
        let given = Fields::arguments(given, "Wallet.setField");
        let (field, value) = (given.get("field")?, given.get("value")?);
        let mut record = self.wallet.get(&given.get::<String>("name")?)?;
        record.fields.insert(field, value);
        at_once(self.wallet.put(record))
    }

    pub fn get(&self, given: JsValue) -> Result<JsValue> {
        let (name, conflict) = name_and_conflict(given, "Wallet.get")?;
        let mut record = self.wallet.get(&name)?;
        if let Some(number) = conflict {
            let value = record.conflicts.get(number - 1).and_then(|it| it.applied_to(&record));
            record = value.ok_or(Refusal::NoSuchConflict { name, number })?;
        }
        Ok(record.body.to_vec().to_js())
    }

    pub fn settle(&self, given: JsValue) -> Result<()> {
        let (name, conflict) = name_and_conflict(given, "Wallet.settle")?;
        at_once(self.wallet.settle(&name, conflict))
    }

    pub fn delete(&self, given: JsValue) -> Result<()> {
        let name: String = Fields::arguments(given, "Wallet.delete").get("name")?;
        at_once(self.wallet.delete(&name))
    }

    pub fn entries(&self) -> Result<JsValue> {
        let entry = |Record { name, kind, policy, fields, conflicts, .. }| {
            object([
                ("name", name.into()),
                ("kind", kind.into()),
                ("policy", policy.into()),
                ("fields", object(fields.into_iter().map(|(key, value)| (key, value.into())))),
                ("conflicts", conflicts.len().into()),
            ])
        };
        let records = self.wallet.list()?.into_iter().filter_map(|info| info.record);
        Ok(records.map(entry).collect::<js_sys::Array>().into())
    }

    pub fn sync(&self) -> Promise {
        let wallet = self.wallet.clone();
        promise(async move {
            wallet.pull().await?;
            wallet.push().await?;
            Ok(JsValue::UNDEFINED)
        })
    }
}

fn prepare(given: &Fields) -> Result<(Client, MemoryStore, Storage)> {
    let endpoints = given.get::<Vec<String>>("endpoints")?;
    let endpoints = endpoints.into_iter().map(ffi::platform::with_port);
    let cluster = ffi::platform::client_builder().endpoints(endpoints).build()?;
    let store = MemoryStore::default();
    Ok((cluster, store.clone(), Storage::Custom(Arc::new(store))))
}

/// The conflict 0 is the record's own value.
fn name_and_conflict(given: JsValue, method: &str) -> Result<(String, Option<usize>)> {
    let given = Fields::arguments(given, method);
    let number = given.get::<u32>("conflict")? as usize;
    Ok((given.get("name")?, (number > 0).then_some(number)))
}

fn parse_rows(cbor: &[u8]) -> Option<Vec<RowChange>> {
    let row = |(table, key, value): (String, Value, Value)| {
        Some(RowChange {
            table,
            key: key.into_bytes().ok()?,
            value: Some(value.into_bytes().ok()?),
        })
    };
    ciborium::from_reader::<Vec<_>, _>(cbor).ok()?.into_iter().map(row).collect()
}

/// A change of a wallet in memory never waits.
fn at_once(
    change: impl Future<Output = std::result::Result<(), client::ClientError>>,
) -> Result<()> {
    Ok(change.now_or_never().ok_or(Usage::Invalid("the wallet is busy: try again"))??)
}

fn promise(work: impl Future<Output = Result<JsValue>> + 'static) -> Promise {
    future_to_promise(work.boxed_local().map(|done| done.map_err(JsValue::from)))
}
