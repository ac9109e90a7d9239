//! Records that are more than a value, local changes of an instance, and the secret file.

use super::*;
use crate::naming::BATCH_KIND;
use crate::{Record, SavedState, Settings};

#[tokio::test(start_paused = true)]
async fn a_received_credential_is_neither_shown_nor_replaced() {
    let (_fake, store, _) = replicas().await;
    let credential = Record::new(BATCH_KIND, "card", "private keys");
    store.wallet.update(|tx| tx.put(credential.clone())).await.unwrap();
    store.put("note", "").await.unwrap();

    assert_eq!(store.get("card").await.unwrap_err().code(), "usage");
    assert_eq!(store.put("card", "").await.unwrap_err().code(), "usage");
    assert_eq!(store.put_if("card", "", None).await.unwrap_err().code(), "usage");
    let first = store.list("", None, 1).await.unwrap().entries.remove(0);
    assert_eq!(first.name, "note");
    assert_eq!(store.watch("").next().await.unwrap().unwrap(), KeyValueEvent::Put(first));
    assert_eq!(store.wallet.get("card").unwrap(), credential);
}

#[tokio::test(start_paused = true)]
async fn a_put_keeps_the_fields_and_with_the_same_value_also_the_kind() {
    let (_fake, store, _) = replicas().await;
    let mut record = Record::new("dc+sd-jwt", "k", "one");
    record.fields.insert("colour".into(), "red".into());
    store.wallet.update(|tx| tx.put(record.clone())).await.unwrap();

    store.put("k", "one").await.unwrap();
    assert_eq!(store.wallet.get("k").unwrap(), record);
    store.put("k", "two").await.unwrap();

    let changed = store.wallet.get("k").unwrap();
    assert_eq!((&*changed.kind, changed.fields), ("opaque", record.fields));
}

#[tokio::test(start_paused = true)]
async fn an_instance_with_local_changes_stays_open() {
    let (_fake, other, store) = replicas().await;
    store.wallet.put(Record::new("opaque", "k", "")).await.unwrap();
    let mut watch = store.watch("");
    assert_eq!(watch.next().await.unwrap().unwrap(), KeyValueEvent::Online);

    let (event, ()) = tokio::join!(watch.next(), async {
        assert_eq!(store.wallet.close().await.unwrap_err().code(), "usage");
        store.wallet.push().await.unwrap();
    });

    assert!(matches!(event, Some(Ok(KeyValueEvent::Put(_)))));
    store.wallet.close().await.unwrap();
    assert!(version(&other).await.is_some());
}

#[test]
fn the_secret_file_is_frozen_and_errors_do_not_quote_it() {
    use base64::{Engine, prelude::BASE64_STANDARD};
    let state =
        hex::decode(include_str!("../../../tests/formats/v001_saved_state.hex").trim()).unwrap();
    let settings = Settings { endpoints: vec!["https://a:1".into()], ca_pem: "PEM".into() };
    let file = SecretFile::new(settings.clone(), &SavedState::parse(&state).unwrap());
    let state = BASE64_STANDARD.encode(file.state.as_bytes());
    let text = format!(
        "\u{feff}{{\"endpoints\": [\"https://a:1\"],\r\n\"ca_pem\": \"PEM\", \"state\": \"{state}\"}}"
    );

    for bytes in [text.as_bytes(), file.encode().expose()] {
        let parsed = SecretFile::parse(bytes).unwrap();
        assert_eq!((&parsed.settings, parsed.state.as_bytes()), (&settings, file.state.as_bytes()));
    }
    for length in 0..text.len() {
        let error = SecretFile::parse(&text.as_bytes()[..length]).unwrap_err();
        assert!(!format!("{error:?} {file:?}").contains(&state[..8]));
    }
}
