//! A node, the client's verification and a model of the rules agree on random sequences of signed links.

use crate::devices::channel;
use crypto::opaque::{Handle, Registration, Verifier};
use crypto::{MemberKeys, RecoveryCode, RevokerCode, SoftwareMember};
use proto::v1::{self, pull_reply::Part, wallets_client::WalletsClient};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use sync::draft::{self, Chain, RecordChanges};
use sync::known::Known;
use sync::verify::{Received, Verified, verify};
use tests::TestCluster;
use types::MemberKind::{self, Device, Passphrase, Revoker};
use types::{Add, Commit, Genesis, Head, LinkPayload, Revoke, Secret, SignedLink};

/// A commit with this link, whether or not the rules allow it.
fn commit(known: &Known, link: SignedLink, signer: &SoftwareMember) -> Commit {
    let before = *known.head.head();
    let head = Head {
        seq: before.seq + 1,
        prev: known.head.hash(),
        history: known.frontier.root(),
        links: before.links + 1,
        link: link.hash(),
        signer: signer.id(),
        ..before
    };
    let head = crypto::sign_head(&mut rand::rng(), signer, &head).unwrap();
    Commit { head, between: vec![], links: vec![link], envelopes: vec![], removed: vec![] }
}

fn passphrase(rng: &mut StdRng) -> SoftwareMember {
    let (words, handle) = (Secret::new("words".into()), Handle::generate(rng));
    let (registration, first) = Registration::begin(rng, &words).unwrap();
    let response = Verifier::generate(rng).register(&handle.locator(), &first).unwrap();
    registration.finish(rng, &words, &handle, &response).unwrap().0
}

#[tokio::test(flavor = "multi_thread")]
async fn client_server_and_model_agree_on_random_links() {
    let cluster =
        tests::ClusterPlan::of(1).setting("limits.refusals_per_second", 1_000_000).start().await;
    let (mut node, rng) = (WalletsClient::new(channel(&cluster)), &mut StdRng::seed_from_u64(19));
    let mut pool = vec![
        SoftwareMember::generate_device(rng),
        passphrase(rng),
        RevokerCode::generate(rng).member_keys(),
    ];
    pool.extend([(); 2].map(|()| RecoveryCode::generate(rng).member_keys()));
    pool.extend([(); 3].map(|()| SoftwareMember::generate_device(rng)));
    // The first device signs all heads and is never revoked.
    let (first, kind, mut outcomes) = (&pool[0], |at: usize| pool[at].member().kind(), [0; 2]);
    for _ in 0..25 {
        let genesis = Genesis { region: 0, nonce: rng.random(), members: vec![*first.member()] };
        let mut chain = Chain::begin(&[first], genesis).unwrap();
        let mut key = chain.rotate(first, None).unwrap();
        let created = draft::commit(None, chain, RecordChanges::default(), first, 0).unwrap();
        let first_commit = Some((&created.commit).into());
        node.create(v1::CreateRequest { commit: first_commit, ..Default::default() })
            .await
            .unwrap();
        let (mut known, mut links, mut ever, mut active) =
            (created.after, created.commit.links, vec![0], vec![0]);
        for _ in 0..60 {
            let (by, on) = (*ever.choose(rng).unwrap(), rng.random_range(1..pool.len()));
            let (member, next) = (*pool[on].member(), key.successor(rng));
            let is_code = |at: usize| kind(at) == MemberKind::RecoveryCode;
            let (payload, is_allowed) = match rng.random_range(0..6) {
                0 => {
                    let members = active.iter().map(|at| pool[*at].member());
                    let rotate = next.rotate(rng, Some(&key), members).unwrap();
                    (LinkPayload::Rotate(rotate), kind(by) != Revoker)
                }
                1 | 2 => {
                    let may =
                        is_code(by) || (kind(on) == Device && kind(by) != Passphrase && on != by);
                    let revoke = Revoke { member: member.id(), reason: 0 };
                    (LinkPayload::Revoke(revoke), may && active.contains(&on))
                }
                _ => {
                    let is_first_code =
                        is_code(on) && kind(by) == Device && !ever.iter().copied().any(is_code);
                    let may = is_code(by)
                        || is_first_code
                        || (is_code(on) && kind(by) == Passphrase)
                        || (kind(on) == Device && kind(by) != Revoker);
                    let seal = key.grant_to(rng, &member).ok();
                    let add = Add { member, generation: key.generation(), seal };
                    (LinkPayload::Add(add), may && !ever.contains(&on))
                }
            };
            let is_allowed = is_allowed && active.contains(&by);
            let link = Chain::of(&known).next_link(pool[by].id(), payload);
            let signed = crypto::sign_link(rng, &[&pool[by], &pool[on]], &link).unwrap();
            let commit = commit(&known, signed, first);

            let request = v1::PushRequest { receipt: false, commit: Some((&commit).into()) };
            // A node whose disk stalls answers `Unknown`. That is no verdict, and asks for the same request again.
            let server = tests::until("a verdict", async || {
                let answer = node.push(request.clone()).await;
                let code = answer.as_ref().err().map(tonic::Status::code);
                (code != Some(tonic::Code::Unknown)).then_some(answer)
            })
            .await;
            let received = Received { links: commit.links, ..Received::new(commit.head, false) };
            let client = verify(link.wallet, Some(&known), &links, first, &received);

            let verdicts = [server.is_ok(), client.is_ok()];
            assert_eq!(verdicts, [is_allowed; 2], "{by} on {on}: {link:?}, {server:?}");
            outcomes[usize::from(is_allowed)] += 1;
            let Ok(verified) = client else { continue };
            match link.payload {
                LinkPayload::Rotate(_) => key = next,
                LinkPayload::Revoke(_) => active.retain(|at| *at != on),
                _ => [&mut ever, &mut active].into_iter().for_each(|list| list.push(on)),
            }
            known = verified.known;
            links.extend(verified.links);
            let members = known.membership.active_members().map(|state| state.id);
            assert!(members.eq(active.iter().map(|at| pool[*at].id())));
        }
    }
    assert!(outcomes.iter().all(|count| *count > 200), "{outcomes:?}");
}

/// Reads a wallet with its recovery code, and changes nothing.
pub(crate) async fn pull(code: &SoftwareMember, cluster: &TestCluster) -> Verified {
    let mut recovery = v1::recovery_client::RecoveryClient::new(channel(cluster));
    let key = crypto::es256::SoftwareKey::generate(&mut rand::rng());
    let issued = recovery.challenge(v1::ChallengeRequest {}).await.unwrap().into_inner();
    let challenge = types::Challenge {
        suite: types::Suite::P256,
        usage: types::ChallengeUse::Recovery,
        cluster: types::ClusterId::parse(&issued.cluster).unwrap(),
        wallet: types::WalletId::ZERO,
        member: code.id(),
        nonce: issued.nonce[..].try_into().unwrap(),
        ephemeral: *key.public(),
        expires_s: issued.expires,
    };
    let signed = crypto::sign_challenge(&mut rand::rng(), code, &challenge).unwrap();
    let open = v1::OpenRequest {
        locator: code.member().locator().unwrap().as_ref().to_vec().into(),
        challenge: challenge.encode().into(),
        signature: signed.signature.to_vec().into(),
    };
    let v1::Session { token, wallet, .. } =
        recovery.open(open).await.unwrap().into_inner().sessions.remove(0);
    let subject =
        crypto::dpop::Request { method: "POST", uri: "/holdfast.v1.Wallets/Pull", token: &token };
    let proof = crypto::dpop::build(&mut rand::rng(), &key, &subject, issued.expires - 60).unwrap();
    let mut request = tonic::Request::new(v1::PullRequest { wallet, ..Default::default() });
    request.metadata_mut().insert("authorization", format!("DPoP {token}").parse().unwrap());
    request.metadata_mut().insert("dpop", proof.parse().unwrap());
    let mut frames = WalletsClient::new(channel(cluster)).pull(request).await.unwrap().into_inner();
    let Some(Part::Start(start)) = frames.message().await.unwrap().unwrap().part else {
        panic!("no start")
    };
    let mut received = Received::new((&start.head.unwrap()).try_into().unwrap(), false);
    while let Some(frame) = frames.message().await.unwrap() {
        match frame.part.unwrap() {
            Part::Link(link) => received.links.push((&link).try_into().unwrap()),
            Part::HeadHashes(hashes) => received
                .head_hashes
                .extend(hashes.chunks(32).map(|hash| types::HeadHash::parse(hash).unwrap())),
            Part::Envelope(envelope) => received.envelopes.push(envelope.into()),
            _ => {}
        }
    }
    verify(received.head.head().wallet, None, &[], code, &received).unwrap()
}

/// Appends a wallet's last link in one cluster to its older state in another one.
pub(crate) async fn copy_last_link(code: &RecoveryCode, from: &TestCluster, to: &TestCluster) {
    let code = code.member_keys();
    let commit =
        commit(&pull(&code, to).await.known, pull(&code, from).await.links.pop().unwrap(), &code);
    WalletsClient::new(channel(to))
        .push(v1::PushRequest { receipt: false, commit: Some((&commit).into()) })
        .await
        .unwrap();
}
