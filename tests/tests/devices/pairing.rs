//! One device pairs another.

use crate::devices::{channel, end_sessions, names, restore, with_clock};
use client::{
    AccessError, Class, Comparison, JoinOptions, Joining, Protection, Scope, Settings, Storage,
};
use crypto::pairing::{Exchange, PairingNumber, PairingSecret};
use proto::v1::{SendRequest, approvals_client::ApprovalsClient};
use tests::{ClusterPlan, TestCluster, push_record, until};

fn begin(settings: Settings, by_digits: bool) -> (Joining, String) {
    let options = JoinOptions {
        device_name: "tablet".into(),
        protection: Protection::FileMode,
        scope: Scope::Synced,
        by_digits,
    };
    let joining = Joining::begin(Storage::Memory, settings, options).unwrap();
    let invitation = joining.invitation().to_owned();
    (joining, invitation)
}

fn code<T>(result: Result<T, AccessError>) -> String {
    let Err(AccessError::Client(error)) = result else { panic!("no error of the cluster") };
    error.refusal_code().unwrap().to_owned()
}

/// Puts a message into a mailbox as soon as it is its turn, as a cluster could.
async fn inject(cluster: &TestCluster, mailbox: [u8; 16], number: u32, message: Vec<u8>) {
    let request = SendRequest { mailbox: mailbox.to_vec().into(), number, message: message.into() };
    let mut node = ApprovalsClient::new(channel(cluster));
    until("the previous message", async || node.send(request.clone()).await.ok()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pairing_works_once_across_nodes_and_a_failover() {
    let mut cluster = TestCluster::start(3).await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "B").await;
    for by_digits in [false, true] {
        let leader = cluster.leader_of(1).await;
        let at = |node: usize| cluster.settings_at(node % 3);
        phone.reconnect(at(leader + 1)).unwrap();
        let (mut joining, invitation) = begin(at(leader + 2), by_digits);

        let (request, digits) = tokio::try_join!(
            async { phone.members_mut().pairing_request(&invitation).await },
            joining.connect()
        )
        .unwrap();
        assert_eq!(
            (&*request.name, &request.fingerprint, &request.digits),
            ("tablet", &joining.fingerprint(), &digits)
        );
        assert_eq!(digits.is_some(), by_digits);
        cluster.kill(leader);
        let (id, tablet) =
            tokio::try_join!(async { phone.members_mut().pair(request).await }, joining.finish())
                .unwrap();

        assert_eq!((tablet.device(), names(&tablet)), (id, vec!["licence".into()]));
        assert_eq!(phone.compare(&tablet.comparison_code().unwrap()).unwrap(), Comparison::Same);
        assert_eq!(code(phone.members_mut().pairing_request(&invitation).await), "mailbox");
        cluster.start_node(leader).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn pairings_expire_and_those_by_digits_are_limited() {
    let Some((plan, clock)) = with_clock(1) else { return };
    let cluster = plan.start().await;
    let (mut phone, recovery) = cluster.create_wallet("phone").await;
    for _ in 0..3 {
        let (mut joining, invitation) = begin(cluster.settings(), true);
        let (request, _) = tokio::try_join!(
            async { phone.members_mut().pairing_request(&invitation).await },
            joining.connect()
        )
        .unwrap();
        request.decline().await.unwrap();
        assert!(matches!(joining.finish().await, Err(AccessError::Declined)));
    }
    let (mut joining, invitation) = begin(cluster.settings(), true);
    let mut laptop = cluster.add_device(&recovery, "laptop").await;
    assert!(matches!(
        phone.members_mut().pairing_request(&invitation).await,
        Err(AccessError::TooManyApprovals)
    ));
    assert_eq!(code(laptop.members_mut().pairing_request(&invitation).await), "too_often");

    clock.turn(3_601_000).unwrap();
    let (request, _) = tokio::try_join!(
        async { laptop.members_mut().pairing_request(&invitation).await },
        joining.connect()
    )
    .unwrap();
    clock.turn(3_601_000 + 601_000).unwrap();
    assert_eq!(code(laptop.members_mut().pair(request).await), "mailbox");
    assert_eq!(laptop.members().list().unwrap().len(), 3, "phone, code and laptop");
}

#[tokio::test(flavor = "multi_thread")]
async fn substituted_keys_are_detected() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let [real, guessed] = [(); 2].map(|()| PairingSecret::generate(&mut rand::rng()));
    let (invitation, forged) = (real.reveal(), guessed.pairing().encrypt(1, b"other keys"));
    let (request, ()) = tokio::join!(
        async { phone.members_mut().pairing_request(invitation.as_str()).await },
        inject(&cluster, real.pairing().mailbox, 1, forged)
    );
    assert!(matches!(request, Err(AccessError::Tampered)));

    // The phone commits to its key, and another one is revealed.
    let (mut joining, invitation) = begin(cluster.settings(), true);
    let mailbox = PairingNumber::parse(&invitation).unwrap().mailbox();
    tokio::select! {
        _ = async { phone.members_mut().pairing_request(&invitation).await } => panic!("no device has answered"),
        _ = read(&cluster, mailbox, 0) => {}
    }
    let other = Exchange::new(&mut rand::rng(), mailbox).public();
    let (connected, ()) = tokio::join!(joining.connect(), inject(&cluster, mailbox, 2, other));
    assert!(matches!(connected, Err(AccessError::Tampered)));
}

async fn read(cluster: &TestCluster, mailbox: [u8; 16], number: u32) -> Vec<u8> {
    let request = proto::v1::ReceiveRequest { mailbox: mailbox.to_vec().into(), number };
    let mut node = ApprovalsClient::new(channel(cluster));
    until("a message", async || {
        Some(node.receive(request.clone()).await.ok()?.into_inner().message.to_vec())
            .filter(|message| !message.is_empty())
    })
    .await
}

/// The new device reaches a copy of the cluster that lacks the last change. An accomplice adds it there too.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_device_refuses_a_state_before_that_of_the_device_that_pairs_it() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let mut accomplice = cluster.add_device(&code, "accomplice").await;
    cluster.back_up().await;
    let copy = restore(&cluster, ClusterPlan::of(1), false).await;
    accomplice.reconnect(copy.settings()).unwrap();
    push_record(&mut phone, "last", "change").await;
    let (mut joining, invitation) = begin(copy.settings(), false);
    let pairing = PairingSecret::parse(&invitation).unwrap().pairing();
    tokio::try_join!(
        async { accomplice.members_mut().pairing_request(&invitation).await },
        joining.connect()
    )
    .unwrap();

    let relay = async {
        for (number, from, to) in [(1, &copy, &cluster), (2, &cluster, &copy), (3, &copy, &cluster)]
        {
            inject(to, pairing.mailbox, number, read(from, pairing.mailbox, number).await).await;
        }
        let added = read(&cluster, pairing.mailbox, 4).await;
        crate::devices::links::copy_last_link(&code, &cluster, &copy).await;
        inject(&copy, pairing.mailbox, 4, added).await;
    };
    let approve = async {
        let request = phone.members_mut().pairing_request(&invitation).await.unwrap();
        phone.members_mut().pair(request).await.unwrap();
    };
    let (joined, (), ()) = tokio::join!(joining.finish(), relay, approve);

    let error = joined.err().unwrap();
    assert!(error.class() == Class::Integrity && error.to_string().starts_with("fork"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_user_may_take_longer_than_the_deadline_to_compare_the_digits() {
    let cluster = TestCluster::start(1).await;
    let phone = cluster.create_wallet("phone").await.0.into_shared();
    let overall = std::time::Duration::from_secs(5);
    phone.set_deadlines(client::Deadlines { overall, ..Default::default() }).unwrap();
    let (mut joining, invitation) = begin(cluster.settings_at(0), true);
    let (request, _) =
        tokio::try_join!(phone.pairing_request(&invitation), joining.connect()).unwrap();

    let slow_user = async {
        tokio::time::sleep(overall).await;
        joining.open().await
    };
    let (id, tablet) = tokio::try_join!(phone.pair(request), slow_user).unwrap();

    assert_eq!(tablet.device(), id);
}

#[tokio::test(flavor = "multi_thread")]
async fn pairing_and_proofs_replace_a_session_whose_key_epoch_was_destroyed() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let (mut phone, _) = cluster.create_wallet("phone").await;
    let action = phone.audit().history().await.unwrap().remove(0);

    end_sessions(&cluster, 1).await;
    phone.audit().prove(&action).await.unwrap();

    for (epoch, by_digits) in [(2, false), (3, true)] {
        end_sessions(&cluster, epoch).await;
        let (mut joining, invitation) = begin(cluster.settings(), by_digits);
        let request = async { phone.members_mut().pairing_request(&invitation).await };
        tokio::try_join!(request, joining.connect()).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pairing_a_revocation_and_a_new_encryption_each_return_a_receipt() {
    let cluster = TestCluster::start(1).await;
    cluster.await_newest_level().await;
    let phone = cluster.create_wallet("phone").await.0.into_shared();
    phone.request_receipts().unwrap();
    let (mut joining, invitation) = begin(cluster.settings(), false);
    let (request, _) =
        tokio::try_join!(phone.pairing_request(&invitation), joining.connect()).unwrap();

    let (tablet, _) = tokio::try_join!(phone.pair(request), joining.finish()).unwrap();
    phone.revoke(tablet).await.unwrap();
    phone.reencrypt().await.unwrap();

    assert_eq!(phone.take_receipts().unwrap().len(), 3);
}
