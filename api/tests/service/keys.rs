//! Key epochs under wrong clocks and with damaged registers, and the bounds of group 1.

use std::time::Duration;

use crypto::{EpochKey, ServerKeyring};
use kms::Epochs;
use proto::admin::{EpochRequest, InviteRequest, KeysReply, KeysRequest};
use proto::v1::approvals_client::ApprovalsClient;
use proto::v1::{CreateRequest, SendRequest};
use raft::OperationId;
use rand::SeedableRng;
use rand::rngs::StdRng;
use services::{Registration, Rotation};
use store::command::SystemCommand;
use store::rows::{Register, Retention};
use store::{Caller, Reader};
use testkit::wait::within;
use types::limits::MAIL_MAX;
use types::{GroupId, RegisterId, RequestId};

use crate::support::authority::as_operator;
use crate::support::client::new_rng;
use crate::support::cluster::Cluster;
use crate::support::owner::Owner;
use crate::support::{PATIENCE, code};

const DAY: Duration = Duration::from_secs(86_400);

async fn keys(cluster: &Cluster) -> KeysReply {
    cluster.admin().keys(as_operator(KeysRequest {})).await.unwrap().into_inner()
}

async fn public(cluster: &Cluster) -> Reader {
    cluster.node.read(GroupId::PUBLIC).await.unwrap()
}

async fn store(cluster: &Cluster, register: Register) {
    let operation = OperationId { caller: Caller::named("test"), request: RequestId::ZERO };
    let swap = SystemCommand::Swap(register, Retention::Permanent);
    cluster.node.submit(GroupId::PUBLIC, operation, swap).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_schedule_continues_and_no_clock_makes_it_destroy_early() {
    let rotation = Rotation { every: 21 * DAY, keep: 7 * DAY, is_default: true };
    let cluster = Cluster::single_with(|policy| policy.rotation = rotation).await;
    assert_eq!(keys(&cluster).await.every_s, 0);
    // The list as an older program has begun it.
    let list = public(&cluster).await.register(Register::EPOCHS).unwrap().unwrap();
    let mut epochs = Epochs::parse(list.value.as_bytes()).unwrap();
    epochs.0[0].is_opt_in = false;
    store(&cluster, Register { version: 2, value: epochs.encode().into(), ..list }).await;

    for epochs in [2, 3] {
        cluster.advance_clock(40 * DAY);
        within(PATIENCE, "it rotates", async || keys(&cluster).await.epochs.len() == epochs).await;
    }

    let keys = keys(&cluster).await;
    assert_eq!((keys.every_s, &*keys.epochs[0].state), (21 * DAY.as_secs(), "unused"));
}

#[tokio::test(flavor = "multi_thread")]
async fn registers_are_reencrypted_in_batches_and_a_damaged_one_holds_up_no_other() {
    let (cluster, keyring) = (Cluster::single().await, ServerKeyring::locked());
    keyring.unlock(EpochKey::generate(&mut StdRng::seed_from_u64(1), 1).into());
    let ids = (0..=200).map(|byte| RegisterId::from_bytes([byte; 32]));
    let ids = Vec::from_iter(ids.filter(|id| *id != Register::BARS));
    for id in &ids {
        // The first one is encrypted for another version.
        let version = if *id == ids[0] { 9 } else { 1 };
        let value = keyring.encrypt_register(&mut new_rng(), *id, version, b"value").unwrap();
        store(&cluster, Register { id: *id, version: 1, value: value.into() }).await;
    }
    let entries = async || public(&cluster).await.position().unwrap().unwrap().index;
    let before = entries().await;

    cluster.admin().rotate_keys(as_operator(EpochRequest::default())).await.unwrap();

    within(PATIENCE, "the others are encrypted anew", async || {
        let reader = public(&cluster).await;
        ids[1..].iter().all(|id| reader.register(*id).unwrap().unwrap().epoch() == 2)
    })
    .await;
    assert!(entries().await - before < 10);
    assert_eq!(keys(&cluster).await.epochs[0].state, "in_use");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_used_invitation_leaves_the_permanent_registers_and_the_journal_says_so() {
    let cluster =
        Cluster::single_with(|policy| policy.registration = Registration::Invitation).await;
    let invited = cluster.admin().invite(as_operator(InviteRequest::default())).await;
    let token = invited.unwrap().into_inner().token;
    let create = async |commit: &types::Commit| {
        let request =
            CreateRequest { commit: Some(commit.into()), registration_token: token.clone() };
        code(cluster.wallets().create(request).await)
    };
    let [own, other] = [1, 2].map(|seed| Owner::new(seed).first);

    assert_eq!([create(&own).await, create(&own).await], ["ok", "ok"]);

    assert_eq!(create(&other).await, "registration");
    let reader = public(&cluster).await;
    let left = reader.registers_after(None, 9).unwrap();
    assert_eq!(Vec::from_iter(left.iter().map(|register| register.id)), [Register::EPOCHS]);
    assert!(matches!(&reader.journal(0).unwrap().registers[..], [_, used] if used.is_deleted()));
}

#[tokio::test(flavor = "multi_thread")]
async fn mail_counts_against_the_quota_of_the_wallet_that_opened_the_mailbox() {
    let (cluster, _, held) = Cluster::with_wallet().await;
    for mailbox in [1, 2] {
        assert_eq!(cluster.open_mailbox(&held, mailbox).await, "ok");
    }
    let send = async |mailbox, number, bytes| {
        let (mailbox, message) = (vec![mailbox; 16].into(), vec![0; bytes].into());
        let request = SendRequest { mailbox, number, message };
        code(ApprovalsClient::new(cluster.routes.clone()).send(request).await)
    };

    for (mailbox, number) in (1..8).map(|number| (1, number)).chain([(2, 1), (2, 1)]) {
        assert_eq!(send(mailbox, number, MAIL_MAX).await, "ok");
    }

    assert_eq!(send(2, 2, 5_000).await, "too_often");
    assert_eq!(send(2, 2, 100).await, "ok");
}

#[tokio::test(flavor = "multi_thread")]
async fn actions_under_a_clock_that_was_ahead_use_up_no_later_quota() {
    let (cluster, owner, _) = Cluster::with_wallet().await;
    let open = async |mailbox| {
        let held = cluster.open(owner.wallet(), &owner.phone).await.unwrap();
        cluster.open_mailbox(&held, mailbox).await
    };
    cluster.advance_clock(40 * DAY);
    let mut mailbox = 0;
    while open(mailbox).await == "ok" {
        mailbox += 1;
    }
    assert_eq!(open(mailbox).await, "too_often");

    cluster.reset_clock();

    assert_eq!(open(mailbox).await, "ok");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_not_seen_a_rotation_accepts_a_session_of_the_new_epoch() {
    let (cluster, owner, _) = Cluster::with_wallet().await;
    keys(&cluster).await;
    let (version, before) = cluster.keyring.epochs();
    cluster.admin().rotate_keys(as_operator(EpochRequest::default())).await.unwrap();
    within(PATIENCE, "the rewrap has ended", async || {
        keys(&cluster).await.epochs[0].state == "unused"
    })
    .await;
    let held = cluster.open(owner.wallet(), &owner.phone).await.unwrap();

    cluster.keyring.set_epochs(|| Some((version, Epochs::clone(&before))));

    assert_eq!(code(cluster.pull(&held).await), "ok");
}
