//! A device that has been admitted is a member, also if its download was interrupted.

use super::kill::Recording;
use super::rogue::patient;
use super::*;
use crate::Scope;

/// Pairs a device in `profile`, which stops once the cluster has admitted it or, without `is_admitted`, has refused.
async fn interrupt_pairing(fake: &Fake, phone: &mut Wallet, profile: &Path, is_admitted: bool) {
    let options = JoinOptions {
        device_name: "tablet".into(),
        protection: Protection::FileMode,
        scope: Scope::All,
        by_digits: false,
    };
    let mut joining = patient(fake).join(Storage::Directory(profile.into()), options).unwrap();
    let invitation = joining.invitation().to_owned();
    let mut members = phone.members_mut();
    let (request, _) =
        tokio::try_join!(members.pairing_request(&invitation), joining.connect()).unwrap();

    if !is_admitted {
        fake.fail_always(&Fault::Refuse("refused"));
    }
    tokio::select! {
        biased;
        paired = members.pair(request) => assert_eq!(paired.is_ok(), is_admitted),
        _ = joining.open() => panic!("the other device has not finished yet"),
    }
    fake.set_faults([]);
}

#[tokio::test]
async fn opening_or_pulling_finishes_a_pairing() {
    for way in ["open", "pull", "get"] {
        let (fake, _home, profile) = home();
        let (mut phone, _) = create_at(&fake, Storage::Memory).await;
        push(&mut phone, "licence", "one").await;
        interrupt_pairing(&fake, &mut phone, &profile, true).await;

        let tablet = if way == "open" {
            patient(&fake).open(Storage::Directory(profile), &Protection::FileMode).await.unwrap()
        } else {
            let place = Place::Directory(Directory::open(&profile, false).unwrap());
            let core = lifecycle::open::open(Env { place, ..env(&fake) }, &Protection::FileMode);
            let tablet = SharedWallet::new(core.unwrap());
            assert_error!(tablet.list(), ClientError::Usage(Usage::Unfinished("a pairing")));
            match way {
                "pull" => assert_eq!(tablet.pull().await.unwrap().changed, ["licence"]),
                _ => assert!(tablet.key_value().get("licence").await.unwrap().is_some()),
            }
            tablet
        };

        assert_eq!(tablet.get("licence").unwrap(), record("licence", "one"), "{way}");
        tablet.key_value().put("licence", "two").await.unwrap();
    }
}

#[tokio::test]
async fn a_device_that_was_not_admitted_says_so_and_can_join_again() {
    let (fake, _home, profile) = home();
    let (mut phone, _) = create_at(&fake, Storage::Memory).await;
    let open = async || {
        patient(&fake).open(Storage::Directory(profile.clone()), &Protection::FileMode).await
    };
    interrupt_pairing(&fake, &mut phone, &profile, false).await;

    assert_error!(open().await, ClientError::Usage(Usage::Unfinished("a pairing")));

    interrupt_pairing(&fake, &mut phone, &profile, true).await;
    open().await.unwrap();
}

#[tokio::test]
async fn opening_finishes_a_recovery_only_if_its_commit_has_arrived() {
    let (fake, _home, profile) = home();
    let (mut phone, code) = create_at(&fake, Storage::Memory).await;
    push(&mut phone, "licence", "one").await;
    let recording = Recording::start(&fake, &profile);
    recover_at(&fake, Storage::Directory(profile), &code, ("new", Keep::None)).await.unwrap();
    let moments = recording.moments();
    let [before, after] = [0, 1].map(|number| moments[number].copy());

    let refused = patient(&before.fake).open(before.storage(), &Protection::FileMode).await;
    let admitted = patient(&after.fake).open(after.storage(), &Protection::FileMode).await;

    assert_error!(refused, ClientError::Usage(Usage::Unfinished("a recovery")));
    assert_eq!(admitted.unwrap().get("licence").unwrap(), record("licence", "one"));
    recover_at(&before.fake, before.storage(), &code, ("new", Keep::None)).await.unwrap();
}
