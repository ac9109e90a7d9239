//! Faults and a hostile cluster. tests/tests/embedding/both_clusters.rs has the rules of the calls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, future::BoxFuture};
use http_body_util::{BodyExt, Full};
use parking_lot::Mutex;
use proptest::prelude::*;
use tonic::body::Body;

use super::*;
use crate::fake::{Fake, Fault};
use crate::runtime::Instant;
use crate::testing::{Cluster, call::Answer};
use crate::wallet::tests::{assert_error, create};
use crate::{Class, Client, ClientError, Deadlines, Endpoint, Event, Protection, Transport};

mod costs;
mod groups;
mod restores;
mod safety;
mod watches;

async fn replica(client: Client, of: &KeyValue) -> KeyValue {
    client.load(&of.wallet.save().unwrap(), &Protection::FileMode).await.unwrap().key_value()
}

async fn replicas() -> (Fake, KeyValue, KeyValue) {
    let (fake, wallet, _) = create().await;
    let first = wallet.into_shared().key_value();
    let second = replica(fake.client(), &first).await;
    (fake, first, second)
}

async fn version(records: &KeyValue) -> Option<Version> {
    records.get("k").await.unwrap().map(|entry| entry.version)
}

#[tokio::test(start_paused = true)]
async fn a_write_succeeds_once_although_no_push_is_ever_confirmed() {
    let (fake, records, other) = replicas().await;
    fake.fail_always(&Fault::LoseResponse);

    let written = records.put_if("k", "one", None).await.unwrap();
    assert_eq!(version(&other).await, Some(written));
    assert!(records.delete("k").await.unwrap());

    assert_eq!(fake.wallet(&records.wallet.id()).heads.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_write_in_doubt_that_had_no_effect_runs_again() {
    let (fake, records, other) = replicas().await;
    fake.set_faults([Fault::LoseRequest, Fault::Refuse("refused")]);

    let written = records.put_if("k", "one", None).await.unwrap();

    assert_eq!(version(&other).await, Some(written));
}

#[tokio::test]
async fn a_repeated_write_does_not_overwrite_a_later_one() {
    let (fake, records, other) = replicas().await;
    fake.set_faults([Fault::LoseResponse, Fault::Hang]);
    let overwrite = async {
        // The creation, and both attempts.
        while fake.pushed().len() < 3 {
            tokio::task::yield_now().await;
        }
        (version(&other).await, other.put("k", "two").await.unwrap())
    };

    let (first, (seen, second)) = tokio::join!(records.put("k", "one"), overwrite);

    assert_eq!(Some(first.unwrap()), seen);
    assert_eq!(version(&records).await, Some(second));
}

#[tokio::test(start_paused = true)]
async fn a_doubt_that_outlasts_the_deadline_goes_to_the_caller() {
    let (fake, records, other) = replicas().await;
    fake.fail_always(&Fault::LoseRequest);
    let started = Instant::now();

    let error = records.put("k", "one").await.unwrap_err();

    assert!(started.elapsed() < 2 * fake.client().deadlines.overall);
    let WriteError::Unknown(doubt) = error else { panic!("{error}") };
    assert_eq!(ClientError::from(error).code(), "unknown_outcome");
    fake.set_faults([]);
    assert!(!other.wallet.resolve(&doubt).await.unwrap());
    assert_eq!(version(&records).await, None);
}

#[tokio::test(start_paused = true)]
async fn an_outage_fails_reads_and_writes_and_interrupts_watches() {
    let cluster = Cluster::new();
    let patient = cluster.wallet().await.unwrap().key_value();
    let written = patient.put("k", "one").await.unwrap();
    let hasty = Deadlines { overall: Duration::from_secs(1), ..Deadlines::default() };
    let records = replica(cluster.client().with_deadlines(hasty), &patient).await;
    let mut watch = patient.wallet.watch();
    assert_eq!(watch.next().await.unwrap().unwrap(), Event::Online);

    cluster.set_reachable(false);
    let (read, write) = tokio::join!(records.get("k"), records.put("k", "two"));

    assert_eq!([read.unwrap_err().code(), write.unwrap_err().code()], ["unavailable"; 2]);
    assert!(matches!(watch.next().await, Some(Ok(Event::Offline(_)))));
    cluster.set_reachable(true);
    assert_eq!(version(&patient).await, Some(written));
}

#[tokio::test(start_paused = true)]
async fn a_withheld_record_is_no_missing_entry() {
    let (fake, records, other) = replicas().await;
    other.put("k", "one").await.unwrap();

    fake.tamper(|pull| pull.envelopes.clear());

    assert_eq!(records.get("k").await.unwrap_err().class(), Class::Integrity);
    assert_eq!(records.list("", None, 1).await.unwrap_err().class(), Class::Integrity);
    assert_eq!(records.put_if("k", "two", None).await.unwrap_err().class(), Class::Integrity);
}

#[tokio::test(start_paused = true)]
async fn a_restore_is_noticed_and_gives_no_lost_version_to_another_value() {
    let (fake, records, other) = replicas().await;
    other.put("k", "in the backup").await.unwrap();
    let backup = fake.wallets();
    let lost = records.put("k", "lost").await.unwrap();

    fake.replace(backup);

    assert_eq!(records.get("k").await.unwrap_err().code(), "rollback");
    other.put("k", "after the restore").await.unwrap();
    assert_error!(other.put_if("k", "stale", Some(lost)).await, WriteError::Mismatch { .. });
    assert_eq!(records.get("k").await.unwrap_err().code(), "fork");
}

/// Records the body of every request.
struct Recorder(Cluster, Arc<Mutex<Vec<Bytes>>>);

impl Transport for Recorder {
    fn send(&self, node: &Endpoint, request: http::Request<Body>) -> BoxFuture<'static, Answer> {
        let (cluster, bodies, node) = (self.0.clone(), self.1.clone(), node.clone());
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            bodies.lock().push(body.clone());
            cluster.send(&node, http::Request::from_parts(head, Body::new(Full::new(body)))).await
        })
    }
}

#[tokio::test(start_paused = true)]
async fn requests_and_debug_output_reveal_no_name_or_value() {
    let (cluster, bodies) = (Cluster::new(), Arc::new(Mutex::new(Vec::new())));
    let recorder = Arc::new(Recorder(cluster.clone(), bodies.clone()));
    let client = Client::builder().endpoint("https://node1:7000").transport(recorder);
    let creator = cluster.wallet().await.unwrap().key_value();
    let records = replica(client.build().unwrap(), &creator).await;

    records.put("secret/a", "secret").await.unwrap();
    records.put("secret/b", "secret").await.unwrap();
    let before_reads = bodies.lock().len();
    let entry = records.get("secret/a").await.unwrap();
    records.get("secret/missing").await.unwrap();
    let page = records.list("secret/", None, 1).await.unwrap();

    let bodies = bodies.lock();
    assert!(!bodies.iter().any(|body| body.windows(6).any(|part| part == b"secret")));
    assert_eq!(bodies[before_reads..], vec![bodies[before_reads].clone(); 3]);
    assert_eq!(format!("{entry:?} {page:?}"), "Some(Entry(6 bytes)) Page(1 entries)");
}

/// Each step has a replica, a kind of call, a name, and a number of lost responses.
async fn compare_with_map(steps: Vec<(usize, u8, String, usize)>) {
    let cluster = Cluster::new();
    let first = cluster.wallet().await.unwrap().key_value();
    let replicas = [replica(cluster.client(), &first).await, first];
    let mut model = BTreeMap::<String, Version>::new();
    // The versions that each replica has written last. The other one makes them stale.
    let mut own = [model.clone(), model.clone()];
    for (at, kind, name, losses) in steps {
        let (records, expected) = (&replicas[at], own[at].get(&name).copied());
        let before = model.get(&name).copied();
        cluster.lose_responses(losses);

        let outcome = match (kind, expected) {
            (0, _) => records.put(&name, "same").await.map(Some),
            (1, _) => records.delete(&name).await.map(|existed| {
                assert_eq!(existed, before.is_some());
                None
            }),
            (2, Some(expected)) => records.delete_if(&name, expected).await.map(|()| None),
            _ => records.put_if(&name, "same", expected).await.map(Some),
        };

        assert_eq!(outcome.is_ok(), kind < 2 || expected == before);
        match outcome {
            Ok(Some(new)) => {
                assert_ne!(model.insert(name.clone(), new), Some(new));
                assert_ne!(own[at].insert(name, new), Some(new));
            }
            Ok(None) => assert_eq!(model.remove(&name), before),
            Err(error) => {
                assert!(matches!(error, WriteError::Mismatch { found } if found == before))
            }
        }
        let listed = replicas[1 - at].list("", None, 10).await.unwrap().entries;
        assert!(listed.iter().map(|entry| (&entry.name, &entry.version)).eq(&model));
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(6)
    })]

    #[test]
    fn two_replicas_behave_like_one_map(
        steps in prop::collection::vec((0..2_usize, 0..4_u8, "[abä]", 0..2_usize), 20),
    ) {
        tokio::runtime::Runtime::new().unwrap().block_on(compare_with_map(steps));
    }
}

#[tokio::test(start_paused = true)]
async fn the_deadline_ends_a_transaction_whose_function_stalls() {
    let (_fake, records, _) = replicas().await;
    let stalled = records.wallet.update_async(|_| std::future::pending::<Result<()>>());

    let ended = tokio::time::timeout(Duration::from_secs(60), stalled).await.unwrap();

    assert_error!(ended, crate::TransactionError::Failed(ClientError::Unavailable(_)));
    records.put("k", "one").await.unwrap();
}
