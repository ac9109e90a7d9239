//! `kv get`, `kv list` and `kv watch`.

use super::missing;
use crate::{failure::Failure, output::Output};
use base64::{Engine, prelude::BASE64_STANDARD};
use client::{Entry, KeyValue, KeyValueEvent};
use futures::TryStreamExt;
use serde_json::{Value, json};

/// Arguments of `holdfast kv list` and `holdfast kv watch`.
#[derive(Debug, clap::Args)]
pub(super) struct PrefixArgs {
    /// Only the names that begin with this text.
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,
}

pub(super) async fn get(store: &KeyValue, name: &str, output: &Output) -> Result<(), Failure> {
    let entry = store.get(name).await?.ok_or_else(|| missing(name))?;
    match output.is_json() {
        true => output.value(&as_json(&entry)),
        false => output.bytes(&entry.value),
    }
    Ok(())
}

pub(super) async fn list(
    store: &KeyValue,
    args: &PrefixArgs,
    output: &Output,
) -> Result<(), Failure> {
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = store.list(&args.prefix, Some(&after), KeyValue::PAGE_MAX).await?;
        page.entries.iter().for_each(|entry| output.result(&entry.name, &as_json(entry)));
        next = page.next;
    }
    Ok(())
}

pub(super) async fn watch(
    store: &KeyValue,
    args: &PrefixArgs,
    output: &Output,
) -> Result<(), Failure> {
    let mut events = store.watch(&args.prefix);
    let follow = async {
        while let Some(event) = events.try_next().await? {
            show(event, output);
        }
        Ok(())
    };
    tokio::select! {
        ended = follow => ended,
        interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
    }
}

fn show(event: KeyValueEvent, output: &Output) {
    let (kind, detail, mut json) = match event {
        KeyValueEvent::Put(entry) => {
            ("put", format!(" {} {}", entry.version, entry.name), as_json(&entry))
        }
        KeyValueEvent::Deleted(name) => ("deleted", format!(" {name}"), json!({ "name": name })),
        KeyValueEvent::Online => ("online", String::new(), json!({})),
        KeyValueEvent::Offline(reason) => {
            ("offline", format!(" {reason}"), json!({ "reason": reason }))
        }
        _ => return,
    };
    json["event"] = kind.into();
    output.result(format!("{kind}{detail}"), &json);
}

/// `value` is null unless the bytes are UTF-8.
fn as_json(entry: &Entry) -> Value {
    json!({
        "name": entry.name,
        "version": entry.version.to_string(),
        "value": str::from_utf8(&entry.value).ok(),
        "value_base64": BASE64_STANDARD.encode(&entry.value),
    })
}
