//! The audit log as owners, auditors, cosigners and foreign programs see it.

use crate::custody::provider::{Provider, admin_as, complete};
use crate::custody::{
    admin, audit, cli, holdfast, lines, log_key, target, text, verify_text, wallet,
};
use proto::admin::StatusReply;
use std::{collections::BTreeSet, fs, process::Command};
use store::formats::AUDIT_LEVEL;
use tests::{
    ClusterPlan, GROUP, TestCluster, Writers, eventually, free_port, http, push_record, run,
    set_passphrase, tools, until,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_pipe_loses_no_receipt() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    wallet(&cluster, "create --no-passphrase --name phone").await.succeeded();
    fs::write(cluster.scratch().join("file"), "B").unwrap();
    wallet(&cluster, "put licence file").await.succeeded();
    let mut push =
        holdfast(&cluster, &format!("wallet {} push --receipt receipt", target(&cluster)));
    let (_, closed) = std::io::pipe().unwrap();

    assert!(push.stdout(closed).status().unwrap().success());

    let receipt = fs::read_to_string(cluster.scratch().join("receipt")).unwrap();
    verify_text(&cluster, &receipt, &log_key(&cluster).await).await.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
async fn receipts_and_proofs_are_verified_offline() {
    let mut cluster: TestCluster = ClusterPlan::of(3).wallet_groups(2).start().await;
    cluster.await_newest_level().await;
    let (key, dir) = (log_key(&cluster).await, cluster.scratch().to_owned());
    let created = wallet(&cluster, "create --no-passphrase --name phone").await.succeeded();
    let id = created["wallet"].as_str().unwrap().parse().unwrap();
    fs::write(dir.join("file"), "B").unwrap();
    wallet(&cluster, "put licence file").await.succeeded();
    wallet(&cluster, "push --receipt file").await.failed(2, "file");
    let pushed = wallet(&cluster, "push --receipt receipt").await.succeeded();
    cluster.move_wallet(id).await;
    let last = wallet(&cluster, "history").await.succeeded();
    assert_eq!((&last["name"], &last["seq"]), (&"phone".into(), &pushed["seq"]));
    let action = &last["id"].as_str().unwrap()[..12];
    let proof = cli(&cluster, &format!("audit prove action {action}")).await.succeeded();
    cluster.kill_all();

    verify_text(&cluster, proof["proof"].as_str().unwrap(), &key).await.succeeded();
    let receipt = fs::read_to_string(dir.join("receipt")).unwrap();
    let facts = verify_text(&cluster, &receipt, &key).await.succeeded()["facts"].clone();
    let fact = |name: &str| facts[name].as_str().unwrap();
    assert!(fact("head").starts_with(&format!("{} ", pushed["seq"])), "{facts}");
    assert!(fact("raft_position").contains("index") && fact("leaf").contains("group"), "{facts}");
    assert!(fact("data_centres").split(", ").count() >= 2, "{facts}");
    verify_text(&cluster, &receipt.replace("data_centres: ", "data_centres: moon, "), &key)
        .await
        .failed(4, "no valid signature");
    verify_text(&cluster, "", &key).await.failed(4, "it is no receipt");
}

/// Attack 50.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_of_staff_runs_only_after_its_leaf() {
    let mut cluster = TestCluster::start(3).await;
    cluster.await_newest_level().await;
    // A refused request has a leaf too, and leaves its id free.
    let drain =
        |name: &str| proto::admin::NodeRequest { name: name.into(), request_id: vec![1; 32] };
    for name in ["one", "other"] {
        let refusal = cluster.admin(0).await.drain(drain(name)).await.unwrap_err();
        assert_eq!(proto::convert::detail_of(&refusal).unwrap().code, "no_such_node");
    }
    assert_eq!(
        cluster.events(0, 0).await.unwrap(),
        ["Bootstrap", "Drain", "Drain"].map(|action| format!("operator admin: {action}"))
    );

    cluster.kill(1);
    cluster.kill(2);
    let refusal =
        cluster.admin(0).await.invite(proto::admin::InviteRequest::default()).await.unwrap_err();
    assert!(refusal.message().contains("the audit log cannot record the request"), "{refusal}");
}

/// Attack 90.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_cannot_wait_for_its_leaf_gets_it_after_a_crash() {
    let mut cluster = TestCluster::start(3).await;
    cluster.await_newest_level().await;
    cluster.kill(1);
    cluster.kill(2);
    let transfer = proto::admin::TransferRequest { to: "nobody".into(), ..Default::default() };
    cluster.admin(0).await.transfer(transfer).await.unwrap_err();

    for _ in 0..2 {
        crate::custody::restart(&mut cluster).await;
        cluster.await_event(1, "operator admin: Transfer", 1).await;
    }
}

mod system {
    use super::*;
    use crate::custody::{restart, retention, set_table};

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn go_verifies_the_served_log_and_cosigns_it() {
        let (plan, port) = (ClusterPlan::of(3), free_port());
        let (Some(mut build), dir) = (tools::tool("go"), plan.scratch().to_owned()) else { return };
        build.env("GOPATH", "/usr/share/gocode").env("GO111MODULE", "off").env("CGO_ENABLED", "0");
        build
            .args(["build", "-o"])
            .arg(dir.join("tlog"))
            .arg(tools::repository("tests/interop/tlog.go"));
        run(build).await.succeeded();
        let tlog = |arguments: &[&str]| {
            let mut command = Command::new(dir.join("tlog"));
            command.current_dir(&dir).args(arguments);
            command
        };
        let mut process = tools::serve(
            tlog(&["witness", &port.address().to_string()]),
            &dir.join("cosigner.log"),
        );
        let cosigner = until("the cosigner runs", async || {
            Some(fs::read_to_string(dir.join("cosigner.log")).ok()?.split_once('\n')?.0.to_owned())
        })
        .await;
        let cosigners = vec![format!("http://{} {cosigner}", port.address())];
        let mut cluster = plan
            .with_metrics()
            .setting("audit.public", true)
            .setting("audit.cosigners", cosigners.clone())
            .start()
            .await;
        // The cosigner must know the key before the first checkpoint is read: its refusal would be served for a second.
        let has_log = |status: &StatusReply| status.format_level >= AUDIT_LEVEL.into();
        cluster.await_status(0, "the cluster has its log", has_log).await;
        let key = log_key(&cluster).await;
        fs::write(dir.join("log-key"), &key).unwrap();
        audit(&cluster, &format!("verify --cosigner {key}")).await.failed(2, "the log's own key");
        let origins = audit(&cluster, "key --origins").await.succeeded()["origins"].clone();
        let checkpoints = audit(&cluster, "checkpoints").await.out;
        for origin in origins.as_array().unwrap() {
            assert!(checkpoints.contains(origin.as_str().unwrap()), "{origin}: {checkpoints}");
        }
        assert_eq!(origins.as_array().unwrap().len(), 3);

        let trust = format!("--ca {} --log-key {key} --witness {cosigner}", text(&cluster.ca()));
        let verify = async |cluster: &TestCluster, endpoint: &str| {
            cli(cluster, &format!("audit verify --from {endpoint}/audit {trust}")).await
        };
        let writers = Writers::start(&cluster, 4, 10).await;
        for endpoint in cluster.endpoints() {
            writers.await_pushes(100).await;
            verify(&cluster, &endpoint).await.succeeded();
        }
        writers.stop().await;
        for endpoint in cluster.endpoints() {
            let checked = async || {
                run(tlog(&[
                    "verify",
                    &format!("{endpoint}/audit/{GROUP}"),
                    &key,
                    text(&cluster.ca()),
                ]))
                .await
                .succeeded()
            };
            eventually("the checkpoint has all pushes", async || {
                checked().await.as_u64() > Some(300)
            })
            .await;
        }
        let post =
            http::post("/audit/2/checkpoint", "connection: close\r\ncontent-length: 0\r\n", "");
        assert_eq!(http::send(&cluster, post).await.statuses(), [405]);

        // The cosigner is away until the last leaf that it has seen has expired.
        let export = dir.join("export").display().to_string();
        let mut settings = toml::toml! { public = true export_to = export export_s = 1 };
        let seen = lines(audit(&cluster, "list --group 2").await).len() as f64;
        set_table(&cluster, "audit", Some(settings.clone()));
        restart(&mut cluster).await;
        retention::overwrite(&mut cluster.create_wallet("phone").await.0, 256).await;
        retention::set_retention(&cluster, "1s").await;
        eventually("leaves expire", async || retention::expired_leaves(&cluster).await > seen)
            .await;
        settings.insert("cosigners".into(), cosigners.into());
        set_table(&cluster, "audit", Some(settings));
        restart(&mut cluster).await;
        let is_cosigned = async || verify(&cluster, &cluster.endpoints()[0]).await.code == 0;
        eventually("the cosigner has caught up", is_cosigned).await;

        // Without the cosigner the cluster goes on, and auditors see that its signature is missing.
        process.kill().await.unwrap();
        cluster.create_wallet("without a cosignature").await;
        let (first, missing) = (&cluster.endpoints()[0], "the cosignature of witness.test");
        eventually(missing, async || verify(&cluster, first).await.out.contains(missing)).await;
    }

    /// Attack 90.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn every_action_has_one_leaf_that_only_its_owner_can_link() {
        let Some((_provider, cluster)) = Provider::start(ClusterPlan::of(3)).await else { return };
        let (mut phone, code) = cluster.create_wallet("phone").await;
        push_record(&mut phone, "licence", "B").await;
        let tablet = cluster.add_device(&code, "tablet").await;
        phone.members_mut().revoke(tablet.device()).await.unwrap();
        let handle = set_passphrase(&mut phone, &code, &client::propose_passphrase()).await;
        let guess =
            client::PassphraseAccess::open(cluster.settings(), &handle, "a wrong guess").await;
        assert!(guess.is_err());
        until("the guess is recorded", async || {
            phone
                .audit()
                .history()
                .await
                .unwrap()
                .into_iter()
                .find(|action| action.actor == "stranger")
        })
        .await;
        admin(&cluster, "roles grant sam support").await.succeeded();
        complete(&cluster, "admin login --browser --mfa", "sam").await.succeeded();
        let facts =
            admin_as(&cluster, "sam", &format!("wallet inspect {} --reason ticket-7", phone.id()))
                .await
                .succeeded();
        assert_eq!(facts["members"].as_array().unwrap().len(), 4, "{facts}");

        let (history, key) = (phone.audit().history().await.unwrap(), log_key(&cluster).await);
        let told = Vec::from_iter(
            history.iter().map(|action| format!("{}: {}", action.actor, action.action)),
        );
        let (own, lost) = (phone.device(), tablet.device());
        for expected in [
            "create the wallet".to_owned(),
            format!("member {own}: write 1 record"),
            "open the wallet without a device".to_owned(),
            format!("add device {lost}"),
            format!("member {own}: revoke {lost}"),
            "staff sam: inspect the wallet (ticket-7)".to_owned(),
        ] {
            assert!(told.iter().any(|line| line.contains(&expected)), "{expected}: {told:#?}");
        }
        // The leaves are exactly the actions, and have nothing in common that names the wallet.
        let leaves = lines(audit(&cluster, &format!("list --group {GROUP}")).await);
        let tokens = BTreeSet::from_iter(leaves.iter().map(|leaf| leaf["token"].as_str().unwrap()));
        assert!(
            history.iter().all(|action| action.is_known && tokens.contains(&*action.id))
                && leaves.iter().all(|leaf| leaf["text"] == "")
        );
        let first = leaves.iter().position(|leaf| leaf["token"] == history[0].id).unwrap();
        assert_eq!(leaves.len() - first, history.len(), "{leaves:#?}");
        assert_eq!(
            BTreeSet::from_iter(history.iter().map(|action| &action.id)).len(),
            history.len()
        );
        for action in &history {
            let verified = verify_text(&cluster, &phone.audit().prove(action).await.unwrap(), &key)
                .await
                .succeeded();
            assert_eq!(verified["facts"]["actor"], action.actor);
            assert_eq!(verified["facts"]["action"], action.action);
        }

        let staff = lines(audit(&cluster, "list").await);
        let leaf = staff
            .iter()
            .find(|leaf| leaf["text"].as_str().unwrap().contains("InspectWallet"))
            .unwrap();
        assert!(!leaf.to_string().contains(&phone.id().to_string()));
        let proof = audit(&cluster, &format!("prove leaf {}", leaf["leaf"])).await.succeeded();
        let verified =
            verify_text(&cluster, proof["proof"].as_str().unwrap(), &key).await.succeeded();
        assert_eq!(verified["facts"]["event"], leaf["text"]);
    }
}
