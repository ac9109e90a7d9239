use std::{
    fs,
    ops::ControlFlow,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use crypto::RecoveryCode;
use sync::{random::rng, record::Record};
use tempfile::TempDir;
use types::Envelope;

use super::lifecycle::open::Env;
use super::*;
use crate::error::{ClientError, ProfileError, Refusal, Result, Unavailable, Usage};
use crate::fake::{Fake, Fault};
use crate::local::{Known, MergeReport, RecordInfo};
use crate::place::{Directory, Place};
use crate::{Client, MemberId, MemberKeys, Protection, Secret, Settings, Storage};

/// Asserts that a result is an error of this pattern.
macro_rules! assert_error {
    ($result:expr, $pattern:pat) => {
        let error = $result.err().unwrap();
        assert!(matches!(error, $pattern), "{error}");
    };
}
pub(crate) use assert_error;

mod abandoned;
mod control;
mod convergence;
mod deletions;
mod extracts;
mod forks;
mod formats;
mod forms;
mod hostile;
mod internals;
mod interrupted;
pub(super) mod kill;
mod lies;
mod merges;
mod present_values;
mod recovery;
mod reports;
mod revocation;
mod rogue;
mod self_healing;
mod setup;
mod sharing;
mod undo;

/// Dependencies of a wallet on the fake cluster.
pub(super) fn env(fake: &Fake) -> Env {
    let endpoints = vec!["https://node1:7000".to_owned()];
    let settings = Settings { endpoints, ca_pem: String::new() };
    Env { settings, client: fake.client(), place: Place::Memory }
}

/// A new cluster, and the path of a profile that does not exist yet.
pub(super) fn home() -> (Fake, TempDir, PathBuf) {
    let home = tempfile::tempdir().unwrap();
    let profile = home.path().join("profile");
    (Fake::default(), home, profile)
}

pub(super) fn options(name: &str) -> CreateOptions {
    CreateOptions::new(name, Protection::FileMode)
}

/// Creates a wallet. Returns it with its recovery code.
pub(super) async fn create_at(fake: &Fake, storage: Storage) -> (Wallet, RecoveryCode) {
    let mut code = None;
    let announce = |codes: &Codes| {
        let text = codes.recovery.as_ref().unwrap().reveal();
        code = Some(RecoveryCode::parse(text.as_str()).unwrap());
    };
    let wallet = Wallet::create_in(storage, env(fake), options("phone"), announce).await;
    (wallet.unwrap(), code.unwrap())
}

/// A new cluster with one wallet, and the wallet's recovery code.
pub(crate) async fn create() -> (Fake, Wallet, RecoveryCode) {
    let fake = Fake::default();
    let (wallet, code) = create_at(&fake, Storage::Memory).await;
    (fake, wallet, code)
}

/// A new cluster with one wallet in a profile, and the path of that profile.
pub(super) async fn create_on_disk() -> (Fake, TempDir, PathBuf, Wallet) {
    let (fake, home, profile) = home();
    let (wallet, _) = create_at(&fake, Storage::Directory(profile.clone())).await;
    (fake, home, profile, wallet)
}

/// Recovers the wallet of `code` on a new device.
pub(super) async fn recover_at(
    fake: &Fake,
    storage: Storage,
    code: &RecoveryCode,
    (name, keep): (&str, Keep),
) -> Result<(Wallet, RecoveryReport)> {
    let (device_name, protection) = (name.to_owned(), Protection::FileMode);
    let options = RecoverOptions { device_name, protection, keep, wallet: None };
    let recovery = Recovery::new(storage, env(fake), code.member_keys().into());
    let (core, report) = recovery.add_device(options).await?;
    Ok((Wallet::new(core), report))
}

/// Recovers the wallet of `code` in memory, and revokes all other devices.
pub(super) async fn recover(fake: &Fake, code: &RecoveryCode) -> Result<(Wallet, RecoveryReport)> {
    recover_at(fake, Storage::Memory, code, ("new", Keep::None)).await
}

/// Adds a tablet to the wallet of `code`.
pub(crate) async fn second(fake: &Fake, code: &RecoveryCode) -> Wallet {
    recover_at(fake, Storage::Memory, code, ("tablet", Keep::All)).await.unwrap().0
}

/// A phone and a tablet with the same head, which contains the record "licence" with the value "one".
pub(super) async fn two_devices() -> (Fake, Wallet, Wallet) {
    let (fake, mut phone, code) = create().await;
    push(&mut phone, "licence", "one").await;
    let tablet = second(&fake, &code).await;
    phone.pull().await.unwrap();
    (fake, phone, tablet)
}

/// Opens a profile like another process. The lock belongs to the open file, so it also works within one process.
pub(super) fn open(fake: &Fake, profile: &Path) -> Result<Wallet> {
    let place = Place::Directory(Directory::open(profile, false)?);
    Wallet::open_in(Env { place, ..env(fake) }, &Protection::FileMode)
}

pub(crate) fn record(name: &str, body: &str) -> Record {
    Record::new("opaque", name, body.as_bytes().to_vec())
}

pub(super) fn body(wallet: &Wallet, name: &str) -> String {
    String::from_utf8(wallet.get(name).unwrap().body.to_vec()).unwrap()
}

pub(crate) async fn push(wallet: &mut Wallet, name: &str, body: &str) -> PushReport {
    wallet.put(record(name, body)).unwrap();
    wallet.push().await.unwrap()
}

/// Copies a profile without the files in `left_out`.
pub(super) fn copy_profile(from: &Path, to: &Path, left_out: &[&str]) {
    fs::create_dir_all(to).unwrap();
    fs::set_permissions(to, fs::Permissions::from_mode(0o700)).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        if !left_out.iter().any(|name| entry.file_name() == *name) {
            fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_pull_brings_the_pushes_of_another_device() {
    let (fake, mut phone, code) = create().await;
    phone.put(record("licence", "one")).unwrap();
    phone.put(record("photo", &"x".repeat(40_000))).unwrap();
    let pushed = phone.push().await.unwrap();
    assert_eq!((pushed.commits, pushed.written, pushed.seq), (1, 2, 2));

    let mut tablet = second(&fake, &code).await;
    assert_eq!(body(&tablet, "licence"), "one");
    tablet.delete("photo").unwrap();
    push(&mut tablet, "licence", "two").await;

    let pulled = phone.pull().await.unwrap();
    assert_eq!((pulled.changed, pulled.removed), (vec!["licence".to_owned()], 1));
    assert_eq!(body(&phone, "licence"), "two");
    assert!(phone.get("photo").is_err());
    assert!(phone.pull().await.unwrap().unchanged);
    assert_eq!(phone.push().await.unwrap().commits, 0);
}

/// `push_unmerged` succeeds only on top of the known head. It never merges, and a refused push has no effect, now or
/// later.
#[tokio::test(start_paused = true)]
async fn an_unmerged_push_is_refused_after_the_head_has_changed() {
    let (_, mut phone, mut tablet) = two_devices().await;
    phone.put(record("licence", "phone")).unwrap();
    tablet.put(record("licence", "tablet")).unwrap();
    let seq = phone.push_unmerged().await.unwrap().seq;
    assert_eq!(phone.summary().unwrap().seq, seq);
    let refused = tablet.push_unmerged().await.unwrap_err();
    assert_eq!(refused.refusal_code(), Some("conflict"), "{refused}");
    assert_eq!(tablet.summary().unwrap().changes, 1);

    tablet.discard().unwrap();
    assert_eq!(tablet.summary().unwrap().changes, 0);
    tablet.pull().await.unwrap();
    assert_eq!(body(&tablet, "licence"), "phone");
    assert_eq!(tablet.summary().unwrap().head, phone.summary().unwrap().head);
    tablet.put(record("licence", "tablet again")).unwrap();
    assert_eq!(tablet.push_unmerged().await.unwrap().seq, seq + 1);
}

#[tokio::test(start_paused = true)]
async fn discarding_a_push_with_a_lost_response_does_not_undo_it() {
    let (fake, mut phone, _) = create().await;
    phone.put(record("licence", "one")).unwrap();
    fake.fail_always(&Fault::LoseResponse);
    let lost = phone.push_unmerged().await;
    assert_error!(lost, ClientError::Unavailable(Unavailable::Unknown { .. }));
    phone.discard().unwrap();
    assert!(phone.get("licence").is_err());
    fake.set_faults([]);
    phone.pull().await.unwrap();
    assert_eq!(body(&phone, "licence"), "one");
}

#[tokio::test(start_paused = true)]
async fn simultaneous_pushes_both_succeed_and_a_conflict_keeps_both_values() {
    let (_, mut phone, mut tablet) = two_devices().await;
    phone.put(record("licence", "of the phone")).unwrap();
    phone.put(record("ticket", "phone's")).unwrap();
    tablet.put(record("licence", "of the tablet")).unwrap();
    tablet.put(record("ticket", "tablet's")).unwrap();
    tablet.put(record("badge", "only here")).unwrap();
    let (first, second) = tokio::join!(phone.push(), tablet.push());
    let merged = [first, second].map(|report| report.unwrap().merged.set_aside);
    assert_eq!(merged.iter().flatten().collect::<Vec<_>>(), ["licence", "ticket"]);

    phone.pull().await.unwrap();
    tablet.pull().await.unwrap();
    for wallet in [&phone, &tablet] {
        for name in ["licence", "ticket"] {
            let merged = wallet.get(name).unwrap();
            assert_ne!(merged.body, merged.conflicts[0].record().unwrap().body);
        }
        assert_eq!(body(wallet, "badge"), "only here");
        let listed = wallet.list().unwrap();
        assert_eq!(listed.iter().map(RecordInfo::conflicts).collect::<Vec<_>>(), [0, 1, 1]);
    }
    phone.settle("licence", Some(1)).unwrap();
    phone.push().await.unwrap();
    tablet.pull().await.unwrap();
    assert_eq!(tablet.get("licence").unwrap(), phone.get("licence").unwrap());
    assert!(tablet.get("licence").unwrap().conflicts.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_edit_survives_a_deletion_that_did_not_know_it() {
    let (_, mut phone, mut tablet) = two_devices().await;
    let old = phone.list().unwrap()[0].id;
    phone.delete("licence").unwrap();
    phone.push().await.unwrap();
    let report = push(&mut tablet, "licence", "two").await;
    assert!(report.merged.survived.contains("licence"));
    phone.pull().await.unwrap();
    assert_eq!(body(&phone, "licence"), "two");
    assert_eq!(phone.list().unwrap()[0].id, old.again(1), "the id that every device derives");
}

#[tokio::test(start_paused = true)]
async fn a_record_deleted_and_written_again_before_the_push_keeps_its_id() {
    let (_, mut phone, _) = create().await;
    push(&mut phone, "licence", "one").await;
    let before = phone.list().unwrap()[0].id;
    phone.delete("licence").unwrap();
    assert!(phone.get("licence").is_err());
    push(&mut phone, "licence", "two").await;
    assert_eq!(phone.list().unwrap()[0].id, before);
    phone.put(record("never", "pushed")).unwrap();
    phone.delete("never").unwrap();
    assert_eq!(phone.push().await.unwrap().commits, 0);
}

#[tokio::test(start_paused = true)]
async fn changes_that_exceed_one_push_are_sent_in_several_commits() {
    let (fake, mut phone, code) = create().await;
    for number in 0..40 {
        phone.put(record(&format!("large {number:02}"), &"x".repeat(200_000))).unwrap();
    }
    let pushed = phone.push().await.unwrap();
    assert!(pushed.commits >= 3, "40 records of 256 KiB in {} commits of 4 MiB", pushed.commits);
    assert_eq!(pushed.written, 40);
    assert_eq!(second(&fake, &code).await.list().unwrap().len(), 40);
}

#[tokio::test(start_paused = true)]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn a_revoked_device_reads_nothing_more() {
    let (_, mut phone, mut tablet) = two_devices().await;
    tablet.members_mut().revoke(phone.device()).await.unwrap();
    push(&mut tablet, "secret", "of the tablet").await;
    let generation = tablet.summary().unwrap().generation;
    assert_eq!(generation, 3, "a new wallet key for each revocation and recovery");

    let watched = phone.watch(|_| ControlFlow::Continue(())).await;
    for refused in [phone.pull().await.unwrap_err(), watched.unwrap_err()] {
        assert_eq!(refused.exit_code(), 1);
        let id = phone.device();
        assert!(matches!(refused, ClientError::Refused(Refusal::NotActive(of)) if of == id));
    }
    let devices = tablet.members().list().unwrap();
    let seen = devices.iter().map(|device| (device.name.as_deref(), device.active, device.this));
    let expected =
        [(Some("phone"), false, false), (None, true, false), (Some("tablet"), true, true)];
    assert_eq!(seen.collect::<Vec<_>>(), expected);
    let itself = tablet.device();
    assert_error!(
        tablet.members_mut().revoke(itself).await,
        ClientError::Usage(Usage::RevokesItself)
    );
    let code = devices[1].id;
    assert_error!(tablet.members_mut().revoke(code).await, ClientError::Refused(Refusal::Link(_)));
}

#[tokio::test(start_paused = true)]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn a_watch_reports_every_change_and_survives_broken_streams() {
    let (fake, mut phone, mut tablet) = two_devices().await;
    fake.end_streams();
    let mut seen = Vec::new();
    // Every stream of the fake cluster ends after one pull, so each change arrives on a new stream.
    let watching = tablet.watch(|report| {
        seen.extend(report.changed.clone());
        assert!(!report.live, "the first frame of a stream answers the request");
        if seen.len() == 3 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    let pushing = async {
        for name in ["first", "second", "third"] {
            push(&mut phone, name, "one").await;
            tokio::task::yield_now().await;
        }
    };
    let (watched, ()) = tokio::join!(watching, pushing);
    watched.unwrap();
    assert_eq!(seen, ["first", "second", "third"]);
}

#[tokio::test(start_paused = true)]
async fn invalid_records_are_refused_and_device_names_are_not_listed() {
    let (_, mut phone, _) = create().await;
    let long = "n".repeat(1025);
    for (name, body) in
        [("holdfast/device/x", 1), ("", 1), ("a\nb", 1), (&*long, 1), ("big", 8_650_749)]
    {
        let refused = phone.put(record(name, &"x".repeat(body))).unwrap_err();
        assert_eq!(refused.exit_code(), 2, "{name}");
    }
    assert!(phone.list().unwrap().is_empty());
}

#[tokio::test]
async fn an_encrypted_profile_opens_with_its_passphrase_only() {
    let (fake, _home, dir) = home();
    let passphrase = |text: &str| Secret::new(text.as_bytes().to_vec());
    let create = || {
        let protection = Protection::Passphrase(passphrase("correct horse"));
        let options = CreateOptions::new("phone", protection);
        Wallet::create_in(Storage::Directory(dir.clone()), env(&fake), options, |_| {})
    };
    let mut wallet = create().await.unwrap();
    push(&mut wallet, "a planted name", "a planted body").await;
    assert_error!(create().await, ClientError::Profile(ProfileError::Busy(_)));
    drop(wallet);

    let open = |passphrase: Option<&Secret>| {
        let place = Place::Directory(Directory::open(&dir, false).unwrap());
        Wallet::open_in(Env { place, ..env(&fake) }, &lifecycle::open::by_passphrase(passphrase))
    };
    let wrong = passphrase("correct house");
    assert_error!(open(Some(&wrong)), ClientError::Refused(Refusal::WrongPassphrase));
    assert_error!(open(None), ClientError::Profile(ProfileError::PassphraseNeeded));
    let wallet = open(Some(&passphrase("correct horse"))).unwrap();
    assert_eq!(body(&wallet, "a planted name"), "a planted body");
    drop(wallet);
    assert_error!(create().await, ClientError::Profile(ProfileError::Taken(_)));

    for entry in fs::read_dir(&dir).unwrap() {
        let bytes = fs::read(entry.unwrap().path()).unwrap();
        assert!(!bytes.windows(7).any(|window| window == b"planted"));
    }
}
