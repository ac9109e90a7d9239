//! The example back end: two replicas, PostgreSQL and a cluster.

mod users;

use crate::embedding::connect;
use client::{Protection, RecoveryCode, SavedState};
use futures::future::join_all;
use ops::cluster::ports::ReservedPort;
use reqwest::{Method, Response};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use tests::{
    PATIENCE, TestCluster,
    backend::{Answer, Backend, Caller, DATA_KEY, protection, send},
    eventually, free_port, push_record, until,
};
use tokio::{
    io::{self, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

const NEW_KEY: &str = "404142434445464748494a4b4c4d4e4f505152535455565758595a5b5c5d5e5f";
/// A body that [`Proxy`] does not let through.
const LARGE: usize = 200_000;

async fn start() -> Option<(TestCluster, Backend, [Caller; 2])> {
    let cluster = TestCluster::start(1).await;
    let backend = Backend::start(cluster.settings(), 2, PATIENCE.as_secs()).await?;
    let callers = [backend.caller(0), backend.caller(1)];
    Some((cluster, backend, callers))
}

#[track_caller]
fn expect(answer: Result<Answer, String>, status: u16) -> Answer {
    let answer = answer.unwrap();
    assert_eq!(answer.status, status, "{answer:?}");
    answer
}

fn code_of(created: &Value) -> RecoveryCode {
    RecoveryCode::parse(created["recovery_code"].as_str().unwrap()).unwrap()
}

/// The stored state of a user, as soon as there is one.
async fn stored(backend: &Backend, user: &str) -> SavedState {
    let sql = format!("SELECT encode(state, 'hex') FROM users WHERE name = '{user}'");
    let row = async || Some(backend.database.sql(&sql).await).filter(|hex| !hex.is_empty());
    SavedState::parse(&hex::decode(until("the row exists", row).await).unwrap()).unwrap()
}

async fn store(backend: &Backend, user: &str, state: &SavedState) {
    let state = hex::encode(state.as_bytes());
    let sql = format!("UPDATE users SET state = '\\x{state}' WHERE name = '{user}'");
    backend.database.sql(&sql).await;
}

/// The next event of a stream, on one line. `None` at its end.
async fn next_event(stream: &mut Response) -> Option<String> {
    loop {
        let chunk = stream.chunk().await.unwrap()?;
        let text = str::from_utf8(&chunk).unwrap();
        if let Some(event) = text.strip_prefix("event: ") {
            return Some(event.trim().replace("\ndata:", ""));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn replicas_serve_one_history_of_each_wallet() {
    let Some((cluster, mut backend, [a, b])) = start().await else { return };
    let stranger = a.http.post(format!("{}/users/ada", a.origin));
    expect(send(stranger.try_clone().unwrap()).await, 401);
    expect(send(stranger.bearer_auth("guess")).await, 401);
    expect(a.create("a%00").await, 400);
    expect(a.put("ada", "k", "v0").await, 404);
    let created = expect(a.create("ada").await, 201).json();
    expect(a.put("ada", "holdfast%2Fk", "v0").await, 400);

    // The later write wins on every replica, and its state is stored.
    let first = expect(a.put("ada", "k", "v1").await, 204).etag.unwrap();
    let second = expect(b.put("ada", "k", "v2").await, 204).etag.unwrap();
    for replica in [&a, &b] {
        let read = expect(replica.get("ada", "k").await, 200);
        assert_eq!((read.etag.as_ref(), &*read.body), (Some(&second), "v2"));
    }
    assert_eq!(stored(&backend, "ada").await.seq(), 3);

    // Of concurrent writes with one condition, one commits.
    let conditional = |(n, replica): (usize, &Caller)| {
        send(
            replica.record(Method::PUT, "ada", "k").header("if-match", &second).body(n.to_string()),
        )
    };
    let answers = join_all([&a, &b, &a, &b].into_iter().enumerate().map(conditional)).await;
    let mut statuses = Vec::from_iter(answers.into_iter().map(|answer| answer.unwrap().status));
    statuses.sort_unstable();
    assert_eq!(statuses, [204, 412, 412, 412]);
    let if_exists = |name| send(a.record(Method::PUT, "ada", name).header("if-match", "*"));
    expect(if_exists("missing").await, 412);
    expect(if_exists("k").await, 204);
    expect(send(a.record(Method::PUT, "ada", "k").header("if-none-match", "*")).await, 412);
    for stale in [first.as_str(), "\"3\""] {
        expect(send(a.record(Method::DELETE, "ada", "k").header("if-match", stale)).await, 412);
    }

    // A stream reports the other replica and the owner's phone, and does not delay a stop.
    let mut stream = a.request(Method::GET, "ada/events").send().await.unwrap();
    assert_eq!(next_event(&mut stream).await.unwrap(), "online {}");
    expect(b.delete("ada", "k").await, 204);
    let deleted = json!({ "seq": 6, "changed": [], "deleted": ["k"] });
    assert_eq!(next_event(&mut stream).await.unwrap(), format!("changed {deleted}"));
    expect(a.get("ada", "k").await, 404);
    expect(a.delete("ada", "k").await, 404);
    let mut phone = cluster.add_device(&code_of(&created), "phone").await;
    let seq = push_record(&mut phone, "visa", "by the phone").await;
    let changed = json!({ "seq": seq, "changed": ["visa"], "deleted": [] });
    assert_eq!(next_event(&mut stream).await.unwrap(), format!("changed {changed}"));
    assert!(backend.stop(0).await.success(), "{}", backend.log(0));
    assert_eq!(next_event(&mut stream).await, None);

    // Neither a new process nor more wallets than the cache holds add a device.
    backend.restart(0).await;
    for user in ["u1", "u2", "u3", "u4"] {
        expect(b.create(user).await, 201);
        expect(b.get(user, "visa").await, 404);
    }
    for replica in [&a, &b] {
        assert_eq!(expect(replica.get("ada", "visa").await, 200).body, "by the phone");
    }
    let members = phone.members_mut().pull().await.unwrap();
    assert_eq!(members.len(), 3, "back end, recovery code and phone: {members:?}");

    // Another replica continues a listing.
    for name in ["p2", "q", "p1"] {
        expect(send(a.record(Method::PUT, "u2", name).header("if-none-match", "*")).await, 204);
    }
    let page = send(a.request(Method::GET, "u2/records?prefix=p&limit=1")).await;
    assert_eq!(expect(page, 200).json(), json!({ "names": ["p1"], "next": "p1" }));
    let page = send(b.request(Method::GET, "u2/records?prefix=p&after=p1")).await;
    assert_eq!(expect(page, 200).json(), json!({ "names": ["p2"], "next": null }));
    expect(send(a.request(Method::GET, "u2/records?limit=0")).await, 400);
    expect(send(a.http.get(format!("{}/users/u2/records", a.origin))).await, 401);

    // A user has four streams on a replica.
    let listen =
        async |user| a.request(Method::GET, &format!("{user}/events")).send().await.unwrap();
    let mut streams = join_all(["ada"; 4].map(&listen)).await;
    assert!(streams.iter().all(|stream| stream.status() == 200));
    assert_eq!(listen("ada").await.status(), 429);
    assert_eq!(listen("u1").await.status(), 200);
    streams.pop();
    eventually("a stream is free", async || listen("ada").await.status() == 200).await;

    // The cache follows a row that gets another wallet, or another device in the same revision.
    backend.database.sql("DELETE FROM users WHERE name = 'u4'").await;
    let again = expect(b.create("u4").await, 201).json();
    expect(b.put("u4", "k", "new wallet").await, 204);
    let mut next = cluster.add_device(&code_of(&again), "next").await;
    next.set_protection(&protection(DATA_KEY)).unwrap();
    let old = stored(&backend, "u4").await;
    store(&backend, "u4", &next.save().unwrap().bind(&protection(DATA_KEY), b"u4").unwrap()).await;
    next.members_mut().revoke(old.device()).await.unwrap();
    assert_eq!(expect(b.get("u4", "k").await, 200).body, "new wallet");

    // A locked row leaves no statement waiting on the connection of all users.
    let database = &backend.database;
    let write = async {
        let sleeping = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        eventually("the row is locked", async || database.sql(sleeping).await == "1").await;
        expect(a.put("u1", "k", "v").await, 204);
        assert_eq!(database.sql("SELECT count(*) FROM pg_locks WHERE NOT granted").await, "0");
        database
            .sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
            .await;
    };
    let lock = "DO $$ BEGIN PERFORM FROM users WHERE name = 'u1' FOR UPDATE; PERFORM pg_sleep(600);
        EXCEPTION WHEN query_canceled THEN END $$";
    tokio::join!(database.sql(lock), write);

    // Without the database nothing is written, and replicas reconnect.
    backend.database.kill();
    expect(a.put("ada", "k", "lost").await, 503);
    backend.database.restart().await;
    expect(a.get("ada", "k").await, 404);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_user_gets_one_wallet_despite_races_and_crashes() {
    let Some((mut cluster, mut backend, [a, b])) = start().await else { return };
    let spawn_create = |replica: &Caller, user: &'static str| {
        let replica = replica.clone();
        tokio::spawn(async move { replica.create(user).await })
    };

    let answers = join_all([&a, &b, &a, &b].map(|replica| replica.create("ada"))).await;
    let ada = expect(b.create("ada").await, 200).json();
    assert!(answers.iter().all(|it| it.as_ref().unwrap().json() == ada), "{answers:?}");

    // The row as a replica leaves it that dies after the second step.
    backend.database.sql("UPDATE users SET is_created = false").await;
    expect(a.put("ada", "k", "v").await, 404);
    assert_eq!(expect(a.create("ada").await, 200).json(), ada);

    // Between the steps, one replica dies and one stalls.
    cluster.kill(0);
    let (died, stalled) = (spawn_create(&a, "bob"), spawn_create(&b, "eve"));
    let drafts = [stored(&backend, "bob").await, stored(&backend, "eve").await];
    // This draft gets another key in the same revision, as after a lost update.
    let rekeyed = spawn_create(&b, "fay");
    stored(&backend, "fay").await;
    backend.database.sql("UPDATE users SET key_id = 'other' WHERE name = 'fay'").await;
    backend.restart(0).await;
    backend.signal(1, Signal::STOP);
    cluster.start_node(0).await;
    let bob = expect(a.create("bob").await, 201).json();
    let eve = expect(a.create("eve").await, 201).json();
    backend.signal(1, Signal::CONT);

    assert!(died.await.unwrap().is_err());
    assert_eq!(expect(stalled.await.unwrap(), 200).json(), eve);
    expect(rekeyed.await.unwrap(), 201);
    expect(a.put("fay", "k", "v").await, 204);
    let client = connect(&cluster);
    client.erasure_certificate(drafts[1].wallet()).await.unwrap();
    assert_ne!(bob["wallet"], drafts[0].wallet().to_string());
    for created in [&ada, &bob, &eve] {
        let phone = cluster.add_device(&code_of(created), "phone").await;
        assert_eq!(created["wallet"], phone.id().to_string());
    }

    // The database alone opens nothing, and forgets a code that the owner has.
    let state = stored(&backend, "ada").await;
    assert!(client.load_for(&state, &Protection::FileMode, b"ada").await.is_err());
    let code = hex::encode(ada["recovery_code"].as_str().unwrap());
    assert!(!backend.database.sql("SELECT * FROM users").await.contains(&code));
    expect(send(a.request(Method::DELETE, "ada/recovery-code")).await, 204);
    let repeated = expect(b.create("ada").await, 200).json();
    assert_eq!(repeated, json!({ "wallet": ada["wallet"], "recovery_code": null }));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn wallets_outlast_a_new_data_key_and_a_restore_of_the_cluster() {
    let Some((lost, mut backend, [a, b])) = start().await else { return };
    let ada = expect(a.create("ada").await, 201).json();
    expect(a.create("bob").await, 201);
    expect(a.create("draft").await, 201);
    backend.database.sql("UPDATE users SET is_created = false WHERE name = 'draft'").await;
    let code = code_of(&expect(a.create("erased").await, 201).json());
    lost.add_device(&code, "phone").await.ownership().erase(&code).await.unwrap();
    let code = code_of(&expect(a.create("revoked").await, 201).json());
    let device = stored(&backend, "revoked").await.device();
    lost.add_device(&code, "phone").await.members_mut().revoke(device).await.unwrap();

    backend.set_data_keys(&[NEW_KEY, DATA_KEY]);
    backend.restart_all().await;
    expect(a.put("ada", "k", "old key").await, 204);
    backend.database.sql("CREATE TABLE standby AS SELECT * FROM users WHERE name = 'bob'").await;
    backend.run("rotate-key").await.succeeded();

    // A failover loses the rotation of one row, whose next revision then has the old key.
    expect(a.put("bob", "k", "new key").await, 204);
    let failover = "DELETE FROM users WHERE name = 'bob'; INSERT INTO users SELECT * FROM standby";
    backend.database.sql(failover).await;
    expect(send(a.request(Method::DELETE, "bob/recovery-code")).await, 204);
    expect(a.put("bob", "k", "old key").await, 204);
    assert_eq!(stored(&backend, "bob").await.seq(), 3);
    expect(b.get("bob", "k").await, 200);
    backend.run("rotate-key").await.succeeded();

    expect(a.create("draft").await, 200);
    expect(a.put("ada", "k", "in the backup").await, 204);
    backend.set_data_keys(&[DATA_KEY]);
    backend.restart(1).await;
    assert!(expect(b.get("ada", "k").await, 503).body.contains("protection key"));
    backend.set_data_keys(&[NEW_KEY]);
    backend.restart(1).await;
    assert_eq!(expect(b.get("ada", "k").await, 200).body, "in the backup");
    assert_eq!(expect(b.create("ada").await, 200).json(), ada);
    expect(b.put("draft", "k", "v").await, 204);
    for user in ["erased", "revoked"] {
        expect(b.get(user, "k").await, 409);
    }

    lost.back_up().await;
    expect(a.put("ada", "k", "after the backup").await, 204);
    expect(a.create("eve").await, 201);
    lost.write_journal().await;
    let restored = TestCluster::start_for_restore(&lost, 1).await;
    restored.restore_with_journal(&lost, "").await.succeeded();
    backend.cluster = restored.settings();
    backend.restart_all().await;
    for user in ["ada", "eve"] {
        assert_eq!(expect(a.get(user, "k").await, 502).json()["code"], "rollback");
    }
    expect(a.put("bob", "k", "unharmed").await, 204);

    let accepted = backend.run("accept-restore").await;

    let named = accepted.out.lines().map(|line| line.split(':').next().unwrap().replace('"', ""));
    let expected = ["ada lost changes", "erased skipped", "eve lost changes", "revoked skipped"];
    assert_eq!(Vec::from_iter(named), expected, "{accepted:?}");
    accepted.succeeded();
    assert_eq!(expect(a.get("ada", "k").await, 200).body, "in the backup");
    for user in ["ada", "eve"] {
        expect(b.put(user, "k", "after the restore").await, 204);
        assert_eq!(expect(a.get(user, "k").await, 200).body, "after the restore");
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Link {
    Up,
    /// Goes down with the next large request.
    Fragile,
    Down,
}

/// Stands before a node, and closes each connection at the first piece of a [`LARGE`] request. An upload
/// that got any further would continue on the next connection.
struct Proxy {
    port: ReservedPort,
    link: Arc<Mutex<Link>>,
    _task: JoinSet<()>,
}

impl Proxy {
    async fn start(cluster: &TestCluster) -> Proxy {
        let (port, link) = (free_port(), Arc::new(Mutex::new(Link::Up)));
        let listener = TcpListener::bind(port.address()).await.unwrap();
        let (node, shared) = (tests::http::address(&cluster.endpoints()[0]), link.clone());
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                let node = TcpStream::connect(node).await.unwrap();
                connections.spawn(relay(client, node, shared.clone()));
            }
        });
        Proxy { port, link, _task: task }
    }
}

async fn relay(mut client: TcpStream, mut node: TcpStream, link: Arc<Mutex<Link>>) {
    let ((mut requests, mut to_client), (mut responses, mut to_node)) =
        (client.split(), node.split());
    let forward = async {
        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = requests.read(&mut buffer).await {
            let is_large = length == buffer.len();
            let found = *link.lock().unwrap();
            if found == Link::Fragile && is_large {
                *link.lock().unwrap() = Link::Down;
            }
            let is_cut = found == Link::Down || is_large;
            if is_cut || to_node.write_all(&buffer[..length]).await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        () = forward => {}
        _ = io::copy(&mut responses, &mut to_client) => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_write_is_unknown_only_while_the_cluster_cannot_resolve_it() {
    let cluster = TestCluster::start(1).await;
    let proxy = Proxy::start(&cluster).await;
    let settings = cluster.settings_for(&[format!("https://{}", proxy.port.address())]);
    let Some(backend) = Backend::start(settings, 1, 2).await else { return };
    let (replica, large) = (backend.caller(0), "x".repeat(LARGE));
    let set_link = |link| *proxy.link.lock().unwrap() = link;
    // The deadline is short for a busy machine, so the test repeats requests until they get the expected answer.
    let read = async || {
        let answer = async || replica.get("ada", "k").await.ok().filter(|it| it.status != 503);
        expect(Ok(until("a read", answer).await), 404);
        stored(&backend, "ada").await.seq()
    };
    eventually("a wallet", async || replica.create("ada").await.unwrap().status < 300).await;

    // `resolve` takes the place of the lost commit.
    eventually("a resolved write", async || {
        let before = read().await;
        replica.put("ada", "k", &large).await.unwrap().status == 503 && read().await > before
    })
    .await;

    set_link(Link::Fragile);
    let sent = until("the commit is sent", async || {
        let answer = replica.put("ada", "k", &large).await;
        (*proxy.link.lock().unwrap() == Link::Down).then_some(answer)
    });
    assert_eq!(expect(sent.await, 504).json()["code"], "unknown");
    expect(replica.put("ada", "k", "never sent").await, 503);

    set_link(Link::Up);
    read().await;
}
