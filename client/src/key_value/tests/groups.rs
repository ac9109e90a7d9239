//! Concurrent writes. The clock is paused, so only the simulated link takes time.

use std::collections::HashSet;

use futures::FutureExt;
use futures::future::join_all;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::*;

const MS: Duration = Duration::from_millis(1);

/// Has a round trip of 20 ms, and uploads so many bytes in a millisecond.
struct Link(Cluster, u32);

impl Transport for Link {
    fn send(&self, node: &Endpoint, request: http::Request<Body>) -> BoxFuture<'static, Answer> {
        let (cluster, rate, node) = (self.0.clone(), self.1, node.clone());
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            sleep(10 * MS + body.len() as u32 / rate * MS).await;
            let answer = cluster
                .send(&node, http::Request::from_parts(head, Body::new(Full::new(body))))
                .await;
            sleep(10 * MS).await;
            answer
        })
    }
}

async fn scene() -> (Cluster, KeyValue) {
    let cluster = Cluster::new();
    let store = cluster.wallet().await.unwrap().key_value();
    (cluster, store)
}

/// Another instance behind a [`Link`], with a deadline of 5 s.
async fn distant(cluster: &Cluster, of: &KeyValue, rate: u32) -> KeyValue {
    let builder = Client::builder()
        .endpoint("https://node1:7000")
        .transport(Arc::new(Link(cluster.clone(), rate)));
    let deadlines = Deadlines { overall: 5_000 * MS, ..Deadlines::default() };
    replica(builder.deadlines(deadlines).build().unwrap(), of).await
}

async fn names(store: &KeyValue) -> Vec<String> {
    store.list("", None, 1000).await.unwrap().entries.into_iter().map(|entry| entry.name).collect()
}

fn commits(store: &KeyValue) -> u64 {
    store.wallet.summary().unwrap().seq - 1
}

#[tokio::test(start_paused = true)]
async fn one_commit_carries_all_waiting_writes_each_with_its_own_result() {
    let (_cluster, store) = scene().await;

    let (first, invalid, cancelled, second, missing, last) = tokio::join!(
        store.put_if("k", "first", None),
        store.put("a\nb", ""),
        async { store.put("cancelled", "").now_or_never() },
        store.put_if("k", "second", None),
        store.delete("missing"),
        store.put("last", ""),
    );

    assert_eq!(Some(first.unwrap()), version(&store).await);
    assert_eq!(
        [invalid.unwrap_err().code(), second.unwrap_err().code()],
        ["usage", "version_mismatch"]
    );
    assert!(cancelled.is_none() && !missing.unwrap() && last.is_ok());
    assert_eq!(names(&store).await, ["k", "last"]);
    assert_eq!(commits(&store), 1);
}

#[tokio::test(start_paused = true)]
async fn equal_writes_of_one_commit_have_different_versions() {
    let (_cluster, store) = scene().await;

    let (first, deleted, last) =
        tokio::join!(store.put_if("k", "", None), store.delete("k"), store.put_if("k", "", None));

    assert!(deleted.unwrap());
    assert_eq!(Some(last.unwrap()), version(&store).await);
    assert_error!(store.delete_if("k", first.unwrap()).await, WriteError::Mismatch { .. });
}

#[tokio::test(start_paused = true)]
async fn a_write_that_is_cancelled_in_its_commit_leaves_the_others_alone() {
    let (cluster, near) = scene().await;
    let store = distant(&cluster, &near, 1000).await;

    let (cancelled, other) =
        tokio::join!(tokio::time::timeout(25 * MS, store.put("a", "")), store.put("k", ""));

    assert!(cancelled.is_err());
    assert_eq!(Some(other.unwrap()), version(&near).await);
}

#[tokio::test(start_paused = true)]
async fn a_write_without_effect_is_judged_by_the_latest_head() {
    let (cluster, near) = scene().await;
    let store = distant(&cluster, &near, 1000).await;
    // Between the commit of the first put and its response.
    let later = async {
        sleep(35 * MS).await;
        near.put("k", "").await.unwrap();
        store.delete("k").await.unwrap()
    };

    let (first, existed) = tokio::join!(store.put("a", ""), later);

    assert!(first.is_ok() && existed);
}

#[tokio::test(start_paused = true)]
async fn only_the_writes_in_an_interrupted_commit_are_unknown() {
    for is_stored in [false, true] {
        let (cluster, store) = scene().await;
        cluster.interrupt_next_commit(is_stored);

        let (written, refused) = tokio::join!(store.put("k", ""), store.put_if("k", "", None));

        let Err(WriteError::Unknown(doubt)) = written else { panic!("{written:?}") };
        assert_eq!(refused.unwrap_err().code(), "unavailable");
        cluster.set_reachable(true);
        assert_eq!(store.wallet.resolve(&doubt).await.unwrap(), is_stored);
        assert_eq!(version(&store).await.is_some(), is_stored);
    }
}

#[tokio::test(start_paused = true)]
async fn overload_is_refused_at_once_and_the_other_writes_use_the_link() {
    let (cluster, near) = scene().await;
    // About 20 values a second.
    let store = distant(&cluster, &near, 170).await;
    let (began, mut puts) = (Instant::now(), JoinSet::new());

    for number in 0..600 {
        let (store, since) = (store.clone(), Instant::now());
        puts.spawn(async move {
            (number.to_string(), store.put(&number.to_string(), [0; 8000]).await, since.elapsed())
        });
        sleep(25 * MS).await;
    }

    let (stored, refused): (Vec<_>, _) =
        puts.join_all().await.into_iter().partition(|put| put.1.is_ok());
    assert!(
        stored.len() as f64 > 15.0 * began.elapsed().as_secs_f64(),
        "{} in {:?}",
        stored.len(),
        began.elapsed()
    );
    assert!(refused.iter().all(|put| put.1.as_ref().unwrap_err().code() == "unavailable"));
    assert!(refused.iter().filter(|put| put.2.is_zero()).count() > refused.len() * 3 / 4);
    assert_eq!(
        HashSet::<_>::from_iter(names(&near).await),
        stored.into_iter().map(|put| put.0).collect()
    );
    store.put("afterwards", "").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn closing_waits_for_the_queued_writes() {
    let (cluster, near) = scene().await;
    let store = distant(&cluster, &near, 1000).await;
    let puts = join_all(["a", "b", "c"].map(|name| store.put(name, [0; 30_000])));

    let (puts, closed) = tokio::join!(puts, store.wallet.close());

    assert!(closed.is_ok() && puts.iter().all(Result::is_ok));
    assert_eq!(store.put("d", "").await.unwrap_err().code(), "usage");
}
