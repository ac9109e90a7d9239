//! Every member continues a wallet whose journal is newer than its backup, and devices then return their changes.

use crate::devices::{names, restore};
use client::{
    Class, Codes, CreateOptions, Healed, Keep, PassphraseAccess, Protection, Record, RecoveryCode,
    Revoker, RevokerCode, Sharing, Storage, SyncPolicy, Wallet,
};
use futures::StreamExt;
use tests::{ClusterPlan, TestCluster, push_record, recover_options, set_passphrase};

const WORDS: &str = "orbit velvet canyon pepper ladder mimic";

fn plan() -> ClusterPlan {
    ClusterPlan::of(1).setting("limits.recoveries_per_code", 1000)
}

#[allow(deprecated, reason = "covers the calls of released programs")]
async fn create_with_revoker(cluster: &TestCluster) -> (Wallet, RecoveryCode, RevokerCode) {
    let options =
        CreateOptions { revoker: true, ..CreateOptions::new("phone", Protection::FileMode) };
    let mut shown = None;
    let note = |codes: &Codes| {
        let code = RecoveryCode::parse(codes.recovery.as_ref().unwrap().reveal().as_str());
        let revoker = RevokerCode::parse(codes.revoker.as_ref().unwrap().reveal().as_str());
        shown = Some((code.unwrap(), revoker.unwrap()));
    };
    let wallet = Wallet::create(Storage::Memory, cluster.settings(), options, note).await.unwrap();
    let (code, revoker) = shown.unwrap();
    (wallet, code, revoker)
}

fn reconnect<const N: usize>(cluster: &TestCluster, devices: [&mut Wallet; N]) {
    devices.into_iter().for_each(|device| device.reconnect(cluster.settings()).unwrap());
}

async fn merge(device: &mut Wallet) {
    assert_eq!(device.heal("", true).await.unwrap(), Healed::Merged);
    device.push().await.unwrap();
}

/// All records as `name=value`, with their conflicting values after a slash.
fn contents(wallet: &Wallet) -> Vec<String> {
    let text = |record: &Record| String::from_utf8(record.body.to_vec()).unwrap();
    let line = |name: String| {
        let record = wallet.get(&name).unwrap();
        let others =
            record.conflicts.iter().map(|other| format!("/{}", text(&other.record().unwrap())));
        format!("{name}={}{}", text(&record), others.collect::<String>())
    };
    names(wallet).into_iter().map(line).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn codes_and_passphrases_from_after_the_backup_recover_the_wallet() {
    let cluster = plan().start().await;
    let (mut ada, old_code) = cluster.create_wallet("phone").await;
    let (mut bob, bob_code) = cluster.create_wallet("phone").await;
    for wallet in [&mut ada, &mut bob] {
        push_record(wallet, "licence", "B").await;
    }
    cluster.back_up().await;
    let mut tablet = cluster.add_device(&old_code, "tablet").await;
    let mut code = None;
    let note = |new: &RecoveryCode| code = RecoveryCode::parse(new.reveal().as_str()).ok();
    ada.replace_recovery_code(&old_code, note).await.unwrap();
    let handle = set_passphrase(&mut bob, &bob_code, WORDS).await;
    let (mut young, young_code) = cluster.create_wallet("phone").await;
    push_record(&mut young, "only", "on the phone").await;
    let target = restore(&cluster, plan(), true).await;
    reconnect(&target, [&mut ada, &mut tablet, &mut young]);
    let (code, settings) = (code.unwrap(), || target.settings());
    let recover = |code, keep| {
        Wallet::recover(Storage::Memory, settings(), code, recover_options("recovered", keep))
    };

    assert_eq!(recover(&old_code, Keep::All).await.err().unwrap().class(), Class::Refused);
    let all = recover_options("recovered", Keep::None);
    let planned = Wallet::plan_recovery(Storage::Memory, settings(), &code, &all).await.unwrap();
    assert_eq!(planned.revoked, [ada.device(), tablet.device()]);
    let (by_code, report) = recover(&code, Keep::None).await.unwrap();
    assert!(by_code.was_restored(), "the plan has sent nothing");
    assert_eq!((contents(&by_code), report.revoked), (vec!["licence=B".into()], planned.revoked));
    assert_eq!(tablet.heal("", true).await.unwrap_err().class(), Class::Refused);

    let access = PassphraseAccess::open(settings(), &handle, WORDS).await.unwrap();
    let (by_words, _) =
        access.recover(Storage::Memory, recover_options("recovered", Keep::None)).await.unwrap();
    assert_eq!(contents(&by_words), ["licence=B"]);

    assert!(young.pull().await.unwrap_err().to_string().contains("heal the wallet from"));
    let (mut second, _) = recover(&young_code, Keep::All).await.unwrap();
    merge(&mut young).await;
    second.pull().await.unwrap();
    assert_eq!(contents(&second), ["only=on the phone"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_and_revokers_that_lack_the_links_of_the_journal_continue() {
    let cluster = plan().start().await;
    let (mut pusher, pusher_code) = cluster.create_wallet("phone").await;
    let (mut locker, locker_code) = cluster.create_wallet("phone").await;
    let (mut eraser, eraser_code) = cluster.create_wallet("phone").await;
    let (mut healer, healer_code) = cluster.create_wallet("phone").await;
    let (_, code, revoker) = create_with_revoker(&cluster).await;
    cluster.back_up().await;
    push_record(&mut healer, "lost", "by the cluster").await;
    let mut later = Vec::new();
    for code in [&pusher_code, &locker_code, &eraser_code, &healer_code, &code] {
        later.push(cluster.add_device(code, "later").await);
    }
    let (mut young, young_code, young_revoker) = create_with_revoker(&cluster).await;
    let target = restore(&cluster, plan(), true).await;
    reconnect(&target, [&mut pusher, &mut locker, &mut eraser, &mut healer, &mut young]);
    later.iter_mut().for_each(|device| reconnect(&target, [device]));

    push_record(&mut pusher, "new", "value").await;
    locker.members_mut().revoke(later[1].device()).await.unwrap();
    eraser.ownership().erase(&eraser_code).await.unwrap();
    assert_eq!(healer.heal("", false).await.unwrap(), Healed::Returned(1));
    for (revoker, device) in [(&revoker, later[4].device()), (&young_revoker, young.device())] {
        Revoker::open(target.settings(), revoker).await.unwrap().revoke(device).await.unwrap();
    }

    for (at, expected) in [(0, "new=value"), (3, "lost=by the cluster")] {
        merge(&mut later[at]).await;
        assert_eq!(contents(&later[at]), [expected]);
    }
    for at in [1, 2, 4] {
        assert_eq!(later[at].heal("", true).await.unwrap_err().class(), Class::Refused);
    }
    assert_eq!(young.heal("", true).await.unwrap_err().class(), Class::Refused);
    push_record(&mut target.add_device(&young_code, "new").await, "works", "again").await;
}

#[tokio::test(flavor = "multi_thread")]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn each_device_returns_the_records_that_only_it_stores() {
    for has_journal in [true, false] {
        let cluster = plan().start().await;
        let (mut phone, code) = cluster.create_wallet("phone").await;
        let mut tablet = cluster.add_device(&code, "tablet").await;
        cluster.back_up().await;
        for (device, name) in [(&mut phone, "of the phone"), (&mut tablet, "of the tablet")] {
            device.put(Record::new("opaque", name, "scan")).unwrap();
            let sharing = Sharing { policy: SyncPolicy::BackupOnly, ..Sharing::default() };
            device.share(name, sharing).unwrap();
            device.push().await.unwrap();
        }
        let mut smartwatch = cluster.add_device(&code, "smartwatch").await;
        for device in [&mut phone, &mut tablet] {
            device.pull().await.unwrap();
        }
        let target = restore(&cluster, plan(), has_journal).await;
        reconnect(&target, [&mut phone, &mut tablet, &mut smartwatch]);

        assert_eq!(phone.heal("", false).await.unwrap_err().class(), Class::Usage);
        for device in [&mut phone, &mut smartwatch, &mut tablet] {
            merge(device).await;
        }

        let options = recover_options("recovered", Keep::None);
        let recovered = Wallet::recover(Storage::Memory, target.settings(), &code, options);
        assert_eq!(names(&recovered.await.unwrap().0), ["of the phone", "of the tablet"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_on_one_side_only_is_no_conflict_in_any_order_of_merges() {
    let cluster = plan().start().await;
    let mut wallets = Vec::new();
    for _ in 0..2 {
        let (mut writer, code) = cluster.create_wallet("writer").await;
        push_record(&mut writer, "dropped there", "first").await;
        let (older, newer) =
            (cluster.add_device(&code, "older").await, cluster.add_device(&code, "newer").await);
        // The other devices get these records only after the backup.
        for name in ["both", "here", "there"] {
            push_record(&mut writer, name, "first").await;
        }
        push_record(&mut writer, "here", "second").await;
        push_record(&mut writer, "dropped here", "first").await;
        wallets.push((writer, older, newer, code));
    }
    cluster.back_up().await;
    for (writer, older, newer, _) in &mut wallets {
        for name in ["here", "passing"] {
            push_record(writer, name, "passing").await;
        }
        older.pull().await.unwrap();
        newer.pull().await.unwrap();
        for name in ["here", "both"] {
            push_record(newer, name, "lost").await;
        }
        ["dropped here", "passing"].iter().for_each(|name| newer.delete(name).unwrap());
        newer.push().await.unwrap();
        newer.put(Record::new("opaque", "unsent", "waits")).unwrap();
    }
    let target = restore(&cluster, plan(), true).await;

    for (at, (_, older, newer, code)) in wallets.iter_mut().enumerate() {
        let mut other = target.add_device(code, "other").await;
        other.delete("dropped there").unwrap();
        for name in ["both", "there"] {
            push_record(&mut other, name, "restored").await;
        }
        reconnect(&target, [older, newer]);
        for device in if at == 0 { [older, newer] } else { [newer, older] } {
            merge(device).await;
        }

        other.pull().await.unwrap();
        let expected = ["both=restored/lost", "here=lost", "there=restored", "unsent=waits"];
        assert_eq!(contents(&other), expected, "order {at}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wallets_from_before_and_after_the_backup_heal_themselves() {
    let (cluster, mut phones) = (plan().start().await, Vec::new());
    for is_young in [false, true] {
        for call in ["pull", "push", "watch"] {
            phones.push((cluster.create_wallet("phone").await, call));
        }
        if !is_young {
            cluster.back_up().await;
        }
    }
    for ((phone, code), _) in &mut phones {
        push_record(phone, "licence", "lost").await;
        // Only the journal knows this device.
        cluster.add_device(code, "tablet").await;
    }
    let target = restore(&cluster, plan(), true).await;

    for ((mut phone, code), call) in phones {
        reconnect(&target, [&mut phone]);
        let phone = phone.into_shared();
        phone.heal_automatically("");
        phone.put(Record::new("opaque", "note", b"new".to_vec())).await.unwrap();
        match call {
            "pull" => drop(phone.pull().await.unwrap()),
            "push" => drop(phone.push().await.unwrap()),
            _ => {
                let mut events = phone.watch();
                while events.next().await.unwrap().unwrap() != client::Event::Healed {}
            }
        }

        assert_eq!(phone.healings(), 1, "{call}");
        phone.push().await.unwrap();
        assert_eq!(contents(&target.add_device(&code, "new").await), ["licence=lost", "note=new"]);
    }
}
