use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, pending};
use futures::{StreamExt, stream};
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full};
use proptest::prelude::*;
use testkit::wait::eventually;
use tonic::{Status, body::Body};

use super::*;
use crate::runtime::{sleep, timeout};
use crate::{Client, Settings, Transport};

const WALLET: WalletId = WalletId::from_bytes([7; 32]);

/// Nodes that answer every call with an empty message. The first has a health of its own.
struct Network {
    first: Mutex<Health>,
    round_trip: Duration,
    reconnects: AtomicUsize,
    probes: AtomicUsize,
}

impl Transport for Network {
    fn send(
        &self,
        node: &Endpoint,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>> {
        let is_probe = request.uri().path().ends_with("Health/Check");
        self.probes.fetch_add(usize::from(is_probe), Relaxed);
        let health = if node.to_string() == url(0) { *self.first.lock() } else { Health::Ready };
        let frame: &'static [u8] = match health {
            Health::Ready => &[0; 5],
            Health::Unready if is_probe => &[0, 0, 0, 0, 2, 8, 2],
            _ => return pending().boxed(),
        };
        let round_trip = self.round_trip;
        Box::pin(async move {
            sleep(round_trip).await;
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", http::HeaderValue::from_static("0"));
            let body =
                Full::new(Bytes::from_static(frame)).with_trailers(async { Some(Ok(trailers)) });
            Ok(Response::new(Body::new(body)))
        })
    }

    fn reconnect(&self, _: &Endpoint) {
        self.reconnects.fetch_add(1, Relaxed);
    }
}

fn url(node: usize) -> String {
    format!("https://node{node}:7000")
}

fn settings(nodes: impl IntoIterator<Item = usize>) -> Settings {
    Settings { endpoints: nodes.into_iter().map(url).collect(), ca_pem: String::new() }
}

fn connect(first: Health, round_trip_ms: u64) -> (Client, Arc<Network>) {
    let network = Arc::new(Network {
        first: Mutex::new(first),
        round_trip: Duration::from_millis(round_trip_ms),
        reconnects: AtomicUsize::new(0),
        probes: AtomicUsize::new(0),
    });
    let builder = Client::builder().settings(&settings(0..3)).transport(network.clone());
    (builder.build().unwrap(), network)
}

fn drop_a_call(client: &Client) {
    assert!(client.identity_provider().now_or_never().is_none());
}

fn watch(client: &Client, node: NodeIndex) -> stream::BoxStream<'static, Result<(), Status>> {
    client.nodes().monitor_stream(node, Box::pin(stream::pending())).unwrap()
}

#[test]
fn a_leader_is_remembered_for_its_slot_until_it_fails() {
    let (client, _) = connect(Health::Ready, 0);
    let nodes = client.nodes();
    assert_eq!(nodes.first(Some(&WALLET)), 0);
    nodes.answered(0, Some(&WALLET), &url(2));
    assert_eq!(nodes.first(Some(&WALLET)), 2);
    assert_eq!(nodes.first(None), 0, "the hint is about one slot");
    assert_eq!(nodes.failed(2, Some(&WALLET), ""), 0, "the next in the list");
    assert_eq!(nodes.first(Some(&WALLET)), 0);
}

#[test]
fn leader_hints_are_followed_to_configured_endpoints_only() {
    let (client, _) = connect(Health::Ready, 0);
    for hint in ["https://other.invalid:80", "http://node2:7000", "", "https://node2:7001"] {
        client.nodes().answered(1, Some(&WALLET), hint);
        assert_eq!(client.nodes().first(Some(&WALLET)), 1, "{hint}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_dropped_call_moves_all_wallets_off_a_bad_node_until_it_returns() {
    let scene = async |health| {
        let (client, network) = connect(health, 1);
        let nodes = client.nodes();
        nodes.answered(0, Some(&WALLET), &url(0));

        drop_a_call(&client);

        eventually("the wallet moves", async || nodes.first(Some(&WALLET)) == 1).await;
        assert_eq!(nodes.failed(2, Some(&WALLET), &url(0)), 1, "health outranks a hint");
        nodes.answered(1, Some(&WALLET), &url(0));
        let without_wallet = if health == Health::Unready { 0 } else { 1 };
        assert_eq!(nodes.failed(2, None, ""), without_wallet, "an unready node may serve group 1");
        *network.first.lock() = Health::Ready;
        eventually("the wallet returns to its leader", async || {
            client.identity_provider().await.unwrap();
            nodes.first(Some(&WALLET)) == 0
        })
        .await;
    };
    tokio::join!(scene(Health::Unready), scene(Health::Unreachable));
}

#[tokio::test(start_paused = true)]
async fn reads_and_watches_in_progress_leave_a_frozen_node() {
    let (client, network) = connect(Health::Unreachable, 1);
    let mut watch = watch(&client, 0);

    let read = client.nodes().monitor_read::<()>(0, 0, pending());

    timeout(Duration::from_secs(30), read).await.unwrap().unwrap_err();
    watch.next().await.unwrap().unwrap_err();
    assert_eq!(network.reconnects.load(Relaxed), 1);
}

#[tokio::test(start_paused = true)]
async fn short_timeouts_on_a_slow_link_condemn_no_node() {
    let (client, network) = connect(Health::Ready, 1200);
    let mut watch = watch(&client, 0);

    (0..100).for_each(|_| drop_a_call(&client));
    // These last until all probes could have returned.
    for _ in 0..2 {
        client.identity_provider().await.unwrap();
    }

    assert_eq!(client.nodes().first(None), 0);
    assert_eq!(network.reconnects.load(Relaxed), 0);
    assert!((1..=3).contains(&network.probes.load(Relaxed)), "one check serves all calls");
    assert!(watch.next().now_or_never().is_none());
}

#[test]
fn new_settings_end_only_the_watches_whose_node_or_authority_has_gone() {
    let (client, _) = connect(Health::Ready, 0);
    let (mut removed, mut kept) = (watch(&client, 0), watch(&client, 1));

    client.set_settings(&settings(1..4)).unwrap();
    assert!(matches!(removed.next().now_or_never(), Some(Some(Err(_)))));
    assert!(kept.next().now_or_never().is_none());

    client.set_settings(&Settings { ca_pem: "another".into(), ..settings(1..4) }).unwrap();
    assert!(matches!(kept.next().now_or_never(), Some(Some(Err(_)))));
}

proptest! {
    /// Calls in progress report on nodes of earlier settings.
    #[test]
    fn only_nodes_of_the_last_valid_settings_are_chosen(
        steps in prop::collection::vec((prop::collection::vec(0..5_usize, 0..4), 0..5_usize), 1..12),
    ) {
        let (client, _) = connect(Health::Ready, 0);
        let (nodes, mut expected) = (client.nodes(), settings(0..3));
        for (list, hint) in steps {
            let asked = nodes.first(Some(&WALLET));
            nodes.answered(asked, Some(&WALLET), &url(hint));

            let new = settings(list);
            prop_assert_eq!(client.set_settings(&new).is_err(), new.endpoints.is_empty());
            if !new.endpoints.is_empty() {
                expected = new;
            }

            prop_assert_eq!(client.settings(), &expected);
            for chosen in [nodes.first(Some(&WALLET)), nodes.failed(asked, None, &url(hint))] {
                prop_assert!(expected.endpoints.contains(&nodes.url(chosen)));
            }
        }
    }
}
