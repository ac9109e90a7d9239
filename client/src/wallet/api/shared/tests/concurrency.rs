//! Calls, watches and processes that use one wallet at the same time.

use futures::future::{join_all, try_join_all};

use super::*;
use crate::Deadlines;

const MINUTE: Duration = Duration::from_secs(60);

/// A client whose calls wait as long as the test holds their responses.
pub(super) fn patient(fake: &Fake) -> Client {
    let deadlines = Deadlines { attempt: MINUTE, overall: MINUTE, ..Deadlines::default() };
    fake.client().with_deadlines(deadlines)
}

/// Like [`replicas`], with patient clients.
pub(super) async fn patient_replicas() -> (Fake, SharedWallet, SharedWallet) {
    let (fake, wallet, _) = replicas().await;
    let (client, saved) = (patient(&fake), wallet.save().unwrap());
    let first = client.load(&saved, &Protection::FileMode).await.unwrap();
    let second = client.load(&saved, &Protection::FileMode).await.unwrap();
    (fake, first, second)
}

/// Polls a call until the cluster has one more request of `method`.
pub(super) async fn until_sent(fake: &Fake, method: &str, call: &mut (impl Future + Unpin)) {
    let before = fake.calls(method);
    while fake.calls(method) == before {
        assert!((&mut *call).now_or_never().is_none(), "the call waits for the cluster");
        tokio::task::yield_now().await;
    }
}

async fn next(watch: &mut Watch) -> Result<Event> {
    runtime::timeout(MINUTE, watch.next()).await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn twenty_watches_share_one_stream_that_outlives_the_first() {
    let (fake, wallet, other) = patient_replicas().await;
    let mut watches = Vec::from_iter((0..20).map(|_| wallet.watch()));
    for watch in &mut watches {
        assert_eq!(next(watch).await.unwrap(), Event::Online);
    }
    drop(watches.remove(0));

    write(&other, "two").await.unwrap();

    for watch in &mut watches {
        assert!(matches!(next(watch).await.unwrap(), Event::Changed { seq: 3, .. }));
    }
    assert_eq!(fake.calls("Wallets/Watch"), 1);
}

#[tokio::test(start_paused = true)]
async fn every_watch_gets_the_error_that_ends_the_stream() {
    let (_, phone, mut tablet) = crate::wallet::tests::two_devices().await;
    let phone = phone.into_shared();
    let mut watches = [phone.watch(), phone.watch()];
    for watch in &mut watches {
        assert_eq!(next(watch).await.unwrap(), Event::Online);
    }

    tablet.members_mut().revoke(phone.device()).await.unwrap();

    for watch in &mut watches {
        assert_eq!(next(watch).await.unwrap_err().code(), "member_inactive");
        assert!(watch.next().await.is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_reads_share_a_pull_that_began_after_them() {
    let (fake, wallet, other) = patient_replicas().await;
    let (gate, before) = (fake.hold_pulls().await, fake.calls("Wallets/Pull"));
    let mut early = Box::pin(read(&wallet));
    until_sent(&fake, "Wallets/Pull", &mut early).await;
    other.put(record("licence", "two")).await.unwrap();
    other.push().await.unwrap();

    let mut late = Box::pin(join_all((0..20).map(|_| read(&wallet))));
    assert!(late.as_mut().now_or_never().is_none());
    drop(gate);

    assert_eq!(early.await, "one");
    assert_eq!(late.await, ["two"; 20]);
    assert_eq!(fake.calls("Wallets/Pull") - before, 2);
}

#[tokio::test(start_paused = true)]
async fn a_read_outlives_the_dropped_read_whose_pull_it_waited_for() {
    let (fake, wallet, _) = patient_replicas().await;
    let gate = fake.hold_pulls().await;
    let (mut dropped, mut waiting) = (Box::pin(read(&wallet)), Box::pin(read(&wallet)));
    until_sent(&fake, "Wallets/Pull", &mut dropped).await;
    assert!(waiting.as_mut().now_or_never().is_none());

    drop((dropped, gate));

    assert_eq!(waiting.await, "one");
}

#[tokio::test]
async fn a_read_does_not_wait_for_a_commit_without_an_answer() {
    let (fake, wallet, _) = patient_replicas().await;
    fake.set_faults([Fault::Hang]);
    let mut hanging = Box::pin(write(&wallet, "two"));
    until_sent(&fake, "Wallets/Push", &mut hanging).await;

    assert_eq!(read(&wallet).await, "one");
}

#[tokio::test]
async fn another_process_uses_the_directory_while_a_pull_waits() {
    let (fake, _home, dir, created) = create_on_disk().await;
    drop(created);
    let storage = Storage::Directory(dir.clone());
    let wallet = patient(&fake).open(storage, &Protection::FileMode).await.unwrap();
    let gate = fake.hold_pulls().await;
    let mut pull = Box::pin(wallet.pull());
    until_sent(&fake, "Wallets/Pull", &mut pull).await;

    let mut other = when_free(|| open(&fake, &dir)).await.unwrap();
    crate::wallet::tests::push(&mut other, "licence", "other").await;
    drop((other, gate));

    pull.await.unwrap();
    assert_eq!(wallet.save().unwrap().seq(), 2, "the older response takes nothing back");
    assert_eq!(*wallet.get("licence").unwrap().body, b"other");
}

#[tokio::test]
async fn a_push_keeps_an_edit_that_another_process_made_while_it_waited() {
    let (fake, _home, dir, created) = create_on_disk().await;
    drop(created);
    let deadlines = Deadlines { overall: MINUTE, ..fake.client().deadlines };
    let client = fake.client().with_deadlines(deadlines);
    let wallet = client.open(Storage::Directory(dir.clone()), &Protection::FileMode).await.unwrap();
    wallet.put(record("licence", "sent")).await.unwrap();
    fake.set_faults([Fault::Hang]);
    let mut push = Box::pin(wallet.push());
    until_sent(&fake, "Wallets/Push", &mut push).await;

    when_free(|| open(&fake, &dir)).await.unwrap().put(record("licence", "later")).unwrap();

    assert_eq!(push.await.unwrap().commits, 2);
    assert_eq!(read(&wallet).await, "later");
}

#[tokio::test(start_paused = true)]
async fn a_transaction_reads_one_head_while_the_local_copy_moves_on() {
    let (_, wallet, _) = patient_replicas().await;
    let wallet = &wallet;
    let seen = wallet.transact_async(|tx| async move {
        let replace = |tx: &Transaction| tx.delete("licence").and(tx.put(record("new", "")));
        wallet.transact(replace).await.unwrap();
        assert!(tx.get("licence")?.is_some() && tx.get("new")?.is_none());
        tx.list()
    });
    assert_eq!(seen.await.unwrap(), [record("licence", "one")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_of_one_handle_are_exact_and_never_conflict_beside_a_watch() {
    let (fake, wallet, other) = patient_replicas().await;
    let mut watch = wallet.watch();
    next(&mut watch).await.unwrap();
    let before = fake.pushed().len();
    let append = |tx: &Transaction| {
        let mut licence = tx.get("licence")?.unwrap();
        licence.body.push(b'+');
        tx.put(licence)
    };

    let tasks = std::iter::repeat_n(wallet, 8)
        .map(|wallet| tokio::spawn(async move { wallet.transact(append).await.unwrap() }));
    try_join_all(tasks).await.unwrap();

    assert_eq!(read(&other).await, "one++++++++");
    assert_eq!(fake.pushed().len() - before, 8);
}

/// The only thread for blocking work is busy, so a load that ends has run on the thread of the runtime.
#[test]
fn a_large_load_leaves_the_thread_of_the_runtime() {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().max_blocking_threads(1).build().unwrap().block_on(async {
        let (fake, wallet, _) = patient_replicas().await;
        let fill = |tx: &Transaction| (0..100).try_for_each(|n| tx.put(record(&n.to_string(), "")));
        wallet.transact(fill).await.unwrap();
        let (client, saved) = (patient(&fake), wallet.save().unwrap());
        let (release, released) = std::sync::mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || released.recv());

        let protection = Protection::FileMode;
        let mut load = Box::pin(client.load(&saved, &protection));
        assert!(runtime::timeout(Duration::from_millis(100), &mut load).await.is_none());
        drop(release);

        assert_eq!(load.await.unwrap().list().unwrap().len(), 101);
    });
}

#[tokio::test(start_paused = true)]
async fn a_conflict_outlasts_the_put_of_a_transaction_and_ends_by_settle_or_a_key_value_put() {
    for settles in [true, false] {
        let (_, wallet, phone) = patient_replicas().await;
        phone.put(record("licence", "of the phone")).await.unwrap();
        write(&wallet, "two").await.unwrap();
        phone.push().await.unwrap();

        write(&wallet, "three").await.unwrap();
        assert_eq!(wallet.get("licence").unwrap().conflicts.len(), 1);
        if settles {
            wallet.update(|tx| tx.settle("licence", None)).await.unwrap();
        } else {
            wallet.key_value().put("licence", "four").await.unwrap();
        }

        phone.pull().await.unwrap();
        assert!(phone.get("licence").unwrap().conflicts.is_empty());
    }
}

#[tokio::test]
async fn a_push_of_several_commits_lets_a_revocation_of_its_handle_go_first() {
    let (fake, wallet, _) = patient_replicas().await;
    wallet.set_deadlines(Deadlines { overall: MINUTE, ..fake.client().deadlines }).unwrap();
    wallet.put(record("licence", "two")).await.unwrap();
    fake.set_faults([Fault::Hang]);
    let mut push = Box::pin(wallet.push());
    until_sent(&fake, "Wallets/Push", &mut push).await;
    wallet.put(record("second commit", "")).await.unwrap();

    let revocation = wallet.0.connection.member_changes.subscribe();
    until_sent(&fake, "Wallets/Push", &mut push).await;

    assert_eq!(read(&wallet).await, "two");
    assert!(push.as_mut().now_or_never().is_none());
    drop(revocation);
    assert_eq!(push.await.unwrap().commits, 2);
}

#[tokio::test(start_paused = true)]
#[allow(deprecated, reason = "also tests the adapter")]
async fn watches_with_reports_tell_that_the_storage_keeps_failing() {
    let (fake, store) = (Fake::default(), Arc::new(Flaky::default()));
    let (mut wallet, _) = create_at(&fake, Storage::Custom(store.clone())).await;
    let other = patient(&fake).load(&wallet.save().unwrap(), &Protection::FileMode).await.unwrap();
    write(&other, "one").await.unwrap();
    store.3.store(true, Ordering::Relaxed);

    let watch = Box::pin(wallet.watch(|_| std::ops::ControlFlow::Break(())));
    let released = runtime::timeout(MINUTE, watch).await.unwrap().unwrap_err();
    let mut reports = wallet.into_shared().watch_reports();
    let shared = runtime::timeout(MINUTE, reports.next()).await.unwrap().unwrap().unwrap_err();

    for error in [released, shared] {
        assert_eq!(error.code(), "storage_failed");
        assert_eq!(std::error::Error::source(&error).unwrap().to_string(), "the disk is full");
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_overtakes_one_that_is_no_longer_polled_and_its_late_answer_is_no_rollback() {
    let (fake, wallet, other) = patient_replicas().await;
    wallet.set_deadlines(Deadlines { overall: MINUTE, ..fake.client().deadlines }).unwrap();
    let gate = fake.hold_pulls().await;
    let mut forgotten = Box::pin(read(&wallet));
    until_sent(&fake, "Wallets/Pull", &mut forgotten).await;
    // The forgotten read keeps its place at the gate, so the next one asks a copy of the cluster.
    other.put(record("licence", "two")).await.unwrap();
    other.push().await.unwrap();
    wallet.0.connection.client.send_replace(patient(&fake.copy()));
    wallet.0.connection.set_session(None);

    assert_eq!(read(&wallet).await, "two");

    drop(gate);
    assert_eq!(forgotten.await, "two");
}

#[tokio::test(start_paused = true)]
async fn watches_that_come_and_go_miss_no_change_and_leave_no_task() {
    let (_, wallet, other) = patient_replicas().await;
    for _ in 0..20 {
        assert_eq!(next(&mut wallet.watch()).await.unwrap(), Event::Online);
    }
    let mut last = wallet.watch();
    next(&mut last).await.unwrap();

    write(&other, "two").await.unwrap();

    assert!(matches!(next(&mut last).await.unwrap(), Event::Changed { seq: 3, .. }));
    drop(last);
    runtime::timeout(MINUTE, wallet.0.is_closed.closed()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_running_watch_opens_a_stream_at_new_endpoints() {
    let (fake, wallet, other) = patient_replicas().await;
    let mut watch = wallet.watch();
    next(&mut watch).await.unwrap();

    let endpoints = vec!["https://node3:7000".to_owned()];
    wallet.reconnect(crate::Settings { endpoints, ca_pem: String::new() }).unwrap();
    write(&other, "two").await.unwrap();

    assert!(matches!(next(&mut watch).await.unwrap(), Event::Changed { seq: 3, .. }));
    assert_eq!(fake.calls("Wallets/Watch"), 2);
}

#[tokio::test]
async fn a_deletion_during_a_push_counts_although_another_call_sends_links() {
    let (fake, wallet, code) = create().await;
    let wallet = wallet.into_shared();
    wallet.set_deadlines(Deadlines { overall: MINUTE, ..fake.client().deadlines }).unwrap();
    wallet.put(record("mistake", "")).await.unwrap();
    fake.set_faults([Fault::Hang, Fault::Hang]);
    let (mut push, mut links) = (Box::pin(wallet.push()), Box::pin(wallet.erase(&code)));
    until_sent(&fake, "Wallets/Push", &mut push).await;
    until_sent(&fake, "Wallets/Push", &mut links).await;
    drop(links);

    wallet.delete("mistake").await.unwrap();

    assert_eq!(push.await.unwrap().written, 0);
    assert!(wallet.list().unwrap().is_empty());
    assert!(wallet.update(|tx| tx.list()).await.unwrap().is_empty());
}

#[tokio::test]
async fn a_name_that_is_discarded_and_put_again_during_its_push_has_one_record() {
    let (fake, wallet, _) = create().await;
    let wallet = wallet.into_shared();
    wallet.set_deadlines(Deadlines { overall: MINUTE, ..fake.client().deadlines }).unwrap();
    wallet.put(record("note", "sent")).await.unwrap();
    fake.set_faults([Fault::Hang]);
    let mut push = Box::pin(wallet.push());
    until_sent(&fake, "Wallets/Push", &mut push).await;

    wallet.discard().await.unwrap();
    wallet.put(record("note", "later")).await.unwrap();
    push.await.unwrap();

    assert_eq!(wallet.list().unwrap().len(), 1);
    assert_eq!(wallet.update(|tx| tx.list()).await.unwrap(), [record("note", "later")]);
}

#[tokio::test]
async fn another_process_uses_the_directory_while_a_transaction_waits_and_reads_one_head() {
    let (fake, _home, dir, created) = create_on_disk().await;
    drop(created);
    let storage = Storage::Directory(dir.clone());
    let wallet = patient(&fake).open(storage, &Protection::FileMode).await.unwrap();
    write(&wallet, "one").await.unwrap();
    let (fake, dir, wallet) = (&fake, &dir, &wallet);

    let seen = wallet.transact_async(|tx| async move {
        let mut other = when_free(|| open(fake, dir)).await?;
        crate::wallet::tests::push(&mut other, "licence", "two").await;
        crate::wallet::tests::push(&mut other, "new", "").await;
        drop(other);
        wallet.update(|tx| tx.delete("new")).await?;
        tx.list()
    });

    assert_eq!(seen.await.unwrap(), [record("licence", "one")]);
    assert_eq!(read(wallet).await, "two");
}
