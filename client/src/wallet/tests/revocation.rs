//! Revocation while a push has an unknown outcome: the revocation is sent first, and the changes of the push take
//! effect exactly once.

use std::sync::Mutex;

use prost::Message;
use proto::v1;
use types::LinkPayload;

use super::{kill::Recording, *};
use crate::local::PENDING;

/// Outcome of the push before the revocation.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Earlier {
    Refused,
    Accepted,
}

/// The phone has pushed version 2 of "licence" with an unknown outcome, and the cluster's disks are full.
async fn push_in_doubt(fake: &Fake, phone: &mut Wallet, earlier: Earlier) {
    push(phone, "licence", "one").await;
    phone.put(record("licence", "two")).unwrap();
    phone.put(record("ticket", "one")).unwrap();
    match earlier {
        Earlier::Refused => fake.fill_disks(true),
        Earlier::Accepted => fake.fail_always(&Fault::LoseResponse),
    }
    assert_error!(phone.push().await, ClientError::Unavailable(_));
    fake.set_faults([]);
    fake.fill_disks(true);
}

/// Pushes the phone's changes, and checks that each has one effect, without conflicts.
async fn assert_one_effect(fake: &Fake, phone: &mut Wallet, why: &str) {
    fake.fill_disks(false);
    let pushed = phone.push().await.unwrap();
    assert_eq!(pushed.merged, MergeReport::default(), "{why}");
    assert_eq!((body(phone, "licence"), body(phone, "ticket")), ("two".into(), "one".into()));
    let listed = phone.list().unwrap();
    let seen = listed.iter().map(|info| (info.version, info.changed, info.conflicts()));
    assert_eq!(seen.collect::<Vec<_>>(), [(2, false, 0), (1, false, 0)], "{why}");
    let head = fake.wallet(&phone.id()).heads.last().unwrap().hash();
    assert_eq!(head, phone.summary().unwrap().head, "{why}");
}

#[tokio::test(start_paused = true)]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn devices_and_codes_are_revoked_on_full_disks_before_a_push_in_doubt() {
    for (earlier, revokes_code) in [
        (Earlier::Refused, false),
        (Earlier::Refused, true),
        (Earlier::Accepted, false),
        (Earlier::Accepted, true),
    ] {
        let (fake, mut phone, code) = create().await;
        let mut tablet = second(&fake, &code).await;
        push_in_doubt(&fake, &mut phone, earlier).await;
        if revokes_code {
            phone.replace_recovery_code(&code, |_| {}).await.unwrap();
            assert!(recover(&fake, &code).await.is_err(), "{earlier:?}");
        } else {
            phone.members_mut().revoke(tablet.device()).await.unwrap();
            assert!(tablet.pull().await.is_err(), "{earlier:?}");
        }
        assert_one_effect(&fake, &mut phone, &format!("{earlier:?}, {revokes_code}")).await;
    }
}

/// The delayed push arrives just before or just after the revocation.
#[tokio::test(start_paused = true)]
async fn a_push_that_arrives_late_has_one_effect() {
    for before_revocation in [true, false] {
        let (fake, mut phone, code) = create().await;
        let mut tablet = second(&fake, &code).await;
        push_in_doubt(&fake, &mut phone, Earlier::Refused).await;
        let late = v1::Commit::decode(&*phone.local().row(PENDING).unwrap().unwrap()).unwrap();
        let late = types::Commit::try_from(&late).unwrap();
        let arriving = Mutex::new(before_revocation.then_some(late.clone()));
        let cluster = fake.clone();
        fake.hook(move |when| {
            let late = if when == "before" { arriving.lock().unwrap().take() } else { None };
            if let Some(late) = late {
                cluster.fill_disks(false);
                assert!(cluster.offer(&late));
                cluster.fill_disks(true);
            }
        });
        phone.members_mut().revoke(tablet.device()).await.unwrap();
        assert!(tablet.pull().await.is_err());
        if !before_revocation {
            fake.fill_disks(false);
            assert!(!fake.offer(&late));
        }
        let why = format!("arrives before the revocation: {before_revocation}");
        assert_one_effect(&fake, &mut phone, &why).await;
    }
}

#[tokio::test]
async fn a_revocation_killed_at_any_call_has_one_effect() {
    for earlier in [Earlier::Refused, Earlier::Accepted] {
        let (fake, _home, profile) = home();
        let (mut phone, code) = create_at(&fake, Storage::Directory(profile.clone())).await;
        let tablet = second(&fake, &code).await.device();
        push_in_doubt(&fake, &mut phone, earlier).await;
        let recording = Recording::start(&fake, &profile);
        fake.set_faults([Fault::LoseRequest, Fault::LoseResponse]);
        phone.members_mut().revoke(tablet).await.unwrap();
        let moments = recording.moments();
        assert!(moments.len() >= 5, "a lost request, a lost response and a complete call");

        for (moment, revokes_first) in moments.iter().flat_map(|it| [(it, true), (it, false)]) {
            let why = format!("{earlier:?}, {}, {revokes_first}", moment.what);
            let moment = moment.copy();
            let mut revived = open(&moment.fake, &moment.profile()).unwrap();
            if revokes_first {
                revived.members_mut().revoke(tablet).await.unwrap();
            }
            assert_one_effect(&moment.fake, &mut revived, &why).await;
            let wallet = moment.fake.wallet(&revived.id());
            assert!(wallet.membership.active(&tablet).is_none(), "{why}");
            let payloads = wallet.links.iter().map(|link| &link.link().payload);
            let revocations = payloads.filter(|link| matches!(link, LinkPayload::Revoke(_)));
            assert_eq!(revocations.count(), 1, "{why}");
        }
    }
}
