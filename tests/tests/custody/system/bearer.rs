//! A bearer token belongs to the first key that uses it: also under kills, on a new node, and after a restore.

use super::products::{Product, recipe};
use crate::custody::provider::{admin_as, call, code, send, steal};
use crate::custody::{cli, target};
use client::{Login, ProviderReply};
use jepsen::inject::clock::Clock;
use ops::login::{Flow, request_token};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rustix::process::{Pid, Signal, kill_process};
use std::{fs, time::Duration};
use tests::{ClusterPlan, TestCluster, run, tools, until};
use tonic::Status;

const IDENTITY: &str = "/holdfast.admin.v1.Admin/Identity";

/// A new token that no node has seen, in the hands of two keys.
async fn contested_token(dex: &Product) -> [Login; 2] {
    let provider = ProviderReply {
        issuer: dex.issuer.clone(),
        client_id: "holdfast".into(),
        scope: "openid groups".into(),
        ..ProviderReply::default()
    };
    let browse = |page: &str, _: Option<&str>| {
        let mut curl = tools::tool("curl").unwrap();
        curl.args(["--silent", "--location", "--noproxy", "*", page]);
        drop(tokio::spawn(run(curl)));
    };
    let own = request_token(&provider, None, Flow::Browser(0), false, browse).await.unwrap();
    let thief = steal(&own);
    [own, thief]
}

/// Uses a login at a node whose clock is so far ahead.
async fn use_at(
    cluster: &TestCluster,
    node: usize,
    login: &Login,
    ahead_s: u64,
) -> Result<(), Status> {
    let now_s = ops::clock::now_ms() / 1000 + ahead_s;
    let proof = |nonce| login.proof(&mut rand::rng(), "POST", IDENTITY, nonce, now_s).unwrap();
    let authorization = format!("DPoP {}", *login.token);
    let refusal = send(cluster, node, IDENTITY, &authorization, &proof(None)).await.unwrap_err();
    let nonce = refusal.metadata().get("dpop-nonce").map(|nonce| nonce.to_str().unwrap());
    send(cluster, node, IDENTITY, &authorization, &proof(nonce)).await
}

#[track_caller]
fn assert_refused(result: Result<(), Status>, reason: &str) {
    assert!(result.as_ref().is_err_and(|status| status.message().contains(reason)), "{result:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_bearer_token_is_exchanged_once_and_its_session_outlasts_the_majority() {
    let Some(dex) = Product::start("dex").await else { return };
    let mut cluster = dex.cluster(3, recipe("dex")).await;
    dex.log_in(&cluster, "admin login").await.succeeded();
    let file = fs::read(cluster.scratch().join("ada")).unwrap();
    let own = Login::from_file(&types::Secret::new(file)).unwrap();
    let thief = steal(&own);

    assert_refused(call(&cluster, IDENTITY, &thief).await, "exchanged already");
    assert!(admin_as(&cluster, "ada", "status").await.succeeded().is_object());
    let doctor = cli(&cluster, &format!("doctor {} --login ada", target(&cluster))).await;
    assert!(doctor.out.contains("RISK: a thief"), "{doctor:?}");

    cluster.await_equal_state().await;
    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    assert_eq!(code(&call(&cluster, "/holdfast.admin.v1.Admin/Nodes", &own).await), "ok");
    assert_eq!(code(&call(&cluster, "/holdfast.admin.v1.Admin/Nodes", &thief).await), "token");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn of_two_keys_that_race_while_nodes_are_killed_one_gets_the_token_on_every_node() {
    let Some(dex) = Product::start("dex").await else { return };
    let mut cluster = dex.configure(ClusterPlan::of(3).node("west"), recipe("dex")).create();
    cluster.form(&[0, 1, 2], 1).await;
    cluster.await_newest_level().await;
    let mut rng = StdRng::seed_from_u64(29);
    let mut races = Vec::new();
    for round in 0..6 {
        let (victim, logins) = (round % 3, contested_token(&dex).await);
        let pid = Pid::from_raw(cluster.nodes()[victim].pid().unwrap() as i32).unwrap();
        let kill = async {
            tokio::time::sleep(Duration::from_millis(rng.random_range(0..60))).await;
            kill_process(pid, Signal::KILL).unwrap();
        };
        let (first, second, ()) = tokio::join!(
            use_at(&cluster, victim, &logins[0], 0),
            use_at(&cluster, (victim + 1) % 3, &logins[1], 0),
            kill
        );
        races.push((logins, [first.is_ok(), second.is_ok()]));
        cluster.restart_node(victim).await;
        cluster.await_leaders().await;
    }
    cluster.join(3).await;

    for (logins, mut was_accepted) in races {
        for node in 0..4 {
            for (login, was_accepted) in logins.iter().zip(&mut was_accepted) {
                *was_accepted |= until("the node decides", async || {
                    match use_at(&cluster, node, login, 0).await {
                        Ok(()) => Some(true),
                        Err(status) => status.message().contains("exchanged").then_some(false),
                    }
                })
                .await;
            }
        }
        assert_ne!(was_accepted[0], was_accepted[1]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_token_is_exchanged_for_15_minutes_and_its_session_ends_after_an_hour_or_a_restore() {
    let Some(dex) = Product::start("dex").await else { return };
    let plan = ClusterPlan::of(1);
    let Some(clock) = testkit::available(Clock::right(plan.scratch().join("clock"))) else {
        return;
    };
    let prefix = format!("exec env {}", clock.environment());
    let configure = |plan: ClusterPlan| dex.configure(plan.shell_prefix(&prefix), recipe("dex"));
    let cluster = configure(plan).start().await;
    cluster.await_newest_level().await;
    let [own, thief] = contested_token(&dex).await;
    let [late, _] = contested_token(&dex).await;
    use_at(&cluster, 0, &own, 0).await.unwrap();
    cluster.back_up().await;
    let restored = configure(ClusterPlan::of(1)).start_with_key_of(&cluster).await;
    restored.restore(&cluster, "--without-journal").await.succeeded();

    clock.turn(901_000).unwrap();
    use_at(&cluster, 0, &own, 901).await.unwrap();
    assert_refused(use_at(&cluster, 0, &late, 901).await, "within 15 minutes");
    assert_refused(use_at(&restored, 0, &thief, 901).await, "log in again");

    clock.turn(3_601_000).unwrap();
    assert_refused(use_at(&cluster, 0, &own, 3601).await, "lasts an hour");

    // The clock is right again.
    clock.turn(0).unwrap();
    use_at(&cluster, 0, &own, 0).await.unwrap();
    assert_refused(use_at(&cluster, 0, &thief, 0).await, "exchanged already");
}
