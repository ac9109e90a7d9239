//! The journal outlives the certificates and the authority that have signed it.

use crate::backups::{admin, create_clock, text};
use std::{fs, process::Stdio};
use tests::{ClusterPlan, PATIENCE, TestCluster, eventually};
use tokio::io::{AsyncBufReadExt, BufReader};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_writer_whose_certificate_has_expired_leaves_the_journal_intact() {
    let cluster = TestCluster::start(1).await;
    let Some(clock) = create_clock(cluster.scratch()) else {
        return;
    };
    let archive = cluster.archive();
    cluster.create_wallet("phone").await;
    let follow = ["journal", "--to", text(&archive), "--follow", "--every", "1"];
    let follow = cluster.operator_command(&follow);
    let mut writer = tokio::process::Command::new("sh");
    writer.args(["-c", &format!("exec env {} \"$@\"", clock.environment()), "sh"]);
    writer.arg(follow.get_program()).args(follow.get_args()).kill_on_drop(true);
    let mut writer = writer.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut rounds = BufReader::new(writer.stdout.take().unwrap()).lines();
    rounds.next_line().await.unwrap().unwrap();

    clock.turn(3 * 365 * 86_400_000).unwrap();
    cluster.create_wallet("phone").await;

    let ended = tokio::time::timeout(PATIENCE, writer.wait_with_output()).await.unwrap().unwrap();
    admin(&cluster, &format!("journal --to {}", text(&archive))).await.succeeded();
    let error = String::from_utf8_lossy(&ended.stderr);
    assert!(error.contains("no restore would accept"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scheduled_journal_continues_under_a_new_authority() {
    let mut cluster = ClusterPlan::of(1).with_archive().start().await;
    let [earlier, both] = ["earlier.pem", "both.pem"].map(|name| cluster.scratch().join(name));
    let archive = cluster.archive();
    let await_status = async |cluster: &TestCluster, reason: &str| {
        eventually(reason, async || admin(cluster, "status").await.out.contains(reason)).await;
    };
    let (_, old) = cluster.create_wallet("phone").await;
    admin(&cluster, "backup schedule --every 1000d --drill-every 0").await.succeeded();
    await_status(&cluster, "restore every wallet").await;

    cluster.kill(0);
    fs::copy(cluster.ca(), &earlier).unwrap();
    let (other, operator) = (ClusterPlan::of(1).create(), cluster.operator());
    for file in ["ca.pem", "node.pem", "node.key"] {
        fs::copy(other.nodes()[0].dir.join(file), cluster.nodes()[0].dir.join(file)).unwrap();
    }
    let new = other.operator();
    for (from, to) in [(new.ca, operator.ca), (new.cert, operator.cert), (new.key, operator.key)] {
        fs::copy(from, to).unwrap();
    }
    cluster.spawn_node(0);
    await_status(&cluster, "self_healing").await;
    let (_, later) = cluster.create_wallet("phone").await;
    await_status(&cluster, "backup.ca").await;

    let config = cluster.nodes()[0].dir.join("config.toml");
    let mut settings: toml::Table = fs::read_to_string(&config).unwrap().parse().unwrap();
    settings["backup"].as_table_mut().unwrap().insert("ca".into(), text(&earlier).into());
    fs::write(config, settings.to_string()).unwrap();
    cluster.kill(0);
    cluster.spawn_node(0);
    await_status(&cluster, "restore every wallet").await;

    cluster.kill(0);
    fs::write(&both, [earlier, cluster.ca()].map(|file| fs::read(file).unwrap()).concat()).unwrap();
    let (target, [place, both]) =
        (TestCluster::start_for_restore(&cluster, 1).await, [text(&archive), text(&both)]);
    let restore =
        format!("restore --from {place} --journal {place} --scheduled --backup-ca {both}");
    admin(&target, &restore).await.succeeded();
    for code in [old, later] {
        target.add_device(&code, "tablet").await;
    }
}
