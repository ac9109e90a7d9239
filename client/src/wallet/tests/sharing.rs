//! Sync policies, and the operations that need the records of other devices.

use super::*;
use crate::{AccessError, Class, Scope, Sharing, SyncPolicy};

fn names(wallet: &Wallet) -> Vec<String> {
    wallet.list().unwrap().into_iter().map(|info| info.record.unwrap().name).collect()
}

/// A phone with a record of each policy, and a smartwatch.
async fn phone_and_smartwatch() -> (Fake, Wallet, Wallet, RecoveryCode) {
    let (fake, mut phone, code) = create().await;
    let mut smartwatch = second(&fake, &code).await;
    smartwatch.set_scope(Scope::Marked).await.unwrap();
    for (name, policy, marked) in [
        ("backup", SyncPolicy::BackupOnly, None),
        ("private", SyncPolicy::DeviceOnly, None),
        ("synced", SyncPolicy::Synced, None),
        ("ticket", SyncPolicy::Synced, Some(smartwatch.device())),
    ] {
        push(&mut phone, name, "first").await;
        phone.share(name, Sharing { policy, devices: marked.into_iter().collect() }).unwrap();
        push(&mut phone, name, "second").await;
    }
    smartwatch.pull().await.unwrap();
    (fake, phone, smartwatch, code)
}

#[tokio::test(start_paused = true)]
async fn each_device_stores_the_records_of_its_scope() {
    let (fake, mut phone, mut smartwatch, code) = phone_and_smartwatch().await;
    let mut tablet = second(&fake, &code).await;

    assert_eq!(names(&phone), ["backup", "private", "synced", "ticket"]);
    assert_eq!(names(&tablet), ["synced", "ticket"]);
    assert_eq!(names(&smartwatch), ["ticket"]);
    assert_eq!(smartwatch.put(record("synced", "blind")).unwrap_err().class(), Class::Usage);

    push(&mut smartwatch, "private", "of the smartwatch").await;
    phone.pull().await.unwrap();
    assert_eq!(
        [body(&phone, "private"), body(&phone, "private (this device)")],
        ["of the smartwatch", "second"]
    );
    phone.share("private (this device)", Sharing::default()).unwrap();
    phone.push().await.unwrap();
    tablet.set_scope(Scope::All).await.unwrap();
    assert_eq!(names(&tablet), names(&phone));
    assert_eq!(names(&recover(&fake, &code).await.unwrap().0), names(&phone));
}

#[tokio::test(start_paused = true)]
async fn a_smartwatch_detects_a_withheld_record_that_it_would_not_store() {
    let (fake, mut phone, mut smartwatch, _) = phone_and_smartwatch().await;
    push(&mut phone, "synced", "third").await;
    fake.tamper(|pull| pull.envelopes.clear());

    assert_eq!(smartwatch.pull().await.unwrap_err().class(), Class::Integrity);
}

#[tokio::test(start_paused = true)]
async fn one_commit_locks_a_lost_device_out_and_reencryption_covers_all_records() {
    let (fake, phone, mut smartwatch, code) = phone_and_smartwatch().await;
    let (mut tablet, pushes) = (second(&fake, &code).await, fake.pushed().len());
    let old = tablet.summary().unwrap().generation;
    tablet.delete("synced").unwrap();

    smartwatch.members_mut().revoke(phone.device()).await.unwrap();
    assert_eq!(fake.pushed().len(), pushes + 1);
    let exposure = smartwatch.members().exposure(phone.device()).unwrap();
    assert_eq!((exposure.records, exposure.further_records), (vec!["ticket".into()], 2));
    assert_eq!(
        [
            smartwatch.members_mut().reencrypt().await.unwrap(),
            smartwatch.members_mut().reencrypt().await.unwrap()
        ],
        [6, 0]
    );

    let bodies = fake.wallet(&smartwatch.id()).bodies;
    assert!(
        bodies
            .values()
            .all(|(_, body)| Envelope::parse(body).unwrap().header.generation == old + 1)
    );
    assert_eq!(tablet.push().await.unwrap().removed, 1, "reencryption is no edit");
    assert_eq!(body(&recover(&fake, &code).await.unwrap().0, "backup"), "second");
}

#[tokio::test(start_paused = true)]
async fn an_export_has_the_whole_wallet_and_opens_only_intact() {
    let (_, mut phone, mut smartwatch, _) = phone_and_smartwatch().await;
    for (device, count) in [(&mut phone, 4), (&mut smartwatch, 3)] {
        let ((file, password), (_, mut empty, _)) =
            (device.transfer_mut().export().await.unwrap(), create().await);
        let password = password.reveal().as_str().to_lowercase();
        let part = (file.len() - 5) / (2 * count + 1);
        for (file, password) in [(&file[..], "wrong"), (&file[..file.len() - 2 * part], &password)]
        {
            assert_error!(empty.transfer_mut().import(file, password), AccessError::Import(_));
        }

        assert_eq!(empty.transfer_mut().import(&file, &password).unwrap().restored.len(), count);

        assert_eq!(
            (body(&empty, "backup"), empty.push().await.unwrap().written),
            ("second".into(), 3)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_device_without_a_cluster_exports_what_it_has_and_names_the_rest() {
    let (fake, _, mut smartwatch, _) = phone_and_smartwatch().await;
    smartwatch.put(record("note", "only here")).unwrap();
    fake.go_down();

    let (file, password, missing) = smartwatch.transfer_mut().export_available().await.unwrap();

    assert_eq!(missing.len(), 2, "{missing:?}");
    assert!(missing.iter().all(|text| text.contains("is not on this device")), "{missing:?}");
    let (_, mut copy, _) = create().await;
    copy.transfer_mut().import(&file, password.reveal().as_str()).unwrap();
    assert_eq!(names(&copy), ["note", "ticket"]);
}

#[tokio::test(start_paused = true)]
async fn a_bad_entry_of_a_migration_object_is_named_and_blocks_no_other() {
    let (_, mut wallet, _) = create().await;
    let card = serde_json::json!({ "type": "VerifiableCredential", "issuer": "urn:a" });
    let data = serde_json::json!({
        "listOfCredentials": [{ "format": "mso_mdoc" }, { "format": "mso_mdoc", "credentialIdentifier": "a" }],
        "nonDeviceBoundCredentials": [{}, { "credential": card }],
    });
    let password = Secret::new("scho\u{308}n".into());
    let file = crypto::jwe::encrypt(&mut rng(), &password, data.to_string().as_bytes());

    assert_error!(
        wallet.transfer_mut().import(file.as_bytes(), "scho\u{308}n"),
        AccessError::Import(_)
    );
    let imported = wallet.transfer_mut().import_available(file.as_bytes(), "schön").unwrap();

    assert_eq!([imported.reissue, imported.restored], [["credential 2"], ["credential 4"]]);
    assert_eq!(
        imported.skipped,
        [
            "credential 1: it lacks format or identifier",
            "credential 3: its entry has no credential",
        ]
    );
}
