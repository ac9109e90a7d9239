//! Outlines, brief pulls and unreadable records between the client and a real node.

use std::sync::Arc;

use client::{
    Client, Comparison, Doubt, Keep, Protection, RecoverOptions, Recovery, Secret, Storage,
};
use crypto::{SoftwareMember, WalletKey};
use proto::v1::{self, wallets_client::WalletsClient};
use rand::{SeedableRng, rngs::StdRng};
use sync::draft::{self, Chain, RecordChanges};
use tests::{ClusterPlan, push_record, recover_options, set_passphrase};
use types::RecordId;

use crate::devices::{channel, links::pull};

#[tokio::test(flavor = "multi_thread")]
async fn a_load_skips_old_heads_and_proves_them_on_demand() {
    let cluster = ClusterPlan::of(1).start().await;
    cluster.await_newest_level().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let saved = phone.save().unwrap();
    push_record(&mut phone, "counter", "0").await;
    let (early, code) = (phone.summary().unwrap(), phone.comparison_code().unwrap());
    for number in 1..=30 {
        push_record(&mut phone, "counter", number.to_string()).await;
    }

    let client = Client::from_settings(&cluster.settings()).unwrap();
    let replica = client.load(&saved, &Protection::FileMode).await.unwrap();

    assert_eq!(replica.compare(&code).unwrap_err().code(), "usage", "the load lacks that hash");
    let doubt: Doubt = format!("{}-{}-{}", early.wallet, early.seq, early.head).parse().unwrap();
    assert!(replica.resolve(&doubt).await.unwrap());
    assert_eq!(replica.compare(&code).unwrap(), Comparison::Ahead(30));
    let history = replica.history().await.unwrap();
    assert!(history.len() >= 32 && history.iter().all(|action| action.is_known));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_names_the_writer_of_a_large_unreadable_record_and_not_the_last_signer() {
    let cluster = ClusterPlan::of(1).start().await;
    cluster.await_newest_level().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let client = Client::from_settings(&cluster.settings()).unwrap();
    let rng = &mut StdRng::seed_from_u64(1);
    let keys = Arc::new(SoftwareMember::generate_device(rng));
    let protection = Protection::outside(keys.clone()).await.unwrap();
    let options = RecoverOptions { protection, ..recover_options("faulty", Keep::All) };
    client.recovery(Storage::Memory, &code).open(options).await.unwrap();
    let known = pull(&code.member_keys(), &cluster).await.known;
    let wrong = WalletKey::stand_in(rng, phone.id(), known.membership.generation());
    let (id, mut changes) = (RecordId::from_bytes([1; 16]), RecordChanges::default());
    changes.add(&id, Some(Secret::new(vec![0; 200_000])), Some(&known), &wrong).unwrap();
    let commit = draft::commit(Some(&known), Chain::of(&known), changes, &*keys, 0).unwrap().commit;
    let request = v1::PushRequest { receipt: false, commit: Some((&commit).into()) };
    WalletsClient::new(channel(&cluster)).push(request).await.unwrap();
    let seq = push_record(&mut phone, "licence", "one").await;

    let recovery = client.recovery(Storage::Memory, &code);
    let (new, report) = recovery.open(recover_options("new", Keep::None)).await.unwrap();

    assert_eq!((report.changes, report.revoked.len()), (seq, 2));
    assert_eq!(new.summary().unwrap().seq, seq + 2, "it revoked before it downloaded the records");
    assert_eq!(new.get("licence").unwrap().body.as_slice(), b"one");
    let found = new.examine_unreadable().await.unwrap().remove(0);
    assert_eq!(found.record, Some(id));
    assert!(found.signer.unwrap().has_name("faulty"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_by_passphrase_revokes_before_it_downloads_large_records() {
    const WORDS: &str = "orbit velvet canyon pepper ladder mimic";
    let cluster = ClusterPlan::of(1).start().await;
    cluster.await_newest_level().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let handle = set_passphrase(&mut phone, &code, WORDS).await;
    let seq = push_record(&mut phone, "scan", "x".repeat(200_000)).await;
    let client = Client::from_settings(&cluster.settings()).unwrap();
    let access = client.passphrase_access(&handle, WORDS).await.unwrap();

    let keys = Arc::new(SoftwareMember::generate_device(&mut StdRng::seed_from_u64(7)));
    let (mut lost, mut seq) = (phone.device(), seq);

    for protection in [Protection::FileMode, Protection::outside(keys).await.unwrap()] {
        let recovery = Recovery::by_passphrase(Storage::Memory, &access).unwrap();
        let options = RecoverOptions { protection, ..recover_options("new", Keep::None) };
        let (new, report) = recovery.open(options).await.unwrap();

        assert_eq!(report.revoked, [lost]);
        assert!(report.devices.iter().all(|device| !device.this));
        let summary = new.summary().unwrap();
        assert_eq!((summary.seq, summary.changes), (seq + 2, 0), "its name follows the download");
        assert_eq!(new.get("scan").unwrap().body.len(), 200_000);
        let active = new.devices().unwrap().into_iter().filter(|member| member.active);
        assert_eq!(active.count(), 3, "code, passphrase and this device");
        (lost, seq) = (new.device(), summary.seq);
    }
}
