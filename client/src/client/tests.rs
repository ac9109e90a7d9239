use futures::StreamExt;

use super::*;
use crate::Event;
use crate::error::{ClientError, Unavailable};
use crate::fake::Fault;
use crate::runtime::Instant;
use crate::wallet::tests::{assert_error, create, push, record};

#[tokio::test(start_paused = true)]
async fn a_push_with_an_unknown_outcome_is_repeated_unchanged() {
    let (fake, mut wallet, _) = create().await;
    fake.set_faults([Fault::LoseResponse, Fault::LoseRequest, Fault::Hang]);
    push(&mut wallet, "licence", "one").await;
    let (nodes, heads): (Vec<_>, Vec<_>) = fake.pushed().split_off(1).into_iter().unzip();
    assert_eq!(nodes, [0, 1, 2, 0], "every node is tried in turn");
    assert!(heads.iter().all(|head| *head == heads[0]), "the head hash is the request id");
    assert_eq!(fake.wallet(&wallet.id()).heads.len(), 2, "one effect");
}

#[tokio::test(start_paused = true)]
async fn a_leader_hint_is_followed_and_remembered() {
    let (fake, mut wallet, _) = create().await;
    fake.set_faults([Fault::NotLeader(2)]);
    push(&mut wallet, "licence", "one").await;
    // The fake cluster names node 1 as the leader in every response.
    push(&mut wallet, "licence", "two").await;
    let nodes: Vec<_> = fake.pushed()[1..].iter().map(|(node, _)| *node).collect();
    assert_eq!(nodes, [0, 2, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_call_ends_at_its_deadline_and_reports_an_unknown_outcome() {
    let (fake, mut wallet, _) = create().await;
    wallet.put(record("licence", "one")).unwrap();
    let started = Instant::now();
    fake.fail_always(&Fault::LoseRequest);
    assert_error!(wallet.push().await, ClientError::Unavailable(Unavailable::Unknown { .. }));
    fake.fail_always(&Fault::NotLeader(1));
    assert_error!(wallet.push().await, ClientError::Unavailable(Unavailable::NotDone { .. }));
    assert!(started.elapsed() < Duration::from_secs(8));
    fake.set_faults([]);
    assert_eq!(wallet.push().await.unwrap().written, 1);
}

#[tokio::test(start_paused = true)]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn calls_can_be_spawned() {
    fn is_send<T: Send>(value: T) -> T {
        value
    }
    let (_, mut wallet, code) = create().await;
    is_send(wallet.push()).await.unwrap();
    is_send(wallet.pull()).await.unwrap();
    is_send(wallet.session()).await.unwrap();
    is_send(wallet.replace_recovery_code(&code, |_| {})).await.unwrap();
    drop(is_send(wallet.watch(|_| std::ops::ControlFlow::Break(()))));
}

#[tokio::test(start_paused = true)]
async fn a_push_after_the_deadline_of_its_call_is_not_sent() {
    let (fake, mut wallet, _) = create().await;
    wallet.put(record("licence", "one")).unwrap();

    let late = Deadline::after(Duration::ZERO).scope(wallet.push()).await;

    assert_error!(late, ClientError::Unavailable(Unavailable::NotDone { .. }));
    assert_eq!(fake.pushed().len(), 1, "only the creation");
}

#[tokio::test(start_paused = true)]
async fn only_the_refusal_of_a_proxy_ends_a_push_at_once() {
    for (status, code) in
        [(403, "usage"), (302, "usage"), (429, "unavailable"), (502, "unknown_outcome")]
    {
        let (fake, mut wallet, _) = create().await;
        wallet.put(record("licence", "one")).unwrap();
        fake.intercept(Some(status));

        let error = wallet.push().await.unwrap_err();

        assert_eq!((error.code(), fake.calls("Wallets/Push") == 3), (code, code == "usage"));
        assert!(error.to_string().contains(&format!("HTTP status {status}")), "{error}");
        fake.intercept(None);
        assert_eq!(wallet.push().await.unwrap().written, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_outlasts_a_firewall() {
    let (fake, wallet, _) = create().await;
    fake.intercept(Some(403));
    let mut watch = wallet.into_shared().watch();

    assert!(
        matches!(watch.next().await, Some(Ok(Event::Offline(reason))) if reason.contains("403"))
    );
    fake.intercept(None);

    assert_eq!(watch.next().await.unwrap().unwrap(), Event::Online);
}
