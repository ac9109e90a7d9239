//! The records of recovery passphrases that an earlier version has stored, without an owner.

use crypto::opaque::{Handle, Registration, Verifier};
use crypto::{MemberKeys, SoftwareMember};
use raft::OperationId;
use store::Caller;
use store::command::SystemCommand;
use store::rows::{Register, Retention};
use testkit::wait::within;
use types::{GroupId, RegisterId, RequestId, Secret, Slot, tagged};

use crate::support::PATIENCE;
use crate::support::client::new_rng;
use crate::support::cluster::Cluster;
use crate::support::owner::{Change, Owner};

fn passphrase() -> SoftwareMember {
    let rng = &mut new_rng();
    let (words, handle) = (Secret::new("words".into()), Handle::generate(rng));
    let (registration, first) = Registration::begin(rng, &words).unwrap();
    let response = Verifier::generate(rng).register(&handle.locator(), &first).unwrap();
    registration.finish(rng, &words, &handle, &response).unwrap().0
}

fn operation() -> OperationId {
    OperationId { caller: Caller::named("test"), request: RequestId::from_bytes([1; 32]) }
}

async fn store_record(cluster: &Cluster, passphrase: &SoftwareMember) -> RegisterId {
    let locator = passphrase.member().locator().unwrap().as_bytes();
    let id = RegisterId::from_bytes(tagged("holdfast/1 register", &[b"passphrase\0", locator]));
    let record = Register { id, version: 1, value: vec![0_u8; 100].into() };
    let swap = SystemCommand::Swap(record, Retention::Journaled);
    cluster.node.submit(GroupId::PUBLIC, operation(), swap).await.unwrap().unwrap();
    id
}

async fn change_by_code(cluster: &Cluster, owner: &mut Owner, change: Change<'_>) {
    let code = owner.code.member_keys();
    cluster.push(&owner.change(Change { signer: Some(&code), ..change })).await.unwrap();
}

/// A wallet that arrives in a group is searched like those of a new leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_search_deletes_the_records_of_ended_passphrases_but_none_that_a_wallet_uses() {
    let (cluster, mut victim, _) = Cluster::with_wallet().await;
    cluster.await_newest_level().await;
    let (mut other, [used, ended]) = (Owner::new(2), [passphrase(), passphrase()]);
    cluster.create(&other.first).await.unwrap();
    change_by_code(&cluster, &mut victim, Change::add(&used)).await;
    for member in [&used, &ended] {
        change_by_code(
            &cluster,
            &mut other,
            Change { add: Some(member), ..Change::revoke(member) },
        )
        .await;
    }
    let kept = store_record(&cluster, &used).await;
    let left = store_record(&cluster, &ended).await;
    let node = &cluster.node;
    let exists = |id| node.replica(GroupId::PUBLIC).unwrap().register(id).unwrap().is_some();

    let to = GroupId(node.group_of(&other.wallet()).unwrap().0 ^ 1);
    while node.move_slot(operation(), Slot::of(&other.wallet()), to).await.unwrap().is_some() {}

    within(PATIENCE, "the ended record is gone", async || !exists(left)).await;
    assert!(exists(kept));
    change_by_code(&cluster, &mut victim, Change { erase: true, ..Change::default() }).await;
    within(PATIENCE, "the erased wallet's record is gone", async || !exists(kept)).await;
}
