//! Backup and restore: a group is restored completely in another cluster, and is closed until then.

use proto::admin::restore_request::Step;
use proto::admin::{
    BackupFacts, ExportRequest, JournalRequest, NoteBackupRequest, RestoreBegin, RestoreFacts,
    RestoreFinish, RestoreReply, RestoreRequest, RestoreRows, StatusRequest,
};
use store::StateDigest;
use store::digest::PairHash;
use store::keys::Key;
use testkit::wait::within;
use tonic::{Request, Status};
use types::GroupId;

use crate::support::authority::{as_operator, operator};
use crate::support::cluster::Cluster;
use crate::support::owner::{Change, Owner};
use crate::support::{PATIENCE, code};

const BACKUP: [u8; 32] = [7; 32];
const BEGIN: Step = Step::Begin(RestoreBegin {});

/// The backup of one group.
#[derive(Default)]
struct Backup {
    rows: Vec<u8>,
    count: u64,
    digest: StateDigest,
}

impl Backup {
    async fn export(cluster: &Cluster, group: GroupId) -> Self {
        let request = as_operator(ExportRequest { group: group.0 });
        let mut frames = cluster.admin().export(request).await.unwrap().into_inner();
        let mut backup = Self::default();
        while let Some(frame) = frames.message().await.unwrap() {
            // Magic, format, kind; number; length; payload; checksum: see `store::snapshot::format`.
            let frame = frame.frame;
            let mut rest = if frame[5] == 2 { &frame[18..frame.len() - 4] } else { &[] };
            while !rest.is_empty() {
                let (key, after) = rest[1..].split_at(rest[0].into());
                let length = u32::from_be_bytes(after[..4].try_into().unwrap()) as usize;
                let (row, next) = rest.split_at(1 + key.len() + 4 + length);
                let stored_key = [&[0; 12][..], key].concat();
                if Key::decode(&stored_key).unwrap().1.is_restored() {
                    backup.digest.add(PairHash::of(key, &after[4..4 + length]));
                    backup.rows.extend_from_slice(row);
                    backup.count += 1;
                }
                rest = next;
            }
        }
        backup
    }

    fn rows(&self, first: u64) -> Step {
        Step::Rows(RestoreRows { first, rows: self.rows.clone() })
    }

    fn finish(&self) -> Step {
        let digest = self.digest.to_bytes().to_vec();
        Step::Finish(RestoreFinish { rows: self.count, digest })
    }
}

async fn restore(
    cluster: &Cluster,
    GroupId(group): GroupId,
    step: impl Into<Option<Step>>,
) -> Result<RestoreReply, Status> {
    let (backup, step) = (BACKUP.to_vec(), step.into());
    let request = RestoreRequest { group, request_id: Vec::new(), backup, step };
    Ok(cluster.admin().restore(as_operator(request)).await?.into_inner())
}

/// A cluster with a wallet of one record, and the wallet's group.
async fn source() -> (Cluster, Owner, GroupId) {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    cluster.add_record(&mut owner, b"exported").await;
    let group = cluster.node.group_of(&owner.wallet()).unwrap();
    (cluster, owner, group)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_group_is_complete_and_closed_until_then() {
    let (source, mut owner, group) = source().await;
    let backup = Backup::export(&source, group).await;
    let held = source.open(owner.wallet(), &owner.phone).await.unwrap();
    let before = source.pull(&held).await.unwrap();

    let target = Cluster::single().await;
    assert_eq!(target.node.group_of(&owner.wallet()), Some(group));
    assert!(!restore(&target, group, BEGIN).await.unwrap().finished);
    assert_eq!(restore(&target, group, backup.rows(0)).await.unwrap().rows, backup.count);

    let in_group = |owner: &Owner| target.node.group_of(&owner.wallet()) == Some(group);
    let other = (2..).map(Owner::new).find(in_group).unwrap();
    assert_eq!(code(target.open(owner.wallet(), &owner.phone).await), "restoring");
    assert_eq!(code(target.create(&other.first).await), "restoring");
    let export = as_operator(ExportRequest { group: group.0 });
    assert_eq!(code(target.admin().export(export).await), "restoring");

    assert!(restore(&target, group, backup.finish()).await.unwrap().finished);
    let held = target.open(owner.wallet(), &owner.phone).await.unwrap();
    assert_eq!(target.pull(&held).await.unwrap(), before);
    target.add_record(&mut owner, b"new").await;
    target.create(&other.first).await.unwrap();
    assert_eq!(code(restore(&source, group, BEGIN).await), "not_empty");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_that_was_revoked_after_the_backup_stays_revoked() {
    let (source, mut owner, group) = source().await;
    let tablet = source.add_device(&mut owner).await;
    let backup = Backup::export(&source, group).await;
    let journal = async |from| {
        let request = as_operator(JournalRequest { group: group.0, from, accepts_gap: false });
        let reply = source.admin().journal(request).await.unwrap().into_inner();
        assert_eq!((reply.cluster.len(), reply.more), (16, false));
        (reply.facts, reply.next)
    };
    let (_, position) = journal(0).await;
    let revocation = owner.change(Change::revoke(&tablet));
    source.push(&revocation).await.unwrap();
    let (facts, _) = journal(position).await;
    assert_eq!(facts.len(), 1);

    let target = Cluster::single().await;
    let facts = Step::Facts(RestoreFacts { facts });
    for step in [BEGIN, backup.rows(0), facts, backup.finish()] {
        restore(&target, group, step).await.unwrap();
    }
    assert_eq!(code(target.open(owner.wallet(), &tablet).await), "member_inactive");
    let held = target.open(owner.wallet(), &owner.phone).await.unwrap();
    assert_eq!(code(target.pull(&held).await), "ok");
    // The client repeats the acknowledged push, which completes the wallet.
    target.push(&revocation).await.unwrap();
    target.add_record(&mut owner, b"under the new key").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_group_of_a_cluster_in_use_begins_a_restore() {
    let (cluster, mut owner, _) = source().await;

    for group in cluster.node.groups().into_iter().skip(1) {
        assert_eq!(code(restore(&cluster, group, BEGIN).await), "not_empty");
        assert!(cluster.node.read(group).await.unwrap().restore().unwrap().is_none());
    }

    cluster.add_record(&mut owner, b"new").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_wallet_is_created_once_group_1_begins_a_restore() {
    let cluster = Cluster::single().await;

    restore(&cluster, GroupId::PUBLIC, BEGIN).await.unwrap();

    for group in cluster.node.wallet_groups() {
        assert!(cluster.node.read(group).await.unwrap().restoring().unwrap());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_restore_steps_are_rejected() {
    let (source, _, group) = source().await;
    let (backup, target) = (Backup::export(&source, group).await, Cluster::single().await);
    let facts = Step::Facts(RestoreFacts { facts: vec![vec![1, 2, 3]] });
    let digest = Step::Finish(RestoreFinish { rows: 1, digest: vec![1] });
    for (group, step, expected) in [
        (group, Some(backup.rows(0)), "not_restoring"),
        (GroupId(0), Some(BEGIN), "wrong_group"),
        (GroupId(99), Some(BEGIN), "no_such_group"),
        (group, Some(facts), "malformed"),
        (group, Some(digest), "malformed"),
        (group, None, "malformed"),
        (group, Some(BEGIN), "ok"),
        (group, Some(backup.finish()), "restore_differs"),
        (group, Some(backup.rows(5)), "restore_gap"),
    ] {
        assert_eq!(code(restore(&target, group, step).await), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_schedule_fails_or_clears_its_backup() {
    let cluster = Cluster::single().await;
    let note = async |name: &str, verified: bool, failed| {
        let journal = vec![0; cluster.node.groups().len() - 1];
        let facts = Some(BackupFacts { journal, ..BackupFacts::default() }).filter(|_| !verified);
        let backup = BACKUP.to_vec();
        let note = NoteBackupRequest { backup, verified, failed, facts, ..Default::default() };
        let mut request = Request::new(note);
        request.extensions_mut().insert(operator(name));
        cluster.admin().note_backup(request).await.unwrap();
        let status = cluster.admin().status(as_operator(StatusRequest::default())).await;
        status.unwrap().into_inner().recoverable.unwrap().reason.contains("failed its drill")
    };
    assert!(!note("schedule:n1", false, false).await);
    assert!(!note("ada", true, true).await);
    assert!(note("schedule:n1", true, true).await);

    assert!(note("ada", true, false).await);
    assert!(!note("schedule:n1", true, false).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_metrics_show_the_last_backups() {
    let cluster = Cluster::single().await;
    for (verified, time_ms) in [(false, 5_000), (false, 4_000), (true, 7_500)] {
        let (request_id, backup) = (vec![], BACKUP.to_vec());
        let note =
            NoteBackupRequest { request_id, backup, verified, time_ms, ..Default::default() };
        cluster.admin().note_backup(as_operator(note)).await.unwrap();
    }
    let status = cluster.admin().status(as_operator(StatusRequest { local: true })).await;
    let status = status.unwrap().into_inner();
    let times = [status.backup_taken, status.backup_verified].map(|note| note.unwrap().time_ms);
    assert_eq!(times, [5_000, 7_500], "an older note changes nothing");
    within(PATIENCE, "the metrics show both", async || {
        let text = cluster.metrics().await;
        text.contains("holdfast_backup_taken_timestamp_seconds 5.0")
            && text.contains("holdfast_backup_verified_timestamp_seconds 7.5")
    })
    .await;
}
