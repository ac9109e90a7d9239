//! Reports of pushes and pulls: merges during other operations, the accepted part of a failed push, and whether a
//! device was revoked.

use std::sync::atomic::{AtomicU32, Ordering};

use super::*;
use crate::clock;

/// The phone deletes a record that the tablet has changed in the meantime.
async fn lost_deletion() -> (Fake, Wallet, Wallet) {
    let (fake, mut phone, mut tablet) = two_devices().await;
    push(&mut tablet, "licence", "two").await;
    phone.delete("licence").unwrap();
    (fake, phone, tablet)
}

/// Lets `accepted` pushes arrive, and refuses the next one because the wallet is full.
fn refuse_after(fake: &Fake, accepted: u32) {
    let (cluster, calls) = (fake.clone(), AtomicU32::new(0));
    fake.hook(move |when| {
        if when == "before" && calls.fetch_add(1, Ordering::SeqCst) == accepted {
            cluster.set_faults([Fault::Refuse("quota_full")]);
        }
    });
}

#[tokio::test(start_paused = true)]
async fn a_merge_inside_a_failed_push_is_reported_once_by_the_next_call() {
    for by_pull in [true, false] {
        let (fake, mut phone, _tablet) = lost_deletion().await;
        phone.put(record("ticket", "one")).unwrap();
        // The first commit conflicts. After the merge, the cluster refuses the second one.
        refuse_after(&fake, 1);
        assert_eq!(phone.push().await.unwrap_err().refusal_code(), Some("quota_full"));

        let merged = match by_pull {
            true => phone.pull().await.unwrap().merged,
            false => phone.push().await.unwrap().merged,
        };
        assert!(merged.kept.contains("licence"), "{merged:?}");
        assert_eq!(phone.pull().await.unwrap().merged, MergeReport::default());
    }
}

#[tokio::test(start_paused = true)]
async fn a_merge_inside_a_revocation_is_reported_by_the_next_push() {
    let (_, mut phone, tablet) = lost_deletion().await;
    phone.members_mut().revoke(tablet.device()).await.unwrap();
    let pushed = phone.push().await.unwrap();
    assert_eq!(pushed.commits, 0);
    assert!(pushed.merged.kept.contains("licence"), "{pushed:?}");
}

/// The deletion was pushed before the edit. The edit was made without knowledge of it and revived the record.
#[tokio::test(start_paused = true)]
async fn a_deletion_undone_by_a_later_edit_is_reported() {
    let (_, mut phone, mut tablet) = two_devices().await;
    push(&mut phone, "ticket", "one").await;
    tablet.pull().await.unwrap();
    push(&mut phone, "licence", "two").await;
    for name in ["licence", "ticket"] {
        phone.delete(name).unwrap();
    }
    phone.push().await.unwrap();
    push(&mut tablet, "licence", "three").await;
    push(&mut tablet, "ticket", "a new one").await;
    let merged = phone.pull().await.unwrap().merged;
    assert_eq!(merged.kept.iter().collect::<Vec<_>>(), ["licence"], "the ticket is a new record");
}

#[tokio::test]
async fn a_refused_device_is_shown_as_revoked_until_a_session_opens() {
    let (fake, _home, profile) = home();
    let (mut tablet, code) = create_at(&fake, Storage::Memory).await;
    let (storage, keep) = (Storage::Directory(profile.clone()), ("phone", Keep::All));
    let (mut phone, _) = recover_at(&fake, storage, &code, keep).await.unwrap();
    let is_active = |phone: &Wallet| {
        phone.members().list().unwrap().into_iter().any(|device| device.this && device.active)
    };
    let before = fake.wallets();
    tablet.members_mut().revoke(phone.device()).await.unwrap();
    assert!(is_active(&phone), "it cannot know yet");

    phone.put(record("late", "too late")).unwrap();
    phone.push().await.unwrap_err();
    assert!(!is_active(&phone));
    drop(phone);
    let mut phone = open(&fake, &profile).unwrap();
    assert!(!is_active(&phone), "also after a restart");

    // The cluster refused the device by mistake.
    fake.replace(before);
    phone.pull().await.unwrap();
    assert!(is_active(&phone));
    for refused in [true, false] {
        phone.local().set_refused(refused).unwrap();
        push(&mut phone, "late", &format!("refused: {refused}")).await;
        assert!(is_active(&phone), "an accepted push ends it too");
    }
}

#[tokio::test(start_paused = true)]
async fn a_conflict_has_the_device_and_time_of_its_value() {
    let (_, mut phone, mut tablet) = lost_deletion().await;
    phone.discard().unwrap();
    let started = clock::now_s();
    push(&mut phone, "licence", "three").await;
    tablet.pull().await.unwrap();
    let conflict = &tablet.get("licence").unwrap().conflicts[0];
    assert_eq!(conflict.device(), Some(phone.device()));
    assert!((started..=clock::now_s()).contains(&conflict.time_s().unwrap()));
    tablet.settle("licence", Some(1)).unwrap();
    assert_eq!(tablet.get("licence").unwrap(), record("licence", "three"));
}

#[tokio::test(start_paused = true)]
async fn a_push_over_a_limit_says_how_much_to_delete() {
    let (fake, mut phone, _) = create().await;
    let size = |phone: &Wallet| -> usize {
        fake.wallet(&phone.id()).bodies.values().map(|(_, body)| body.len()).sum()
    };
    for name in ["a", "b", "c"] {
        push(&mut phone, name, &"x".repeat(5_000)).await;
    }
    let stored = size(&phone);
    phone.delete("a").unwrap();
    phone.put(record("b", "smaller")).unwrap();
    phone.put(record("d", &"x".repeat(50_000))).unwrap();
    let mut explain = async |fault| {
        fake.set_faults([fault]);
        let partial = phone.push_or_explain().await.unwrap_err();
        assert_eq!(partial.error.code(), "quota_full");
        (partial.error.to_string(), partial.over)
    };
    let (_, records) = explain(Fault::Quota(2, "records")).await;
    assert_eq!(records.unwrap().excess, 2, "the device's own record, b, c and d");
    assert_eq!(explain(Fault::Refuse("quota_full")).await.1, None, "an older node names no limit");
    assert_eq!(explain(Fault::Quota(4, "records")).await.1, None);
    assert_eq!(explain(Fault::Quota(1, "links")).await.1, None, "no deletion helps");
    let (message, bytes) = explain(Fault::Quota(stored as u64, "bytes")).await;
    let OverQuota { unit, limit, excess } = bytes.unwrap();
    assert_eq!((unit, limit), ("bytes", stored as u64));
    assert!(message.contains(&format!("at least {excess} bytes")), "{message}");

    phone.push().await.unwrap();
    assert_eq!(excess, (size(&phone) - stored) as u64, "as the cluster counts them");
}

#[tokio::test(start_paused = true)]
async fn a_partial_push_reports_its_accepted_and_unsent_changes() {
    let (fake, mut phone, _) = create().await;
    push(&mut phone, "old", "one").await;
    phone.delete("old").unwrap();
    for number in 0..20 {
        phone.put(record(&format!("large {number:02}"), &"x".repeat(200_000))).unwrap();
    }
    refuse_after(&fake, 1);
    let partial = phone.push_or_explain().await.unwrap_err();
    let report = &partial.report;
    assert_eq!((report.commits, report.removed, report.seq), (1, 1, 3), "deletions go first");
    assert_eq!(report.written + partial.unsent.len(), 20);
    assert!(report.written > 0 && partial.unsent.is_sorted(), "{partial:?}");
    assert_eq!(partial.error.refusal_code(), Some("quota_full"));
    assert_eq!(phone.push_or_explain().await.unwrap().written, partial.unsent.len());
    assert!(phone.list().unwrap().iter().all(|info| info.version == 1 && !info.changed));
}
