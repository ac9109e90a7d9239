use super::*;
use crate::Wallet;
use crate::fake::{Fake, Fault};
use crate::wallet::tests::{
    assert_error, body, create, create_at, env, home, options, push, recover, recover_at, second,
};

#[tokio::test]
async fn a_plan_names_the_devices_to_revoke_and_changes_nothing() {
    let (fake, _home, profile) = home();
    let (phone, code) = create_at(&fake, Storage::Memory).await;
    let tablet = second(&fake, &code).await;
    let storage = || Storage::Directory(profile.clone());
    let pushed = fake.pushed().len();

    let (device_name, protection) = ("new".to_owned(), Protection::FileMode);
    let lost = RecoverOptions { device_name, protection, keep: Keep::None, wallet: None };
    let recovery = Recovery::new(storage(), env(&fake), code.member_keys().into());
    let plan = recovery.plan(&lost).await.unwrap();
    assert_eq!(plan.revoked, [phone.device(), tablet.device()]);
    let names: Vec<_> = plan.devices.iter().filter_map(|device| device.name.as_deref()).collect();
    assert_eq!(names, ["phone", "tablet"]);
    assert_eq!(fake.pushed().len(), pushed);
    // The storage can be used for another wallet.
    Wallet::create_in(storage(), env(&fake), options("other"), |_| {}).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_stolen_device_is_revoked_in_a_wallet_without_room_for_records() {
    let (fake, mut phone, code) = create().await;
    push(&mut phone, "licence", "one").await;
    fake.set_faults([Fault::Refuse("quota_full")]);
    let (mut new, report) = recover(&fake, &code).await.unwrap();
    assert_eq!(report.revoked, [phone.device()]);
    assert!(phone.pull().await.is_err());
    assert_eq!(body(&new, "licence"), "one");
    assert_eq!(new.push().await.unwrap().written, 1, "its name follows once there is room");
}

/// Leaves an interrupted recovery in `storage`.
async fn interrupt(fake: &Fake, storage: &Storage, code: &RecoveryCode, keep: Keep, fault: Fault) {
    fake.fail_always(&fault);
    assert_error!(
        recover_at(fake, storage.clone(), code, ("new", keep)).await,
        ClientError::Unavailable(_)
    );
    fake.set_faults([]);
}

#[tokio::test]
async fn a_resumed_recovery_fails_if_its_device_was_revoked_meanwhile() {
    let (fake, _home, profile) = home();
    let (_, code) = create_at(&fake, Storage::Memory).await;
    let storage = Storage::Directory(profile);
    interrupt(&fake, &storage, &code, Keep::None, Fault::LoseResponse).await;
    let (mut other, _) = recover(&fake, &code).await.unwrap();

    let resumed = recover_at(&fake, storage, &code, ("new", Keep::None)).await;

    assert_error!(resumed, ClientError::Refused(Refusal::NotActive(_)));
    other.pull().await.unwrap();
}

#[tokio::test]
async fn a_resumed_recovery_revokes_the_devices_that_its_first_attempt_has_kept() {
    let (fake, _home, profile) = home();
    let (mut phone, code) = create_at(&fake, Storage::Memory).await;
    let storage = Storage::Directory(profile);
    interrupt(&fake, &storage, &code, Keep::All, Fault::LoseResponse).await;
    let tablet = second(&fake, &code).await;

    let (_, report) = recover_at(&fake, storage, &code, ("new", Keep::None)).await.unwrap();

    assert_eq!(report.revoked, [phone.device(), tablet.device()]);
    assert_eq!(report.devices.last().unwrap().id, tablet.device());
    assert_error!(phone.pull().await, ClientError::Refused(Refusal::NotActive(_)));
}

#[tokio::test]
async fn the_code_of_another_wallet_resumes_no_recovery() {
    let (fake, _home, profile) = home();
    let (mut phone, code) = create_at(&fake, Storage::Memory).await;
    let (_, other) = create_at(&fake, Storage::Memory).await;
    let storage = Storage::Directory(profile);
    interrupt(&fake, &storage, &code, Keep::None, Fault::LoseRequest).await;

    let resumed = recover_at(&fake, storage, &other, ("new", Keep::None)).await;

    assert_error!(resumed, ClientError::Usage(Usage::Invalid(_)));
    phone.pull().await.unwrap();
}

#[tokio::test]
async fn a_replaced_code_resumes_only_a_recovery_that_took_effect() {
    for (fault, took_effect) in [(Fault::LoseResponse, true), (Fault::LoseRequest, false)] {
        let (fake, _home, profile) = home();
        let (mut phone, code) = create_at(&fake, Storage::Memory).await;
        let storage = Storage::Directory(profile);
        interrupt(&fake, &storage, &code, Keep::All, fault).await;
        phone
            .recovery()
            .renew_code(crate::Authority::Code(&code), &Keep::All, |_| {})
            .await
            .unwrap();

        let resumed = recover_at(&fake, storage, &code, ("new", Keep::All)).await;

        if took_effect {
            push(&mut resumed.unwrap().0, "licence", "one").await;
        } else {
            assert_error!(resumed, ClientError::Refused(_));
        }
        assert_eq!(phone.pull().await.unwrap().unchanged, !took_effect);
    }
}
