//! Devices return to a restored cluster what it has lost.

use crate::devices::{names, restore};
use client::{Class, Comparison, Healed, Keep, Record, Storage, Wallet};
use std::process::Command;
use tests::{ClusterPlan, TestCluster, binary, push_record, recover_options, run};

#[tokio::test(flavor = "multi_thread")]
async fn devices_of_every_age_accept_the_healed_wallet() {
    for has_journal in [true, false] {
        let cluster = TestCluster::start(1).await;
        let (mut old, code) = cluster.create_wallet("old").await;
        let (mut middle, mut stolen) =
            (cluster.add_device(&code, "middle").await, cluster.add_device(&code, "stolen").await);
        for name in ["changed", "deleted", "kept"] {
            push_record(&mut old, name, "before").await;
        }
        cluster.back_up().await;
        push_record(&mut middle, "passing", "never in a backup").await;
        let mut new = cluster.add_device(&code, "new").await;
        new.members_mut().revoke(stolen.device()).await.unwrap();
        ["deleted", "passing"].iter().for_each(|name| new.delete(name).unwrap());
        push_record(&mut new, "changed", "after").await;
        new.put(Record::new("opaque", "unsent", "waits")).unwrap();
        let (mut young, young_code) = cluster.create_wallet("of a wallet after the backup").await;
        push_record(&mut young, "only", "one").await;
        let target = restore(&cluster, ClusterPlan::of(1), has_journal).await;
        for device in [&mut old, &mut middle, &mut stolen, &mut new, &mut young] {
            device.reconnect(target.settings()).unwrap();
        }
        assert!(middle.pull().await.unwrap_err().to_string().contains("heal the wallet from"));

        let lost = if has_journal { 2 } else { 6 };
        assert_eq!(new.heal("", false).await.unwrap(), Healed::Returned(lost));
        assert_eq!(young.heal("", false).await.unwrap(), Healed::Returned(2));

        assert_eq!(new.heal("", false).await.unwrap(), Healed::Nothing);
        assert_eq!(stolen.heal("", true).await.unwrap_err().class(), Class::Refused);
        new.push().await.unwrap();
        for device in [&mut old, &mut middle] {
            device.pull().await.unwrap();
            assert_eq!(names(device), ["changed", "kept", "unsent"]);
            assert_eq!(*device.get("changed").unwrap().body, b"after");
        }
        assert_eq!(names(&target.add_device(&young_code, "second").await), ["only"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fork_is_detected_and_merged_unless_it_undoes_a_revocation() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let (mut tablet, mut laptop) =
        (cluster.add_device(&code, "tablet").await, cluster.add_device(&code, "laptop").await);
    cluster.back_up().await;
    for name in ["both", "of the phone", "of the phone"] {
        push_record(&mut phone, name, "phone").await;
    }
    laptop.members_mut().revoke(tablet.device()).await.unwrap();
    let target = restore(&cluster, ClusterPlan::of(1), false).await;
    [&mut phone, &mut tablet, &mut laptop]
        .into_iter()
        .for_each(|device| device.reconnect(target.settings()).unwrap());
    push_record(&mut tablet, "both", "tablet").await;

    assert_eq!(phone.compare(&tablet.comparison_code().unwrap()).unwrap(), Comparison::Forked);
    assert_eq!(phone.heal("", false).await.unwrap_err().class(), Class::Integrity);
    let refused = laptop.heal("", true).await.unwrap_err();
    assert_eq!(refused.class(), Class::Integrity);
    let text = refused.to_string();
    assert!(text.contains("an export of") && !text.contains("forged"), "{text}");
    let (file, password, missing) = laptop.transfer_mut().export_available().await.unwrap();
    assert!(missing.is_empty(), "{missing:?}");
    let (mut moved, _) = target.create_wallet("laptop").await;
    moved.transfer_mut().import(&file, str::from_utf8(password.text().expose()).unwrap()).unwrap();
    assert_eq!(names(&moved), ["both", "of the phone"]);
    assert_eq!(phone.heal("", true).await.unwrap(), Healed::Merged);

    phone.push().await.unwrap();
    assert_eq!(tablet.compare(&phone.comparison_code().unwrap()).unwrap(), Comparison::Behind(1));
    tablet.pull().await.unwrap();
    let both = tablet.get("both").unwrap();
    assert_eq!(names(&tablet), ["both", "of the phone"]);
    assert_eq!(&both.body[..], b"tablet");
    assert_eq!(&both.conflicts[0].record().unwrap().body[..], b"phone");
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_8_mib_are_synced_restored_and_healed() {
    let cluster = TestCluster::start(3).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let photo = |number: u8| vec![number; 8 << 20];
    let too_large = Record::new("opaque", "more", vec![0; (8 << 20) + 1]);
    assert_eq!(phone.put(too_large).unwrap_err().class(), Class::Usage);
    for number in 0..3 {
        phone.reconnect(cluster.settings_at(number)).unwrap();
        push_record(&mut phone, &number.to_string(), photo(number as u8)).await;
        if number == 0 {
            cluster.back_up().await;
        }
    }
    let target = restore(&cluster, ClusterPlan::of(3), true).await;
    phone.reconnect(target.settings_at((target.leader().await + 1) % 3)).unwrap();

    assert_eq!(phone.heal("", false).await.unwrap(), Healed::Returned(2));

    let tablet = target.add_device(&code, "tablet").await;
    assert!((0..3).all(|number| *tablet.get(&number.to_string()).unwrap().body == photo(number)));
}

#[tokio::test(flavor = "multi_thread")]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn a_merge_on_the_command_line_does_not_deny_that_it_has_reached_the_cluster() {
    let cluster = TestCluster::start(1).await;
    let (_, code) = cluster.create_wallet("first").await;
    let profile = cluster.scratch().join("phone");
    let storage = Storage::Directory(profile.clone());
    let options = recover_options("phone", Keep::All);
    let (mut phone, _) =
        Wallet::recover(storage, cluster.settings(), &code, options).await.unwrap();
    cluster.back_up().await;
    push_record(&mut phone, "card", "after the backup").await;
    let target = restore(&cluster, ClusterPlan::of(1), true).await;
    let mut tablet = target.add_device(&code, "tablet").await;
    phone.reconnect(target.settings()).unwrap();
    drop(phone);

    let mut merge = Command::new(binary());
    merge.args(["wallet", "heal", "--merge", "--profile"]).arg(&profile);
    let merged = run(merge).await;

    assert!(merged.out.contains("are merged") && !merged.out.contains("not asked"), "{merged:?}");
    tablet.pull().await.unwrap();
    assert_eq!(names(&tablet), ["card"]);
}
