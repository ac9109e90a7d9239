//! Key providers: SoftHSM2 and shares.

use crate::custody::token::{MODULE, PIN, Token};
use crate::custody::{
    admin, await_epochs, cli, restart, secret_file, set_table, text, two_operators,
};
use std::{fs, path::Path};
use tests::{ClusterPlan, TestCluster, eventually, push_record};

/// Creates a wallet, rotates, destroys the first epoch, and reads the wallet after a restart. Returns both labels.
pub(crate) async fn rotate_and_destroy(cluster: &mut TestCluster) -> [String; 2] {
    await_epochs(cluster, &["current"]).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "B").await;
    admin(cluster, "keys rotate").await.succeeded();
    await_epochs(cluster, &["unused", "current"]).await;
    two_operators(cluster, "keys destroy 1").await.succeeded();
    restart(cluster).await;
    cluster.add_device(&code, "tablet").await.get("licence").unwrap();
    let keys = await_epochs(cluster, &["destroyed", "current"]).await;
    [0, 1].map(|n| keys["epochs"][n]["label"].as_str().unwrap().to_owned())
}

/// Waits until the first node reports an error of its seal with all these parts.
pub(crate) async fn await_failure(cluster: &TestCluster, parts: &[&str]) {
    let has_parts = |error: &str| parts.iter().all(|part| error.contains(part));
    cluster
        .await_status(0, &format!("{parts:?}"), |status| {
            status.keys.iter().flat_map(|keys| &keys.seals).any(|seal| has_parts(&seal.error))
        })
        .await;
}

/// Attacks 64 and 88.
#[tokio::test(flavor = "multi_thread")]
async fn any_three_of_five_shares_unlock_a_node() {
    let mut cluster = TestCluster::start(1).await;
    let (_, code) = cluster.create_wallet("phone").await;
    let (key, dir) = (cluster.key_file(0), cluster.scratch().to_owned());
    for to in ["own", "other"] {
        let split = format!("cluster key split {} --threshold 3 --shares 5 --to {to}", text(&key));
        cli(&cluster, &split).await.succeeded();
    }
    fs::copy(dir.join("own/epoch.key"), &key).unwrap();
    set_table(&cluster, "epoch_key", "source = 'shamir'\nfile = 'epoch.key'".parse().ok());
    restart(&mut cluster).await;
    let send = async |cluster: &TestCluster, share: &str| {
        admin(cluster, &format!("unlock --share-file {}/{share}", text(&dir))).await
    };

    assert_eq!(send(&cluster, "own/share-1").await.succeeded()["missing"], 2);
    admin(&cluster, "unlock --discard-shares").await.succeeded();
    for (share, missing) in [("own/share-5", 2), ("own/share-5", 2), ("own/share-2", 1)] {
        assert_eq!(send(&cluster, share).await.succeeded()["missing"], missing);
    }
    send(&cluster, "other/share-3").await.failed(1, "another key file");
    secret_file(&dir, "typo", &fs::read_to_string(dir.join("own/share-3")).unwrap().to_lowercase());
    send(&cluster, "typo").await.failed(1, "typing error");
    assert!(cluster.status(0).await.unwrap().locked);
    assert!(send(&cluster, "own/share-4").await.succeeded()["unlocked"].is_string());
    cluster.add_device(&code, "tablet").await;

    // The shares stay valid when the file is overwritten.
    cluster.await_newest_level().await;
    admin(&cluster, "keys rotate").await.succeeded();
    await_epochs(&cluster, &["unused", "current"]).await;
    two_operators(&cluster, "keys destroy 1").await.succeeded();
    assert!(!cluster.log(0).contains("hfshare1"));
    let advance = "cluster key advance own/epoch.key --epoch 2 --share-file own/share-1 --share-file own/share-2";
    cli(&cluster, advance).await.failed(2, "needs 1 more");
    cli(&cluster, &format!("{advance} --share-file own/share-3")).await.succeeded();
    for file in [key.clone(), dir.join("own/epoch.key")] {
        fs::write(&key, fs::read(file).unwrap()).unwrap();
        restart(&mut cluster).await;
        for share in ["own/share-3", "own/share-1", "own/share-2"] {
            send(&cluster, share).await.succeeded();
        }
        cluster.add_device(&code, "laptop").await;
    }
}

mod system {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn the_hsm_creates_keeps_and_destroys_the_keys_of_epochs() {
        let Some((token, plan)) = Token::create(ClusterPlan::of(3)).await else { return };
        let mut cluster = token.seal(plan, Path::new(MODULE)).start().await;
        let [old, new] = rotate_and_destroy(&mut cluster).await;
        let listed = token.ask("--list-objects").await.out;
        assert!(listed.contains(&new) && !listed.contains(&old), "{listed}");
        assert_eq!(listed.matches("Secret Key Object").count(), 1, "{listed}");
        assert!(listed.contains("always sensitive, never extractable, local"), "{listed}");
        assert_ne!(token.ask(&format!("--read-object --type secrkey --label {new}")).await.code, 0);
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn a_token_may_end_the_login_hang_leave_and_refuse_its_pin() {
        let Some((token, plan)) = Token::create(ClusterPlan::of(1).with_metrics()).await else {
            return;
        };
        let file = |name: &str| token.dir.join(name);
        let module = token.faulty_module().await;
        let mut cluster = token.seal(plan, &module).setting("epoch_key.sessions", 2).start().await;
        let keys = await_epochs(&cluster, &["current"]).await;
        let label = keys["epochs"][0]["label"].as_str().unwrap();
        let (mut phone, code) = cluster.create_wallet("phone").await;

        let sessions = || file("sessions").metadata().unwrap().len();
        let before = sessions();
        for _ in 0..3 {
            let create = || cluster.create_wallet("one of many");
            tokio::join!(create(), create(), create(), create());
        }
        assert!(sessions() - before <= 2, "sessions are reused");

        fs::write(file("logout"), "").unwrap();
        cluster.create_wallet("after a logout").await;
        let log = cluster.log(0);
        assert!(!file("logout").exists() && !log.contains("seal failed"), "{log}");

        // Wallets whose key is in memory need no token.
        fs::write(file("hang"), "").unwrap();
        let waiting = tokio::spawn(tests::create_wallet(cluster.settings(), "while it hangs"));
        cluster.await_log(0, "no answer within 2000 ms").await;
        await_failure(&cluster, &["C_Encrypt", "token \"wallets\", slot ", label]).await;
        push_record(&mut phone, "while", "it hangs").await;
        fs::remove_file(file("hang")).unwrap();
        waiting.await.unwrap();

        fs::rename(file("tokens"), file("away")).unwrap();
        fs::create_dir(file("tokens")).unwrap();
        await_failure(&cluster, &["no slot has this token", label]).await;
        eventually("the metric shows it", async || {
            cluster.metric(0, "holdfast_seal_up").await == 0.0
        })
        .await;
        push_record(&mut phone, "while", "it is away").await;
        fs::rename(file("away"), file("tokens")).unwrap();
        cluster.create_wallet("after its return").await;

        secret_file(&token.dir, "pin", "wrong");
        restart(&mut cluster).await;
        await_failure(&cluster, &["C_Login", "is not tried again"]).await;
        secret_file(&token.dir, "pin", PIN);
        cluster.add_device(&code, "tablet").await;
    }

    /// AWS CloudHSM User Guide, "Supported mechanisms"; Luna SDK Reference, `CKM_AES_GCM`; PKCS #11 2.40, section 3.2.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn tokens_may_make_their_own_iv_and_keep_their_last_pin_attempt() {
        let Some((token, plan)) = Token::create(ClusterPlan::of(1)).await else { return };
        let file = |name: &str| token.dir.join(name);
        let mut cluster = token.seal(plan, &token.faulty_module().await).start().await;
        let mut codes = vec![cluster.create_wallet("phone").await.1];

        for rule in ["iv-in-buffer", "iv-appended"] {
            fs::write(file(rule), "").unwrap();
            restart(&mut cluster).await;
            codes.push(cluster.create_wallet("phone").await.1);
            fs::remove_file(file(rule)).unwrap();
        }
        for (rule, error) in
            [("iv-stays-zero", "makes none of its own"), ("final-try", "one more wrong PIN")]
        {
            let logins = || file("logins").metadata().unwrap().len();
            cluster.kill_all();
            let before = logins();
            fs::write(file(rule), "").unwrap();
            restart(&mut cluster).await;
            if rule == "iv-stays-zero" {
                await_epochs(&cluster, &["current"]).await;
                let refused = admin(&cluster, "keys rotate").await;
                assert!(refused.code != 0 && refused.err.contains(error), "{refused:?}");
            } else {
                await_failure(&cluster, &[error]).await;
                assert_eq!(logins(), before);
            }
            fs::remove_file(file(rule)).unwrap();
        }

        for code in &codes {
            cluster.add_device(code, "tablet").await;
        }
    }
}
