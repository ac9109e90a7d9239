//! The owner revokes, recovers and erases, whatever a device has written.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crypto::{MemberKeys, RecoveryCode, SoftwareMember};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use sync::draft::{Chain, RecordChanges};
use sync::{known::Known, random::rng};
use types::link_quota::DEVICE_GRANTEES_MAX;

use super::rogue::{Deed, LARGE, Rogue, id, keeping, patient, scene};
use super::{body, home, push, record, second};
use crate::fake::{Fake, Fault};
use crate::{
    Authority, Deadlines, Keep, Protection, RecoveryReport, Scope, Storage, Unreadable, Wallet,
};

async fn recover(fake: &Fake, code: &RecoveryCode) -> (Wallet, RecoveryReport) {
    patient(fake).recovery(Storage::Memory, code).run(keeping(Keep::None)).await.unwrap()
}

fn valid(name: &str) -> Vec<u8> {
    record(name, "of the tablet").encode().to_vec()
}

fn signer(item: &Unreadable) -> Option<&str> {
    item.signer.as_ref()?.name.as_deref()
}

fn any_deed() -> impl Strategy<Value = Deed> {
    let ids = || (0..3_u8).prop_map(id);
    prop_oneof![
        2 => ids().prop_map(|id| Deed::Write(id, valid("note"))),
        2 => (ids(), any::<Vec<u8>>()).prop_map(|(id, data)| Deed::Write(id, data)),
        2 => ids().prop_map(|id| Deed::Garble(id, 1)),
        1 => ids().prop_map(|id| Deed::Garble(id, LARGE)),
        2 => ids().prop_map(Deed::Remove),
        4 => any::<(u8, bool)>()
            .prop_map(|(bad_grants, has_history)| Deed::Rotate { bad_grants, has_history }),
        1 => (1..4_usize).prop_map(Deed::AddDevices),
        1 => (0..6_usize).prop_map(Deed::Revoke),
        1 => (1..2000_usize).prop_map(Deed::Skip),
    ]
}

/// After each deed, the phone may pull.
async fn assert_control(deeds: &[(Deed, bool)]) {
    let (fake, mut phone, rogue, code) = scene().await;
    for (deed, pulls) in deeds {
        if rogue.does(deed) && *pulls {
            let is_active = fake.wallet(&phone.id()).membership.active(&phone.device()).is_some();
            let pulled = phone.pull().await;
            assert_eq!(pulled.is_ok(), is_active, "{pulled:?}");
        }
    }
    let (wallet, copy) = (phone.id(), fake.copy());

    let (mut new, report) = recover(&copy, &code).await;
    assert!(report.revoked.contains(&rogue.device()));
    assert_eq!(copy.wallet(&wallet).membership.active_members().count(), 2);
    push(&mut new, "later", "two").await;
    let loaded = patient(&copy).load(&new.save().unwrap(), &Protection::FileMode).await.unwrap();
    assert_eq!(loaded.get("licence").unwrap(), record("licence", "one"));
    new.ownership().erase(&code).await.unwrap();
    assert!(copy.wallet(&wallet).membership.erased());

    if fake.wallet(&wallet).membership.active(&phone.device()).is_some() {
        if deeds.len() < 10 {
            phone.members_mut().revoke(rogue.device()).await.unwrap();
            assert!(fake.wallet(&wallet).membership.active(&rogue.device()).is_none());
        }
        phone.ownership().erase(&code).await.unwrap();
        assert!(fake.wallet(&wallet).membership.erased());
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(48)
    })]

    #[test]
    fn the_owner_revokes_recovers_and_erases_after_any_accepted_commits(
        deeds in prop::collection::vec((any_deed(), any::<bool>()), 1..14),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.unwrap().block_on(Box::pin(assert_control(&deeds)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_record_id_that_is_used_again_blocks_no_remedy() {
    let write = || Deed::Write(id(1), valid("note"));
    Box::pin(assert_control(&[(write(), true), (Deed::Remove(id(1)), false), (write(), false)]))
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_record_with_a_reused_id_replaces_the_deleted_one() {
    let (fake, mut phone, rogue, _) = scene().await;
    push(&mut phone, "licence", "two").await;
    let licence = phone.info("licence").unwrap().id;
    assert!(rogue.does(&Deed::Remove(licence)) && rogue.does(&Deed::Write(licence, valid("note"))));
    fake.send_all_entries();

    push(&mut phone, "other", "works").await;

    assert!(phone.get("licence").is_err());
    assert_eq!(body(&phone, "note"), "of the tablet");
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_entry_does_not_pass_for_an_absent_one() {
    for deletes in [false, true] {
        let (_, phone, rogue, _) = scene().await;
        assert!(rogue.does(&Deed::Garble(phone.info("licence").unwrap().id, 1)));
        let phone = phone.into_shared();
        let entries = phone.key_value();

        assert_eq!(entries.get("licence").await.unwrap_err().code(), "usage");
        assert_eq!(entries.put_if("licence", "two", None).await.unwrap_err().code(), "usage");
        entries.put_if("other", "works", None).await.unwrap();

        if deletes {
            assert!(entries.delete("licence").await.unwrap());
        } else {
            entries.put("licence", "two").await.unwrap();
        }
        assert_eq!(entries.get("licence").await.unwrap().is_none(), deletes);
        assert!(phone.unreadable().unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn names_resolve_without_large_records() {
    let (_, mut phone, rogue, _) = scene().await;
    let before = phone.summary().unwrap();
    assert!(rogue.does(&Deed::Garble(id(1), LARGE)));
    assert!(
        crate::wallet::members::devices::revocable(&mut phone.core.exchange).await.unwrap()[2]
            .has_name("tablet")
    );
    assert_eq!(phone.summary().unwrap(), before);

    assert!(rogue.does(&Deed::AddDevices(1)));
    let devices =
        crate::wallet::members::devices::revocable(&mut phone.core.exchange).await.unwrap();
    assert!(devices.len() == 4 && devices[2].has_name("tablet"));
    assert_eq!(phone.summary().unwrap(), before);
}

#[tokio::test(start_paused = true)]
async fn a_recovery_revokes_before_it_adds_to_255_members() {
    let (fake, mut phone, rogue, code) = scene().await;
    assert!(rogue.does(&Deed::AddDevices(DEVICE_GRANTEES_MAX - 3)));
    phone.pull().await.unwrap();
    let (key, keys) = (phone.core.exchange.wallet_key().unwrap(), code.member_keys());
    let fill = |known: &Known| {
        let mut chain = Chain::of(known);
        for _ in DEVICE_GRANTEES_MAX..255 {
            let new = SoftwareMember::generate_device(&mut rng());
            chain.add(&[&keys, &new], new.member(), &key)?;
        }
        Ok((chain, RecordChanges::default()))
    };
    phone.commit_directly(fill).await.unwrap();

    assert_eq!(recover(&fake, &code).await.1.revoked.len(), 254);
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_record_is_set_aside_with_its_signer_and_its_last_value() {
    let (_, mut phone, rogue, _) = scene().await;
    let licence = phone.info("licence").unwrap().id;
    // The second one imitates a placeholder that blames the phone.
    let imitation = [&[0xff, 0, 0, 0, 2, 1][..], phone.device().as_bytes()].concat();
    for deed in [Deed::Garble(licence, 1), Deed::Write(licence, imitation)] {
        assert!(rogue.does(&deed));
        push(&mut phone, "other", "works").await;
        let found = phone.unreadable().unwrap();
        assert_eq!(
            (found.len(), found[0].record, signer(&found[0])),
            (1, Some(licence), Some("tablet"))
        );
        assert_eq!(found[0].last_value, Some(record("licence", "one")));
    }

    phone.members_mut().revoke(rogue.device()).await.unwrap();
    phone.members_mut().reencrypt().await.unwrap();
    assert_eq!(signer(&phone.examine_unreadable().await.unwrap()[0]), Some("tablet"));
    assert!(phone.delete_unreadable(phone.info("other").unwrap().id).is_err());
    phone.delete_unreadable(licence).unwrap();
    assert_eq!(phone.push().await.unwrap().removed, 1);
    assert!(phone.unreadable().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_invalid_grant_names_its_signer_and_the_next_push_replaces_the_key() {
    let (_, mut phone, rogue, _) = scene().await;
    assert!(rogue.does(&Deed::Rotate { bad_grants: u8::MAX, has_history: true }));

    push(&mut phone, "licence", "two").await;

    let found = phone.unreadable().unwrap();
    assert_eq!(
        (found[0].record, found[0].generation, signer(&found[0])),
        (None, 3, Some("tablet"))
    );
    assert_eq!(phone.summary().unwrap().generation, 4);
}

#[tokio::test(start_paused = true)]
async fn a_record_behind_an_invalid_grant_opens_after_a_valid_rotation() {
    let (_, mut phone, rogue, _) = scene().await;
    assert!(rogue.does(&Deed::Rotate { bad_grants: 1, has_history: true }));
    assert!(rogue.does(&Deed::Write(id(1), valid("note"))));
    phone.pull().await.unwrap();
    assert!(phone.get("note").is_err());

    assert!(rogue.does(&Deed::Rotate { bad_grants: 0, has_history: true }));
    phone.pull().await.unwrap();

    assert_eq!(body(&phone, "note"), "of the tablet");
}

#[tokio::test(start_paused = true)]
async fn a_new_code_reads_the_records_behind_a_broken_key_history() {
    let (fake, mut phone, rogue, old) = scene().await;
    assert!(rogue.does(&Deed::Rotate { bad_grants: 0, has_history: false }));
    let mut new = None;
    let announce = |code: &RecoveryCode| new = RecoveryCode::parse(code.reveal().as_str()).ok();

    phone.recovery().renew_code(Authority::Code(&old), &Keep::None, announce).await.unwrap();

    assert_eq!(body(&recover(&fake, &new.unwrap()).await.0, "licence"), "one");
}

#[tokio::test(start_paused = true)]
async fn an_outside_key_reads_the_records_behind_a_broken_key_history() {
    let (fake, _phone, rogue, code) = scene().await;
    let keys = std::sync::Arc::new(SoftwareMember::generate_device(&mut rng()));
    let (client, outside) = (patient(&fake), Protection::outside(keys).await.unwrap());
    let options = crate::RecoverOptions { protection: outside.clone(), ..keeping(Keep::All) };
    let (back_end, _) = client.recovery(Storage::Memory, &code).open(options).await.unwrap();
    assert!(rogue.does(&Deed::Rotate { bad_grants: u8::MAX, has_history: false }));

    let saved = back_end.save_for(b"user").unwrap();
    let loaded = client.load_for(&saved, &outside, b"user").await.unwrap();

    assert_eq!(loaded.get("licence").unwrap(), record("licence", "one"));
    loaded.revoke(rogue.device()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_device_that_is_added_during_a_revocation_gets_no_key() {
    let (fake, mut phone, rogue, _) = scene().await;
    assert!(rogue.does(&Deed::AddDevices(1)));
    race(&fake, &rogue, Deed::AddDevices(1));

    phone.members_mut().revoke(rogue.device()).await.unwrap();

    let active = phone.members().list().unwrap().into_iter().map(|member| member.active);
    // Phone, code, rogue, its earlier device, its later one.
    assert_eq!(active.collect::<Vec<_>>(), [true, true, false, true, false]);
    assert_eq!(phone.members().exposure(rogue.device()).unwrap().approved.len(), 1);
}

/// Lets the rogue commit just before the next push.
fn race(fake: &Fake, rogue: &Rogue, deed: Deed) {
    let (rogue, is_first) = (rogue.clone(), AtomicBool::new(true));
    fake.hook(move |_| assert!(!is_first.swap(false, Ordering::Relaxed) || rogue.does(&deed)));
}

/// Lets the rogue write much, and win the first race. From then on, no pull may carry records while it is active.
fn flood(fake: &Fake, rogue: &Rogue) {
    assert!(rogue.does(&Deed::Skip(5000)) && rogue.does(&Deed::Garble(id(1), LARGE)));
    race(fake, rogue, Deed::Garble(id(2), LARGE));
    let device = rogue.device();
    fake.tamper(move |pull| {
        let is_brief = pull.head_hashes.len() < 1100 && pull.envelopes.is_empty();
        assert!(is_brief || pull.head.head().signer != device);
    });
}

#[tokio::test(start_paused = true)]
async fn remedies_take_effect_before_large_records_are_downloaded() {
    let calls = |fake: &Fake| {
        let methods = [
            "Wallets/Pull",
            "Wallets/Push",
            "Devices/Links",
            "Recovery/Challenge",
            "Recovery/Open",
        ];
        methods.iter().map(|method| fake.calls(method)).sum::<usize>()
    };
    // The last request of the recovery fetches the old heads.
    for (remedy, round_trips) in [("revoke", 5), ("erase", 4), ("recover", 10)] {
        let (fake, mut phone, rogue, code) = scene().await;
        flood(&fake, &rogue);
        let before = calls(&fake);
        match remedy {
            "revoke" => phone.members_mut().revoke(rogue.device()).await.unwrap(),
            "erase" => phone.ownership().erase(&code).await.unwrap(),
            _ => {
                assert_eq!(recover(&fake, &code).await.1.revoked, [phone.device(), rogue.device()])
            }
        }
        assert_eq!(calls(&fake) - before, round_trips, "{remedy}");
        assert!(!rogue.does(&Deed::Skip(1)), "{remedy}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_device_that_writes_between_any_two_pulls_stops_no_read_of_the_whole_wallet() {
    let (fake, mut phone, rogue, code) = scene().await;
    let lost = second(&fake, &code).await.device();
    phone.pull().await.unwrap();
    phone.members_mut().revoke(lost).await.unwrap();
    fake.before_pulls(move || assert!(rogue.does(&Deed::Write(id(1), valid("note")))));

    phone.set_scope(Scope::All).await.unwrap();

    assert_eq!([body(&phone, "licence"), body(&phone, "note")], ["one", "of the tablet"]);
    assert!(phone.members_mut().reencrypt().await.unwrap() > 0);
    assert_eq!(phone.members_mut().reencrypt().await.unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_brief_plan_and_its_recovery_revoke_before_large_records_are_downloaded() {
    let (fake, phone, rogue, code) = scene().await;
    let recovery = patient(&fake).recovery(Storage::Memory, &code);
    let options = keeping(Keep::Devices(vec![phone.device()]));
    assert!(recovery.plan_briefly(&options).await.unwrap().devices[2].has_name("tablet"));
    flood(&fake, &rogue);

    let plan = recovery.plan_briefly(&options).await.unwrap();
    let (_, report) = recovery.run(options).await.unwrap();

    assert_eq!([plan.revoked, report.revoked], [[rogue.device()]; 2]);
    assert!(plan.devices[2].name.is_none() && report.devices[2].has_name("tablet"));
}

#[tokio::test]
async fn a_resumed_recovery_that_keeps_a_later_device_revokes_before_the_download() {
    let ((fake, _phone, rogue, code), (_, _home, profile)) = (scene().await, home());
    let recovery = || patient(&fake).recovery(Storage::Directory(profile.clone()), &code);
    fake.set_faults([Fault::Refuse("refused")]);
    recovery().run(keeping(Keep::None)).await.unwrap_err();
    let mut kept = second(&fake, &code).await;
    flood(&fake, &rogue);

    let (_, report) = recovery().run(keeping(Keep::Devices(vec![kept.device()]))).await.unwrap();

    assert!(report.revoked.contains(&rogue.device()));
    kept.pull().await.unwrap();
}

#[tokio::test]
async fn a_resumed_recovery_checks_a_later_comparison_code_and_revokes_before_the_download() {
    let ((fake, mut phone, rogue, code), (_, _home, profile)) = (scene().await, home());
    let recovery = || patient(&fake).recovery(Storage::Directory(profile.clone()), &code);
    fake.set_faults([Fault::Refuse("refused")]);
    recovery().run(keeping(Keep::None)).await.unwrap_err();
    let (before, mut lost) = (fake.wallets(), second(&fake, &code).await);
    push(&mut lost, "note", "lost").await;
    fake.replace(before);
    push(&mut phone, "note", "later").await;
    flood(&fake, &rogue);
    let run = |seen: String| recovery().at_least(&seen).unwrap().run(keeping(Keep::None));

    assert_eq!(run(lost.comparison_code().unwrap()).await.unwrap_err().code(), "fork");
    assert!(rogue.does(&Deed::Skip(1)));
    let (_, report) = run(phone.comparison_code().unwrap()).await.unwrap();

    assert!(report.revoked.contains(&rogue.device()));
}

#[tokio::test]
async fn a_resumed_recovery_repeats_no_commit_from_before_its_comparison_code() {
    let ((fake, mut phone, rogue, code), (_, _home, profile)) = (scene().await, home());
    let storage = || Storage::Directory(profile.clone());
    fake.fail_always(&Fault::LoseRequest);
    let earlier = fake.pushed().len();
    let is_sent = async {
        while fake.pushed().len() == earlier {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        _ = patient(&fake).recovery(storage(), &code).run(keeping(Keep::None)) => panic!("no response arrives"),
        () = is_sent => fake.set_faults([]),
    }
    let (_, stored) = fake.pushed()[earlier];
    push(&mut phone, "note", "later").await;
    let (earlier, seen) = (fake.pushed().len(), phone.comparison_code().unwrap());

    let recovery = patient(&fake).recovery(storage(), &code).at_least(&seen).unwrap();
    let (_, report) = recovery.run(keeping(Keep::None)).await.unwrap();

    assert!(report.revoked.contains(&rogue.device()));
    assert!(fake.pushed()[earlier..].iter().all(|(_, head)| *head != stored));
}

#[tokio::test]
async fn a_refusal_does_not_make_a_resumed_recovery_sign_below_its_comparison_code() {
    for refusal in ["quota_full", "member_inactive", "behind_journal"] {
        let ((fake, mut phone, _rogue, code), (_, _home, profile)) = (scene().await, home());
        let recovery = || patient(&fake).recovery(Storage::Directory(profile.clone()), &code);
        fake.set_faults([Fault::Refuse("refused")]);
        recovery().run(keeping(Keep::None)).await.unwrap_err();
        let (before, links) = (fake.wallets(), fake.wallet(&phone.id()).links.len());
        push(&mut phone, "note", "later").await;
        let (cluster, has_rolled_back) = (fake.clone(), AtomicBool::new(false));
        fake.hook(move |_| {
            if !has_rolled_back.swap(true, Ordering::Relaxed) {
                cluster.replace(before.clone());
            }
        });
        fake.set_faults([Fault::Refuse(refusal)]);

        let recovery = recovery().at_least(&phone.comparison_code().unwrap()).unwrap();
        recovery.run(keeping(Keep::None)).await.unwrap_err();

        assert_eq!(fake.wallet(&phone.id()).links.len(), links, "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_revocation_behind_a_journal_takes_effect_before_large_records_are_downloaded() {
    let (fake, mut phone, rogue, code) = scene().await;
    assert!(rogue.does(&Deed::Garble(id(1), LARGE)));
    let (backup, covered) = (fake.wallets(), fake.wallet(&phone.id()).links.len());
    let lost = second(&fake, &code).await.device();
    let links = fake.wallet(&phone.id()).links;
    fake.replace(backup);
    fake.set_journal(&links[covered..]);
    fake.tamper(move |pull| {
        assert!(pull.envelopes.is_empty() || pull.head.head().links as usize > links.len());
    });

    phone.members_mut().revoke(lost).await.unwrap();

    assert!(!fake.wallet(&phone.id()).membership.member(&lost).unwrap().is_active());
}

#[tokio::test]
async fn one_of_two_simultaneous_revocations_reports_a_change() {
    for bytes in [1, LARGE] {
        let (fake, phone, rogue, _) = scene().await;
        assert!(rogue.does(&Deed::Garble(id(1), bytes)));
        let phone = phone.into_shared();
        fake.set_faults([Fault::LoseRequest]);
        let revoke = || phone.revoke_and_report(rogue.device());

        let (one, other) = tokio::join!(revoke(), revoke());

        assert_ne!(one.unwrap(), other.unwrap());
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_that_fails_after_its_revocations_says_so() {
    let (fake, _phone, rogue, code) = scene().await;
    assert!(rogue.does(&Deed::Garble(id(1), LARGE)));
    let cluster = fake.clone();
    fake.hook(move |_| cluster.go_down());
    let deadlines = Deadlines { overall: Duration::from_secs(5), ..Deadlines::default() };
    let recovery = fake.client().with_deadlines(deadlines).recovery(Storage::Memory, &code);

    let error = recovery.run(keeping(Keep::None)).await.unwrap_err();

    assert!(
        error.to_string().starts_with("the devices that you do not keep are revoked"),
        "{error}"
    );
    assert_eq!(error.code(), "unknown_outcome");
}
