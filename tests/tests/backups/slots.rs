//! Backups and journals of clusters whose slots move.

use crate::backups::{bodies, create_large_wallet};
use client::{ClientError, Record, Refusal};
use ops::backup::{Archive, JournalWriter, Signer, Trust};
use ops::cluster::{admin::operator_tls, nodes::Nodes};
use tests::{ClusterPlan, GROUP, TestCluster, admin, push_record, two_operators};

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_each_wallet_once_while_slots_move() {
    let cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    let (phone, code) = create_large_wallet(&cluster, 12).await;

    for _ in 0..3 {
        let (taken, ()) = tokio::join!(cluster.back_up(), cluster.move_wallet(phone.id()));
        assert_eq!(taken["contents"]["wallets"], 1);

        let target = TestCluster::start_for_restore(&cluster, 2).await;
        target.restore(&cluster, "--without-journal").await.succeeded();
        let tablet = target.add_device(&code, "tablet").await;
        assert!(bodies(&tablet) == bodies(&phone), "the records differ");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_stays_in_force_although_the_wallet_moved_after_the_backup() {
    let cluster = ClusterPlan::of(1).wallet_groups(2).start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut tablet = cluster.add_device(&code, "tablet").await;
    cluster.move_wallet(phone.id()).await;
    cluster.back_up().await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(tablet.device()).await.unwrap();
    cluster.move_wallet(phone.id()).await;
    cluster.write_journal().await;

    let target = TestCluster::start_for_restore(&cluster, 2).await;
    target.restore_with_journal(&cluster, "").await.succeeded();

    assert_ne!(target.owner(phone.id()).await, cluster.owner(phone.id()).await);
    tablet.reconnect(target.settings()).unwrap();
    let refused = tablet.pull().await.unwrap_err();
    assert!(matches!(refused, ClientError::Refused(Refusal::NotActive(_))), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_uses_the_region_and_the_slots_of_its_backup() {
    let mut plan = ClusterPlan::of(1).wallet_groups(2);
    plan.options.region = 5;
    let cluster = plan.start().await;
    cluster.run_admin(&["move-slots", "0-2,9", "--to", "3"]).await.succeeded();
    cluster.back_up().await;

    cluster.drill().await.succeeded();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_journal_follows_a_wallet_into_a_group_that_is_newer_than_the_backup() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut tablet = cluster.add_device(&code, "tablet").await;
    cluster.back_up().await;
    let nodes = Nodes::new(cluster.endpoints(), operator_tls(&cluster.operator()).unwrap());
    let archive = Archive::open(tests::text(&cluster.archive())).unwrap();
    let trust = Trust::load(&cluster.ca()).unwrap();
    let signer = Signer::load(&cluster.operator(), &trust).unwrap();
    let mut journal = JournalWriter::open(&archive, &nodes, &trust).await.unwrap();
    journal.advance(&nodes, &signer).await.unwrap();

    cluster.add_empty_groups(1, 2).await;
    cluster.move_wallet(phone.id()).await;
    phone.pull().await.unwrap();
    phone.members_mut().revoke(tablet.device()).await.unwrap();
    assert!(!cluster.status(0).await.unwrap().recoverable.unwrap().held);
    // An older program knows only the groups of the bootstrap.
    let note = proto::admin::NoteJournalRequest { ends: vec![0, 0], time_ms: 0 };
    let noted =
        nodes.ask_patiently(note, async |mut node, note| node.note_journal(note).await).await;
    assert!(format!("{noted:?}").contains("the journal lacks groups"), "{noted:?}");
    journal.advance(&nodes, &signer).await.unwrap();

    admin(&cluster, "status --wait recoverable").await.succeeded();
    let target = TestCluster::start_for_restore(&cluster, 1).await;
    target.restore_with_journal(&cluster, "").await.succeeded();
    tablet.reconnect(target.settings()).unwrap();
    let refused = tablet.pull().await.unwrap_err();
    assert!(matches!(refused, ClientError::Refused(Refusal::NotActive(_))), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_from_the_middle_of_a_resize_restores_into_fewer_groups_and_into_more() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "B").await;
    two_operators(&cluster, "limits --records 50").await.succeeded();
    cluster.add_empty_groups(1, 2).await;
    cluster.move_wallet(phone.id()).await;
    admin(&cluster, "resize-groups 3").await.succeeded();
    cluster.await_slots(GROUP + 2, 3).await;
    cluster.back_up().await;
    admin(&cluster, "resize-groups 1").await.succeeded();

    for (groups, last) in [(1, GROUP + 2), (4, GROUP + 3)] {
        let target = TestCluster::start_for_restore(&cluster, groups).await;
        target.restore(&cluster, "--without-journal").await.succeeded();
        assert_eq!(target.owner(phone.id()).await, GROUP + 1);
        target.move_wallet_to(phone.id(), last).await;
        // Repeating a finished restore changes nothing.
        target.restore(&cluster, "--without-journal").await.succeeded();

        let mut tablet = target.add_device(&code, "tablet").await;
        assert!(bodies(&tablet) == bodies(&phone), "the records differ");
        for number in 0..51 {
            tablet.put(Record::new("opaque", format!("record {number}"), [1])).unwrap();
        }
        let refused = tablet.push().await.unwrap_err().to_string();
        assert!(refused.contains("50"), "{refused}");
    }
}
