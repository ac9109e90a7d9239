//! A form replaces only what its author has read.

use super::*;
use crate::{Sharing, SyncPolicy};

/// A wallet whose record has changed from "one" to "two" since the app has read it.
async fn stale_form() -> (SharedWallet, Record) {
    let (_fake, phone, mut tablet) = two_devices().await;
    let phone = phone.into_shared();
    let read = phone.get("licence").unwrap();
    push(&mut tablet, "licence", "two").await;
    phone.pull().await.unwrap();
    (phone, read)
}

fn bodies(record: &Record) -> Vec<String> {
    let conflicting = record.conflicts.iter().map(|conflict| conflict.applied_to(record).unwrap());
    let all = [record.clone()].into_iter().chain(conflicting);
    all.map(|value| String::from_utf8_lossy(&value.body).into()).collect()
}

#[tokio::test(start_paused = true)]
async fn an_edit_of_another_part_keeps_the_change_that_has_arrived() {
    let (phone, read) = stale_form().await;
    let mut edited = read.clone();
    edited.fields.insert("folder".into(), "car".into());

    let merged = phone.put_edited(edited, Some(&read)).await.unwrap();

    let saved = phone.get("licence").unwrap();
    assert_eq!(merged, MergeReport::default());
    assert_eq!((bodies(&saved), saved.fields["folder"].as_str()), (vec!["two".into()], "car"));
}

#[tokio::test(start_paused = true)]
async fn an_edit_of_the_same_part_or_of_an_unread_record_becomes_a_conflict() {
    for has_read in [true, false] {
        let (phone, read) = stale_form().await;

        let merged = phone.put_edited(record("licence", "three"), has_read.then_some(&read)).await;

        assert_eq!(Vec::from_iter(merged.unwrap().set_aside), ["licence"]);
        assert_eq!(bodies(&phone.get("licence").unwrap()), ["two", "three"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_current_form_replaces_its_record_and_one_of_a_deleted_record_brings_it_back() {
    let (phone, _) = stale_form().await;
    let read = phone.get("licence").unwrap();

    phone.put_edited(record("licence", "three"), Some(&read)).await.unwrap();
    assert_eq!(bodies(&phone.get("licence").unwrap()), ["three"]);

    phone.delete("licence").await.unwrap();
    let merged = phone.put_edited(record("licence", "four"), Some(&read)).await.unwrap();
    assert_eq!(Vec::from_iter(merged.survived), ["licence"]);
    phone.push().await.unwrap();
    assert_eq!(bodies(&phone.get("licence").unwrap()), ["four"]);
}

#[tokio::test(start_paused = true)]
async fn an_unchanged_form_writes_nothing() {
    let (phone, read) = stale_form().await;
    phone.delete("licence").await.unwrap();

    phone.put_edited(read.clone(), Some(&read)).await.unwrap();

    assert!(phone.list().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn no_part_of_a_private_form_reaches_the_cluster() {
    for case in [
        "new",
        "read as private",
        "private since",
        "private and edited since",
        "private and deleted since",
    ] {
        for is_name_taken in [true, false] {
            let (_fake, phone, mut tablet) = two_devices().await;
            let phone = phone.into_shared();
            let private = Sharing { policy: SyncPolicy::DeviceOnly, ..Sharing::default() };
            let mut edited = record("diary", "secret");
            let mut read = None;
            if case == "new" {
                edited.sharing = private;
            } else {
                phone.put(edited.clone()).await.unwrap();
                phone.share("diary", private).await.unwrap();
                if case == "read as private" {
                    edited = phone.get("diary").unwrap();
                }
                read = Some(edited.clone());
            }
            match case {
                "private and edited since" => phone.put(record("diary", "later")).await.unwrap(),
                "private and deleted since" => phone.delete("diary").await.unwrap(),
                _ => {}
            }
            if is_name_taken {
                push(&mut tablet, "diary", "public").await;
                phone.pull().await.unwrap();
            }
            edited.fields.insert("pin".into(), "1234".into());

            let merged = phone.put_edited(edited, read.as_ref()).await.unwrap();
            phone.push().await.unwrap();

            assert_eq!(merged.set_aside.contains("diary"), is_name_taken, "{case}");
            tablet.pull().await.unwrap();
            assert_eq!(
                tablet.get("diary").ok(),
                is_name_taken.then(|| record("diary", "public")),
                "{case}"
            );
            assert_eq!(tablet.list().unwrap().len(), 1 + usize::from(is_name_taken), "{case}");
            let saved =
                phone.get(if is_name_taken { "diary (this device)" } else { "diary" }).unwrap();
            assert_eq!(saved.fields["pin"], "1234", "{case}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_form_stays_private_under_a_new_name_and_stays_shared_beside_an_equal_private_record() {
    let (phone, read) = stale_form().await;
    let private = Sharing { policy: SyncPolicy::DeviceOnly, ..Sharing::default() };
    let mut twin = record("licence (this device)", "one");
    twin.sharing = private.clone();
    phone.put(twin.clone()).await.unwrap();

    phone.put_edited(record("licence", "three"), Some(&read)).await.unwrap();
    assert_eq!(bodies(&phone.get("licence").unwrap()), ["two", "three"]);
    assert_eq!(phone.get(&twin.name).unwrap(), twin);

    phone.share("licence", private.clone()).await.unwrap();
    phone.put_edited(record("new name", "secret"), Some(&read)).await.unwrap();
    assert_eq!(phone.get("new name").unwrap().sharing, private);
}
