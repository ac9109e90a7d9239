use std::collections::BTreeSet;

use sync::record::{Conflict, Record};

use super::*;
use crate::Storage;
use crate::Wallet;
use crate::naming::PAGES;
use crate::wallet::tests::{create, create_at, push, second, two_devices};

fn key(copy: usize) -> String {
    format!("{copy:016x}-402126693b733fc180a24e16")
}

/// Logs the use of a copy, whose outcome is not known yet.
fn present(wallet: &mut Wallet, copy: usize, verifier: &str) {
    let entry = json!({
        "time_s": 1_798_364_005, "device": wallet.device().to_string(), "verifier": verifier,
        "is_trusted": true, "outcome": "unknown",
        "credentials": [{ "credential_type": "pid", "issuer": "city", "claims": ["age"], "copy": ["issue", copy] }],
    });
    wallet
        .core
        .credentials()
        .log_presentation(&key(copy), &serde_json::from_value(entry).unwrap())
        .unwrap();
    wallet.core.credentials().update_log_index().unwrap();
}

fn delete(wallet: &mut Wallet, verifier: &str) -> usize {
    let entries = wallet.credentials().transactions().unwrap().into_iter();
    let ids = entries.filter(|entry| entry.verifier == verifier).map(|entry| entry.id);
    wallet.core.records().delete_log_entries(&Vec::from_iter(ids)).unwrap()
}

fn pages(wallet: &Wallet) -> Vec<Record> {
    wallet.core.records().log_pages().unwrap().into_values().map(|page| page.record).collect()
}

/// The used copies, read as release 0.1.3 reads them.
fn used_by_release(wallet: &Wallet) -> BTreeSet<usize> {
    let mut log = std::collections::BTreeMap::<String, LogEntry>::new();
    for page in pages(wallet) {
        let aside = page.conflicts.iter().filter_map(Conflict::record).flat_map(|it| it.fields);
        let fields = aside.chain(page.fields.clone());
        log.extend(fields.filter_map(|(id, json)| Some((id, serde_json::from_str(&json).ok()?))));
    }
    let sent = log.into_values().filter(|entry| entry.outcome != Outcome::Declined);
    sent.flat_map(|entry| entry.credentials).filter_map(|it| Some(it.copy?.1)).collect()
}

/// Asserts that no record names the clinic, that so many entries are left, and that the first copies are used.
#[track_caller]
fn assert_deleted(wallet: &Wallet, entries: usize, copies: usize) {
    for page in pages(wallet) {
        assert!(!String::from_utf8_lossy(&page.encode()).contains("clinic"), "{}", page.name);
    }
    assert_eq!(wallet.credentials().transactions().unwrap().len(), entries);
    let used =
        wallet.core.credentials().survey().unwrap().uses.into_iter().flat_map(|(_, copies)| copies);
    assert_eq!(BTreeSet::from_iter(used), (0..copies).collect());
    assert_eq!(used_by_release(wallet), (0..copies).collect());
}

#[tokio::test(start_paused = true)]
async fn a_deletion_leaves_only_a_frozen_tombstone_with_the_used_copies() {
    let (_, mut phone, _) = create().await;
    (0..2).for_each(|copy| present(&mut phone, copy, "clinic"));
    phone.core.credentials().log_outcome(&key(1), Outcome::Declined).unwrap();

    assert_eq!(delete(&mut phone, "clinic"), 2);
    phone.core.credentials().log_outcome(&key(0), Outcome::Sent).unwrap();
    phone.discard().unwrap();

    assert_deleted(&phone, 0, 1);
    let frozen = json!({
        "time_s": 0, "device": "0".repeat(32), "verifier": "deleted entries", "verifier_name": null,
        "is_trusted": false, "outcome": "unknown", "deleted": ["124e2eb51df051aa", "9b8c83a9ac2ec58d"],
        "credentials": [{ "credential_type": "", "issuer": "", "claims": [], "copy": ["issue", 0] }],
    });
    let fields = pages(&phone).remove(0).fields.into_values();
    assert_eq!(Vec::from_iter(fields.map(|json| json.parse::<Value>().unwrap())), [frozen]);
    assert!(phone.replaced().unwrap().is_empty());
    assert!(phone.core.credentials().presentations_for_migration().unwrap().is_empty());
    assert_eq!(phone.core.records().delete_log_entries(&["no such id".into()]).unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_stale_device_brings_no_entry_back_whichever_device_pushes_first() {
    for is_deletion_first in [true, false] {
        let (_, mut phone, mut tablet) = two_devices().await;
        present(&mut phone, 0, "clinic");
        present(&mut phone, 1, "other clinic");
        phone.push().await.unwrap();
        tablet.pull().await.unwrap();

        delete(&mut tablet, "clinic");
        phone.core.credentials().log_outcome(&key(0), Outcome::Sent).unwrap();
        delete(&mut phone, "other clinic");
        present(&mut phone, 2, "shop");
        let [mut first, mut last] =
            if is_deletion_first { [tablet, phone] } else { [phone, tablet] };
        first.push().await.unwrap();
        last.push().await.unwrap();
        first.pull().await.unwrap();

        for wallet in [first, last] {
            assert_deleted(&wallet, 1, 3);
            assert_eq!(wallet.summary().unwrap().changes, 0);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_a_released_client_sets_aside_is_hidden_and_deleted_again() {
    let (_, mut phone, mut released) = two_devices().await;
    present(&mut phone, 0, "clinic");
    let mut aside = pages(&phone).remove(0);
    delete(&mut phone, "clinic");
    phone.push().await.unwrap();
    released.pull().await.unwrap();

    aside.fields.insert(Record::FIELD_ASIDE_FROM.into(), aside.name.clone());
    aside.name += " (conflict 1)";
    released.core.records().put_any(aside).unwrap();
    released.push().await.unwrap();
    phone.pull().await.unwrap();

    assert_eq!(released.credentials().transactions().unwrap(), []);
    assert_deleted(&phone, 0, 1);
}

#[tokio::test(start_paused = true)]
async fn the_merge_after_a_restore_brings_no_entry_back() {
    let (fake, mut phone, code) = create().await;
    present(&mut phone, 0, "clinic");
    phone.push().await.unwrap();
    let mut tablet = second(&fake, &code).await;
    let backup = fake.wallets();
    delete(&mut tablet, "clinic");
    tablet.push().await.unwrap();
    fake.replace(backup);
    present(&mut phone, 1, "shop");
    push(&mut phone, "note", "after the restore").await;

    tablet.heal("", true).await.unwrap();
    tablet.push().await.unwrap();

    assert_deleted(&second(&fake, &code).await, 1, 2);
}

#[tokio::test(start_paused = true)]
async fn deleted_entries_fill_their_page_and_the_index_follows_other_writers() {
    let store = std::sync::Arc::new(crate::store::MemoryStore::default());
    let (mut phone, _) = create_at(&Default::default(), Storage::Custom(store)).await;
    (0..100).for_each(|copy| present(&mut phone, copy, "clinic"));
    delete(&mut phone, "clinic");
    present(&mut phone, 100, "shop");

    // A released program writes into the first page with few fields, and knows no index.
    let [mut first, last] =
        [1, 2].map(|number| phone.get(&format!("{PAGES}/{}/{number}", phone.device())).unwrap());
    first.fields.insert(key(101), last.fields[&key(100)].replace(",100]", ",101]"));
    phone.core.records().put_any(first).unwrap();

    assert_deleted(&phone, 2, 102);
}
