use crate::credential::Credential;
use serde_json::json;
use testkit::forge::{HOLDER_JWK, bound_sd_jwt};

use super::*;
use crate::Wallet;
use crate::wallet::tests::{create, push, second};

/// Imports a file as if the wallet did not contain its key.
fn import(wallet: &mut Wallet, name: &str, file: &[u8]) -> String {
    let credential = Credential::read(file).unwrap();
    wallet.credentials_mut().add(Filing::new(name, file, &credential, |_| false)).unwrap().name
}

/// A credential of this type, bound to [`HOLDER_JWK`]. Every call returns a different signature.
fn bound(credential_type: &str) -> Vec<u8> {
    bound_sd_jwt(json!({"vct": credential_type}))
}

fn content(wallet: &Wallet, name: &str) -> Option<Vec<u8>> {
    let content = wallet.credentials().content(&wallet.get(name).unwrap()).unwrap();
    content.map(|file| file.expose().to_vec())
}

fn refiled(name: &str, before: &str, portable: bool) -> Vec<Refiled> {
    vec![Refiled { name: name.to_owned(), before: before.to_owned(), portable }]
}

#[tokio::test(start_paused = true)]
async fn a_key_from_another_device_makes_a_credential_portable() {
    let (fake, mut phone, code) = create().await;
    let card = bound("a");
    import(&mut phone, "card", &card);
    phone.push().await.unwrap();
    let mut tablet = second(&fake, &code).await;
    assert_eq!(content(&tablet, "card"), None);
    import(&mut tablet, "key", HOLDER_JWK.as_bytes());
    tablet.push().await.unwrap();
    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), []);

    phone.pull().await.unwrap();
    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), refiled("card", "card", true));
    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), []);
    assert!(phone.credentials().kept_here("card").unwrap().is_none(), "it is in the record now");
    phone.push().await.unwrap();
    tablet.pull().await.unwrap();
    assert_eq!(content(&tablet, "card").unwrap(), card);
}

#[tokio::test(start_paused = true)]
async fn a_device_bound_file_survives_changes_of_its_record_by_other_devices() {
    let (fake, mut phone, code) = create().await;
    let files = ["deleted", "replaced", "left alone"].map(|name| (name, bound(name)));
    for (name, file) in &files {
        import(&mut phone, name, file);
    }
    phone.push().await.unwrap();
    let mut tablet = second(&fake, &code).await;
    tablet.delete("deleted").unwrap();
    push(&mut tablet, "replaced", "of the tablet").await;

    phone.pull().await.unwrap();
    let mut expected = refiled("deleted", "deleted", false);
    expected.extend(refiled("replaced (2)", "replaced", false));
    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), expected);
    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), []);
    assert_eq!(content(&phone, "replaced").unwrap(), b"of the tablet");
    for ((_, file), name) in files.iter().zip(["deleted", "replaced (2)", "left alone"]) {
        assert_eq!(content(&phone, name).as_ref(), Some(file), "{name}");
    }

    phone.delete("deleted").unwrap();
    phone.push().await.unwrap();
    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), [], "its own device can delete it");
    assert!(phone.get("deleted").is_err());
}

#[tokio::test(start_paused = true)]
async fn conflicting_values_have_their_own_files_and_resolving_loses_none() {
    let (fake, mut phone, code) = create().await;
    let mut tablet = second(&fake, &code).await;
    import(&mut phone, "card", &bound("a"));
    phone.push().await.unwrap();
    let file = bound("b");
    import(&mut tablet, "card", &file);
    tablet.push().await.unwrap();
    assert_eq!(tablet.credentials_mut().refile_kept().unwrap(), []);

    let card = tablet.get("card").unwrap();
    assert!(tablet.credentials().content(&card).unwrap().is_none(), "the phone has that one");
    let conflict = card.conflicts[0].record().unwrap();
    assert_eq!(tablet.credentials().content(&conflict).unwrap().unwrap().expose(), file);
    tablet.settle("card", None).unwrap();
    assert_eq!(tablet.credentials_mut().refile_kept().unwrap(), refiled("card (2)", "card", false));
    assert_eq!(content(&tablet, "card (2)").unwrap(), file);
}

#[tokio::test]
async fn a_file_gets_a_free_name_and_is_stored_once() {
    let (_, mut wallet, _) = create().await;
    let all = [("card.txt", &b"one"[..]), ("card (2).txt", b"two"), ("card (3).txt", b"three")];
    for _ in 0..2 {
        for (name, file) in all {
            assert_eq!(import(&mut wallet, "card.txt", file), name);
        }
    }
    assert_eq!(wallet.list().unwrap().len(), 3);
    assert_eq!(import(&mut wallet, ".profile", b"one"), ".profile");
    assert_eq!(import(&mut wallet, ".profile", b"two"), ".profile (2)");
}

#[tokio::test(start_paused = true)]
async fn a_file_stored_by_the_first_versions_is_found_too() {
    let (fake, mut phone, code) = create().await;
    import(&mut phone, "card", &bound("a"));
    phone.local().forget_device_file_names().unwrap();
    phone.push().await.unwrap();
    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), []);
    let mut tablet = second(&fake, &code).await;
    tablet.delete("card").unwrap();
    tablet.push().await.unwrap();
    phone.pull().await.unwrap();
    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), refiled("card", "card", false));
}

#[tokio::test(start_paused = true)]
async fn only_the_device_with_a_bound_file_makes_its_record_device_only() {
    let (fake, mut phone, code) = create().await;
    import(&mut phone, "card", &bound("a"));
    phone.push().await.unwrap();
    let mut tablet = second(&fake, &code).await;
    let private = crate::Sharing { policy: crate::SyncPolicy::DeviceOnly, ..Default::default() };

    assert_eq!(tablet.share("card", private.clone()).unwrap_err().class(), crate::Class::Usage);
    phone.share("card", private).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_policy_that_one_device_sets_renames_no_record() {
    let (fake, mut phone, code) = create().await;
    let (card, sharing) = (bound("a"), |policy| crate::Sharing { policy, ..Default::default() });
    import(&mut phone, "card", &card);
    push(&mut phone, "note", "text").await;
    let mut tablet = second(&fake, &code).await;
    phone.share("note", sharing(crate::SyncPolicy::DeviceOnly)).unwrap();
    tablet.share("card", sharing(crate::SyncPolicy::BackupOnly)).unwrap();
    tablet.push().await.unwrap();

    phone.set_scope(crate::Scope::Marked).await.unwrap();

    assert_eq!(phone.credentials_mut().refile_kept().unwrap(), []);
    assert_eq!(content(&phone, "card").unwrap(), card);
    assert_eq!(content(&phone, "note").unwrap(), b"text");
}
