//! Loads, merges and recoveries with long histories, and against a cluster that lies.

use types::HeadHash;

use super::rogue::{Deed, id, keeping, patient, scene};
use super::{body, push, record};
use crate::fake::PullContents;
use crate::{Class, Healed, Keep, Protection, Storage};

#[tokio::test]
async fn no_altered_pull_is_loaded_recovered_or_merged() {
    let (fake, mut phone, rogue, code) = scene().await;
    let (saved, backup) = (phone.save().unwrap(), fake.wallets());
    push(&mut phone, "licence", "lost").await;
    fake.replace(backup);
    assert!(rogue.does(&Deed::Skip(1100)));
    let (client, before) = (patient(&fake), phone.summary().unwrap());
    let lies: [fn(&mut PullContents); 6] = [
        |pull| pull.head_hashes[1] = HeadHash::ZERO,
        |pull| _ = pull.head_hashes.remove(2),
        |pull| _ = pull.links.pop(),
        |pull| _ = pull.envelopes.pop(),
        |pull| pull.envelopes[0][200] ^= 1,
        |pull| (pull.entries, pull.envelopes) = (Some(Vec::new()), Vec::new()),
    ];
    for (number, lie) in lies.into_iter().enumerate() {
        fake.tamper(lie);
        let recovery = client.recovery(Storage::Memory, &code);
        let classes = [
            client.load(&saved, &Protection::FileMode).await.unwrap_err().class(),
            recovery.run(keeping(Keep::All)).await.unwrap_err().class(),
            phone.heal("", true).await.unwrap_err().class(),
        ];
        assert_eq!(classes, [Class::Integrity; 3], "lie {number}");
        assert_eq!(phone.summary().unwrap(), before, "lie {number}");
    }
    fake.tamper(|_| {});
    assert_eq!(phone.heal("", true).await.unwrap(), Healed::Merged);
    assert_eq!(body(&phone, "licence"), "lost");
}

#[tokio::test]
async fn a_merge_refuses_the_fork_of_a_revoked_device_with_the_revocation_as_journal() {
    let (fake, mut phone, rogue, _) = scene().await;
    let (backup, covered) = (fake.wallets(), fake.wallet(&phone.id()).links.len());
    phone.members_mut().revoke(rogue.device()).await.unwrap();
    let links = fake.wallet(&phone.id()).links;
    fake.replace(backup);
    assert!(rogue.does(&Deed::Write(id(1), record("planted", "").encode().to_vec())));
    fake.set_journal(&links[covered..]);

    assert_eq!(phone.heal("", true).await.unwrap_err().code(), "fork");
    assert_eq!(fake.calls("Healing/Heal"), 0);
    assert!(phone.get("planted").is_err());
}

#[tokio::test]
async fn a_comparison_code_refuses_a_recovery_from_before_a_revocation() {
    let (fake, mut phone, rogue, code) = scene().await;
    let backup = fake.wallets();
    phone.members_mut().revoke(rogue.device()).await.unwrap();
    let oldest = phone.comparison_code().unwrap();
    push(&mut phone, "licence", "two").await;
    let (honest, pushes) = (fake.wallets(), fake.pushed().len());
    let recovery = |oldest: &str| patient(&fake).recovery(Storage::Memory, &code).at_least(oldest);
    assert_eq!(recovery("4-mistyped").err().unwrap().code(), "usage");

    fake.replace(backup);
    for expected in ["rollback", "fork"] {
        let recovery = recovery(&oldest).unwrap();
        assert_eq!(recovery.plan(&keeping(Keep::All)).await.unwrap_err().code(), expected);
        assert_eq!(recovery.run(keeping(Keep::All)).await.unwrap_err().code(), expected);
        assert!(rogue.does(&Deed::Skip(1100)));
    }
    assert_eq!(fake.pushed().len(), pushes);

    fake.replace(honest);
    let (new, _) = recovery(&oldest).unwrap().run(keeping(Keep::All)).await.unwrap();
    assert_eq!(body(&new, "licence"), "two");
}

#[tokio::test]
async fn a_load_proves_old_heads_of_a_long_history_with_few_hashes() {
    let (fake, mut phone, rogue, _) = scene().await;
    let (old, backup) = (phone.save().unwrap(), fake.wallets());
    push(&mut phone, "licence", "lost").await;
    let forked = phone.save().unwrap();
    fake.replace(backup);
    assert!(rogue.does(&Deed::Skip(20_000)));
    fake.tamper(|pull| assert!(pull.head_hashes.len() < 70));
    let client = patient(&fake);

    assert_eq!(client.load(&forked, &Protection::FileMode).await.unwrap_err().code(), "fork");
    let newest = client.load(&old, &Protection::FileMode).await.unwrap().save().unwrap();
    let replica = client.load(&newest, &Protection::FileMode).await.unwrap();
    replica.require(&old).await.unwrap();
    assert_eq!(replica.require(&forked).await.unwrap_err().code(), "fork");
}

#[tokio::test]
async fn a_replica_without_the_lost_heads_returns_its_records_by_a_merge() {
    let (fake, mut phone, rogue, _) = scene().await;
    let backup = fake.wallets();
    assert!(rogue.does(&Deed::Skip(100)));
    push(&mut phone, "licence", "two").await;
    let replica = patient(&fake).load(&phone.save().unwrap(), &Protection::FileMode).await.unwrap();
    fake.replace(backup);

    assert_eq!(replica.heal("", false).await.unwrap_err().code(), "fork");
    assert_eq!(replica.heal("", true).await.unwrap(), Healed::Merged);
    replica.push().await.unwrap();
    assert_eq!(replica.get("licence").unwrap(), record("licence", "two"));
}
