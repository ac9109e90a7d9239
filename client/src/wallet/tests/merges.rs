//! Merges after restores keep values and the deletions of transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::deletions::{overflow, redeem};
use super::rogue::{Deed, id, patient, scene};
use super::{create, push, record, second, two_devices};
use crate::fake::{Fake, Fault};
use crate::{Healed, Protection, Record, SharedWallet};

async fn merge(wallet: &SharedWallet) {
    assert_eq!(wallet.heal("", true).await.unwrap(), Healed::Merged);
    wallet.push().await.unwrap();
}

/// All records as `name=value`.
async fn contents(wallet: &SharedWallet) -> Vec<String> {
    let line = |it: &Record| format!("{}={}", it.name, String::from_utf8_lossy(&it.body));
    wallet.update(|tx| tx.list()).await.unwrap().iter().map(line).collect()
}

#[tokio::test(start_paused = true)]
async fn an_edit_on_a_restored_cluster_does_not_undo_a_lost_deletion() {
    for case in ["listed", "forgotten", "loaded later", "issued again"] {
        let (fake, mut phone, mut back_end) = two_devices().await;
        back_end.set_deadlines(patient(&fake).deadlines).unwrap();
        let (backup, mut back_end) = (fake.wallets(), back_end.into_shared());
        let mut expected = vec!["licence (conflict 1)=labelled"];
        assert!(redeem(&back_end).await);
        match case {
            "forgotten" => overflow(&back_end).await,
            "loaded later" => back_end = replica(&fake, &back_end).await,
            "issued again" => {
                back_end.update(|tx| tx.put(record("licence", "two"))).await.unwrap();
                expected.insert(0, "licence=two");
            }
            _ => {}
        }
        fake.replace(backup);
        push(&mut phone, "licence", "labelled").await;

        merge(&back_end).await;

        assert_eq!(contents(&phone.into_shared()).await, expected, "{case}");
    }
}

/// A replica that has seen no deletion. Without a pull, it also lacks the heads at which the histories part.
async fn late_replica(fake: &Fake, wallet: &SharedWallet, pulls: bool) -> SharedWallet {
    for _ in 0..20 {
        wallet.key_value().put("lost", "").await.unwrap();
    }
    let late = replica(fake, wallet).await;
    if pulls {
        late.pull().await.unwrap();
    }
    late
}

#[tokio::test(start_paused = true)]
async fn a_late_replica_repeats_a_lost_deletion_that_has_left_its_list() {
    for (pulls, value) in [(true, "one"), (true, "labelled"), (false, "one"), (false, "labelled")] {
        let (fake, mut phone, back_end) = two_devices().await;
        let (backup, back_end) = (fake.wallets(), replica(&fake, &back_end.into_shared()).await);
        assert!(redeem(&back_end).await);
        overflow(&back_end).await;
        let late = late_replica(&fake, &back_end, pulls).await;
        fake.replace(backup);
        push(&mut phone, "new", "first").await;
        push(&mut phone, "new", "second").await;
        if value != "one" {
            push(&mut phone, "licence", value).await;
        }

        merge(&late).await;

        let new = if pulls { "new=second" } else { "new (conflict 1)=second" };
        assert_eq!(contents(&late).await, [&format!("licence (conflict 1)={value}"), "lost=", new]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_replica_undoes_no_deletion_that_has_left_the_list_of_the_restored_cluster() {
    for pulls in [true, false] {
        let (fake, mut phone, back_end) = two_devices().await;
        let (backup, back_end) = (fake.wallets(), replica(&fake, &back_end.into_shared()).await);
        push(&mut phone, "licence", "labelled").await;
        let late = late_replica(&fake, &phone.into_shared(), pulls).await;
        fake.replace(backup);
        assert!(redeem(&back_end).await);
        overflow(&back_end).await;

        merge(&late).await;

        assert_eq!(contents(&back_end).await, ["licence (conflict 1)=labelled", "lost="]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_merge_changes_no_name_although_one_replica_lacks_old_heads() {
    for pulls in [true, false] {
        let (fake, first, _) = create().await;
        let (backup, behind) = (fake.wallets(), first.into_shared());
        let writer = replica(&fake, &behind).await;
        overflow(&writer).await;
        writer.key_value().put("licence", "one").await.unwrap();
        let older = late_replica(&fake, &writer, pulls).await;
        assert!(redeem(&writer).await);
        overflow(&writer).await;
        writer.key_value().put("later", "").await.unwrap();
        let newer = late_replica(&fake, &writer, !pulls).await;
        fake.replace(backup);
        behind.key_value().put("other", "").await.unwrap();
        merge(&newer).await;
        let mut expected = contents(&behind).await;

        merge(&older).await;

        if pulls {
            // The first merge could not name the head of the second.
            expected.insert(1, "licence (conflict 1)=one".to_owned());
        }
        assert_eq!(contents(&behind).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_merge_keeps_a_newest_value_that_equals_that_of_the_backup() {
    for change in ["edit", "deletion", "transaction"] {
        let (fake, _phone, behind) = two_devices().await;
        let (backup, behind) = (fake.wallets(), behind.into_shared());
        let older = replica(&fake, &behind).await;
        match change {
            "edit" => older.put(record("licence", "two")).await.unwrap(),
            "deletion" => older.delete("licence").await.unwrap(),
            _ => assert!(redeem(&older).await),
        }
        older.push().await.unwrap();
        let writer = replica(&fake, &older).await;
        writer.update(|tx| tx.put(record("licence", "one"))).await.unwrap();
        let newer = late_replica(&fake, &writer, false).await;
        fake.replace(backup);
        behind.key_value().put("other", "").await.unwrap();

        merge(&newer).await;
        merge(&older).await;

        assert!(contents(&behind).await.contains(&"licence=one".to_owned()), "{change}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_merge_of_another_lost_history_does_not_count_for_this_one() {
    for (pulls, value) in [(true, "one"), (false, "one"), (false, "labelled")] {
        let (fake, _phone, behind) = two_devices().await;
        let (backup, behind) = (fake.wallets(), behind.into_shared());
        let (first, second) = (replica(&fake, &behind).await, replica(&fake, &behind).await);
        first.update(|tx| tx.put(record("licence", value))).await.unwrap();
        let longer = late_replica(&fake, &first, pulls).await;
        fake.replace(backup.clone());
        assert!(redeem(&second).await);
        overflow(&second).await;
        let shorter = replica(&fake, &second).await;
        fake.replace(backup);
        behind.key_value().put("other", "").await.unwrap();

        merge(&longer).await;
        merge(&shorter).await;

        let aside = format!("licence (conflict 1)={value}");
        // The second history may have had `lost` too, and has forgotten deletions.
        assert_eq!(contents(&behind).await, [&aside, "lost (conflict 1)=", "other="], "{pulls}");
    }
}

#[tokio::test(start_paused = true)]
async fn two_lost_histories_with_a_common_start_are_both_merged() {
    for order in [[0, 1], [1, 0]] {
        let (fake, behind, _) = create().await;
        let (older_backup, behind) = (fake.wallets(), behind.into_shared());
        let first = replica(&fake, &behind).await;
        first.key_value().put("common", "").await.unwrap();
        let (newer_backup, second) = (fake.wallets(), replica(&fake, &first).await);
        first.key_value().put("first", "").await.unwrap();
        let first = late_replica(&fake, &first, true).await;
        fake.replace(newer_backup);
        second.key_value().put("second", "").await.unwrap();
        fake.replace(older_backup);
        behind.key_value().put("other", "").await.unwrap();

        for at in order {
            merge([&first, &second][at]).await;
        }

        assert_eq!(contents(&behind).await, ["common=", "first=", "lost=", "other=", "second="]);
    }
}

/// Of two replicas, the second misses the last change of the first. It heals a restore, which a second one undoes.
#[tokio::test(start_paused = true)]
async fn a_lost_healing_undoes_no_deletion_and_loses_no_value() {
    for change in ["deletion", "forgotten deletion", "earlier value", "later deletion"] {
        for (has_merged, order) in
            [(false, [0, 1]), (false, [1, 0]), (true, [0, 1]), (true, [1, 0])]
        {
            let (fake, behind, _) = create().await;
            let behind = behind.into_shared();
            let put = async |wallet: &SharedWallet, name, value| {
                wallet.update(|tx| tx.put(record(name, value))).await.unwrap();
            };
            if change == "earlier value" {
                put(&behind, "licence", "one").await;
            }
            let backup = fake.wallets();
            let (first, between) = (replica(&fake, &behind).await, replica(&fake, &behind).await);
            put(&first, "licence", "two").await;
            let second = replica(&fake, &first).await;
            match change {
                "deletion" | "forgotten deletion" => assert!(redeem(&first).await),
                _ => put(&first, "licence", "one").await,
            }
            if change == "forgotten deletion" {
                overflow(&first).await;
            }
            fake.replace(backup.clone());
            if has_merged {
                put(&between, "between", "").await;
            }
            second.heal("", has_merged).await.unwrap();
            assert!(change != "later deletion" || redeem(&second).await);
            fake.replace(backup);
            put(&behind, "other", "").await;

            for at in order {
                merge([&first, &second][at]).await;
            }

            let (all, case) =
                (behind.update(|tx| tx.list()).await.unwrap(), (change, has_merged, order));
            let licence = all.into_iter().find(|it| it.name == "licence");
            assert_eq!(licence.is_some(), change == "earlier value", "{case:?}");
            assert!(
                licence.is_none_or(|it| it.body.as_slice() == b"one" || !it.conflicts.is_empty()),
                "{case:?}"
            );
        }
    }
}

async fn replica(fake: &Fake, wallet: &SharedWallet) -> SharedWallet {
    patient(fake).load(&wallet.save().unwrap(), &Protection::FileMode).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn an_edit_between_a_merge_and_its_push_is_kept_aside() {
    let (fake, mut phone, back_end) = two_devices().await;
    let (backup, back_end) = (fake.wallets(), back_end.into_shared());
    assert!(redeem(&back_end).await);
    fake.replace(backup);
    push(&mut phone, "other", "").await;
    back_end.heal("", true).await.unwrap();

    push(&mut phone, "licence", "labelled").await;
    back_end.push().await.unwrap();

    assert_eq!(contents(&back_end).await, ["licence (conflict 1)=labelled", "other="]);
}

#[tokio::test(start_paused = true)]
async fn a_lost_deletion_stays_final_when_both_histories_have_changed_its_list() {
    let (fake, mut phone, back_end) = two_devices().await;
    let back_end = back_end.into_shared();
    back_end.update(|tx| tx.put(record("other", ""))).await.unwrap();
    let (backup, behind) = (fake.wallets(), replica(&fake, &back_end).await);
    assert!(redeem(&back_end).await);
    fake.replace(backup);
    behind.update(|tx| tx.delete("other")).await.unwrap();
    merge(&back_end).await;

    push(&mut phone, "licence", "labelled").await;

    assert_eq!(contents(&behind).await, ["licence (conflict 1)=labelled"]);
}

#[tokio::test(start_paused = true)]
async fn a_ticket_from_after_the_backup_stays_redeemed_in_any_order_of_merges() {
    for order in [[0, 1], [1, 0]] {
        let (fake, mut phone, code) = create().await;
        let back_end = second(&fake, &code).await.into_shared();
        let (backup, behind) = (fake.wallets(), replica(&fake, &back_end).await);
        push(&mut phone, "licence", "one").await;
        phone.put(record("licence", "labelled")).unwrap();
        assert!(redeem(&back_end).await);
        fake.replace(backup);
        behind.update(|tx| tx.put(record("other", ""))).await.unwrap();

        let devices = [phone.into_shared(), back_end];
        for at in order {
            merge(&devices[at]).await;
        }

        let expected = ["licence (conflict 1)=labelled", "other="];
        assert_eq!(contents(&behind).await, expected, "{order:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_merge_of_an_older_replica_brings_no_redeemed_ticket_back() {
    let (fake, first, _) = create().await;
    let (backup, first) = (fake.wallets(), first.into_shared());
    let (older, newer) = (replica(&fake, &first).await, replica(&fake, &first).await);
    older.update(|tx| tx.put(record("licence", "one"))).await.unwrap();
    assert!(redeem(&newer).await);
    fake.replace(backup);
    first.update(|tx| tx.put(record("other", ""))).await.unwrap();

    merge(&older).await;
    merge(&newer).await;

    assert_eq!(contents(&first).await, ["other="]);
}

#[tokio::test(start_paused = true)]
async fn a_merge_keeps_a_new_record_with_the_name_of_a_lost_deletion() {
    let (fake, phone, back_end) = two_devices().await;
    let (backup, phone, back_end) = (fake.wallets(), phone.into_shared(), back_end.into_shared());
    assert!(redeem(&back_end).await);
    fake.replace(backup);
    assert!(redeem(&phone).await);
    phone.update(|tx| tx.put(record("licence", "two"))).await.unwrap();

    merge(&back_end).await;

    assert_eq!(contents(&phone).await, ["licence=two"]);
}

/// Two replicas with a lost ticket, which the first may have redeemed, and one that has continued from the backup.
async fn lost_ticket(is_redeemed: bool) -> (Fake, [SharedWallet; 3]) {
    let (fake, behind, _) = create().await;
    let (backup, behind) = (fake.wallets(), behind.into_shared());
    let (newer, older) = (replica(&fake, &behind).await, replica(&fake, &behind).await);
    older.update(|tx| tx.put(record("licence", "one"))).await.unwrap();
    newer.pull().await.unwrap();
    assert!(!is_redeemed || redeem(&newer).await);
    fake.replace(backup);
    behind.update(|tx| tx.put(record("other", ""))).await.unwrap();
    (fake, [newer, older, behind])
}

#[tokio::test]
async fn overlapping_merges_bring_no_redeemed_ticket_back() {
    for [first, second] in [[0, 1], [1, 0]] {
        let (fake, all) = lost_ticket(true).await;
        // The second merge overtakes the first.
        fake.set_faults([Fault::LoseRequest]);

        tokio::try_join!(all[first].heal("", true), all[second].heal("", true)).unwrap();
        tokio::try_join!(all[first].push(), all[second].push()).unwrap();

        assert_eq!(contents(&all[2]).await, ["other="]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_ticket_stays_redeemed_between_the_pushes_of_two_merges() {
    let (_fake, [first, second, behind]) = lost_ticket(false).await;
    second.put(record("licence", "labelled")).await.unwrap();
    second.heal("", true).await.unwrap();
    merge(&first).await;
    assert!(redeem(&behind).await);

    assert!(second.push().await.unwrap().merged.set_aside.contains("licence"));

    assert_eq!(contents(&behind).await, ["licence (conflict 1)=labelled", "other="]);
}

#[tokio::test(start_paused = true)]
async fn a_merge_into_a_full_wallet_keeps_the_lost_history() {
    let (fake, [wallet, _, behind]) = lost_ticket(false).await;
    wallet.put(record("licence", "unpushed")).await.unwrap();
    let before = wallet.summary().unwrap();
    fake.set_faults([Fault::Refuse("quota_full")]);

    assert_eq!(wallet.heal("", true).await.unwrap_err().code(), "quota_full");

    assert_eq!(wallet.summary().unwrap(), before);
    wallet.heal("", true).await.unwrap();
    assert_eq!(contents(&behind).await, ["licence=one", "other="]);
    wallet.push().await.unwrap();
    assert_eq!(contents(&behind).await, ["licence=unpushed", "other="]);
}

#[tokio::test]
async fn a_large_merge_continues_after_a_kill_at_any_commit() {
    for commits in [1, 2] {
        let (fake, mut phone, back_end) = two_devices().await;
        phone.set_deadlines(patient(&fake).deadlines).unwrap();
        let (backup, back_end) = (fake.wallets(), replica(&fake, &back_end.into_shared()).await);
        (0..1100).for_each(|number| phone.put(record(&number.to_string(), "")).unwrap());
        phone.push().await.unwrap();
        fake.replace(backup);
        assert!(redeem(&back_end).await);
        let last = back_end.summary().unwrap().seq + commits;
        fake.fail_always(&Fault::LoseResponse);
        while back_end.pull().await.unwrap().seq < last {
            let sent = fake.pushed().len();
            let is_sent = async {
                while fake.pushed().len() == sent {
                    tokio::task::yield_now().await;
                }
            };
            tokio::select! {
                healed = phone.heal("", true) => panic!("no response arrives: {healed:?}"),
                () = is_sent => {}
            }
        }
        fake.set_faults([]);
        let name = back_end.update(|tx| Ok(tx.list()?[0].name.clone())).await.unwrap();
        back_end.update(|tx| tx.delete(&name)).await.unwrap();

        merge(&phone.into_shared()).await;

        let all = contents(&back_end).await;
        assert!(!all.contains(&format!("{name}=")));
        assert_eq!(all.iter().filter(|line| !line.contains("conflict")).count(), 1099);
    }
}

#[tokio::test(start_paused = true)]
async fn a_ticket_stays_redeemed_although_the_first_merge_lacked_it() {
    let (fake, phone, code) = create().await;
    let (phone, watch) = (phone.into_shared(), second(&fake, &code).await.into_shared());
    watch.set_scope(crate::Scope::Marked).await.unwrap();
    let (backup, behind) = (fake.wallets(), replica(&fake, &phone).await);
    phone.update(|tx| tx.put(record("licence", "one"))).await.unwrap();
    watch.pull().await.unwrap();
    let late = replica(&fake, &phone).await;
    fake.replace(backup);
    behind.update(|tx| tx.put(record("other", ""))).await.unwrap();
    merge(&watch).await;
    merge(&phone).await;
    assert!(redeem(&behind).await);

    merge(&late).await;

    assert!(!redeem(&behind).await);
}

#[tokio::test(start_paused = true)]
async fn a_device_that_is_behind_keeps_its_change_of_a_record_that_another_has_returned() {
    for deletes in [true, false] {
        let (fake, behind, _) = create().await;
        let (backup, behind) = (fake.wallets(), behind.into_shared());
        let (newer, older) = (replica(&fake, &behind).await, replica(&fake, &behind).await);
        older.update(|tx| tx.put(record("licence", "one"))).await.unwrap();
        newer.update(|tx| tx.put(record("other", ""))).await.unwrap();
        fake.replace(backup);
        behind.update(|tx| tx.put(record("other", ""))).await.unwrap();
        merge(&newer).await;
        match deletes {
            true => older.delete("licence").await.unwrap(),
            false => older.put(record("licence", "two")).await.unwrap(),
        }

        merge(&older).await;

        assert_eq!(contents(&behind).await, ["licence=two", "other="][usize::from(deletes)..]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_merge_that_loses_the_cluster_after_its_commit_does_not_deny_it() {
    let (fake, [wallet, _, _]) = lost_ticket(false).await;
    wallet.set_deadlines(fake.client().deadlines).unwrap();
    let cluster = fake.clone();
    fake.hook(move |_| cluster.go_down());

    assert_eq!(wallet.heal("", true).await.unwrap_err().code(), "unknown_outcome");
}

/// The leader gives turns only to members whose commits lose.
#[tokio::test(start_paused = true)]
async fn a_merge_is_sent_although_another_device_has_overtaken_it() {
    let (fake, mut phone, rogue, _) = scene().await;
    let backup = fake.wallets();
    push(&mut phone, "lost", "").await;
    fake.replace(backup);
    let has_turn = Arc::new(AtomicBool::new(false));
    let is_held_back = has_turn.clone();
    fake.hook(move |_| has_turn.store(true, Ordering::Relaxed));
    fake.before_pulls(move || {
        let write = Deed::Write(id(1), record("busy", "").encode().to_vec());
        assert!(is_held_back.load(Ordering::Relaxed) || rogue.does(&write));
    });

    assert_eq!(phone.heal("", true).await.unwrap(), Healed::Merged);
}

#[tokio::test(start_paused = true)]
async fn an_older_value_stays_out_once_a_merge_has_supplied_the_missing_record() {
    let (fake, phone, code) = create().await;
    let (phone, watch) = (phone.into_shared(), second(&fake, &code).await.into_shared());
    watch.set_scope(crate::Scope::Marked).await.unwrap();
    let backup = fake.wallets();
    let (behind, older) = (replica(&fake, &phone).await, replica(&fake, &phone).await);
    for (wallet, value) in [(&older, "one"), (&older, "two"), (&phone, "one")] {
        wallet.update(|tx| tx.put(record("licence", value))).await.unwrap();
    }
    watch.pull().await.unwrap();
    fake.replace(backup);
    behind.update(|tx| tx.put(record("other", ""))).await.unwrap();

    for wallet in [&watch, &phone, &older] {
        merge(wallet).await;
    }

    assert_eq!(contents(&behind).await, ["licence=one", "other="]);
}
