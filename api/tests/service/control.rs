//! A stolen device cannot keep the owner from revoking, recovering or erasing, by its speed or by using up limits.
//!
//! The first device of each wallet, `owner.phone`, is the stolen one.

use crypto::SoftwareMember;
use futures::TryStreamExt;
use proto::v1::LinksRequest;
use store::Policy;
use tonic::Request;
use types::Commit;

use crate::support::PATIENCE;
use crate::support::client::{LINKS, PULL, pull_all};
use crate::support::cluster::Cluster;
use crate::support::code;
use crate::support::owner::{Change, Owner, forged, with_head};

fn rotation() -> Change<'static> {
    Change { rotate: true, ..Change::default() }
}

fn revocation_by<'a>(signer: &'a SoftwareMember, owner: &Owner) -> Change<'a> {
    Change { signer: Some(signer), ..Change::revoke(&owner.phone) }
}

/// Lets a rotation of the stolen device overtake these commits.
async fn overtake(cluster: &Cluster, owner: &mut Owner, commits: &[&Commit]) {
    cluster.push(&owner.change(rotation())).await.unwrap();
    for commit in commits {
        assert_eq!(code(cluster.push(commit).await), "conflict");
    }
}

/// The stolen device can neither write, rotate nor add a device, nor revoke one of its own.
async fn assert_held_back(cluster: &Cluster, owner: &mut Owner, accomplice: &SoftwareMember) {
    let (new, id) = (owner.device(), owner.record());
    let by_accomplice = Change { signer: Some(accomplice), ..Change::put(id, b"x") };
    let changes = [
        Change::put(id, b"x"),
        by_accomplice,
        rotation(),
        Change::add(&new),
        Change::revoke(accomplice),
    ];
    let commits = changes.map(|change| owner.draft(change));
    let results =
        futures::future::join_all(commits.iter().map(|commit| cluster.push(commit))).await;
    assert_eq!(Vec::from_iter(results.into_iter().map(code)), ["busy"; 5]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_that_has_lost_once_wins_despite_the_revocations_of_the_thief() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let tablet = cluster.add_device(&mut owner).await;
    let accomplice = cluster.add_device(&mut owner).await;
    let of_thief = owner.draft(Change::revoke(&tablet));
    let of_accomplice =
        owner.draft(Change { signer: Some(&accomplice), ..Change::revoke(&tablet) });
    let revocation = owner.draft(revocation_by(&tablet, &owner));

    overtake(&cluster, &mut owner, &[&of_thief, &of_accomplice, &revocation]).await;

    assert_held_back(&cluster, &mut owner, &accomplice).await;
    cluster.push(&owner.change(revocation_by(&tablet, &owner))).await.unwrap();
    let next = Change { signer: Some(&tablet), ..Change::revoke(&accomplice) };
    cluster.push(&owner.change(next)).await.unwrap();
    let write = Change { signer: Some(&tablet), ..owner.new_records(1, 1) };
    cluster.push(&owner.change(write)).await.expect("the turns of revoked devices end");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_or_an_erasure_that_has_lost_once_wins() {
    for erase in [false, true] {
        let (cluster, mut owner, _) = Cluster::with_wallet().await;
        let accomplice = cluster.add_device(&mut owner).await;
        let (paper, new) = (owner.code.member_keys(), owner.device());
        let remedy = |owner: &mut Owner| {
            let add = (!erase).then_some(&new);
            let commit =
                owner.draft(Change { signer: Some(&paper), add, erase, ..Change::default() });
            with_head(&commit, add.unwrap_or(&paper), |_| {})
        };
        let first = remedy(&mut owner);

        overtake(&cluster, &mut owner, &[&first]).await;

        assert_held_back(&cluster, &mut owner, &accomplice).await;
        cluster.push(&remedy(&mut owner)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_code_gets_its_turn_although_the_thief_has_revoked_the_target_first() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let former = cluster.add_device(&mut owner).await;
    let accomplice = cluster.add_device(&mut owner).await;
    let paper = owner.code.member_keys();
    let late = owner.draft(Change { signer: Some(&paper), ..Change::revoke(&former) });
    cluster.push(&owner.change(Change::revoke(&former))).await.unwrap();

    assert_eq!(code(cluster.push(&late).await), "conflict");

    assert_held_back(&cluster, &mut owner, &accomplice).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forged_and_repeated_links_get_no_turn() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let (paper, tablet) = (owner.code.member_keys(), owner.device());
    let added = owner.change(Change { signer: Some(&paper), ..Change::add(&tablet) });
    cluster.push(&added).await.unwrap();
    let repeated = with_head(&added, &owner.phone, |_| {});
    let unsigned = forged(&owner.draft(revocation_by(&paper, &owner)));

    overtake(&cluster, &mut owner, &[&repeated]).await;
    assert_eq!(code(cluster.push(&unsigned).await), "bad_signature");

    let write = Change { signer: Some(&tablet), ..owner.new_records(1, 1) };
    cluster.push(&owner.change(write)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_remedies_and_writes_pass_at_the_limit_of_links() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    cluster.await_newest_level().await;
    cluster.limit(&owner.wallet(), Policy::FLOOR).await;
    let tablet = cluster.add_device(&mut owner).await;
    while owner.membership.links() < Policy::FLOOR.wallet_links {
        cluster.push(&owner.change(rotation())).await.unwrap();
    }
    let (paper, new) = (owner.code.member_keys(), owner.device());
    for change in [rotation(), Change::add(&new)] {
        assert_eq!(code(cluster.push(&owner.draft(change)).await), "quota_full");
    }

    let changes = [
        revocation_by(&tablet, &owner),
        Change { signer: Some(&paper), add: Some(&new), ..Change::revoke(&tablet) },
        Change { signer: Some(&new), ..owner.new_records(1, 1) },
        Change { signer: Some(&paper), erase: true, ..Change::default() },
    ];
    for change in changes {
        cluster.push(&owner.change(change)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_pulls_of_any_number_of_devices_leave_a_pull_for_the_owner() {
    let (cluster, mut owner, _) = Cluster::limited_with_wallet(|limits| {
        (limits.pulls, limits.pulls_per_wallet, limits.reads_per_member) = (32, 2, 1);
    })
    .await;
    let tablet = cluster.add_device(&mut owner).await;
    let records = owner.new_records(12, 250_000);
    cluster.push(&owner.change(records)).await.unwrap();
    let mut unread = Vec::new();
    for _ in 0..12 {
        let accomplice = cluster.add_device(&mut owner).await;
        let held = cluster.open(owner.wallet(), &accomplice).await.unwrap();
        unread.push(cluster.begin_pull(&held, pull_all(&held)).await);
    }
    assert_eq!(code(unread.pop().unwrap()), "busy");

    let held = cluster.open(owner.wallet(), &tablet).await.unwrap();

    assert_eq!(code(cluster.pull(&held).await), "ok");
}

fn brief<T>(mut request: Request<T>) -> Request<T> {
    request.metadata_mut().insert("prefer", "brief".parse().unwrap());
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_pulls_of_any_number_of_wallets_leave_room_and_memory_for_a_remedy() {
    let (cluster, _, own) = Cluster::limited_with_wallet(|limits| {
        (limits.pulls, limits.stream_bytes, limits.stall_max) = (4, 1 << 20, 10 * PATIENCE);
    })
    .await;
    let mut unread = Vec::new();
    for seed in 2..7 {
        let other = Owner::new(seed);
        cluster.create(&other.first).await.unwrap();
        let held = cluster.open(other.wallet(), &other.phone).await.unwrap();
        unread.push(cluster.begin_pull(&held, pull_all(&held)).await.unwrap());
    }
    assert_eq!(code(cluster.pull(&own).await), "busy");

    let remedy = async {
        let request = brief(cluster.with_session(&own, PULL, pull_all(&own)));
        cluster.wallets().pull(request).await?.into_inner().try_collect::<Vec<_>>().await?;
        cluster.links(&own, 0).await
    };

    assert_eq!(code(tokio::time::timeout(PATIENCE, remedy).await.unwrap()), "ok");
    assert_eq!(code(unread.pop().unwrap().try_collect::<Vec<_>>().await), "busy");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_brief_listing_of_links_begins_with_the_last_one_of_the_head() {
    let (cluster, owner, held) = Cluster::with_wallet().await;
    let all = LinksRequest { wallet: held.session.wallet.clone(), from: 0 };

    let frames = cluster.devices().links(brief(cluster.with_session(&held, LINKS, all))).await;

    let links: Vec<_> = frames.unwrap().into_inner().try_collect().await.unwrap();
    assert_eq!(links, cluster.links(&held, owner.membership.links() - 1).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn one_device_cannot_use_up_the_challenges_and_proofs_of_a_node() {
    let (cluster, mut owner, stolen) = Cluster::limited_with_wallet(|limits| {
        (limits.challenges, limits.proofs) = (100, 100);
    })
    .await;
    let tablet = cluster.add_device(&mut owner).await;
    while cluster.open(owner.wallet(), &owner.phone).await.is_ok() {}
    while cluster.pull(&stolen).await.is_ok() {}

    let held = cluster.open(owner.wallet(), &tablet).await.unwrap();

    assert_eq!(code(cluster.pull(&held).await), "ok");
}
