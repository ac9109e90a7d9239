//! Devices that wait for lists, notices of issuers, and the limits on both.

use std::sync::Arc;
use std::time::Instant;

use futures::future::join_all;
use issuer::{Authority, Issuer, OfferOptions};
use net::outbound;
use serde_json::json;
use testkit::wait::within;
use tokio::net::TcpListener;

use super::support::*;

#[tokio::test]
async fn a_notice_to_one_instance_wakes_the_devices_at_all_with_one_fetch_each() {
    let authority = Authority::new("Authority").unwrap();
    let (issuer, _server) = Issuer::start(0, &authority, Default::default()).await.unwrap();
    issuer.offer(OfferOptions { claims: Some(json!({})), ..Default::default() });
    let uri = issuer.status_list_uri();
    let ports =
        join_all([TcpListener::bind("127.0.0.1:0"), TcpListener::bind("127.0.0.1:0")]).await;
    let [a, b] = [0, 1].map(|index| ports[index].as_ref().unwrap().local_addr().unwrap());
    let settings = format!("{PINNED}\npeers.urls = {{ a = 'http://{a}', b = 'http://{b}' }}");
    let sites = [(); 2].map(|()| Site::new(&authority, issuer.url(), &settings));
    let mut edges = Vec::new();
    for ((site, name), port) in sites.iter().zip(["a", "b"]).zip(ports) {
        edges.push(Edge::of(site.verifier(name).unwrap().start_on(port.unwrap()).await.unwrap()));
    }
    let edge = issuer::Edge { url: edges[0].running.url().into(), token: NOTICE_TOKEN.into() };
    issuer.configure(|settings| (settings.edge, settings.ttl_s) = (Some(edge), 300));
    let first = [edges[0].get(&uri).await, edges[1].get(&uri).await];
    assert_eq!(first[0].headers["etag"], first[1].headers["etag"]);

    let devices = join_all((0..100).map(|number| edges[number % 2].next(&uri, &first[0], 60)));
    let change = async {
        within(PATIENCE, "all wait", async || edges.iter().all(|it| it.metric("waiting") == 50))
            .await;
        issuer.revoke("erika").await.unwrap();
    };
    let (answers, ()) = tokio::join!(devices, change);

    assert_eq!(issuer.counters().status_fetches, 4);
    let newest = outbound::send(edges[0].client.get(&uri)).await.unwrap().body;
    assert_ne!(newest, first[0].body);
    assert!(answers.iter().all(|answer| answer.status == 200 && answer.body == newest));
    assert_eq!(edges[1].metric("waiting"), 0);
}

#[tokio::test]
async fn an_unchanged_list_gives_304_after_the_wait_and_at_shutdown_also_to_browsers() {
    let origin = Origin::start().await;
    let (token, uri, site) = (origin.publish("1", &[0], now_s()), origin.uri("1"), origin.site(""));
    let edge = site.start().await;

    let first = edge.get(&uri).await;
    assert_eq!(first.body, token.as_bytes());
    assert_eq!(first.headers["content-type"], "application/statuslist+jwt");
    assert_eq!(first.headers["access-control-expose-headers"], "ETag, Age");
    let unchanged = edge.next(&uri, &first, 1).await;
    assert!(unchanged.status == 304 && unchanged.headers["age"] != "0");
    assert_eq!(unchanged.headers["access-control-allow-origin"], "*");
    let url = format!("{}/v1/status-lists", edge.running.url());
    let preflight = outbound::send(edge.client.request(http::Method::OPTIONS, url)).await.unwrap();
    assert_eq!(preflight.headers["access-control-allow-headers"], "If-None-Match");

    let weak = format!("\"other\", W/{}", first.headers["etag"].to_str().unwrap());
    let waiting =
        tokio::spawn(outbound::send(edge.request(&uri, 60).header("if-none-match", weak)));
    within(PATIENCE, "it waits", async || edge.metric("waiting") == 1).await;
    edge.running.stop().await;
    assert_eq!(waiting.await.unwrap().unwrap().status, 304);
}

#[tokio::test]
async fn a_notice_overtakes_a_fetch_that_began_before_it() {
    let origin = Origin::start().await;
    let (site, lock) =
        (origin.site("").naming(&origin.uri("1")), Arc::<tokio::sync::Mutex<()>>::default());
    let held = lock.lock().await;
    origin.set("1", Reply::Held(origin.token("1", &[0], now_s()), lock.clone()));
    let edge = site.start().await;
    within(PATIENCE, "the first fetch hangs", async || origin.requests() == 1).await;

    origin.publish("1", &[2], now_s());
    edge.notice(&origin.uri("1"), "new").await;
    assert_eq!(edge.fetches("unreachable"), 0, "the first fetch has not timed out");
    drop(held);

    edge.notice(&origin.uri("1"), "unchanged").await;
    assert_eq!(edge.reason(&origin.credential("1")).await, "suspended");
    assert_eq!((edge.fetches("new"), edge.fetches("older")), (1, 0), "the late answer is dropped");
}

#[tokio::test]
async fn a_notice_needs_the_token_of_the_origin_of_its_list() {
    let (origin, other) = (Origin::start().await, Origin::start().await);
    let site = origin.site(&format!("[[origins]]\nurl = '{}'", other.url));
    let edge = site.start().await;

    assert_eq!(edge.send_notice(&origin.uri("1"), "token-of-the-caller").await, 401);
    assert_eq!(edge.send_notice(&other.uri("1"), NOTICE_TOKEN).await, 403);
    assert_eq!(edge.send_notice(&"x".repeat(5000), NOTICE_TOKEN).await, 413);
    assert_eq!(origin.requests() + other.requests(), 0);
}

#[tokio::test]
async fn a_list_is_fetched_once_for_many_verifications_and_never_for_an_untrusted_issuer() {
    let (origin, stranger) = (Origin::start().await, Origin::start().await);
    origin.publish("1", &[0], now_s());
    let (site, genuine) = (origin.site(""), origin.credential("1"));
    let edge = site.start().await;

    let forged = credential(&stranger.signer, &origin.uri("1"));
    assert_eq!(edge.reason(&forged).await, "issuer_untrusted");
    assert_eq!(origin.requests(), 0);
    assert_eq!(join_all((0..20).map(|_| edge.reason(&genuine))).await, ["ok"; 20]);
    assert_eq!(origin.requests(), 1);
}

#[tokio::test]
async fn devices_that_invent_lists_cause_few_fetches_and_leave_nothing() {
    let origin = Origin::start().await;
    origin.publish("1", &[0], now_s());
    let site = origin.site("");
    let (edge, began) = (site.start().await, Instant::now());

    // Each of these has the real token, whose subject is another URI.
    for number in 0..60 {
        assert_eq!(edge.get(&origin.uri(&format!("1?{number}"))).await.status, 503);
    }

    assert!((5..=6 + began.elapsed().as_secs()).contains(&(origin.requests() as u64)));
    within(PATIENCE, "no list stays", async || edge.metric("lists{") == 0).await;
    assert!(site.cached_files().is_empty());
    assert_eq!(edge.reason(&origin.credential("1")).await, "ok");
}

#[tokio::test]
async fn lists_of_devices_have_a_quarter_of_the_cache_and_yield_to_verification() {
    let origin = Origin::start().await;
    for name in ["1", "2", "3", "4", "5", "first", "second"] {
        origin.publish(name, &[0], now_s());
    }
    let site = origin.site("cache.lists = 4");
    let edge = site.start().await;

    assert_eq!(edge.get(&origin.uri("first")).await.status, 200);
    assert_eq!(edge.get(&origin.uri("second")).await.status, 503);
    for name in ["1", "2", "3", "4"] {
        assert_eq!(edge.reason(&origin.credential(name)).await, "ok");
    }

    assert_eq!(edge.get(&origin.uri("first")).await.status, 503);
    assert_eq!(edge.metric("cache_errors"), 0);
    assert_eq!(edge.reason(&origin.credential("5")).await, "status_list_missing");
    assert!(edge.metric("cache_errors") > 0);
    assert_eq!(edge.reason(&origin.credential("1")).await, "ok");
    assert_eq!(origin.requests(), 5);
    within(PATIENCE, "the evicted file is gone", async || site.cached_files().len() == 4).await;
}

#[tokio::test]
async fn only_configured_origins_are_asked_also_after_a_redirect() {
    let (origin, foreign) = (Origin::start().await, Origin::start().await);
    for (name, target) in [("near", &origin), ("far", &foreign)] {
        origin.set(name, Reply::Redirect(target.uri("moved")));
        target.set("moved", Reply::Token(origin.token(name, &[0], now_s())));
    }
    let site = origin.site("");
    let edge = site.start().await;

    let with_user = format!("{}@{}", origin.url, &foreign.uri("moved")["http://".len()..]);
    let other_scheme = origin.uri("near").replace("http:", "https:");
    let other_name = origin.uri("near").replace("127.0.0.1", "localhost");
    for uri in [foreign.uri("moved"), with_user, other_scheme, other_name] {
        assert_eq!(edge.get(&uri).await.status, 404, "{uri}");
        assert_eq!(edge.reason(&credential(&origin.signer, &uri)).await, "status_list_missing");
    }
    assert_eq!(origin.requests(), 0);
    assert_eq!(edge.reason(&origin.credential("near")).await, "ok");
    assert_eq!(edge.reason(&origin.credential("far")).await, "status_list_missing");
    assert_eq!(foreign.requests(), 0);
}

#[tokio::test]
async fn wrong_settings_are_named() {
    let origin = Origin::start().await;
    for (settings, named) in [
        ("cache.offline_s = 0", "cache.offline_s"),
        ("[[origins]]\nurl = 'https://issuer.example/status'", "only scheme, host and port"),
        ("[[origins]]\nurl = 'http://issuer.example'", "https://"),
        (
            "[[origins]]\nurl = 'https://a.example'\nlists = ['https://a.example.b.example/1']",
            "is not at",
        ),
        (
            "trusted_lists = [{ url = 'https://a.example', signer = 'caller.token', types = ['*'] }]",
            "PEM",
        ),
        (
            "trusted_lists = [{ url = 'https://a.example', signer = 'anchor.pem', types = [] }]",
            "a type",
        ),
    ] {
        let error = origin.site(settings).verifier("edge").err().unwrap().to_string();
        assert!(error.contains(named), "{error}");
    }
}
