//! The tokens that may replace a cached list, and those that may not.

use base64::{Engine, prelude::BASE64_STANDARD};
use issuer::{Authority, Signer, VCT};
use serde_json::json;
use testkit::wait::within;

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
    within(PATIENCE, "refused without a notice", async || edge.fetches("older") > 0).await;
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
    let bomb =
        stranger.signer.status_list(&uri, &vec![0; 600 << 10], now_s..now_s + 600, 300).unwrap();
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

#[tokio::test]
async fn an_answer_that_is_too_large_makes_the_cached_version_stale() {
    let origin = Origin::start().await;
    let (token, credential) = (origin.publish("1", &[0], now_s()), origin.credential("1"));
    let site = origin.site("cache.offline_s = 3600");
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "ok");

    origin.set("1", Reply::Token("e".repeat((4 << 20) + 1)));
    edge.notice(&origin.uri("1"), "full").await;

    assert_eq!(edge.reason(&credential).await, "status_list_stale");
    origin.set("1", Reply::Token(token));
    edge.notice(&origin.uri("1"), "unchanged").await;
    assert_eq!(edge.reason(&credential).await, "ok");
}

#[tokio::test]
async fn a_newer_version_that_does_not_fit_ends_the_cached_one_for_good() {
    for (entries, outcome) in [(500_000, "full"), (600 << 10, "invalid")] {
        let (origin, now_s) = (Origin::start().await, now_s());
        let (uri, credential) = (origin.uri("1"), origin.credential("1"));
        let site = origin.site("cache.memory_mib = 1");
        let edge = site.start().await;
        let old = origin.publish("1", &[0], now_s - 100);
        edge.notice(&uri, "new").await;
        for name in ["2", "3", "4", "5"] {
            origin.publish(name, &vec![0; 500_000], now_s);
            edge.notice(&origin.uri(name), "new").await;
        }

        origin.publish("1", &vec![1; entries], now_s - 50);
        edge.notice(&uri, outcome).await;

        assert_eq!(edge.reason(&credential).await, "status_list_missing");
        assert_eq!(edge.get(&uri).await.status, 503);
        edge.running.stop().await;
        origin.set("1", Reply::Token(old));
        let edge = site.start().await;
        edge.notice(&uri, "older").await;
        origin.publish("1", &[0], now_s - 70);
        edge.notice(&uri, "older").await;
        assert_eq!(edge.reason(&credential).await, "status_list_missing");
        origin.publish("1", &[0], now_s);
        edge.notice(&uri, "new").await;
        assert_eq!(edge.reason(&credential).await, "ok");
    }
}

#[tokio::test]
async fn an_authority_signs_the_status_lists_of_another_only_for_the_same_owner() {
    let (origin, issuer) = (Origin::start().await, Origin::start().await);
    origin.publish("1", &[0], now_s());
    let credential = credential(&issuer.signer, &origin.uri("1"));

    for (first, second, reason) in [
        ("", "", "status_list_untrusted"),
        ("owner = 'a'", "owner = 'b'", "status_list_untrusted"),
        ("owner = 'a'", "owner = 'a'", "ok"),
    ] {
        let settings = format!(
            "[[anchors]]\nfile = 'issuer.pem'\ntypes = ['*']\n{first}\n\
             [[anchors]]\nfile = 'anchor.pem'\ntypes = ['*']\nroles = ['status_signer']\n{second}"
        );
        let site = Site::new(&origin.authority, &origin.url, &settings);
        site.write("issuer.pem", &issuer.authority.pem());
        assert_eq!(site.start().await.reason(&credential).await, reason);
    }
}

pub(super) const FAR: Option<&str> = Some("2098-01-01T00:00:00Z");

/// An edge whose anchors come from the list `trusted` of this origin.
pub(super) fn trusting(origin: &Origin, operator: &Signer, settings: &str) -> Site {
    let uri = origin.uri("trusted");
    let list =
        format!("[[trusted_lists]]\nurl = '{uri}'\nsigner = 'operator.pem'\ntypes = ['{VCT}']");
    let site = Site::new(&origin.authority, &origin.url, &format!("{settings}\n{list}"));
    site.write("operator.pem", &operator.certificate_pem);
    site
}

pub(super) fn trusted_list(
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
    let (origin, scheme) = (Origin::start().await, Origin::start().await);
    let (credential, uri) = (origin.credential("1"), origin.uri("trusted"));
    let site = trusting(&origin, &scheme.signer, "");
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

#[tokio::test]
async fn neither_an_equal_sequence_number_nor_a_new_signer_brings_a_removed_issuer_back() {
    let (origin, scheme) = (Origin::start().await, Origin::start().await);
    let (credential, uri) = (origin.credential("1"), origin.uri("trusted"));
    origin.publish("1", &[0], now_s());
    origin.set("trusted", trusted_list(&scheme.signer, 6, &scheme.authority, FAR));
    let site = trusting(&origin, &scheme.signer, "");
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "issuer_untrusted");

    origin.set("trusted", trusted_list(&scheme.signer, 6, &origin.authority, FAR));
    edge.notice(&uri, "older").await;
    edge.running.stop().await;
    site.write("operator.pem", &origin.signer.certificate_pem);
    origin.set("trusted", trusted_list(&origin.signer, 5, &origin.authority, FAR));
    let edge = site.start().await;

    assert_eq!(edge.reason(&credential).await, "trusted_list_missing");
    origin.set("trusted", trusted_list(&origin.signer, 7, &origin.authority, FAR));
    edge.notice(&uri, "new").await;
    assert_eq!(edge.reason(&credential).await, "ok");
}
