//! Accepted pushes, and each rejection with its code.

use bytes::Bytes;
use crypto::MemberKeys;
use proto::v1::{CreateRequest, PushRequest};
use services::Registration;
use types::{
    Commit, Head, HeadHash, LinkPayload, MemberId, MemberSignature, RecordId, Revoke, Root,
    SignedHead, TreeHash, WalletId,
};

use crate::support::cluster::Cluster;
use crate::support::owner::{Change, Owner, forged, with_head};
use crate::support::{code, detail};

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_push_has_one_effect_and_the_same_answer() {
    let (cluster, mut owner) = (Cluster::single().await, Owner::new(1));
    assert_eq!(code(cluster.push(&owner.first).await), "not_found", "only `Create` creates");
    let created = cluster.create(&owner.first).await.unwrap();
    assert_eq!((created.seq, created.leader.as_str()), (1, ""), "the answering node leads");
    assert_eq!(created.head.as_ref(), owner.head.hash().as_bytes());
    assert_eq!(cluster.create(&owner.first).await.unwrap(), created);

    let id = owner.record();
    let one = owner.put(id, b"one");
    let pushed = cluster.push(&one).await.unwrap();
    let other = Commit { removed: vec![RecordId::from_bytes([0; 16])], ..one.clone() };
    assert_eq!(code(cluster.push(&other).await), "request_reused");
    assert_eq!(cluster.push(&owner.change(Change::remove(&[id]))).await.unwrap().seq, 3);
    assert_eq!(cluster.push(&one).await.unwrap(), pushed, "also after the head has moved");

    let group = cluster.node.group_of(&owner.wallet()).unwrap();
    let state = cluster.node.read(group).await.unwrap();
    assert_eq!(state.wallet(owner.wallet()).unwrap().unwrap().head.head().seq, 3);
    assert_eq!(state.audit_size().unwrap(), 1 + 3, "a leaf for the group, one for each commit");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_broken_rule_has_its_code() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let id = cluster.add_record(&mut owner, b"one").await;
    let good = owner.draft(Change::put(id, b"two"));
    let (stranger, recovery, tree) = (owner.device(), owner.code.member_keys(), [1; 32]);
    let signature = MemberSignature { member: owner.phone.id(), signature: [1; 64] };
    let invented = SignedHead::new(good.head.head(), signature).unwrap();
    let foreign = Owner::new(2).put(id, b"theirs").envelopes;
    let envelope = &good.envelopes[0];
    let edit = |change: &dyn Fn(&mut Head)| with_head(&good, &owner.phone, |head| change(head));
    let wallet = |byte| edit(&|head| head.wallet = WalletId::from_bytes([byte; 32]));
    let with = |envelopes: Vec<Bytes>| Commit { envelopes, ..good.clone() };
    let absent = Commit { removed: vec![RecordId::from_bytes([7; 16])], ..with(vec![]) };
    for (at, (expected, commit)) in [
        ("bad_signature", forged(&good)),
        ("bad_signature", Commit { head: invented, ..good.clone() }),
        ("denied", with_head(&good, &stranger, |_| {})),
        ("root", with_head(&good, &recovery, |_| {})),
        ("not_found", wallet(0)),
        ("region", wallet(9)),
        ("root", edit(&|head| head.root = Root::from_bytes(tree))),
        ("conflict", edit(&|head| head.prev = HeadHash::from_bytes(tree))),
        ("head_refused", edit(&|head| head.seq += 1)),
        ("head_refused", edit(&|head| head.history = TreeHash::from_bytes(tree))),
        ("head_refused", edit(&|head| head.links += 1)),
        ("other_wallet", with(foreign)),
        ("record_refused", absent),
        ("malformed", with(vec![envelope.slice(..100)])),
        ("malformed", with(vec![envelope.clone(), envelope.clone()])),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(code(cluster.push(&commit).await), expected, "case {at}");
    }
    assert_eq!(code(cluster.create(&good).await), "malformed", "a wallet begins with head 1");

    let newer = owner.put(id, b"three");
    assert_eq!(cluster.push(&newer).await.unwrap().seq, 3);
    let conflict = detail(&cluster.push(&good).await.unwrap_err());
    assert_eq!((conflict.code.as_str(), conflict.found_seq), ("conflict", 3));
    assert_eq!(conflict.found_head.as_ref(), newer.head.hash().as_bytes());

    let other = Owner::new(2).first;
    let swapped = Commit { links: other.links.clone(), ..owner.first.clone() };
    assert_eq!(code(cluster.create(&swapped).await), "request_reused");
    let without_key = Commit { links: other.links[..1].to_vec(), ..other };
    assert_eq!(code(cluster.create(&without_key).await), "head_refused");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_device_cannot_push_and_the_key_must_be_rotated() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let (tablet, id) = (owner.device(), owner.record());
    cluster.push(&owner.change(Change::add(&tablet))).await.unwrap();
    let last = owner.draft(Change { signer: Some(&tablet), ..Change::put(id, b"tablet") });
    let revoke = Change { rotate: false, ..Change::revoke(&tablet) };
    cluster.push(&owner.change(revoke)).await.unwrap();
    assert_eq!(code(cluster.push(&last).await), "member_inactive");
    assert_eq!(code(cluster.push(&forged(&last)).await), "bad_signature", "only to its owner");
    let phone = Change::put(id, b"phone");
    assert_eq!(code(cluster.push(&owner.draft(phone)).await), "rotation_due");
    let rotated = owner.change(Change { rotate: true, ..Change::put(id, b"phone") });
    assert_eq!(cluster.push(&rotated).await.unwrap().seq, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_wallet_accepts_no_push_and_shows_nothing() {
    let (cluster, mut owner, held) = Cluster::with_wallet().await;
    let id = cluster.add_record(&mut owner, b"one").await;
    let late = owner.draft(Change::put(id, b"two"));
    let code_keys = owner.code.member_keys();
    let erase = Change { signer: Some(&code_keys), erase: true, ..Change::default() };
    assert_eq!(cluster.push(&owner.change(erase)).await.unwrap().seq, 3);
    let next = owner.draft(Change::put(id, b"three"));
    for commit in [late, next] {
        assert_eq!(code(cluster.push(&commit).await), "erased");
    }
    assert_eq!(code(cluster.pull(&held).await), "erased");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_cannot_revoke_the_recovery_code() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let recovery = owner.code.member_keys().id();
    for (member, expected) in
        [(recovery, "not_authorised"), (MemberId::from_bytes([5; 16]), "link_refused")]
    {
        let commit = owner.forced(LinkPayload::Revoke(Revoke { member, reason: 1 }));
        assert_eq!(code(cluster.push(&commit).await), expected);
        let stranger = forged(&commit);
        assert_eq!(code(cluster.push(&stranger).await), "bad_signature", "rules are for members");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn creating_a_wallet_needs_a_token_if_the_cluster_has_some() {
    let tokens = Registration::tokens(["open sesame"]);
    let cluster = Cluster::single_with(|policy| policy.registration = tokens).await;
    let mut owner = Owner::new(1);
    for (token, expected) in [
        ("", "registration"),
        ("open sesam", "registration"),
        ("Open sesame", "registration"),
        ("open sesame", "ok"),
    ] {
        let (commit, registration_token) = (Some((&owner.first).into()), token.to_owned());
        let request = CreateRequest { commit, registration_token };
        assert_eq!(code(cluster.wallets().create(request).await), expected, "{token:?}");
    }
    let id = owner.record();
    assert_eq!(code(cluster.push(&owner.put(id, b"one")).await), "ok", "a push needs no token");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_of_a_newer_format_asks_for_an_update() {
    let cluster = Cluster::single().await;
    let mut newer = proto::v1::Commit::from(&Owner::new(1).first);
    let head = newer.head.as_mut().unwrap();
    let mut bytes = head.head.to_vec();
    bytes[4] = 2;
    head.head = bytes.into();
    for (commit, expected) in [(None, "malformed"), (Some(newer), "update")] {
        assert_eq!(
            code(cluster.wallets().push(PushRequest { receipt: false, commit }).await),
            expected
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_data_is_encrypted_once_more() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let id = owner.record();
    let commit = owner.put(id, b"one");
    cluster.push(&commit).await.unwrap();
    let group = cluster.node.group_of(&owner.wallet()).unwrap();
    let state = cluster.node.read(group).await.unwrap();
    let contains = |stored: &[u8], plain: &[u8]| stored.windows(plain.len()).any(|at| at == plain);
    let body = state.body(owner.wallet(), id).unwrap().unwrap();
    assert!(!contains(body.as_bytes(), &commit.envelopes[0][100..164]), "the envelope");
    let link = state.links(owner.wallet(), 0).unwrap().remove(1);
    assert_eq!(link.hash, owner.head.head().link);
    assert!(!contains(link.sealed.as_bytes(), b"HFln"), "the link");
}
