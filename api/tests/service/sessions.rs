//! How sessions are opened, and each rejection of a token, a proof or a challenge.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crypto::es256::SoftwareKey;
use crypto::{MemberKeys, SoftwareMember};
use net::listener::{ChannelBinding, PeerAddress};
use proto::v1::{ChallengeRequest, OpenReply, OpenRequest};
use tonic::{Code, Request, Status};
use types::hash::signed_message;
use types::{Challenge, ChallengeUse, ClusterId, MemberId, WalletId};

use crate::support::client::{
    Held, LINKS, PULL, new_key, new_rng, pull_all, sign, sign_invitation,
};
use crate::support::cluster::{Cluster, Member};
use crate::support::owner::{Change, Owner};
use crate::support::{code, detail};

#[tokio::test(flavor = "multi_thread")]
async fn a_session_lasts_fifteen_minutes_and_its_challenge_one() {
    let (cluster, owner, held) = Cluster::with_wallet().await;
    assert_eq!(held.session.wallet.as_ref(), owner.wallet().as_bytes());
    let left_s = held.session.expires - cluster.now_s();
    assert!((890..=900).contains(&left_s), "{left_s} s");
    let answer = async || cluster.answer(owner.wallet(), &owner.phone, &new_key()).await;
    let (once, late) = (answer().await, answer().await);
    assert_eq!(code(cluster.exchange(once.clone(), new_key()).await), "ok");
    assert_eq!(code(cluster.exchange(once, new_key()).await), "challenge", "used");
    cluster.advance_clock(Duration::from_secs(62));
    assert_eq!(code(cluster.exchange(late, new_key()).await), "challenge", "expired");
    cluster.advance_clock(Duration::from_secs(828));
    assert_eq!(code(cluster.pull(&held).await), "ok");
    cluster.advance_clock(Duration::from_secs(11));
    assert_eq!(code(cluster.pull(&held).await), "session");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signed_binding_expires_like_a_challenge() {
    let (cluster, owner, held) = Cluster::with_wallet().await;
    let (challenge, _) = cluster.answer(owner.wallet(), &owner.phone, &new_key()).await;
    // The nonce stands in for the value that TLS exports.
    let value = Challenge::parse(&challenge).unwrap().nonce;
    let message = signed_message("holdfast/1 connection", &challenge);
    let signature = owner.phone.sign(&mut new_rng(), &message).unwrap();
    let opening = hex::encode([&challenge[..], &signature].concat());
    let pull = async |connection_age_s, headers: &[(&'static str, &str)]| {
        let since = Instant::now() - Duration::from_secs(connection_age_s);
        let mut request = Request::new(pull_all(&held));
        request.extensions_mut().insert(ChannelBinding { value, since });
        for (name, text) in headers {
            request.metadata_mut().insert(*name, text.parse().unwrap());
        }
        cluster.wallets().pull(request).await.map(|reply| reply.metadata().clone())
    };

    let granted = pull(50, &[("holdfast-open", &opening)]).await.unwrap();
    let late = pull(61, &[("holdfast-open", &opening)]).await;

    assert_eq!(code(late), "challenge");
    let header = |name: &str| granted.get(name).unwrap().to_str().unwrap();
    let token = format!("DPoP {}", header("holdfast-session"));
    let pass = [("authorization", token.as_str()), ("holdfast-pass", header("holdfast-pass"))];
    assert_eq!(code(pull(61, &pass).await), "ok", "the pass lasts as long as its session");
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_learn_nothing_from_a_rejected_challenge() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let stranger = owner.device();
    // In a region that is served.
    let unknown = WalletId::from_bytes(std::array::from_fn(|at| at as u8));
    let (mut errors, own) = (Vec::new(), owner.wallet());
    for (wallet, keys, flip) in [
        (own, &stranger, 0),
        (unknown, &stranger, 0),
        (unknown, &owner.phone, 0),
        (own, &owner.phone, 1),
    ] {
        let (challenge, mut signature) = cluster.answer(wallet, keys, &new_key()).await;
        signature[40] ^= flip;
        let status = cluster.exchange((challenge, signature), new_key()).await.err().unwrap();
        assert_eq!(status.code(), Code::Unauthenticated);
        errors.push(detail(&status));
    }
    assert_eq!(errors[0].code, "denied");
    assert!(errors.iter().all(|error| *error == errors[0]), "{errors:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_challenge_must_have_the_values_of_its_invitation() {
    let (cluster, owner, _) = Cluster::with_wallet().await;
    let (answer, _) = cluster.answer(owner.wallet(), &owner.phone, &new_key()).await;
    let valid = Challenge::parse(&answer).unwrap();
    let (mut nonce, mut other_node) = (valid.nonce, valid.nonce);
    nonce[31] ^= 1;
    other_node[0] = 0xff;
    let (usage, wallet) = (ChallengeUse::Recovery, WalletId::ZERO);
    for (expected, challenge) in [
        ("challenge", Challenge { cluster: ClusterId::from_bytes([1; 16]), ..valid }),
        ("challenge", Challenge { nonce, ..valid }),
        ("challenge", Challenge { nonce: other_node, ..valid }),
        ("challenge", Challenge { expires_s: valid.expires_s + 600, ..valid }),
        ("denied", Challenge { member: MemberId::from_bytes([1; 16]), ..valid }),
        ("malformed", Challenge { usage, wallet, ..valid }),
        // No rejection has used up the nonce.
        ("ok", valid),
    ] {
        let signed = sign(&challenge, &owner.phone);
        assert_eq!(code(cluster.exchange(signed, new_key()).await), expected, "{challenge:?}");
    }
    let refused = cluster.open(owner.wallet(), &owner.code.member_keys()).await;
    assert_eq!(code(refused), "denied", "a recovery code is no device");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_read_needs_a_token_and_a_new_proof_for_it() {
    let (cluster, owner, held) = Cluster::with_wallet().await;
    let other = cluster.open(owner.wallet(), &owner.phone).await.unwrap();
    let stolen = Held { session: held.session.clone(), key: new_key() };
    let now_s = cluster.now_s();
    let good = held.proof("POST", PULL, now_s);
    let proof = |proof: &str| held.with_proof(proof, pull_all(&held));
    let token = |token: String| {
        let mut request = proof(&good);
        request.metadata_mut().insert("authorization", token.parse().unwrap());
        request
    };
    let (mut no_proof, mut two_proofs) = (proof(&good), proof(&good));
    no_proof.metadata_mut().remove("dpop");
    two_proofs.metadata_mut().append("dpop", good.parse().unwrap());
    for (what, request, expected) in [
        ("nothing", Request::new(pull_all(&held)), "session"),
        ("another scheme", token(format!("Bearer {}", held.session.token)), "session"),
        ("an altered token", token(format!("DPoP A{}", &held.session.token[1..])), "session"),
        ("no proof", no_proof, "proof"),
        ("two proofs", two_proofs, "proof"),
        ("no JWT", proof("a.b.c"), "proof"),
        ("another method", proof(&held.proof("GET", PULL, now_s)), "proof"),
        ("another target", proof(&held.proof("POST", LINKS, now_s)), "proof"),
        ("an old proof", proof(&held.proof("POST", PULL, now_s - 62)), "proof"),
        ("a proof from the future", proof(&held.proof("POST", PULL, now_s + 20)), "proof"),
        ("another key's proof", proof(&stolen.proof("POST", PULL, now_s)), "proof"),
        ("another token's proof", proof(&other.proof("POST", PULL, now_s)), "proof"),
    ] {
        let status = cluster.wallets().pull(request).await.unwrap_err();
        let found = (detail(&status).code, status.code());
        assert_eq!(found, (expected.to_owned(), Code::Unauthenticated), "{what}");
    }
    for expected in ["ok", "proof"] {
        assert_eq!(code(cluster.wallets().pull(proof(&good)).await), expected);
    }
}

/// Opens sessions with a recovery code.
async fn recover(
    cluster: &Cluster,
    locator: &[u8],
    keys: &SoftwareMember,
    key: &SoftwareKey,
) -> Result<OpenReply, Status> {
    recover_from(cluster, 1, locator, keys, key).await
}

/// As [`recover`], from the address with this last byte.
async fn recover_from(
    cluster: &Cluster,
    host: u8,
    locator: &[u8],
    keys: &SoftwareMember,
    key: &SoftwareKey,
) -> Result<OpenReply, Status> {
    let invitation = cluster.recovery().challenge(ChallengeRequest {}).await?.into_inner();
    let (usage, wallet) = (ChallengeUse::Recovery, WalletId::ZERO);
    let (challenge, signature) = sign_invitation(&invitation, usage, wallet, keys, key);
    let (locator, challenge) = (locator.to_vec().into(), challenge.into());
    let mut request = Request::new(OpenRequest { locator, challenge, signature: signature.into() });
    request.extensions_mut().insert(PeerAddress(SocketAddr::from(([192, 0, 2, host], 40_000))));
    Ok(cluster.recovery().open(request).await?.into_inner())
}

fn locator(keys: &SoftwareMember) -> Vec<u8> {
    keys.member().locator().unwrap().as_bytes().to_vec()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_code_opens_its_wallet_until_it_is_replaced() {
    let (cluster, mut owner, _) = Cluster::with_wallet().await;
    let (old, new, key) = (owner.code.member_keys(), Owner::new(2).code.member_keys(), new_key());
    let mut opened = recover(&cluster, &locator(&old), &old, &key).await.unwrap();
    assert_eq!(opened.sessions.len(), 1);
    let held = Held { session: opened.sessions.remove(0), key };
    assert_eq!(held.session.wallet.as_ref(), owner.wallet().as_bytes());
    assert!(cluster.pull(&held).await.unwrap().len() > 3);

    let wrong_key = recover(&cluster, &locator(&old), &new, &held.key).await.unwrap_err();
    let no_wallet = recover(&cluster, &[9; 16], &old, &held.key).await.unwrap_err();
    assert_eq!(detail(&wrong_key).code, "denied");
    assert_eq!(detail(&wrong_key), detail(&no_wallet), "strangers learn nothing");
    assert_eq!(code(recover(&cluster, &[9; 15], &old, &held.key).await), "malformed");

    let revoke = Change { signer: Some(&old), rotate: false, ..Change::revoke(&old) };
    cluster.push(&owner.change(Change { add: Some(&new), ..revoke })).await.unwrap();
    assert_eq!(code(recover(&cluster, &locator(&old), &old, &held.key).await), "denied");
    assert_eq!(code(recover(&cluster, &locator(&new), &new, &held.key).await), "ok");
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_attempts_are_limited_per_locator_and_in_total() {
    let (cluster, owner, _) = Cluster::limited_with_wallet(|limits| {
        let every = Duration::from_secs(3600);
        limits.recovery = services::Rate { burst: 12, every };
        limits.recovery_per_locator = services::Rate { burst: 2, every };
    })
    .await;
    let (right, wrong) = (owner.code.member_keys(), Owner::new(2).code.member_keys());
    let known = locator(&right);
    let fail = async |host: u8, locator: &[u8], expected: &str| {
        let status = recover_from(&cluster, host, locator, &wrong, &new_key()).await.unwrap_err();
        let detail = detail(&status);
        assert_eq!(detail.code, expected, "address {host}");
        assert_eq!(detail.retry_after_ms > 3_000_000, expected == "busy", "{detail:?}");
    };

    // Each address has two attempts for a locator, and three in all. Its refusals cost the others nothing.
    for host in 1..=4 {
        for expected in ["denied", "denied", "busy", "busy"] {
            fail(host, &known, expected).await;
        }
        fail(host, &[1; 16], "denied").await;
        fail(host, &[2; 16], "busy").await;
    }
    fail(5, &[3; 16], "busy").await;

    // The right code has a rate of its own.
    for expected in ["ok", "ok", "busy"] {
        assert_eq!(code(recover(&cluster, &known, &right, &new_key()).await), expected);
    }
}

/// After a restart, a node accepts sessions before it has replayed the slots of the cluster.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_does_not_know_the_slots_does_not_deny_that_a_wallet_exists() {
    let (_cluster, _, held) = Cluster::with_wallet().await;
    let starting = Member::without_cluster().await;

    assert_eq!(starting.open_mailbox(&held, 1).await, "no_cluster");
}
