//! Loads, merges and recoveries with long histories, and against a cluster that lies.

use types::{Envelope, HeadHash};

use super::rogue::{Deed, LARGE, id, keeping, patient, scene};
use super::{body, push, record};
use crate::fake::{Fake, PullContents};
use crate::{Class, Comparison, Healed, Keep, Protection, Storage};

#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
async fn a_recovery_and_the_first_pull_of_a_replica_fetch_the_old_heads() {
    for is_replica in [false, true] {
        let (fake, mut phone, rogue, code) = scene().await;
        let (backup, old) = (fake.wallets(), phone.comparison_code().unwrap());
        assert!(rogue.does(&Deed::Skip(1100)));
        push(&mut phone, "licence", "two").await;
        let client = patient(&fake);
        let healer = if is_replica {
            let replica = client.load(&phone.save().unwrap(), &Protection::FileMode).await.unwrap();
            replica.pull().await.unwrap();
            replica
        } else {
            client.recovery(Storage::Memory, &code).open(keeping(Keep::All)).await.unwrap().0
        };
        assert!(matches!(healer.compare(&old).unwrap(), Comparison::Ahead(1102..)));
        let pulls = fake.calls("Wallets/Pull");
        healer.pull().await.unwrap();
        assert_eq!(fake.calls("Wallets/Pull"), pulls + 1, "the heads are fetched once");

        // This backup does not know the recovered device.
        if is_replica {
            fake.replace(backup);
            assert_eq!(healer.heal("", false).await.unwrap(), Healed::Returned(1));
            phone.pull().await.unwrap();
        }
    }
}

/// From now on the cluster confirms each push, and then returns to the state that `past` has now.
fn forget_pushes(fake: &Fake, past: &Fake) {
    let (cluster, past) = (fake.clone(), past.wallets());
    fake.hook(move |moment| {
        if moment == "after" {
            cluster.replace(past.clone());
        }
    });
}

#[tokio::test(start_paused = true)]
async fn a_cluster_cannot_take_back_a_revocation_that_followed_a_brief_pull() {
    for rogue_writes in [false, true] {
        let (fake, mut phone, rogue, _) = scene().await;
        assert!(rogue.does(&Deed::Garble(id(1), LARGE)));
        forget_pushes(&fake, &fake);
        let revoked = phone.members_mut().revoke(rogue.device()).await;
        assert_eq!(revoked.unwrap_err().class(), Class::Integrity);
        fake.hook(|_| {});

        if rogue_writes {
            assert!(rogue.does(&Deed::Write(id(2), record("planted", "").encode().to_vec())));
            assert_eq!(phone.pull().await.unwrap_err().class(), Class::Integrity);
            assert!(phone.get("planted").is_err());
            phone.members_mut().revoke(rogue.device()).await.unwrap();
        }
        push(&mut phone, "secret", "not for the tablet").await;

        let (stored, secret) = (fake.wallet(&phone.id()), phone.info("secret").unwrap().id);
        assert!(stored.membership.active(&rogue.device()).is_none());
        assert_eq!(Envelope::parse(&stored.bodies[&secret].1).unwrap().header.generation, 3);
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_refuses_records_from_before_its_brief_pull() {
    let (fake, _phone, rogue, code) = scene().await;
    let past = fake.copy();
    assert!(rogue.does(&Deed::Garble(id(1), LARGE)));
    forget_pushes(&fake, &past);

    let recovered = patient(&fake).recovery(Storage::Memory, &code).run(keeping(Keep::None)).await;

    assert_eq!(recovered.unwrap_err().code(), "rollback");
}

#[tokio::test(start_paused = true)]
async fn an_old_body_does_not_pass_for_a_record_with_a_reused_id() {
    let (fake, mut phone, rogue, _) = scene().await;
    let licence = phone.info("licence").unwrap().id;
    let old = fake.wallet(&phone.id()).bodies[&licence].1.clone();
    push(&mut phone, "licence", "two").await;
    assert!(rogue.does(&Deed::Skip(3)));
    fake.tamper(move |pull| pull.envelopes.push(old.clone()));

    assert!(phone.pull().await.unwrap_err().to_string().contains("record rollback"));
    assert_eq!(body(&phone, "licence"), "two");
}
