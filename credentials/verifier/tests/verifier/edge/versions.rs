//! The tokens that may replace a cached list, and those that may not.

use base64::{Engine, prelude::BASE64_STANDARD};
use issuer::{Authority, Signer, VCT};
use serde_json::json;

use super::support::*;

#[tokio::test]
async fn an_older_status_list_is_refused_also_after_a_restart() {
    let origin = Origin::start().await;
    origin.publish("1", &[2], now_s());
    let (site, credential) = (origin.site(""), origin.credential("1"));
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "suspended");

    origin.publish("1", &[0], now_s() - 100);
    edge.notice(&origin.uri("1"), "older").await;
    edge.running.stop().await;
    let edge = site.start().await;

    edge.notice(&origin.uri("1"), "older").await;
    assert_eq!(edge.reason(&credential).await, "suspended");
}

#[tokio::test]
async fn within_one_second_only_a_notice_ends_a_suspension_and_nothing_a_revocation() {
    let (origin, second) = (Origin::start().await, now_s());
    let (site, credential, uri) = (origin.site(""), origin.credential("1"), origin.uri("1"));
    origin.publish("1", &[2], second);
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "suspended");
    edge.running.stop().await;

    let valid = origin.publish("1", &[0], second);
    let edge = site.start().await;
    until("refused without a notice", async || edge.fetches("older") > 0).await;
    assert_eq!(edge.reason(&credential).await, "suspended");
    edge.notice(&uri, "new").await;
    assert_eq!(edge.reason(&credential).await, "ok");

    origin.publish("1", &[1], second);
    edge.notice(&uri, "new").await;
    origin.set("1", Reply::Token(valid));
    edge.notice(&uri, "older").await;
    assert_eq!(edge.reason(&credential).await, "revoked");
}

#[tokio::test]
async fn a_token_that_does_not_verify_or_inflates_too_far_never_replaces_a_good_one() {
    let (origin, stranger, now_s) = (Origin::start().await, Origin::start().await, now_s());
    let (good, uri) = (origin.publish("1", &[1], now_s - 100), origin.uri("1"));
    let site = origin.site("cache.memory_mib = 1");
    let edge = site.start().await;
    edge.notice(&uri, "new").await;
    let newer = origin.token("1", &[0], now_s);
    let bomb = origin.token("1", &vec![0; 600 << 10], now_s);
    assert!(bomb.len() < 4000);

    for token in [
        format!("{}.{}", newer.rsplit_once('.').unwrap().0, good.rsplit_once('.').unwrap().1),
        stranger.signer.status_list(&uri, &[0], now_s..now_s + 600, 300).unwrap(),
        origin.signer.status_list(&uri, &[0], now_s - 50..now_s - 1, 300).unwrap(),
        origin.token("another", &[0], now_s),
        origin.token("1", &[0], now_s + 3600),
        "<html>".into(),
        bomb,
    ] {
        origin.set("1", Reply::Token(token));
        edge.notice(&uri, "invalid").await;
        assert_eq!(edge.get(&uri).await.body, good.as_bytes());
    }
    assert!(edge.metric("cache_bytes") < 10_000);
}

#[tokio::test]
async fn lists_beyond_the_memory_are_refused_and_evict_no_needed_one() {
    let origin = Origin::start().await;
    let site = origin.site("cache.memory_mib = 1");
    let edge = site.start().await;

    for (name, outcome) in [("1", "new"), ("2", "new"), ("3", "new"), ("4", "new"), ("5", "full")] {
        origin.publish(name, &vec![0; 500_000], now_s());
        edge.notice(&origin.uri(name), outcome).await;
    }

    assert!((1_000_000..=1 << 20).contains(&edge.metric("cache_bytes")));
    assert_eq!(edge.reason(&origin.credential("1")).await, "ok");
    assert_eq!(edge.reason(&origin.credential("5")).await, "status_list_missing");
}

fn trusted_list(
    operator: &Signer,
    sequence: u64,
    member: &Authority,
    next_update: Option<&str>,
) -> Reply {
    let service = json!({ "ServiceInformation": {
        "ServiceTypeIdentifier": "http://uri.etsi.org/19602/SvcType/PID/Issuance",
        "ServiceDigitalIdentity": { "X509Certificates": [{ "val": BASE64_STANDARD.encode(member.der()) }] },
    } });
    let list = json!({ "LoTE": {
        "ListAndSchemeInformation": {
            "LoTESequenceNumber": sequence,
            "ListIssueDateTime": "2021-01-01T00:00:00Z",
            "NextUpdate": next_update,
        },
        "TrustedEntitiesList": [{ "TrustedEntityServices": [service] }],
    } });
    Reply::Token(operator.jwt("JOSE", &list).unwrap())
}

#[tokio::test]
async fn a_trusted_list_gives_the_anchors_survives_a_restart_and_never_goes_back() {
    const FAR: Option<&str> = Some("2098-01-01T00:00:00Z");
    let (origin, scheme) = (Origin::start().await, Origin::start().await);
    let (credential, uri) = (origin.credential("1"), origin.uri("trusted"));
    let settings =
        format!("[[trusted_lists]]\nurl = '{uri}'\nsigner = 'operator.pem'\ntypes = ['{VCT}']");
    let site = Site::new(&scheme.authority, &origin.url, &settings);
    site.write("operator.pem", &scheme.signer.certificate_pem);
    origin.publish("1", &[0], now_s());
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "trusted_list_missing");
    assert_eq!(edge.get(&uri).await.status, 404);

    let second = trusted_list(&scheme.signer, 2, &origin.authority, FAR);
    origin.set("trusted", second.clone());
    edge.notice(&uri, "new").await;
    assert_eq!(edge.reason(&credential).await, "ok");
    edge.running.stop().await;
    ["1", "trusted"].into_iter().for_each(|name| origin.set(name, Reply::Down));
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "ok");

    origin.set("trusted", trusted_list(&origin.signer, 9, &origin.authority, FAR));
    edge.notice(&uri, "invalid").await;
    origin.set("trusted", trusted_list(&scheme.signer, 3, &scheme.authority, FAR));
    edge.notice(&uri, "new").await;
    edge.running.stop().await;
    origin.set("trusted", second);
    let edge = site.start().await;
    edge.notice(&uri, "older").await;
    assert_eq!(edge.reason(&credential).await, "issuer_untrusted");

    origin.set("trusted", trusted_list(&scheme.signer, 4, &origin.authority, None));
    edge.notice(&uri, "new").await;
    assert_eq!(edge.reason(&credential).await, "trusted_list_stale");
}
