//! promtool fires and clears each alert with metrics that were recorded from a real cluster under its fault.
//!
//! Alerts wait for minutes or days, so a recording is stretched: its gauges keep their values, and its counters grow in
//! each step as they did during the recording.
//!
//! A scenario returns `None` if it was skipped. The table in [`coverage`] makes a test of each.

mod coverage;
mod half_dead;
mod promtool;

pub(crate) use promtool::Promtool;

use crate::operations::give_clock;
use client::{Deadlines, Record, Wallet};
use jepsen::inject::disk::SmallDisk;
use ops::cluster::{Scratch, Signal, files::write_secret};
use serde_json::json;
use std::{collections::BTreeMap, fs, time::Duration};
use tests::vault::Vault;
use tests::{ClusterPlan, TestCluster, Writers, eventually, tools, until};

/// Values by series, with the labels that Prometheus adds.
pub(crate) type Samples = BTreeMap<String, f64>;

pub(crate) struct Recording {
    pub(crate) time_s: f64,
    pub(crate) before: Samples,
    pub(crate) after: Samples,
}

fn rules() -> String {
    fs::read_to_string(tools::repository("deploy/monitoring/alerts.yml")).unwrap()
}

/// The series of one target that the rules use. `text` is `None` if it does not answer.
pub(crate) fn samples(target: &str, text: Option<String>) -> Samples {
    let (rules, mut samples) = (rules(), Samples::new());
    samples.insert(format!("up{{{target}}}"), f64::from(u8::from(text.is_some())));
    for line in text.unwrap_or_default().lines().filter(|line| !line.starts_with('#')) {
        let (series, value) = line.rsplit_once(' ').unwrap();
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        if rules.contains(name) {
            samples.insert(format!("{name}{{{target},{labels}"), value.parse().unwrap());
        }
    }
    samples
}

async fn scrape(cluster: &TestCluster, paused: Option<usize>) -> Samples {
    let mut all = Samples::new();
    for node in 0..cluster.nodes().len() {
        let text = if paused == Some(node) { None } else { cluster.metrics(node).await };
        all.extend(samples(&format!("job=\"holdfast\",instance=\"{node}\""), text));
    }
    all
}

/// Records while a device tries to push a few times.
async fn record(cluster: &TestCluster, device: &mut Wallet, paused: Option<usize>) -> Recording {
    let before = scrape(cluster, paused).await;
    device
        .set_deadlines(Deadlines { overall: Duration::from_secs(8), ..Deadlines::default() })
        .unwrap();
    for number in 0..3 {
        device.put(Record::new("opaque", "load", [number])).unwrap();
        if device.push().await.is_err() {
            break;
        }
    }
    let time_s = ops::clock::now_ms() as f64 / 1000.0;
    Recording { time_s, before, after: scrape(cluster, paused).await }
}

/// The present metrics at the time of another recording. Counters grow by their whole value in each step.
async fn snapshot(cluster: &TestCluster, at: &Recording) -> Recording {
    Recording { time_s: at.time_s, before: Samples::new(), after: scrape(cluster, None).await }
}

/// Records a cluster that serves, once nothing of a failover is left in its counters.
async fn record_calm(cluster: &TestCluster, device: &mut Wallet) -> Recording {
    cluster.await_leaders().await;
    tests::push_record(device, "calm", rand::random::<[u8; 8]>()).await;
    eventually("a node has noticed that it is ready", async || {
        let samples = scrape(cluster, None).await;
        samples.iter().any(|(series, value)| series.starts_with("holdfast_ready{") && *value == 1.0)
    })
    .await;
    record(cluster, device, None).await
}

async fn await_metric(
    cluster: &TestCluster,
    node: usize,
    name: &str,
    is_met: impl Fn(f64) -> bool,
) {
    eventually(name, async || {
        cluster.metrics(node).await.is_some() && is_met(cluster.metric(node, name).await)
    })
    .await;
}

async fn start(plan: ClusterPlan) -> (TestCluster, Wallet, Recording) {
    let cluster = plan.with_metrics().start().await;
    let (mut device, _) = cluster.create_wallet("phone").await;
    let healthy = record_calm(&cluster, &mut device).await;
    (cluster, device, healthy)
}

async fn a_lost_quorum_and_a_quarantine_raise_their_alerts(promtool: &mut Promtool) -> Option<()> {
    let (mut cluster, mut device, healthy) = start(ClusterPlan::of(3)).await;
    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    let no_quorum = record(&cluster, &mut device, None).await;
    cluster.kill(0);
    let all_down = snapshot(&cluster, &healthy).await;
    testkit::flip_bit(&cluster.data(2).join("log-marks"), 400);
    assert_eq!(cluster.run_node(2).await.0, 4);
    cluster.start_node(2).await;
    let quarantined = snapshot(&cluster, &healthy).await;
    [0, 1].into_iter().for_each(|node| cluster.spawn_node(node));
    await_metric(&cluster, 2, "holdfast_self_healing", |value| value == 1.0).await;
    let mended = record_calm(&cluster, &mut device).await;

    let outage = ["WritesFailing", "NodeDown"];
    promtool.fire_and_clear(&outage, [&healthy, &no_quorum, &mended]).await;
    promtool.fire_and_clear(&outage, [&healthy, &all_down, &mended]).await;
    let budget = ["ErrorBudgetBurnsFast", "ErrorBudgetBurns"];
    promtool.fire_and_clear(&budget, [&healthy, &no_quorum, &mended]).await;
    // Beside the alert on the outage, those on the budget are silent in each of the 35 minutes after its end.
    let mut phases = vec![(&healthy, 40, false), (&no_quorum, 40, false)];
    phases.extend([(&mended, 2, false); 35]);
    promtool.check_beside(&["WritesFailing"], &budget, &phases, false).await;
    promtool.fire_and_clear(&["NodeQuarantined"], [&healthy, &quarantined, &mended]).await;
    Some(())
}

async fn a_paused_follower_raises_the_alert_on_lag(promtool: &mut Promtool) -> Option<()> {
    let (mut cluster, mut device, healthy) = start(ClusterPlan::of(3)).await;
    let leader = cluster.leader().await;
    let (follower, writers) = ((leader + 1) % 3, Writers::start_with(&cluster, 16, 16, 1).await);
    cluster.signal(follower, Signal::STOP);
    for _ in 0..11 {
        writers.await_pushes(100).await;
    }
    writers.stop().await;
    let lagging = record(&cluster, &mut device, Some(follower)).await;
    cluster.signal(follower, Signal::CONT);
    await_metric(&cluster, leader, "holdfast_raft_follower_lag", |lag| lag == 0.0).await;

    let mended = record_calm(&cluster, &mut device).await;
    promtool.fire_and_clear(&["ReplicaLagging"], [&healthy, &lagging, &mended]).await;
    Some(())
}

async fn one_data_centre_raises_the_alert_on_zero_loss_until_others_join(
    promtool: &mut Promtool,
) -> Option<()> {
    let mut cluster = ClusterPlan::of(3).with_metrics().create();
    cluster.form(&[0], 1).await;
    let (mut device, _) =
        tests::create_wallet(cluster.settings_for(&cluster.endpoints()[..1]), "phone").await;
    let alone = record_calm(&cluster, &mut device).await;
    for node in 1..3 {
        cluster.join(node).await;
    }
    for node in 0..3 {
        await_metric(&cluster, node, "holdfast_zero_loss", |value| value == 1.0).await;
    }
    let spread = record_calm(&cluster, &mut device).await;

    promtool.fire_and_clear(&["ZeroLossViolated"], [&spread, &alone, &spread]).await;
    Some(())
}

async fn a_wrong_clock_an_old_certificate_and_old_backups_raise_their_alerts(
    promtool: &mut Promtool,
) -> Option<()> {
    let (mut cluster, mut device, healthy) = start(ClusterPlan::of(3)).await;
    let clock = give_clock(&mut cluster, 2).await?;
    let mut recordings = Vec::new();
    for (offset_ms, days) in [(-5_000, 10), (0, 700)] {
        clock.turn(offset_ms).unwrap();
        cluster.certify_node(0, days).write(&cluster.nodes()[0].dir, "node");
        let expiry = "holdfast_certificate_expiry_timestamp_seconds";
        let before = cluster.metric(0, expiry).await;
        cluster.signal(0, Signal::HUP);
        await_metric(&cluster, 0, expiry, |now| now != before).await;
        await_metric(&cluster, 2, "holdfast_clock_offset_seconds", |found| {
            (found - offset_ms as f64 / 1000.0).abs() < 1.0
        })
        .await;
        let own_s = cluster.metric(0, "holdfast_clock_offset_seconds").await;
        assert!(own_s.abs() < 1.0, "only the wrong clock is blamed");
        recordings.push(record_calm(&cluster, &mut device).await);
    }
    let taken = cluster.back_up().await;
    cluster.drill().await.succeeded();
    cluster.write_journal().await;
    await_metric(&cluster, 0, "holdfast_backup_verified_timestamp_seconds", |time| time > 0.0)
        .await;
    for node in 0..3 {
        await_metric(&cluster, node, "holdfast_recoverable", |value| value == 1.0).await;
    }
    let backed_up = record_calm(&cluster, &mut device).await;
    let (backup, restore_ms) = (vec![0; 32], 5 * 3_600_000);
    let size_bytes = taken["contents"]["bytes"].as_u64().unwrap();
    let note = proto::admin::NoteBackupRequest {
        request_id: ops::cluster::nodes::new_request_id(),
        backup,
        verified: true,
        time_ms: u64::MAX,
        size_bytes,
        restore_ms,
        ..Default::default()
    };
    let tls = ops::cluster::admin::operator_tls(&cluster.operator()).unwrap();
    let nodes = ops::cluster::nodes::Nodes::new(cluster.endpoints(), tls);
    nodes.ask_patiently(note, async |mut node, note| node.note_backup(note).await).await.unwrap();
    await_metric(&cluster, 0, "holdfast_restore_estimate_seconds", |time| time == 18_000.0).await;
    assert!(cluster.status(0).await.unwrap().warnings.concat().contains("four hours"));
    let slow = record_calm(&cluster, &mut device).await;
    promtool.fire_and_clear(&["RestoreSlow"], [&backed_up, &slow, &backed_up]).await;
    cluster.drill().await.succeeded();
    cluster.create_wallet("not in the journal").await;
    for node in 0..3 {
        await_metric(&cluster, node, "holdfast_recoverable", |value| value == 0.0).await;
    }
    let behind = record_calm(&cluster, &mut device).await;
    promtool.fire_and_clear(&["NotRecoverable"], [&backed_up, &behind, &backed_up]).await;

    let alerts = ["ClockOffset", "CertificateExpiring"];
    promtool.fire_and_clear(&alerts, [&healthy, &recordings[0], &recordings[1]]).await;
    // Without any backup; a day after one; more than a day after one; after the next. Then the same for drills.
    for (alert, steps) in [("BackupOld", 13), ("DrillOld", 96)] {
        let phases = [
            (&healthy, 2, true),
            (&backed_up, steps, false),
            (&backed_up, steps + 3, true),
            (&backed_up, 2, false),
        ];
        promtool.check(&[alert], &phases, true).await;
    }
    Some(())
}

async fn a_full_disk_raises_its_alert_and_that_on_writes(promtool: &mut Promtool) -> Option<()> {
    let mounts = Scratch::new("holdfast-test").unwrap();
    let disk = testkit::available(SmallDisk::mount(mounts.path(), 256))?;
    let plan = ClusterPlan::of(1)
        .setting("disk.reserve_percent", 25)
        .setting("memory.write_buffer_mib", 4);
    let (cluster, mut device, healthy) =
        start(plan.setting("data_dir", disk.path().join("data").to_str().unwrap())).await;
    disk.ballast().fill(200).unwrap();
    await_metric(&cluster, 0, "holdfast_disk_low", |value| value == 1.0).await;
    let full = record(&cluster, &mut device, None).await;
    disk.ballast().fill(0).unwrap();
    await_metric(&cluster, 0, "holdfast_disk_low", |value| value == 0.0).await;

    let mended = record_calm(&cluster, &mut device).await;
    promtool.fire_and_clear(&["DiskLow", "WritesFailing"], [&healthy, &full, &mended]).await;
    Some(())
}

async fn a_blocked_export_a_lost_seal_and_an_old_epoch_raise_their_alerts(
    promtool: &mut Promtool,
) -> Option<()> {
    let plan = ClusterPlan::of(1).setting("audit.export_s", 1);
    let shared = plan.scratch().join("shared");
    fs::write(&shared, "a file in place of the directory").unwrap();
    let plan = plan.setting("audit.export_to", shared.join("audit").to_str().unwrap());
    let (mut cluster, mut device, unrotated) = start(plan).await;
    await_metric(&cluster, 0, "holdfast_audit_export_failing", |value| value == 1.0).await;
    let blocked = record_calm(&cluster, &mut device).await;
    fs::remove_file(&shared).unwrap();
    await_metric(&cluster, 0, "holdfast_audit_export_failing", |value| value == 0.0).await;
    cluster.run_admin(&["keys", "rotate"]).await.succeeded();
    await_metric(&cluster, 0, "holdfast_oldest_epoch_timestamp_seconds", |time| time > 0.0).await;
    await_metric(&cluster, 0, "holdfast_seal_up", |value| value == 1.0).await;
    let healthy = record_calm(&cluster, &mut device).await;

    // The node starts with the key file of another cluster.
    let key = cluster.key_file(0);
    cluster.stop_node(0).await;
    fs::remove_file(&key).unwrap();
    write_secret(&key, node::epoch_key::generate(None).expose()).unwrap();
    cluster.start_node(0).await;
    let after = until("the seal fails", async || {
        let samples = scrape(&cluster, None).await;
        let is_down = |(name, up): (&String, &f64)| name.contains("seal_up") && *up == 0.0;
        samples.iter().any(is_down).then_some(samples)
    })
    .await;
    let lost = Recording { after, before: Samples::new(), ..healthy };

    promtool.fire_and_clear(&["AuditExportFailing"], [&healthy, &blocked, &healthy]).await;
    promtool.fire_and_clear(&["SealFailing"], [&healthy, &lost, &healthy]).await;
    // A month without a rotation; just under and just over 29 days after one; a new oldest epoch.
    let phases = [
        (&unrotated, 365, false),
        (&healthy, 347, false),
        (&healthy, 352, true),
        (&healthy, 2, false),
    ];
    promtool.check(&["EpochOld"], &phases, true).await;
    Some(())
}

async fn a_token_near_its_end_and_a_sealed_vault_raise_their_alerts(
    promtool: &mut Promtool,
) -> Option<()> {
    const REMAINING: &str = "holdfast_seal_token_remaining_seconds";
    let (vault, plan) = Vault::start(ClusterPlan::of(1)).await?;
    vault.hand_out_token(json!({ "period": "768h" })).await;
    let (mut cluster, mut device, _) = start(plan).await;
    await_metric(&cluster, 0, REMAINING, |left_s| left_s > 86_400.0).await;
    await_metric(&cluster, 0, "holdfast_seal_up", |value| value == 1.0).await;
    let healthy = record_calm(&cluster, &mut device).await;

    vault.hand_out_token(json!({ "ttl": "15s", "explicit_max_ttl": "15s" })).await;
    await_metric(&cluster, 0, REMAINING, |left_s| left_s < 5.0).await;
    let ending = snapshot(&cluster, &healthy).await;
    vault.ask("sys/seal", json!({})).await.unwrap();
    await_metric(&cluster, 0, "holdfast_seal_up", |value| value == 0.0).await;
    let idle = snapshot(&cluster, &healthy).await;
    cluster.restart_node(0).await;
    let refusing = record(&cluster, &mut device, None).await;

    promtool.fire_and_clear(&["SealTokenExpiring"], [&healthy, &ending, &healthy]).await;
    promtool.fire_and_clear(&["WritesFailing"], [&healthy, &idle, &healthy]).await;
    promtool.fire_and_clear(&["ErrorBudgetBurnsFast"], [&healthy, &refusing, &healthy]).await;
    Some(())
}
