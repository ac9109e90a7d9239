//! Sessions that open with a pull, and proofs that hold for a connection.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::store::MemoryStore;
use client::tls::{Connection, Trust};
use client::{
    Client, ClientError, CreateOptions, Endpoint, Protection, RecoveryCode, Refusal, SharedWallet,
    Storage, Transport, WalletId,
};
use futures::future::BoxFuture;
use http::{HeaderMap, Request, Response};
use proto::convert::detail_of;
use proto::v1::{PullRequest, wallets_client::WalletsClient};
use tests::{ClusterPlan, PATIENCE, TestCluster};
use tonic::{Status, body::Body, metadata::MetadataMap, transport::Channel};
use tower::ServiceExt;

const OPEN: &str = "holdfast-open";
const PASS: &str = "holdfast-pass";

#[derive(Clone, Copy, PartialEq)]
enum Path {
    Direct,
    /// The client sees another binding than the node.
    Proxy,
    /// The node ignores the header that opens a session.
    OldNode,
    NoBinding,
}

/// A transport that records its calls.
struct Recorder {
    path: Path,
    nodes: Vec<(Endpoint, Arc<Connection>)>,
    calls: Mutex<Vec<(String, HeaderMap)>>,
}

impl Recorder {
    fn to(&self, node: &Endpoint) -> Arc<Connection> {
        self.nodes.iter().find(|(known, _)| known == node).unwrap().1.clone()
    }

    fn first(&self) -> &Connection {
        &self.nodes[0].1
    }

    /// Each call with its credential.
    fn calls(&self) -> Vec<String> {
        let describe = |(method, headers): &(String, HeaderMap)| {
            let sent = [OPEN, PASS, "dpop"].into_iter().filter(|name| headers.contains_key(*name));
            sent.fold(method.clone(), |text, name| format!("{text} {name}"))
        };
        self.calls.lock().unwrap().iter().map(describe).collect()
    }

    fn headers(&self, call: usize) -> HeaderMap {
        self.calls.lock().unwrap()[call].1.clone()
    }
}

impl Transport for Recorder {
    fn send(
        &self,
        node: &Endpoint,
        mut request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>> {
        let method = request.uri().path().rsplit('/').next().unwrap().to_owned();
        // Health checks depend on the speed of the machine.
        if method != "Check" {
            self.calls.lock().unwrap().push((method, request.headers().clone()));
        }
        if self.path == Path::OldNode {
            request.headers_mut().remove(OPEN);
        }
        let reply = self.to(node).channel().oneshot(request);
        Box::pin(async { reply.await.map_err(|error| Status::from_error(error.into())) })
    }

    fn binding(
        &self,
        node: &Endpoint,
        age_max: Duration,
    ) -> Option<BoxFuture<'static, Result<[u8; 32], Status>>> {
        let connection = self.to(node);
        match self.path {
            Path::NoBinding => None,
            Path::Proxy | Path::OldNode => Some(Box::pin(async { Ok([7; 32]) })),
            Path::Direct => Some(Box::pin(async move { connection.binding(age_max).await })),
        }
    }
}

struct Phone {
    store: MemoryStore,
    code: RecoveryCode,
}

impl Phone {
    #[allow(deprecated, reason = "covers the calls of released programs")]
    async fn new(cluster: &TestCluster) -> Self {
        let (store, mut code) = (MemoryStore::default(), None);
        let options = CreateOptions::new("phone", Protection::FileMode);
        let storage = Storage::Custom(Arc::new(store.clone()));
        let created = client::Wallet::create(storage, cluster.settings(), options, |codes| {
            code = RecoveryCode::parse(codes.recovery.as_ref().unwrap().reveal().as_str()).ok();
        });
        created.await.unwrap();
        Self { store, code: code.unwrap() }
    }

    async fn open(&self, client: Client) -> SharedWallet {
        let storage = Storage::Custom(Arc::new(self.store.clone()));
        client.open(storage, &Protection::FileMode).await.unwrap()
    }

    async fn start(&self, cluster: &TestCluster, path: Path) -> (SharedWallet, Arc<Recorder>) {
        let settings = cluster.settings();
        let trust = Trust::from_pem(settings.ca_pem.as_bytes()).unwrap();
        let nodes = settings.endpoints.iter().map(|url| Endpoint::parse(url).unwrap());
        let nodes =
            nodes.map(|node| (node.clone(), trust.connection(&node, PATIENCE).unwrap().into()));
        let recorder = Arc::new(Recorder { path, nodes: nodes.collect(), calls: Mutex::default() });
        let client = Client::builder().settings(&settings).transport(recorder.clone());
        (self.open(client.build().unwrap()).await, recorder)
    }
}

/// Pulls with these headers, and returns the error code.
async fn pull(channel: Channel, wallet: WalletId, headers: HeaderMap) -> String {
    let wallet = wallet.as_bytes().to_vec().into();
    let mut request = tonic::Request::new(PullRequest { wallet, ..PullRequest::default() });
    *request.metadata_mut() = MetadataMap::from_headers(headers);
    let Err(status) = WalletsClient::new(channel).pull(request).await else { return "ok".into() };
    assert!(!status.metadata().contains_key("holdfast-session"));
    detail_of(&status).unwrap().code
}

/// The requests of devices that a node has answered.
async fn requests(cluster: &TestCluster, node: usize) -> u64 {
    let metrics = cluster.metrics(node).await.unwrap();
    let lines = metrics.lines().filter(|line| line.starts_with("holdfast_requests_total"));
    let lines = lines.filter(|line| line.contains("Wallets") || line.contains("Devices"));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_that_starts_pulls_with_one_request_at_the_node_that_it_remembers() {
    let mut cluster = ClusterPlan::of(3).fixed_groups(1).with_metrics().start().await;
    let phone = Phone::new(&cluster).await;
    let (leader, mut settings) = (cluster.leader_of(2).await, cluster.settings());
    settings.endpoints.swap(leader, 2);
    let start = async || phone.open(Client::from_settings(&settings).unwrap()).await;
    start().await.pull().await.unwrap();
    let count =
        async || futures::future::join_all((0..3).map(|node| requests(&cluster, node))).await;
    let mut expected = count().await;

    let wallet = start().await;
    wallet.pull().await.unwrap();

    expected[leader] += 1;
    assert_eq!(count().await, expected);
    let residency = wallet.residency().unwrap();
    assert_eq!(residency.data_centres.len(), 3);
    drop(wallet);
    cluster.kill(leader);
    start().await.pull().await.expect("another node answers");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_the_group_opens_a_session_with_a_relayed_pull() {
    let cluster =
        ClusterPlan::in_dcs(&["a", "b", "c", "a", "b", "c"]).fixed_groups(1).start().await;
    let phone = Phone::new(&cluster).await;
    let trust = Trust::from_pem(cluster.settings().ca_pem.as_bytes()).unwrap();

    for url in cluster.endpoints() {
        let node = Endpoint::parse(&url).unwrap();
        let nodes = vec![(node.clone(), trust.connection(&node, PATIENCE).unwrap().into())];
        let recorder = Arc::new(Recorder { path: Path::Direct, nodes, calls: Mutex::default() });
        let client = Client::builder().endpoint(url).transport(recorder.clone());
        let wallet = phone.open(client.build().unwrap()).await;
        wallet.pull().await.unwrap();
        wallet.pull().await.unwrap();

        assert_eq!(recorder.calls(), ["Pull holdfast-open", "Pull holdfast-pass"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_is_proved_once_for_each_connection_and_only_for_that_one() {
    let cluster = TestCluster::start(1).await;
    let (wallet, recorder) = Phone::new(&cluster).await.start(&cluster, Path::Direct).await;
    for _ in 0..2 {
        recorder.first().binding(Duration::ZERO).await.unwrap();
        wallet.pull().await.unwrap();
        wallet.pull().await.unwrap();
    }
    assert_eq!(
        recorder.calls(),
        ["Pull holdfast-open", "Pull holdfast-pass", "Pull dpop", "Pull holdfast-pass"]
    );

    let send = |headers| pull(recorder.first().channel(), wallet.id(), headers);
    for (call, code) in ["unimplemented", "proof", "proof", "ok"].into_iter().enumerate() {
        assert_eq!(send(recorder.headers(call)).await, code, "call {call}");
    }
    // The signature covers the binding, which is at byte 72.
    let mut headers = recorder.headers(0);
    let mut moved = hex::decode(&headers[OPEN]).unwrap();
    moved[72..104].copy_from_slice(&recorder.first().binding(Duration::MAX).await.unwrap());
    for (bytes, code) in [(&moved[..], "denied"), (&moved[1..], "malformed")] {
        headers.insert(OPEN, hex::encode(bytes).parse().unwrap());
        assert_eq!(send(headers.clone()).await, code);
    }
    let other = wallet.session().await.unwrap();
    let mut headers = recorder.headers(3);
    headers.insert("authorization", format!("DPoP {}", other.token).parse().unwrap());
    assert_eq!(send(headers).await, "proof", "a pass is for one token");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_device_is_refused_on_a_verified_connection() {
    let cluster = TestCluster::start(1).await;
    let phone = Phone::new(&cluster).await;
    let mut tablet = cluster.add_device(&phone.code, "tablet").await;
    let (wallet, recorder) = phone.start(&cluster, Path::Direct).await;
    let device = wallet.summary().unwrap().device;
    wallet.pull().await.unwrap();
    let other = cluster.create_wallet("other").await.0.id();
    assert_eq!(pull(recorder.first().channel(), other, recorder.headers(0)).await, "other_wallet");

    tablet.members_mut().revoke(device).await.unwrap();

    for _ in 0..2 {
        let error = wallet.pull().await.unwrap_err();
        assert!(matches!(error, ClientError::Refused(Refusal::NotActive(_))), "{error}");
    }
    assert_eq!(recorder.calls()[1..], ["Pull holdfast-pass", "Pull holdfast-open"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_shared_binding_a_device_uses_challenges_and_remembers_that() {
    let cluster = TestCluster::start(1).await;
    let all = ["Pull holdfast-open", "Challenge", "OpenSession", "Pull dpop", "Pull dpop"];
    for path in [Path::Proxy, Path::OldNode, Path::NoBinding] {
        let phone = Phone::new(&cluster).await;
        for is_known in [path == Path::NoBinding, true] {
            let (wallet, recorder) = phone.start(&cluster, path).await;

            wallet.pull().await.unwrap();
            wallet.pull().await.unwrap();

            assert_eq!(recorder.calls(), all[usize::from(is_known)..]);
        }
    }
}
