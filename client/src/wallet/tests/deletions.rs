//! A stale edit never undoes the deletion of a transaction.

use sync::deletions::LISTED_MAX;

use super::rogue::{Deed, patient, scene};
use super::{body, push, record, two_devices};
use crate::fake::Fault;
use crate::{Protection, Record, SharedWallet};

pub(super) async fn redeem(wallet: &SharedWallet) -> bool {
    wallet.transact(|tx| tx.delete("licence")).await.unwrap()
}

/// Deletes more records than a list holds.
pub(super) async fn overflow(wallet: &SharedWallet) {
    let names = || (0..=LISTED_MAX).map(|number| number.to_string());
    wallet.transact(|tx| names().try_for_each(|name| tx.put(record(&name, "")))).await.unwrap();
    wallet.transact(|tx| names().try_for_each(|name| tx.delete(&name).map(drop))).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_stale_edit_of_a_redeemed_ticket_is_kept_aside() {
    for is_forgotten in [false, true] {
        let (fake, mut phone, mut back_end) = two_devices().await;
        back_end.set_deadlines(patient(&fake).deadlines).unwrap();
        let back_end = back_end.into_shared();
        assert!(redeem(&back_end).await);
        if is_forgotten {
            overflow(&back_end).await;
        }
        back_end.name_this_device("renamed").await.unwrap();
        back_end.push().await.unwrap();

        let merged = push(&mut phone, "licence", "labelled").await.merged;

        assert!(merged.set_aside.contains("licence") && merged.survived.is_empty());
        assert!(!redeem(&back_end).await);
        assert_eq!(body(&phone, "licence (conflict 1)"), "labelled");
        push(&mut phone, "licence", "a new one").await;
        assert!(redeem(&back_end).await);
    }
}

#[tokio::test(start_paused = true)]
async fn the_stale_edit_of_an_earlier_version_is_kept_aside_by_every_replica() {
    let (fake, back_end, earlier, _) = scene().await;
    let revived = back_end.info("licence").unwrap().id.again(1);
    let back_end = back_end.into_shared();
    assert!(redeem(&back_end).await);

    assert!(earlier.does(&Deed::Write(revived, record("licence", "labelled").encode().to_vec())));

    for _ in 0..2 {
        let saved = back_end.save().unwrap();
        let replica = patient(&fake).load(&saved, &Protection::FileMode).await.unwrap();
        assert!(!redeem(&back_end).await && !redeem(&replica).await);
        let aside = replica.list().unwrap().remove(0).record.unwrap();
        assert_eq!(aside.fields[Record::FIELD_ASIDE_FROM], "licence");
        assert_eq!(aside.body.as_slice(), b"labelled");
        overflow(&back_end).await;
    }
    assert_eq!(fake.wallet(&back_end.id()).entries.version(&revived), 2, "renamed for all, once");
}

#[tokio::test(start_paused = true)]
async fn the_merge_of_a_fork_brings_no_redeemed_ticket_back() {
    let (fake, mut phone, back_end) = two_devices().await;
    let (backup, back_end) = (fake.wallets(), back_end.into_shared());
    push(&mut phone, "licence", "labelled").await;
    fake.replace(backup);
    assert!(redeem(&back_end).await);

    phone.heal("", true).await.unwrap();
    phone.push().await.unwrap();

    assert!(!redeem(&back_end).await);
    assert_eq!(body(&phone, "licence (conflict 1)"), "labelled");
}

#[tokio::test(start_paused = true)]
async fn a_deletion_is_final_in_a_wallet_without_room_for_its_list() {
    let (fake, mut phone, back_end) = two_devices().await;
    let back_end = back_end.into_shared();
    fake.set_faults([Fault::Refuse("quota_full")]);
    assert!(redeem(&back_end).await);

    push(&mut phone, "licence", "labelled").await;

    assert!(!redeem(&back_end).await);
}

#[tokio::test(start_paused = true)]
async fn a_ticket_stays_redeemed_when_the_edits_of_an_earlier_version_are_deleted_too() {
    let (_fake, back_end, earlier, _) = scene().await;
    let mut id = back_end.info("licence").unwrap().id;
    let back_end = back_end.into_shared();
    assert!(redeem(&back_end).await);

    for _ in 0..4 {
        id = id.again(1);
        assert!(earlier.does(&Deed::Write(id, record("licence", "labelled").encode().to_vec())));

        assert!(!redeem(&back_end).await);
        assert!(back_end.update(|tx| tx.delete(&tx.list()?[0].name)).await.unwrap());
    }
}

#[tokio::test(start_paused = true)]
async fn a_stale_edit_is_kept_aside_although_a_device_has_deleted_the_one_before_it() {
    // The edit of a second device, and a further edit of the first.
    for base in [0, 1] {
        let (_fake, back_end, earlier, _) = scene().await;
        let id = back_end.info("licence").unwrap().id.again(1).again(base);
        let back_end = back_end.into_shared();
        assert!(redeem(&back_end).await);

        assert!(earlier.does(&Deed::Write(id, record("licence", "labelled").encode().to_vec())));

        assert!(!redeem(&back_end).await);
    }
}
