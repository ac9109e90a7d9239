//! A client while nodes freeze, settings change and callers stop waiting.

use std::time::{Duration, Instant};

use client::{Client, Deadlines, Event, Record, Settings, SharedWallet, Storage, Watch};
use futures::StreamExt;
use ops::cluster::Signal;
use tests::{ClusterPlan, PATIENCE, TestCluster};
use tokio::time::{sleep, timeout};

use crate::embedding::{connect, create, data_key, read, write};

async fn watch_online(wallet: &SharedWallet) -> Watch {
    let mut watch = wallet.watch();
    await_event(&mut watch, |event| *event == Event::Online).await;
    watch
}

async fn await_event(watch: &mut Watch, is_it: fn(&Event) -> bool) {
    let found = async { while !is_it(&watch.next().await.unwrap().unwrap()) {} };
    timeout(PATIENCE, found).await.unwrap();
}

fn is_change(event: &Event) -> bool {
    matches!(event, Event::Changed { .. })
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_with_a_callers_timeout_leave_a_frozen_leader_for_all_wallets() {
    let mut cluster = ClusterPlan::of(3).fixed_groups(1).start().await;
    let (client, mut wallets) = (connect(&cluster), Vec::new());
    for _ in 0..6 {
        let (wallet, _) = create(&client, Storage::Memory, data_key()).await;
        write(&wallet, "licence", "B").await;
        wallets.push(wallet);
    }
    let leader = cluster.leader_of(2).await;

    cluster.signal(leader, Signal::STOP);

    let frozen = Instant::now();
    for wallet in &wallets {
        loop {
            let began = frozen.elapsed();
            if timeout(Duration::from_millis(1500), read(wallet, "licence")).await.is_ok() {
                break;
            }
            assert!(began < Duration::from_secs(5), "a read failed {began:?} after the freeze");
        }
    }
    cluster.kill(leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn running_watches_follow_new_endpoints_of_their_client_and_of_their_wallet() {
    let mut cluster = TestCluster::start(3).await;
    let at = |node| Client::from_settings(&cluster.settings_at(node)).unwrap();
    let (writer, _) = create(&at(2), Storage::Memory, data_key()).await;
    let (client, saved) = (at(0), writer.save().unwrap());
    let one = client.load(&saved, &data_key()).await.unwrap();
    let other = at(0).load(&saved, &data_key()).await.unwrap();
    let watches = [watch_online(&one).await, watch_online(&other).await];

    client.set_settings(&cluster.settings_at(1)).unwrap();
    other.reconnect(cluster.settings_at(1)).unwrap();
    cluster.kill(0);
    write(&writer, "licence", "B").await;

    for mut watch in watches {
        await_event(&mut watch, is_change).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_watch_trusts_only_the_current_authorities() {
    let cluster = TestCluster::start(1).await;
    let client = connect(&cluster);
    let (wallet, _) = create(&client, Storage::Memory, data_key()).await;
    let mut watch = watch_online(&wallet).await;
    let trusting = |ca_pem: String| Settings { ca_pem, ..cluster.settings() };
    let foreign = ClusterPlan::of(1).create().settings().ca_pem;

    assert_eq!(client.set_settings(&trusting("no PEM".into())).unwrap_err().code(), "usage");
    assert_eq!(*client.settings(), cluster.settings());

    client.set_settings(&trusting(foreign.clone())).unwrap();
    await_event(&mut watch, |event| matches!(event, Event::Offline(_))).await;

    client.set_settings(&trusting(foreign + &cluster.settings().ca_pem)).unwrap();
    await_event(&mut watch, |event| *event == Event::Online).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overall_deadline_includes_the_wait_for_an_earlier_call() {
    let mut cluster = TestCluster::start(1).await;
    let (wallet, _) = create(&connect(&cluster), Storage::Memory, data_key()).await;
    let overall = Duration::from_secs(2);
    wallet.set_deadlines(Deadlines { overall, ..Deadlines::default() }).unwrap();
    cluster.kill(0);

    let request = async |after_ms| {
        sleep(Duration::from_millis(after_ms)).await;
        let started = Instant::now();
        wallet.transact(|tx| tx.put(Record::new("opaque", "licence", "B"))).await.unwrap_err();
        started.elapsed()
    };
    let (first, second) = tokio::join!(request(0), request(300));

    assert!(first.max(second) < overall * 3 / 2, "{first:?} and {second:?}");
}

#[test]
fn a_client_works_while_its_earlier_runtime_is_idle() {
    let servers = tokio::runtime::Runtime::new().unwrap();
    let cluster = servers.block_on(TestCluster::start(1));
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (earlier, later) = (runtime(), runtime());
    let (wallet, _) = earlier.block_on(create(&connect(&cluster), Storage::Memory, data_key()));

    later.block_on(write(&wallet, "licence", "B"));

    assert_eq!(earlier.block_on(read(&wallet, "licence")), "B");
    let _servers = servers.enter();
    drop(cluster);
}
