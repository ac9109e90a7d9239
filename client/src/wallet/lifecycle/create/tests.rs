//! Interrupted creation: the codes that were announced last are always valid.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use types::Secret;

use super::*;
use crate::Wallet;
use crate::error::{ProfileError, Usage};
use crate::fake::{Fake, Fault};
use crate::profile::Profile;
use crate::wallet::Keep;
use crate::wallet::tests::kill::{Moment, Recording};
use crate::wallet::tests::{
    assert_error, copy_profile, env, home, open, options, recover_at, second,
};

/// The codes that `announce` received.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Shown {
    recovery: Option<String>,
    revoker: Option<String>,
}

/// Calls `create` in a profile. Returns its result and the announced codes.
async fn create(
    fake: &Fake,
    profile: &Path,
    options: CreateOptions,
) -> (Result<Wallet>, Option<Shown>) {
    let mut shown = None;
    let announce = |codes: &Codes| {
        let recovery = codes.recovery.as_ref().map(|code| code.reveal().as_str().to_owned());
        let revoker = codes.revoker.as_ref().map(|code| code.reveal().as_str().to_owned());
        shown = Some(Shown { recovery, revoker });
    };
    let storage = Storage::Directory(profile.to_owned());
    (Wallet::create_in(storage, env(fake), options, announce).await, shown)
}

/// Interrupts a creation whose responses are all lost. If `arrives` is set, the requests take effect.
async fn interrupt(fake: &Fake, profile: &Path, arrives: bool) -> Shown {
    fake.fail_always(if arrives { &Fault::LoseResponse } else { &Fault::LoseRequest });
    let (failed, shown) = create(fake, profile, options("phone")).await;
    assert_error!(failed, ClientError::Unavailable(Unavailable::Unknown { .. }));
    fake.set_faults([]);
    shown.unwrap()
}

async fn assert_opens(fake: &Fake, shown: &Shown, wallet: &Wallet) {
    let code = RecoveryCode::parse(shown.recovery.as_ref().unwrap()).unwrap();
    assert_eq!(second(fake, &code).await.id(), wallet.id());
}

/// Covers every state in which a kill can leave the profile: after each file write and at each call. Until the wallet
/// is confirmed, a retry announces the same codes.
#[tokio::test]
async fn after_a_kill_at_any_moment_the_code_announced_last_is_valid() {
    let (fake, home, profile) = home();
    let recording = Recording::start(&fake, &profile);
    let (created, shown) = create(&fake, &profile, options("phone")).await;
    let (id, shown) = (created.unwrap().id(), shown.unwrap());
    let mut moments = recording.moments();
    assert_eq!(moments.len(), 2, "before and after the commit was accepted");
    for moment in &moments {
        let unfinished = open(&moment.fake, &moment.profile());
        assert_error!(unfinished, ClientError::Usage(Usage::Unfinished(_)));
    }
    let before = moments[0].profile();
    assert_eq!(fs::metadata(before.join("codes")).unwrap().permissions().mode() & 0o7777, 0o600);
    let (codes, text) = (fs::read(before.join("codes")).unwrap(), shown.recovery.as_ref().unwrap());
    assert!(!codes.windows(text.len()).any(|window| window == text.as_bytes()), "encrypted");
    let confirmed = home.path().join("confirmed");
    copy_profile(&profile, &confirmed, &[]);
    fs::copy(before.join("codes"), confirmed.join("codes")).unwrap();
    // Killed before the commit was stored: there may be codes, or a part of them, but no commit.
    for (what, left_out) in [
        ("only keys", &["codes", "local.redb"][..]),
        ("no codes", &["codes"]),
        ("codes and no copy", &["local.redb"]),
    ] {
        let partial = home.path().join(what);
        copy_profile(&before, &partial, left_out);
        moments.push(Moment::new(what.to_owned(), &partial, &Fake::default()));
    }
    for (at, moment) in moments.iter().enumerate() {
        let (fake, profile) = (&moment.fake, moment.profile());
        let (created, again) = create(fake, &profile, options("phone")).await;
        let created = created.unwrap_or_else(|error| panic!("{}: {error}", moment.what));
        if at < 2 {
            assert_eq!((created.id(), &again), (id, &Some(shown.clone())), "{}", moment.what);
        }
        assert_opens(fake, &again.unwrap(), &created).await;
        assert_eq!(fake.wallets().len(), 1, "{}", moment.what);
        assert!(!profile.join("codes").exists(), "{}", moment.what);
    }
    // Killed after the cluster had confirmed the wallet: the next use removes the codes.
    let (taken, shown) = create(&fake, &confirmed, options("phone")).await;
    assert_error!(taken, ClientError::Profile(ProfileError::Taken(_)));
    assert!(shown.is_none() && !confirmed.join("codes").exists());
}

#[tokio::test]
async fn other_options_apply_unless_the_first_attempt_has_arrived() {
    for arrived in [false, true] {
        let (fake, _home, profile) = home();
        let first = interrupt(&fake, &profile, arrived).await;
        let other = CreateOptions { revoker: true, region: 3, ..options("new name") };
        let (created, shown) = create(&fake, &profile, other).await;
        let (created, shown) = (created.unwrap(), shown.unwrap());
        assert_opens(&fake, &shown, &created).await;
        assert_eq!(shown == first, arrived);
        assert_eq!(shown.revoker.is_some(), !arrived);
        assert_eq!(created.id().region(), if arrived { 0 } else { 3 });
        let this = created.members().list().unwrap().into_iter().find(|device| device.this);
        assert_eq!(this.unwrap().name.as_deref(), Some("new name"));
        assert_eq!(fake.wallets().len(), 1, "no wallet is left behind");
    }
}

#[tokio::test]
async fn a_creation_that_an_older_version_began_ends_with_a_valid_code() {
    for arrived in [false, true] {
        let (fake, _home, profile) = home();
        let first = interrupt(&fake, &profile, arrived).await;
        fs::remove_file(profile.join("codes")).unwrap();
        let (created, shown) = create(&fake, &profile, options("phone")).await;
        assert_eq!(shown.is_none(), arrived, "a new code, or the one that was shown then");
        assert_opens(&fake, &shown.unwrap_or(first), &created.unwrap()).await;
    }
}

#[tokio::test]
async fn a_refused_creation_keeps_no_codes() {
    let (fake, _home, profile) = home();
    fake.set_faults([Fault::Refuse("registration")]);
    let (refused, first) = create(&fake, &profile, options("phone")).await;
    assert_eq!(refused.err().unwrap().refusal_code(), Some("registration"));
    assert!(!profile.join("codes").exists());
    let (created, shown) = create(&fake, &profile, options("phone")).await;
    assert_ne!(first, shown);
    assert_opens(&fake, &shown.unwrap(), &created.unwrap()).await;
}

#[tokio::test]
async fn a_passphrase_given_in_the_retry_encrypts_the_keys() {
    let (fake, _home, profile) = home();
    interrupt(&fake, &profile, false).await;
    let protection = Protection::Passphrase(Secret::new(b"correct horse".to_vec()));
    let (created, _) = create(&fake, &profile, CreateOptions::new("phone", protection)).await;
    drop(created.unwrap());
    let opened = open(&fake, &profile);
    assert_error!(opened, ClientError::Profile(ProfileError::PassphraseNeeded));
}

/// The profile stores the endpoints of the successful attempt, for a new wallet and for a recovered one.
#[tokio::test]
async fn the_profile_stores_the_endpoints_that_worked() {
    let (fake, home, profile) = home();
    let stored = |profile: &Path| Profile::read_only(profile).unwrap().settings().unwrap();
    let shown = interrupt(&fake, &profile, false).await;
    let (mut retry, storage) = (env(&fake), Storage::Directory(profile.clone()));
    retry.settings.endpoints = vec!["https://good:1".to_owned()];
    drop(Wallet::create_in(storage, retry, options("phone"), |_| {}).await.unwrap());
    assert_eq!(stored(&profile).endpoints, ["https://good:1"]);

    let code = RecoveryCode::parse(shown.recovery.as_ref().unwrap()).unwrap();
    let tablet = home.path().join("tablet");
    let recover = || {
        let storage = Storage::Directory(tablet.clone());
        recover_at(&fake, storage, &code, ("tablet", Keep::All))
    };
    fake.fail_always(&Fault::LoseRequest);
    assert!(recover().await.is_err());
    fake.set_faults([]);
    let mut settings = stored(&tablet);
    settings.endpoints = vec!["https://bad:1".to_owned()];
    Profile::open(&tablet).unwrap().write_settings(&settings).unwrap();
    drop(recover().await.unwrap());
    assert_eq!(stored(&tablet).endpoints, env(&fake).settings.endpoints);
}
