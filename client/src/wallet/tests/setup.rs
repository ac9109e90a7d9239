//! Creations and recoveries release their profile while they wait, and survive a second one in that profile.

use std::time::Duration;

use super::rogue::{Deed, LARGE, id, keeping, patient, scene};
use super::*;
use crate::profile::Profile;
use crate::{Class, Deadlines};

/// Polls `work` until it waits with a free profile, after `has_sent`.
async fn run_until_free(work: impl Future, profile: &Path, has_sent: impl Fn() -> bool) {
    let free = async {
        while !has_sent() || Profile::open(profile).is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        _ = work => panic!("the call has held the profile until its end"),
        () = free => {}
    }
}

/// A client that soon repeats a push that hangs.
fn retrying(fake: &Fake) -> Client {
    let client = patient(fake);
    client.with_deadlines(Deadlines { attempt: Duration::from_secs(1), ..client.deadlines })
}

#[tokio::test]
async fn each_of_two_creations_in_one_profile_fails_or_has_shown_a_valid_code() {
    for has_other_options in [false, true] {
        let (fake, _home, profile) = home();
        let (client, storage) = (retrying(&fake), Storage::Directory(profile.clone()));
        let code = |new: &NewWallet| new.codes().unwrap().recovery.as_ref().unwrap().reveal();
        let first = client.new_wallet(storage.clone(), options("phone")).await.unwrap();
        let (first_code, mut first) = (code(&first), Box::pin(first.create()));
        fake.fail_always(&Fault::Hang);
        run_until_free(&mut first, &profile, || !fake.pushed().is_empty()).await;
        fake.set_faults([]);

        let other = CreateOptions { revoker: has_other_options, ..options("phone") };
        let other = client.new_wallet(storage.clone(), other).await.unwrap();
        let (last_code, other) = (code(&other), other.create().await.unwrap());
        other.put(record("licence", "one")).await.unwrap();
        let failure = first.await.err().map(|error| error.class());

        assert_eq!(failure, has_other_options.then_some(Class::Usage));
        assert_eq!(first_code.as_str() != last_code.as_str(), has_other_options);
        client.open(storage, &Protection::FileMode).await.unwrap().push().await.unwrap();
        let last_code = RecoveryCode::parse(last_code.as_str()).unwrap();
        assert_eq!(body(&second(&fake, &last_code).await, "licence"), "one");
    }
}

#[tokio::test]
async fn a_recovery_neither_replaces_nor_revokes_the_device_that_took_its_profile() {
    for bytes in [1, LARGE] {
        let ((fake, _phone, rogue, code), (_, _home, profile)) = (scene().await, home());
        assert!(rogue.does(&Deed::Garble(id(1), bytes)));
        let recovery = || patient(&fake).recovery(Storage::Directory(profile.clone()), &code);
        let (gate, pulls) = (fake.hold_pulls().await, fake.calls("Wallets/Pull"));
        let mut first = Box::pin(recovery().open(keeping(Keep::None)));
        run_until_free(&mut first, &profile, || fake.calls("Wallets/Pull") > pulls).await;
        // The first one queues at the gate, so the second one gets its own way to the same wallets.
        let cluster = fake.copy();
        let other = patient(&cluster).recovery(Storage::Directory(profile.clone()), &code);
        let device = other.run(keeping(Keep::None)).await.unwrap().0.device();
        fake.replace(cluster.wallets());
        drop(gate);

        assert_eq!(first.await.unwrap_err().class(), Class::Usage);

        let mut wallet = open(&fake, &profile).unwrap();
        assert_eq!(wallet.device(), device);
        assert!(wallet.pull().await.unwrap().unchanged);
    }
}

#[tokio::test]
async fn a_second_recovery_completes_one_that_waits_for_its_commit() {
    let ((fake, _phone, _, code), (_, _home, profile)) = (scene().await, home());
    let recovery = || retrying(&fake).recovery(Storage::Directory(profile.clone()), &code);
    let (mut first, pushes) = (Box::pin(recovery().run(keeping(Keep::None))), fake.pushed().len());
    fake.fail_always(&Fault::Hang);
    run_until_free(&mut first, &profile, || fake.pushed().len() > pushes).await;
    fake.set_faults([]);

    let device = recovery().run(keeping(Keep::None)).await.unwrap().0.device();
    let (mut wallet, _) = first.await.unwrap();

    assert_eq!(wallet.device(), device);
    // An unshared wallet keeps its directory beyond the time after which a shared one releases it.
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_error!(open(&fake, &profile), ClientError::Profile(ProfileError::Busy(_)));
    push(&mut wallet, "licence", "two").await;
}
