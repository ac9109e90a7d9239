//! Alerts on nodes that still answer, and on states that an operator has to end.

use super::{Promtool, Recording, await_metric, record, rules, scrape, snapshot, start};
use std::time::Duration;
use testkit::stall::{Call, Stall};
use tests::{ClusterPlan, TestCluster, admin, binary, damage::table_files};

/// The present gauges, with counters that stand still.
async fn idle(cluster: &TestCluster) -> Recording {
    let (after, time_s) = (scrape(cluster, None).await, ops::clock::now_ms() as f64 / 1000.0);
    Recording { time_s, before: after.clone(), after }
}

#[test]
fn the_rules_use_every_metric_that_recommends_an_alert_and_no_unknown_one() {
    let (rules, registry) = (rules(), node::metrics::all());
    let words = rules.split(|letter: char| !letter.is_alphanumeric() && !"_:".contains(letter));
    let used = words.filter(|word| word.starts_with("holdfast_") && !word.contains("_verifier_"));
    let used = used.map(|word| word.trim_end_matches("_bucket").trim_end_matches("_count"));
    let used: Vec<String> = used.map(str::to_owned).collect();

    for metric in registry.known().iter().filter(|metric| !metric.about.alert.is_empty()) {
        assert!(used.contains(&metric.name()), "no alert uses {}", metric.name());
    }
    for name in used {
        assert!(registry.known().iter().any(|metric| metric.name() == name), "no metric {name}");
    }
}

pub(super) async fn a_pause_a_hold_damage_restarts_and_lost_peers_raise_their_alerts(
    promtool: &mut Promtool,
) -> Option<()> {
    let (mut cluster, _, _) = start(ClusterPlan::of(3).node_setting(2, "role", "witness")).await;
    await_metric(&cluster, 0, "holdfast_self_healing", |value| value == 1.0).await;
    for node in 0..3 {
        await_metric(&cluster, node, "holdfast_voting", |value| value == 1.0).await;
    }
    assert_eq!(cluster.metric(2, "holdfast_ready").await, 0.0, "a witness would hide an outage");
    let healthy = idle(&cluster).await;
    cluster.stop_node(1).await;
    testkit::truncate(&table_files(&cluster.database(1), store::Column::State)[0], 500);
    assert_eq!(cluster.run_node(1).await.0, 4);
    let mut starts = Vec::new();
    for _ in 0..3 {
        // Start times have whole seconds.
        tokio::time::sleep(Duration::from_secs(1)).await;
        cluster.restart_node(1).await;
        starts.push(idle(&cluster).await);
    }
    admin(&cluster, "status --wait self_healing").await.succeeded();
    admin(&cluster, "background pause").await.succeeded();
    admin(&cluster, "format-level hold").await.succeeded();
    for name in ["holdfast_background_paused", "holdfast_format_level_held"] {
        await_metric(&cluster, 0, name, |value| value == 1.0).await;
    }
    let held = idle(&cluster).await;
    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    for name in ["holdfast_ready", "holdfast_self_healing"] {
        await_metric(&cluster, 0, name, |value| value == 0.0).await;
    }
    let alone = snapshot(&cluster, &healthy).await;

    let alerts = ["NotSelfHealing", "NodeNotReady", "NetworkUnstable", "WritesFailing"];
    promtool.fire_and_clear(&alerts, [&healthy, &alone, &healthy]).await;
    promtool
        .check(
            &["DamageFound"],
            &[(&healthy, 9, false), (&held, 9, true), (&held, 130, false)],
            false,
        )
        .await;
    let restarts = starts.iter().zip([false, false, true]).map(|(start, fires)| (start, 6, fires));
    let phases = [(&healthy, 6, false)].into_iter().chain(restarts).chain([(&held, 70, false)]);
    promtool.check(&["NodeRestarting"], &Vec::from_iter(phases), false).await;
    for (alert, steps) in [("BackgroundPaused", 11), ("FormatLevelHeld", 83)] {
        promtool
            .check(&[alert], &[(&held, steps, false), (&held, 3, true), (&healthy, 1, false)], true)
            .await;
    }
    Some(())
}

pub(super) async fn a_slow_disk_and_a_hung_one_raise_their_alerts(
    promtool: &mut Promtool,
) -> Option<()> {
    let (mut cluster, mut device, _) = start(ClusterPlan::of(1)).await;
    let disk = testkit::available(Stall::new(&binary(), &cluster.data(0)))?;
    cluster.install(0, disk.program());
    cluster.restart_node(0).await;
    tests::push_record(&mut device, "before", "the faults").await;
    let healthy = idle(&cluster).await;
    disk.delay(&[Call::Sync], Duration::from_millis(600));
    let slow = record(&cluster, &mut device, None).await;
    disk.hang(&[Call::Sync]);
    tokio::select! {
        _ = tests::push_record(&mut device, "never", "on the disk") => panic!("acknowledged"),
        () = await_metric(&cluster, 0, "holdfast_disk_stalled", |value| value == 1.0) => {}
    }
    let hung = idle(&cluster).await;
    disk.release();

    promtool.fire_and_clear(&["DiskSlow", "PushesSlow"], [&healthy, &slow, &healthy]).await;
    promtool.fire_and_clear(&["DiskStalled"], [&healthy, &hung, &healthy]).await;
    Some(())
}

/// These faults are slow to produce or pass quickly. So one series of a healthy node is raised instead.
pub(super) async fn each_sign_of_a_rare_fault_raises_its_alert(
    promtool: &mut Promtool,
) -> Option<()> {
    let (cluster, _, _) = start(ClusterPlan::of(1)).await;
    let healthy = idle(&cluster).await;

    for (alert, metric) in [
        ("NodeLocked", "locked"),
        ("DamageFound", "stored_unopened_total"),
        ("RepairUnfinished", "repairing"),
        ("RepairUnfinished", "nodes_fenced"),
        ("DataMissing", "state_gaps"),
        ("ScrubOverdue", "scrub_overdue"),
        ("ReplicasDiffer", "digests_unclear_total"),
        ("ReplicasDiffer", "diverged"),
        ("PeerWentBack", "peers_went_back_total"),
        ("DiskSlow", "disk_slow"),
        ("BackupsDamaged", "backups_damaged"),
        ("CosignerFailing", "audit_witness_failures_total"),
    ] {
        let (mut after, name) = (healthy.after.clone(), format!("holdfast_{metric}{{"));
        *after.iter_mut().find(|(series, _)| series.starts_with(&name)).expect(metric).1 += 1.0;
        let fault = Recording { after, before: healthy.before.clone(), ..healthy };

        promtool.fire_and_clear(&[alert], [&healthy, &fault, &healthy]).await;
    }
    Some(())
}
