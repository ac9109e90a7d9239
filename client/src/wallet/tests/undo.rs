//! Replaced and deleted values stay on a device, until the owner or a policy removes them.

use super::rogue::patient;
use super::{create, create_on_disk, open, push, record, second};
use crate::fake::{Fake, Fault};
use crate::{RecoveryCode, Scope, SharedWallet, Sharing, SyncPolicy};

const DAY_MS: u64 = 24 * 3_600_000;

/// A tablet and a phone with the records `card` and `licence`.
async fn scene() -> (Fake, SharedWallet, SharedWallet, RecoveryCode) {
    let (fake, mut tablet, code) = create().await;
    push(&mut tablet, "card", "good").await;
    push(&mut tablet, "licence", "good").await;
    let [tablet, phone] = [tablet, second(&fake, &code).await].map(|mut wallet| {
        wallet.set_deadlines(patient(&fake).deadlines).unwrap();
        wallet.into_shared()
    });
    tablet.pull().await.unwrap();
    (fake, tablet, phone, code)
}

/// The stored values as `name=value`, sorted, also those that a listing hides.
fn kept(wallet: &SharedWallet) -> Vec<String> {
    let local = wallet
        .inspect_core(|it| crate::error::Result::<_>::Ok(it.records().local.clone()))
        .unwrap();
    let values = local
        .replaced()
        .unwrap()
        .into_keys()
        .map(|it| local.replaced_value(it).unwrap().unwrap().1);
    let mut lines = Vec::from_iter(
        values.map(|it| format!("{}={}", it.name, String::from_utf8_lossy(&it.body))),
    );
    lines.sort();
    lines
}

async fn undo_device(wallet: &SharedWallet, device: &SharedWallet) -> Vec<String> {
    let mut names = Vec::new();
    for value in wallet.changes_by(device.device(), 0).await.unwrap().replaced {
        names.push(wallet.undo(value.number).await.unwrap());
    }
    names
}

#[tokio::test(start_paused = true)]
async fn the_owner_undoes_the_changes_of_a_thief() {
    for deed in ["edits", "transactions", "device-only"] {
        let (_fake, tablet, phone, _) = scene().await;
        phone.put(record("card", "junk")).await.unwrap();
        let private = Sharing { policy: SyncPolicy::DeviceOnly, ..Sharing::default() };
        match deed {
            "edits" => phone.delete("licence").await.unwrap(),
            "transactions" => phone.update(|tx| tx.delete("licence").map(drop)).await.unwrap(),
            _ => phone.share("licence", private).await.unwrap(),
        }
        phone.push().await.unwrap();
        tablet.revoke(phone.device()).await.unwrap();
        tablet.pull().await.unwrap();

        assert_eq!(undo_device(&tablet, &phone).await, ["card", "licence"], "{deed}");
        tablet.push().await.unwrap();

        let records = tablet.update(|tx| tx.list()).await.unwrap();
        assert_eq!(records, [record("card", "good"), record("licence", "good")]);
        assert!(undo_device(&tablet, &phone).await.is_empty(), "a second undo changes nothing");
    }
}

#[tokio::test(start_paused = true)]
async fn a_flood_displaces_no_value_from_before_it() {
    let (_fake, tablet, phone, _) = scene().await;
    let flood = async |name: &str| {
        for number in 0..30 {
            phone.key_value().put(name, format!("{number:50000}")).await.unwrap();
            tablet.pull().await.unwrap();
        }
    };

    flood("card").await;
    flood("junk").await;
    flood("licence").await;

    let kept = kept(&tablet);
    assert!(kept.concat().len() < 1 << 20);
    assert!(["card=good", "licence=good"].iter().all(|good| kept.iter().any(|it| it == good)));
    undo_device(&tablet, &phone).await;
    assert_eq!(tablet.get("card").unwrap(), record("card", "good"));
}

#[tokio::test]
async fn each_own_value_is_kept_once_encrypted_and_across_a_restart() {
    let (fake, _home, profile, mut wallet) = create_on_disk().await;
    push(&mut wallet, "diary", "pushed").await;
    wallet.put(record("diary", "never pushed")).unwrap();
    wallet.delete("diary").unwrap();
    wallet.push().await.unwrap();
    drop(wallet);

    let file = std::fs::read(profile.join("local.redb")).unwrap();
    assert!(!file.windows(5).any(|bytes| bytes == b"diary"));
    let wallet = open(&fake, &profile).unwrap();
    let values = wallet
        .replaced()
        .unwrap()
        .into_iter()
        .map(|it| (wallet.replaced_value(it.number).unwrap(), it.is_deleted));
    assert_eq!(
        Vec::from_iter(values),
        [(record("diary", "never pushed"), true), (record("diary", "pushed"), false)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_value_is_kept_although_its_push_lost_its_response() {
    let (fake, tablet, phone, _) = scene().await;
    tablet.set_deadlines(fake.client().deadlines).unwrap();
    tablet.put(record("card", "better")).await.unwrap();
    fake.fail_always(&Fault::LoseResponse);
    tablet.push().await.unwrap_err();
    fake.set_faults([]);
    phone.update(|tx| tx.delete("card")).await.unwrap();

    tablet.pull().await.unwrap();

    assert_eq!(kept(&tablet), ["card=better", "card=good"]);
}

#[tokio::test(start_paused = true)]
async fn kept_values_go_with_their_record_or_their_time() {
    for (event, left) in [
        ("29 days", 2),
        ("31 days", 0),
        ("purge", 1),
        ("device-only", 1),
        ("backup-only", 1),
        ("scope", 0),
        ("own erasure", 0),
        ("erasure", 0),
    ] {
        let (_fake, tablet, phone, code) = scene().await;
        tablet.set_scope(Scope::Synced).await.unwrap();
        phone.update(|tx| tx.put(record("card", "new")).and(tx.delete("licence"))).await.unwrap();
        tablet.pull().await.unwrap();
        let after_days = |days: u64| {
            let now_ms = crate::clock::now_ms() + days * DAY_MS;
            tablet
                .inspect_core(|it| {
                    it.records()
                        .local
                        .note_contact(now_ms, now_ms)
                        .map_err(crate::ClientError::from)
                })
                .unwrap();
        };

        match event {
            "29 days" => after_days(29),
            "31 days" => after_days(31),
            "purge" => assert_eq!(tablet.purge(Some("card")).await.unwrap(), 1),
            "scope" => tablet.set_scope(Scope::Marked).await.unwrap(),
            "own erasure" => tablet.erase(&code).await.unwrap(),
            "erasure" => {
                phone.erase(&code).await.unwrap();
                assert_eq!(tablet.pull().await.unwrap_err().code(), "erased");
            }
            policy => {
                let policy = SyncPolicy::named(policy).unwrap();
                phone.share("card", Sharing { policy, ..Sharing::default() }).await.unwrap();
                phone.push().await.unwrap();
                tablet.pull().await.unwrap();
            }
        }

        assert_eq!(kept(&tablet), ["card=good", "licence=good"][2 - left..], "{event}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_encryption_does_not_carry_out_the_policy_of_a_thief() {
    let (_fake, tablet, phone, _) = scene().await;
    tablet.set_scope(Scope::Synced).await.unwrap();
    phone.put(record("card", "junk")).await.unwrap();
    phone
        .share("card", Sharing { policy: SyncPolicy::BackupOnly, ..Sharing::default() })
        .await
        .unwrap();
    phone.push().await.unwrap();

    tablet.revoke(phone.device()).await.unwrap();
    tablet.reencrypt().await.unwrap();
    tablet.pull().await.unwrap();

    assert_eq!(undo_device(&tablet, &phone).await, ["card (restored)"]);
    assert!(undo_device(&tablet, &phone).await.is_empty());
    tablet.put(record("card (restored)", "edited")).await.unwrap();
    undo_device(&tablet, &phone).await;
    assert_eq!(*tablet.get("card (restored)").unwrap().body, b"edited");
}

#[tokio::test(start_paused = true)]
async fn the_time_begins_at_the_next_contact_and_one_wrong_clock_does_not_shorten_it() {
    // The day of the device, that of the node, and the values that are left afterwards.
    for contacts in [
        [(0, 40, 1), (70, 70, 1), (71, 71, 0)],
        [(40, 0, 1), (70, 70, 1), (71, 71, 0)],
        [(75, 75, 1), (105, 105, 1), (106, 106, 0)],
        [(900, 0, 1), (1, 1, 1), (32, 32, 0)],
        [(0, 0, 1), (40, 1, 1), (1, 40, 1)],
    ] {
        let (_fake, mut wallet, _) = create().await;
        push(&mut wallet, "card", "good").await;
        wallet.delete("card").unwrap();
        let (now_ms, time_s) = (crate::clock::now_ms(), wallet.replaced().unwrap()[0].time_s);

        for (device, node, left) in contacts {
            wallet.local().note_contact(now_ms + device * DAY_MS, now_ms + node * DAY_MS).unwrap();

            let times = Vec::from_iter(wallet.replaced().unwrap().iter().map(|it| it.time_s));
            assert_eq!(times, vec![time_s; left], "{contacts:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_push_is_a_contact() {
    let (_fake, mut wallet, _) = create().await;

    push(&mut wallet, "card", "good").await;
    push(&mut wallet, "card", "new").await;

    assert_eq!(wallet.local().last_expired(crate::clock::now_ms() + 31 * DAY_MS).unwrap(), 1);
}

fn private() -> Sharing {
    Sharing { policy: SyncPolicy::DeviceOnly, ..Sharing::default() }
}

fn number_of(wallet: &SharedWallet, body: &str) -> u64 {
    let mut numbers = wallet.replaced().unwrap().into_iter().map(|value| value.number);
    numbers.find(|number| *wallet.replaced_value(*number).unwrap().body == body.as_bytes()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_value_that_was_never_pushed_is_kept_after_an_edit_and_after_a_discard() {
    let (_fake, tablet, _, _) = scene().await;

    tablet.put(record("card", "draft")).await.unwrap();
    tablet.put(record("card", "second draft")).await.unwrap();
    tablet.discard().await.unwrap();

    assert_eq!(kept(&tablet), ["card=draft", "card=good", "card=second draft"]);
}

#[tokio::test(start_paused = true)]
async fn an_undo_sends_no_value_whose_record_has_been_private_since() {
    for later in ["nothing", "deleted", "shared again"] {
        let (_fake, tablet, phone, _) = scene().await;
        tablet.put(record("card", "secret")).await.unwrap();
        tablet.put(record("card", "harmless")).await.unwrap();
        tablet.share("card", private()).await.unwrap();
        match later {
            "deleted" => tablet.delete("card").await.unwrap(),
            "shared again" => tablet.share("card", Sharing::default()).await.unwrap(),
            _ => {}
        }

        let name = tablet.undo(number_of(&tablet, "secret")).await.unwrap();
        tablet.push().await.unwrap();

        assert_eq!((name.as_str(), &**tablet.get("card").unwrap().body), ("card", &b"secret"[..]));
        assert!(phone.key_value().get("card").await.unwrap().is_none(), "{later}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_undo_writes_beside_another_record_that_has_taken_the_name() {
    for is_pushed in [false, true] {
        let (_fake, tablet, _, _) = scene().await;
        tablet.put(record("card", "mine")).await.unwrap();
        tablet.delete("card").await.unwrap();
        if is_pushed {
            tablet.push().await.unwrap();
        }
        tablet.put(record("card", "another")).await.unwrap();

        let name = tablet.undo(number_of(&tablet, "mine")).await.unwrap();

        assert_eq!(tablet.get(&name).unwrap(), record("card (restored)", "mine"));
        assert_eq!(tablet.get("card").unwrap(), record("card", "another"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_purge_changes_no_record_and_names_the_conflict_that_holds_its_value() {
    let (_fake, tablet, phone, _) = scene().await;
    phone.key_value().put("card", "first").await.unwrap();
    tablet.put(record("card", "secret")).await.unwrap();
    tablet.push().await.unwrap();
    let before = tablet.list().unwrap();

    let purged = tablet.purge_and_report(Some("card")).await.unwrap();

    assert_eq!((purged.conflicts, tablet.list().unwrap()), (vec!["card".into()], before));
    tablet.settle("card", None).await.unwrap();
    let purged = tablet.purge_and_report(Some("card")).await.unwrap();
    assert_eq!((purged.count, purged.conflicts), (1, Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_value_that_returned_beside_another_record_and_became_private_stays_private() {
    let (_fake, tablet, phone, _) = scene().await;
    tablet.put(record("diary", "secret")).await.unwrap();
    tablet.delete("diary").await.unwrap();
    tablet.put(record("diary", "another")).await.unwrap();
    let number = number_of(&tablet, "secret");
    let name = tablet.undo(number).await.unwrap();
    tablet.share(&name, private()).await.unwrap();
    tablet.delete(&name).await.unwrap();

    let name = tablet.undo(number).await.unwrap();
    tablet.push().await.unwrap();

    assert_eq!(tablet.get(&name).unwrap().sharing, private());
    assert!(phone.key_value().get(&name).await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn the_undo_of_a_private_value_leaves_an_equal_record_of_another_device_shared() {
    let (_fake, tablet, phone, _) = scene().await;
    tablet.put(record("diary", "same")).await.unwrap();
    tablet.share("diary", private()).await.unwrap();
    tablet.delete("diary").await.unwrap();
    phone.key_value().put("diary", "same").await.unwrap();
    tablet.pull().await.unwrap();

    assert_eq!(tablet.undo(number_of(&tablet, "same")).await.unwrap(), "diary");

    assert_eq!(tablet.get("diary").unwrap(), record("diary", "same"));
}

#[tokio::test(start_paused = true)]
async fn a_pull_reports_a_private_record_that_it_renames_and_a_purge_follows_the_new_name() {
    let (_fake, tablet, phone, _) = scene().await;
    tablet.put(record("diary", "first secret")).await.unwrap();
    tablet.share("diary", private()).await.unwrap();
    tablet.put(record("diary", "second secret")).await.unwrap();
    phone.key_value().put("diary", "shared").await.unwrap();

    let pulled = tablet.pull().await.unwrap();

    assert_eq!(Vec::from_iter(pulled.merged.set_aside), ["diary"]);
    assert_eq!(tablet.purge(Some("diary (this device)")).await.unwrap(), 1);
}
