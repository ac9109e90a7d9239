//! Recovery with a passphrase, and the limit on attempts.

use crate::devices::{channel, names, restore, with_clock};
use client::{AccessError, Handle, Keep, PassphraseAccess, RecoveryCode, Secret, Storage};
use crypto::opaque::Attempt;
use proto::convert::detail_of;
use proto::v1::{PassphraseRequest, passphrases_client::PassphrasesClient};
use std::time::{Duration, Instant};
use tests::{TestCluster, push_record, recover_options, set_passphrase};

const RIGHT: &str = "orbit velvet canyon pepper ladder mimic";
const DAY_S: i64 = 86_400;

async fn create(cluster: &TestCluster) -> (Handle, RecoveryCode) {
    let (mut wallet, code) = cluster.create_wallet("phone").await;
    (set_passphrase(&mut wallet, &code, RIGHT).await, code)
}

async fn opens(cluster: &TestCluster, node: usize, handle: &Handle, passphrase: &str) -> bool {
    match PassphraseAccess::open(cluster.settings_at(node), handle, passphrase).await {
        Err(AccessError::WrongPassphrase) => false,
        opened => opened.map(|_| true).unwrap(),
    }
}

fn first_message(handle: &Handle, passphrase: &str) -> PassphraseRequest {
    let message =
        Attempt::begin(&mut rand::rng(), &Secret::new(passphrase.into())).unwrap().1.into();
    PassphraseRequest {
        locator: handle.locator().as_ref().to_vec().into(),
        message,
        ticket: Default::default(),
    }
}

/// The lengths of a response. It comes no earlier than the step to which all are delayed.
async fn response(cluster: &TestCluster, request: PassphraseRequest) -> [usize; 2] {
    let began = Instant::now();
    let reply =
        PassphrasesClient::new(channel(cluster)).begin_attempt(request).await.unwrap().into_inner();
    assert!(began.elapsed() >= Duration::from_millis(250));
    [reply.message.len(), reply.ticket.len()]
}

#[tokio::test(flavor = "multi_thread")]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn the_newest_passphrase_recovers_the_wallet_and_revokes_its_devices() {
    let cluster =
        tests::ClusterPlan::of(1).setting("limits.recoveries_per_code", 1000).start().await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "B").await;
    assert!(matches!(
        phone.recovery().set_passphrase(&code, "summer2026", |_| {}).await,
        Err(AccessError::WeakPassphrase { .. })
    ));
    let old = set_passphrase(&mut phone, &code, RIGHT).await;
    let new = set_passphrase(&mut phone, &code, RIGHT).await;
    // Repeating a first message is one failure.
    for request in std::iter::repeat_n(first_message(&new, "wrong"), 4) {
        response(&cluster, request).await;
    }
    let recover = async |handle| {
        let access = PassphraseAccess::open(cluster.settings(), handle, RIGHT).await?;
        access.recover(Storage::Memory, recover_options("new", Keep::None)).await
    };

    assert!(matches!(recover(&old).await, Err(AccessError::WrongPassphrase)));
    let (recovered, report) = recover(&new).await.unwrap();

    assert_eq!((names(&recovered), report.revoked), (vec!["licence".into()], vec![phone.device()]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn the_limit_holds_on_every_node_after_a_failover_and_after_a_restore() {
    let (Some((plan, clock)), Some((target, its_clock))) = (with_clock(3), with_clock(1)) else {
        return;
    };
    let mut cluster = plan.start().await;
    let (attacked, code) = create(&cluster).await;
    cluster.back_up().await;
    let ((forgetful, _), mut now_s) = (create(&cluster).await, 0);

    for (failure, delay_s) in
        [0, 0, 60, 600, 3600, DAY_S, DAY_S, DAY_S, DAY_S].into_iter().enumerate()
    {
        let node = failure % 3;
        let guess = |handle| opens(&cluster, node, handle, "wrong");
        assert_eq!(tokio::join!(guess(&attacked), guess(&forgetful)), (false, false));
        if failure == 4 {
            let leader = cluster.leader_of(1).await;
            cluster.restart_node(leader).await;
        }
        if delay_s > 0 {
            clock.turn((now_s + delay_s - 50) * 1000).unwrap();
            let is_open = opens(&cluster, (node + 1) % 3, &forgetful, RIGHT).await;
            assert!(!is_open, "early after failure {}", failure + 1);
        }
        now_s += delay_s;
        clock.turn(now_s * 1000).unwrap();
    }
    assert!(!opens(&cluster, 0, &attacked, "wrong").await);
    for _ in 0..2 {
        assert!(
            opens(&cluster, 1, &forgetful, RIGHT).await,
            "the tenth attempt, and the next at once"
        );
    }

    [clock, its_clock].iter().for_each(|clock| clock.turn((now_s + 2 * DAY_S) * 1000).unwrap());
    let restored = restore(&cluster, target, true).await;
    for cluster in [&cluster, &restored] {
        assert!(!opens(cluster, 0, &attacked, RIGHT).await);
        assert!(opens(cluster, 0, &forgetful, RIGHT).await);
        cluster.add_device(&code, "the wallet is intact").await;
    }
    let right = response(&cluster, first_message(&forgetful, RIGHT)).await;
    for handle in [&forgetful, &attacked, &Handle::generate(&mut rand::rng())] {
        assert_eq!(response(&cluster, first_message(handle, "wrong")).await, right);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_own_passphrase_of_listed_words_opens_as_it_was_set() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let own = "Orbit-Velvet-Canyon-Pepper-Ladder-Mimic";
    // The quotation marks set it letter for letter, as all earlier versions do.
    let handle = set_passphrase(&mut phone, &code, &format!("'{own}'")).await;

    assert!(opens(&cluster, 0, &handle, own).await);
    assert!(!opens(&cluster, 0, &handle, RIGHT).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn attempts_at_other_handles_do_not_use_up_the_rate_of_a_passphrase() {
    let plan = tests::ClusterPlan::of(1).setting("limits.recoveries_per_second", 1);
    let cluster = plan.setting("limits.recoveries_per_code", 1).start().await;
    let (handle, _) = create(&cluster).await;
    let mut node = PassphrasesClient::new(channel(&cluster));
    let mut is_admitted = async |handle: &Handle| {
        let reply = node.begin_attempt(first_message(handle, RIGHT)).await;
        reply.map_err(|status| assert_eq!(detail_of(&status).unwrap().code, "busy")).is_ok()
    };

    let mut admitted = Vec::new();
    for _ in 0..6 {
        while is_admitted(&Handle::generate(&mut rand::rng())).await {}
        admitted.push(is_admitted(&handle).await);
    }

    assert_eq!(admitted, [true, true, true, true, true, false], "only its own rate limits it");
}
