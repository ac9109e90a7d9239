//! Histories and audit leaves expire after the retention time, and never before.

use crate::custody::{
    admin, audit, cli, erasure::certified, lines, log_key, restart, set_table, text, two_operators,
    verify_text,
};
use client::{Action, Wallet};
use jepsen::inject::clock::Clock;
use std::{fs, time::Instant};
use tests::{ClusterPlan, GROUP, TestCluster, eventually, push_record, until};

pub(crate) async fn set_retention(cluster: &TestCluster, time: &str) {
    two_operators(cluster, &format!("limits --history {time}")).await.succeeded();
}

/// Replaces one record so many times. Returns the last head.
pub(crate) async fn overwrite(wallet: &mut Wallet, times: u32) -> u64 {
    for count in 1..times {
        push_record(wallet, "count", count.to_string()).await;
    }
    push_record(wallet, "count", "last").await
}

/// Waits until the history says that this head has expired, and returns it.
pub(crate) async fn await_expiry(wallet: &mut Wallet, seq: u64) -> Vec<Action> {
    let says_so = |action: &Action| action.actor == "cluster" && action.seq >= seq;
    until("the history has expired", async || {
        wallet.audit().history().await.ok().filter(|all| all.iter().any(says_so))
    })
    .await
}

fn with_export(plan: ClusterPlan) -> ClusterPlan {
    let export = plan.scratch().join("export");
    plan.with_metrics().setting("audit.export_to", text(&export)).setting("audit.export_s", 1)
}

pub(crate) async fn expired_leaves(cluster: &TestCluster) -> f64 {
    let name = format!("holdfast_audit_expired_leaves{{group=\"{GROUP}\"}}");
    cluster.metric(0, &name).await
}

async fn prove_all(cluster: &TestCluster, wallet: &mut Wallet) {
    let key = log_key(cluster).await;
    for action in wallet.audit().history().await.unwrap() {
        assert!(action.is_known, "{action:?}");
        let proof = wallet.audit().prove(&action).await.unwrap();
        verify_text(cluster, &proof, &key).await.succeeded();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_writes_expire_across_a_move_and_a_kill_and_an_absent_device_still_syncs() {
    let mut cluster = ClusterPlan::of(3).wallet_groups(2).start().await;
    assert_eq!(admin(&cluster, "limits").await.succeeded()["history_s"], 90 * 86_400);
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let live = push_record(&mut phone, "licence", "stays").await;
    push_record(&mut phone, "ticket", "goes").await;
    let mut absent = cluster.add_device(&code, "tablet").await;
    // An access by staff.
    cluster.back_up().await;
    cluster.extract(&cluster, phone.id()).await;
    let before = phone.audit().history().await.unwrap();
    phone.delete("ticket").unwrap();
    overwrite(&mut phone, 40).await;
    cluster.move_wallet(phone.id()).await;
    let last = overwrite(&mut phone, 40).await;
    assert_ne!(admin(&cluster, "limits --history 1s").await.code, 0, "one operator is too few");

    set_retention(&cluster, "2s").await;
    restart(&mut cluster).await;
    let history = await_expiry(&mut phone, last - 1).await;

    let [kept @ .., notice, current] = &history[..] else { panic!("{history:?}") };
    assert!(kept == before && kept.iter().any(|action| action.seq == live), "{history:?}");
    assert!(notice.action.contains(&format!("up to commit {} of", last - 1)), "{notice:?}");
    assert_eq!(current.seq, last);
    prove_all(&cluster, &mut phone).await;
    push_record(&mut absent, "licence", "from the tablet").await;
    assert!(absent.get("ticket").is_err() && absent.get("count").is_ok());
    eventually("the replaced write expires too", async || {
        phone.audit().history().await.unwrap().iter().all(|action| action.seq != live)
    })
    .await;
    let new = cluster.add_device(&code, "new phone").await;
    assert_eq!(new.get("licence").unwrap().body.as_slice(), b"from the tablet");
    set_retention(&cluster, "forever").await;
    cluster.await_equal_state().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leaves_go_only_after_a_correct_export_which_then_serves_them_also_after_a_restore() {
    let cluster = with_export(ClusterPlan::of(1)).start().await;
    let (mut erased, code) = cluster.create_wallet("erased").await;
    erased.ownership().erase(&code).await.unwrap();
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let early = lines(audit(&cluster, "checkpoints").await).pop().unwrap();
    fs::write(cluster.scratch().join("early"), early["checkpoint"].as_str().unwrap()).unwrap();
    let last = overwrite(&mut phone, 260).await;
    let export = cluster.scratch().join("export");
    eventually("the export has the first entry bundle", async || {
        let note = fs::read_to_string(export.join("2/checkpoint")).unwrap_or_default();
        note.lines().nth(1).and_then(|size| size.parse().ok()) > Some(256)
    })
    .await;
    let flip = || testkit::damage(&export.join("2/tile/entries/000"), |bytes| bytes[999] ^= 1);

    flip().unwrap();
    set_retention(&cluster, "1s").await;
    cluster.await_log(0, "it differs from the log").await;
    let alerts = async || cluster.metric(0, "holdfast_audit_export_unverified").await == 1.0;
    eventually("the metric shows it", alerts).await;
    let first = await_expiry(&mut phone, last - 1).await.remove(0);
    phone.audit().prove(&first).await.expect("the node still has the leaf");
    flip().unwrap();
    eventually("leaves expire", async || expired_leaves(&cluster).await > 0.0).await;

    prove_all(&cluster, &mut phone).await;
    certified(&cluster, erased.id()).await;
    audit(&cluster, "verify --against early").await.succeeded();
    flip().unwrap();
    assert_ne!(audit(&cluster, "prove leaf 0 --group 2").await.code, 0);
    flip().unwrap();

    cluster.back_up().await;
    cluster.drill().await.succeeded();
    let mut target = TestCluster::start_for_restore(&cluster, 1).await;
    target.restore(&cluster, "--without-journal").await.succeeded();
    assert_eq!(admin(&target, "limits").await.succeeded()["history_s"], 1);
    audit(&target, "prove leaf 0 --group 2").await.failed(3, "audit.earlier_exports");
    let (old, new) = (text(&export), target.scratch().join("export").display().to_string());
    set_table(
        &target,
        "audit",
        Some(toml::toml! { export_to = new earlier_exports = [old] export_s = 1 }),
    );
    restart(&mut target).await;
    let is_complete = async || cli(&target, "audit verify --from export").await.code == 0;
    eventually("the new export has the old leaves", is_complete).await;
    fs::remove_dir_all(export).unwrap();
    prove_all(&target, &mut target.add_device(&code, "tablet").await).await;
    certified(&target, erased.id()).await;

    // An export goes on without the expired leaves only once the operator has declared their loss.
    let export = target.scratch().join("export");
    target.kill_all();
    fs::remove_dir_all(&export).unwrap();
    let place = text(&export);
    set_table(&target, "audit", Some(toml::toml! { export_to = place export_s = 1 }));
    restart(&mut target).await;
    target.await_log(0, "cannot read them from an export").await;
    assert!(!export.join("2/checkpoint").exists());
    fs::create_dir_all(&export).unwrap();
    fs::write(export.join("lost"), "").unwrap();
    eventually("the export goes on", async || export.join("2/checkpoint").exists()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leaves_stay_while_the_nodes_do_not_share_their_export() {
    let plan = ClusterPlan::of(3).setting("audit.export_to", "export");
    let cluster = plan.setting("audit.export_s", 1).start().await;
    overwrite(&mut cluster.create_wallet("phone").await.0, 260).await;

    set_retention(&cluster, "1s").await;

    let waits = |node| cluster.log(node).contains("that all nodes share it");
    eventually("the expiry waits", async || (0..3).any(waits)).await;
    audit(&cluster, "verify").await.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn wrong_clocks_and_a_flood_expire_nothing_early_and_date_no_later_leaf() {
    const DAY_MS: i64 = 86_400_000;
    let plan = ClusterPlan::of(1);
    let Some(clock) = testkit::available(Clock::right(plan.scratch().join("clock"))) else {
        return;
    };
    let cluster = plan.shell_prefix(&format!("exec env {}", clock.environment())).start().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let leaf_days = async || {
        let leaf = lines(audit(&cluster, "list --group 2").await).pop().unwrap();
        (leaf["time_ms"].as_i64().unwrap() - ops::clock::now_ms() as i64) / DAY_MS
    };
    set_retention(&cluster, "10s").await;
    let began = Instant::now();
    let first = overwrite(&mut phone, 1).await;

    for (days, expected) in [(400, 399..401), (0, 0..1)] {
        clock.turn(days * DAY_MS).unwrap();
        eventually("leaves have the node's time", async || {
            overwrite(&mut phone, 50).await;
            let history = phone.audit().history().await.unwrap();
            let is_kept = history.iter().any(|it| it.seq == first && it.actor != "cluster");
            assert!(is_kept || began.elapsed().as_secs() >= 10, "{history:?}");
            expected.contains(&leaf_days().await)
        })
        .await;
    }
    let last = overwrite(&mut phone, 2).await;

    await_expiry(&mut phone, first).await;
    assert!(began.elapsed().as_secs() >= 10);
    await_expiry(&mut phone, last - 1).await;
}
