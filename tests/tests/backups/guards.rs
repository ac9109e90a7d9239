//! Everything that destroys data for good needs two people.

use crate::backups::{admin, rotate, two_operators};
use ops::cluster::{admin::operator_tls, nodes::Nodes};
use proto::admin::EpochRequest;
use serde_json::json;
use services::SecondPerson;
use services::methods::METHODS;
use tests::{ClusterPlan, TestCluster};

/// The methods for staff that write, and the data that each can destroy for good. A new method must be added here.
const DESTROYS: [(&str, &str); 29] = [
    ("Bootstrap", ""), // Nodes of a cluster refuse it.
    ("Join", ""),
    ("Remove", ""), // The other nodes have its replicas first.
    ("Drain", ""),
    ("Transfer", ""),
    ("Recover", "the nodes of lost data centres"),
    ("MoveSlot", ""),
    ("ResizeGroups", ""), // A merged group keeps its audit log.
    ("SetLimits", "room that wallets use"),
    ("HoldSlots", ""),
    ("PauseBackground", ""),
    ("HoldFormatLevel", ""),
    ("Restore", ""),     // A cluster with wallets refuses it.
    ("NoteBackup", ""),  // The schedule of epochs also waits for the cluster's own backups.
    ("NoteJournal", ""), // Groups keep their journal from the last two backups on.
    ("ScheduleBackups", "scheduled backups"),
    ("Unlock", ""),
    ("UnlockShare", ""),
    ("RotateKeys", ""), // Only the settings of the nodes schedule a destruction.
    ("DestroyEpoch", "every backup of that epoch"),
    ("GrantRole", ""),
    ("RevokeRole", ""),
    ("Bar", ""), // One operator always remains.
    ("Unbar", ""),
    ("Invite", ""),
    ("CheckWallet", ""),
    ("InspectWallet", ""),
    ("EraseWallet", "a wallet"),
    ("ExtractWallet", "the effect of an owner's deletions"),
];

#[test]
fn exactly_the_methods_that_can_destroy_data_need_two_people_with_any_credential() {
    let mut listed = std::collections::BTreeMap::from(DESTROYS);
    for method in METHODS.iter().filter(|method| method.writes) {
        let Some(rule) = method.rule else { continue };
        let name = method.name().trim_start_matches("Admin/");
        let destroys = listed.remove(name).unwrap_or_else(|| panic!("say what {name} can destroy"));
        let needs_two =
            !matches!(rule.second_person, SecondPerson::Never | SecondPerson::WithToken);
        assert_eq!(needs_two, !destroys.is_empty(), "{name} destroys {destroys:?}");
    }
    assert!(listed.is_empty(), "{listed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn omitted_options_keep_their_values_and_a_shorter_retention_needs_two_people() {
    let cluster = ClusterPlan::of(1).with_archive().start().await;
    let schedule = |every_s, keep_s| json!({ "every_s": every_s, "offset_s": 60, "keep_s": keep_s, "drill_every_s": 0 });
    admin(&cluster, "backup schedule --at 1m --keep 400d --drill-every 0").await.succeeded();
    cluster.await_status(0, "a backup", |status| status.backup_taken.is_some()).await;

    let hourly = admin(&cluster, "backup schedule --every 1h").await.succeeded();
    assert_eq!(hourly, schedule(3_600, 400 * 86_400));
    let first = admin(&cluster, "backup schedule --keep 3m").await;
    assert!(first.err.contains("--keep is only 3 minutes"), "{first:?}");
    first.failed(1, "a second person");
    let shorter = two_operators(&cluster, "backup schedule --keep 2h").await.succeeded();
    assert_eq!(shorter, schedule(3_600, 7_200));

    // No detour lets one person do it.
    for detour in ["--off", "--keep 0", "--off"] {
        admin(&cluster, &format!("backup schedule {detour}")).await.succeeded();
        admin(&cluster, "backup schedule --keep 1s").await.failed(1, "a second person");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approval_serves_one_attempt() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    cluster.create_wallet("phone").await;
    let second = ops::cluster::operator(cluster.dir(), "second").unwrap();
    let [ada, bob] = [cluster.operator(), second]
        .map(|files| Nodes::new(cluster.endpoints(), operator_tls(&files).unwrap()));
    let destroy = async |nodes: &Nodes, id| {
        let request = EpochRequest { request_id: vec![id; 32], ..EpochRequest::default() };
        let request = EpochRequest { epoch: 1, ..request };
        let reply =
            nodes.ask(request, async |mut node, request| node.destroy_epoch(request).await).await;
        reply.map_or_else(|error| error.to_string(), |_| "destroyed".into())
    };
    assert!(destroy(&ada, 1).await.contains("a second person"));
    assert!(destroy(&bob, 2).await.contains("epoch 1 is not destroyed"));
    rotate(&cluster).await;

    let repeated = destroy(&bob, 2).await;

    assert!(repeated.contains("is used up"), "{repeated}");
    assert!(destroy(&ada, 3).await.contains("a second person"));
    for _ in 0..2 {
        assert_eq!(destroy(&bob, 4).await, "destroyed", "a lost response may be asked for again");
    }
}
