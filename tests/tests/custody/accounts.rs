//! Owners with an account at the identity provider, and registration.

use crate::custody::provider::{Provider, complete};
use crate::custody::{admin, assert_refused, lines, secret_file, wallet};
use client::{CreateOptions, Protection, Storage, Wallet};
use tests::{ClusterPlan, TestCluster, push_record};

#[tokio::test(flavor = "multi_thread")]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn an_invitation_creates_one_wallet() {
    let cluster: TestCluster = ClusterPlan::of(3)
        .wallet_groups(2)
        .setting("registration.mode", "invitation")
        .node_setting(0, "status_page.probe_s", 1)
        .start()
        .await;
    cluster.await_newest_level().await;
    let create = async |token: &str| {
        let options = CreateOptions {
            registration_token: token.into(),
            ..CreateOptions::new("phone", Protection::FileMode)
        };
        Wallet::create(Storage::Memory, cluster.settings(), options, |_| {}).await
    };
    let invitation = admin(&cluster, "invite").await.succeeded();
    let token = invitation["token"].as_str().unwrap();
    for wrong in ["", &token[1..], &token.chars().rev().collect::<String>()] {
        assert_refused(create(wrong).await, "registration");
    }
    let (one, two, three) = tokio::join!(create(token), create(token), create(token));
    assert_eq!([one, two, three].iter().flatten().count(), 1);
    // The probe of the status page invites itself.
    let event = "operator probe:n1: Invite".to_owned();
    let probed = async || cluster.events(0, 0).await?.contains(&event).then_some(());
    tests::until("the probe has an invitation", probed).await;
}

mod system {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn an_owner_without_devices_revokes_them_and_erases_the_wallet() {
        let plan = ClusterPlan::of(3).wallet_groups(2).setting("registration.mode", "oidc");
        let Some((_provider, cluster)) = Provider::start(plan).await else { return };
        let account = async |arguments: &str| {
            wallet(&cluster, &format!("account --login ada {arguments}")).await
        };
        wallet(&cluster, "--profile stranger create --no-passphrase")
            .await
            .failed(1, "registration");
        complete(&cluster, "wallet account login --browser", "ada").await.succeeded();
        let registered = account("register").await.succeeded();
        secret_file(cluster.scratch(), "token", registered["token"].as_str().unwrap());
        let created =
            lines(wallet(&cluster, "create --no-passphrase --registration-token-file token").await);
        let (id, code) =
            (created[1]["wallet"].as_str().unwrap(), created[0]["recovery_code"].as_str().unwrap());
        secret_file(cluster.scratch(), "code", code);

        account("bind --code-file code").await.failed(1, "--mfa");
        assert!(lines(account("list").await).is_empty());
        complete(&cluster, "wallet account login --browser --mfa", "ada").await.succeeded();
        account("bind --code-file code").await.succeeded();
        assert_eq!(account("list").await.succeeded()["devices"][0], created[1]["device"]);

        let device = created[1]["device"].as_str().unwrap();
        account(&format!("revoke {id} {} zz", &device[..8])).await.failed(2, "exactly one active");
        wallet(&cluster, "pull").await.succeeded();
        account(&format!("revoke {id} {}", &device[..8])).await.succeeded();
        wallet(&cluster, "pull").await.failed(1, "");
        assert_eq!(account("list").await.succeeded()["devices"].as_array().unwrap().len(), 0);
        let mut tablet =
            cluster.add_device(&client::RecoveryCode::parse(code).unwrap(), "tablet").await;
        push_record(&mut tablet, "after", "the loss").await;
        assert!(
            tablet.audit().history().await.unwrap().iter().any(|action| action.actor == "account")
        );

        wallet(&cluster, &format!("certificate {id}"))
            .await
            .failed(1, "no wallet with this id was erased");
        account(&format!("erase {id} --yes")).await.succeeded();
        assert_refused(tablet.pull().await, "Refused");
        let erased = wallet(&cluster, &format!("certificate {id}")).await.succeeded();
        assert!(erased["certificate"].as_str().unwrap().contains("final: not yet"));
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn a_distant_account_revokes_a_device_that_keeps_writing() {
        let Some((provider, cluster)) = Provider::start(ClusterPlan::of(1)).await else { return };
        let (stolen, code) = cluster.create_wallet("stolen").await;
        let stolen = stolen.into_shared();
        stolen.bind(&code, &provider.account(&cluster, "ada").await).await.unwrap();
        let link = tests::link::SlowLink::to(&cluster).await;
        let login = provider
            .log_in("holdfast-wallet", crate::custody::provider::AUDIENCE, "ada", true)
            .await;
        let ada = client::Client::from_settings(&link.settings).unwrap().account(login);
        let thief = async {
            let mut writes = 0_u32;
            while stolen.key_value().put("count", writes.to_string()).await.is_ok() {
                writes += 1;
            }
            writes
        };
        let revocation = async { ada.revoke(stolen.id(), &[]).await.unwrap() };

        let ((time, round_trips), writes) = tokio::join!(link.measure(revocation), thief);

        assert!(
            time.as_secs() < 5 && writes > 0,
            "{time:?}, {round_trips} round trips, {writes} writes"
        );
        assert_refused(stolen.pull().await, "NotActive");
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn a_rotation_removes_an_erased_wallet_from_its_account() {
        use crate::custody::{admin, await_epochs, erasure::stored_rows, restart};
        use store::{keys::Key, rows::Register};
        let Some((provider, mut cluster)) = Provider::start(ClusterPlan::of(1)).await else {
            return;
        };
        let account_bytes = async |cluster: &mut tests::TestCluster| {
            cluster.stop().await;
            let is_account =
                |key: &Key| matches!(key, Key::Register(id) if *id != Register::EPOCHS);
            let row = stored_rows(cluster).into_iter().find(|(key, _)| is_account(key));
            restart(cluster).await;
            row.unwrap().1.len()
        };
        let ada = provider.account(&cluster, "ada").await;
        let (mut kept, code) = cluster.create_wallet("kept").await;
        kept.ownership().bind(&code, &ada).await.unwrap();
        let with_one = account_bytes(&mut cluster).await;
        let (mut erased, code) = cluster.create_wallet("erased").await;
        erased.ownership().bind(&code, &ada).await.unwrap();
        assert!(account_bytes(&mut cluster).await > with_one);
        erased.ownership().erase(&code).await.unwrap();

        admin(&cluster, "keys rotate").await.succeeded();
        await_epochs(&cluster, &["unused", "current"]).await;

        assert_eq!(ada.wallets().await.unwrap()[0].devices, [kept.device()]);
        assert_eq!(account_bytes(&mut cluster).await, with_one);
    }

    /// Attacks 16 and 67.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn only_the_recovery_code_binds_a_wallet_and_only_to_one_account() {
        let Some((provider, cluster)) = Provider::start(ClusterPlan::of(1)).await else { return };
        let ada = provider.account(&cluster, "ada").await;
        let bob = provider.account(&cluster, "bob").await;
        let ((mut phone, code), (_, other_code)) =
            (cluster.create_wallet("phone").await, cluster.create_wallet("other").await);
        assert_refused(phone.ownership().bind(&other_code, &bob).await, "NotActive");
        phone.ownership().bind(&code, &ada).await.unwrap();
        assert_refused(bob.revoke(phone.id(), &[]).await, "other_wallet");
        assert_refused(bob.erase(phone.id()).await, "other_wallet");

        let mut tablet = cluster.add_device(&code, "tablet").await;
        ada.revoke(phone.id(), &[tablet.device()]).await.unwrap();
        assert_refused(tablet.pull().await, "NotActive");
        phone.ownership().bind(&code, &bob).await.unwrap();
        assert!(ada.wallets().await.unwrap().is_empty());
        assert_eq!(bob.wallets().await.unwrap()[0].devices, [phone.device()]);
        phone.ownership().unbind(&code).await.unwrap();
        assert_refused(bob.erase(phone.id()).await, "other_wallet");
        push_record(&mut phone, "still", "there").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn an_account_revokes_devices_of_wallets_that_the_journal_knows_better_than_the_backup() {
        let Some((provider, lost)) = Provider::start(ClusterPlan::of(1)).await else { return };
        let old = lost.create_wallet("phone").await;
        lost.back_up().await;
        let mut wallets = [old, lost.create_wallet("phone").await];
        for (phone, code) in &mut wallets {
            phone.ownership().bind(code, &provider.account(&lost, "ada").await).await.unwrap();
        }
        lost.write_journal().await;
        let target = provider.configure(ClusterPlan::of(1)).start_with_key_of(&lost).await;
        target.restore_with_journal(&lost, "").await.succeeded();
        target.await_newest_level().await;

        for (phone, code) in &mut wallets {
            provider.account(&target, "ada").await.revoke(phone.id(), &[]).await.unwrap();

            phone.reconnect(target.settings()).unwrap();
            assert_refused(phone.heal("", true).await, "NotActive");
            push_record(&mut target.add_device(code, "new").await, "after", "the loss").await;
        }
    }
}
