//! Control: over a link of 300 ms, each remedy ends within 5 s, while a stolen device next to the node keeps pushing.

use client::{Client, Keep, Record, RecoveryCode, RevokerCode, Storage};
use crypto::{MemberKeys, SoftwareMember};
use futures::future::join_all;
use ops::cluster::admin::channel;
use proto::convert::detail_of;
use proto::v1::{CreateRequest, PushRequest, wallets_client::WalletsClient};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{cell::Cell, time::Duration};
use sync::draft::{self, Chain, RecordChanges};
use tests::link::SlowLink;
use tests::{ClusterPlan, TestCluster, http, recover_options, set_passphrase};
use tokio::time::sleep;
use types::{Commit, Genesis};

mod full_wallet;

const BOUND: Duration = Duration::from_secs(5);
/// Leaves the rest of [`BOUND`] to the processors.
const ROUND_TRIPS_MAX: u32 = 14;
/// Between two pushes of the thief; far below a round trip.
const PAUSE: Duration = Duration::from_millis(50);
const WORDS: &str = "orbit velvet canyon pepper ladder mimic";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Remedy {
    Write,
    Revoke,
    Recover,
    RecoverByPassphrase,
    Erase,
}

async fn start() -> TestCluster {
    let cluster = ClusterPlan::of(1).start().await;
    cluster.await_newest_level().await;
    cluster
}

#[allow(clippy::print_stdout, reason = "`--nocapture` shows the measurements")]
fn report(remedy: &str, (time, round_trips): (Duration, u32)) -> Duration {
    println!("{remedy}: {round_trips} round trips, {time:.1?}");
    assert!(round_trips <= ROUND_TRIPS_MAX, "{remedy} took {round_trips} round trips");
    time
}

/// The stolen device writes with the ordinary client. The owner begins without a connection.
async fn against_writes(cluster: &TestCluster, remedy: Remedy) -> Duration {
    let link = SlowLink::to(cluster).await;
    let (mut stolen, code) = cluster.create_wallet("stolen").await;
    let handle = match remedy {
        Remedy::RecoverByPassphrase => Some(set_passphrase(&mut stolen, &code, WORDS).await),
        _ => None,
    };
    let stolen = stolen.into_shared();
    let phone = cluster.add_device(&code, "phone").await.into_shared();
    phone.reconnect(link.settings.clone()).unwrap();
    let client = Client::from_settings(&link.settings).unwrap();
    let count = Cell::new(0_u32);
    let write = async || {
        let number = count.replace(count.get() + 1);
        stolen.key_value().put("last seen", number.to_string()).await
    };
    write().await.unwrap();
    let thief = async {
        while write().await.is_ok() {
            sleep(PAUSE).await;
        }
        assert_ne!(remedy, Remedy::Write, "a turn only delays the other writer");
        std::future::pending().await
    };
    let options = recover_options("new", Keep::None);
    let owner = Box::pin(async {
        match remedy {
            Remedy::Write => {
                phone.put(Record::new("opaque", "note", b"text".to_vec())).await.unwrap();
                phone.push().await.unwrap();
            }
            Remedy::Revoke => phone.revoke(stolen.device()).await.unwrap(),
            Remedy::Erase => phone.erase(&code).await.unwrap(),
            Remedy::Recover => {
                client.recovery(Storage::Memory, &code).run(options).await.unwrap();
            }
            Remedy::RecoverByPassphrase => {
                let access = client.passphrase_access(&handle.unwrap(), WORDS).await.unwrap();
                let recovery = client::Recovery::by_passphrase(Storage::Memory, &access).unwrap();
                recovery.run(options).await.unwrap();
            }
        }
    });

    let measured = tokio::select! {
        measured = link.measure(owner) => measured,
        never = thief => never,
    };

    assert_eq!(write().await.is_ok(), remedy == Remedy::Write, "{remedy:?}");
    report(&format!("{remedy:?}"), measured)
}

/// Each commit of the stolen device revokes the device that it has added last, adds another, and rotates. After each,
/// it sends an outdated revocation.
async fn against_links(cluster: &TestCluster, seed: u64, by_revoker: bool) -> Duration {
    let (link, rng) = (SlowLink::to(cluster).await, &mut StdRng::seed_from_u64(seed));
    let (code, revoker) = (RecoveryCode::generate(rng), RevokerCode::generate(rng));
    let [stolen, older, mut last] = [(); 3].map(|()| SoftwareMember::generate_device(rng));
    let (code_keys, revoker_keys) = (code.member_keys(), revoker.member_keys());
    let signers: [&dyn MemberKeys; 5] = [&stolen, &code_keys, &revoker_keys, &older, &last];
    let members = signers.iter().map(|keys| *keys.member()).collect();
    let mut chain =
        Chain::begin(&signers, Genesis { region: 0, nonce: rng.random(), members }).unwrap();
    let mut key = chain.rotate(&stolen, None).unwrap();
    let created = draft::commit(None, chain, RecordChanges::default(), &stolen, 0).unwrap();
    let node = channel(&cluster.endpoints()[0], http::tls(cluster, &["h2"])).await.unwrap();
    let mut node = WalletsClient::new(node);
    let commit = Some((&created.commit).into());
    node.create(CreateRequest { commit, ..Default::default() }).await.unwrap();
    let mut push = async |commit: &Commit| {
        let pushed = node.push(PushRequest { receipt: false, commit: Some(commit.into()) }).await;
        pushed.map_or_else(|status| detail_of(&status).unwrap().code, |_| "ok".to_owned())
    };
    let thief = async {
        let mut known = created.after;
        loop {
            let (mut next, mut outdated) = (Chain::of(&known), Chain::of(&known));
            let new = SoftwareMember::generate_device(rng);
            next.revoke(&stolen, last.id()).unwrap();
            next.add(&[&stolen, &new], new.member(), &key).unwrap();
            let next_key = next.rotate(&stolen, Some(&key)).unwrap();
            outdated.revoke(&stolen, older.id()).unwrap();
            let [next, outdated] = [next, outdated].map(|chain| {
                draft::commit(Some(&known), chain, RecordChanges::default(), &stolen, 0).unwrap()
            });
            match push(&next.commit).await.as_str() {
                "ok" => {
                    (known, key, last) = (next.after, next_key, new);
                    push(&outdated.commit).await;
                }
                "busy" | "conflict" => {}
                refusal => return (refusal.to_owned(), known.head.head().seq),
            }
            sleep(PAUSE).await;
        }
    };
    let client = Client::from_settings(&link.settings).unwrap();
    let owner = Box::pin(async {
        if by_revoker {
            client.revoker(&revoker).await.unwrap().revoke(stolen.id()).await.unwrap();
        } else {
            let recovery = client.recovery(Storage::Memory, &code);
            recovery.run(recover_options("new", Keep::None)).await.unwrap();
        }
    });

    let (measured, (refusal, heads)) = tokio::join!(link.measure(owner), thief);

    assert!(refusal == "member_inactive" && heads > 5, "{refusal} after {heads} heads");
    report(if by_revoker { "Revoker against links" } else { "Recover against links" }, measured)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_distant_owner_writes_revokes_recovers_and_erases_while_a_device_keeps_writing() {
    use Remedy::*;
    let _alone = crate::run_alone().await;
    let cluster = start().await;
    // Stretching a passphrase would hold up the others.
    for remedies in [&[Write, Revoke, Recover, Erase][..], &[RecoverByPassphrase][..]] {
        crate::assert_median(3, BOUND, async || {
            let races = remedies.iter().map(|remedy| Box::pin(against_writes(&cluster, *remedy)));
            join_all(races).await.into_iter().max().unwrap()
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn distant_codes_win_against_a_device_that_keeps_changing_the_members() {
    let _alone = crate::run_alone().await;
    let (cluster, mut seed) = (start().await, 0_u64);
    crate::assert_median(3, BOUND, async || {
        seed += 2;
        let races = [against_links(&cluster, seed, true), against_links(&cluster, seed + 1, false)];
        join_all(races).await.into_iter().max().unwrap()
    })
    .await;
}
