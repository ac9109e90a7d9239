//! An edge that is cut off from its origins, restarts, or has trouble with its disk.

use std::fs;
use std::sync::Arc;

use issuer::{Authority, Issuer};
use serde_json::Value;
use testkit::wait::within;

use super::support::*;

/// Moves the time of the fetch in the only file of the cache, as another clock at the next start would.
fn shift_stamp(site: &Site, by_s: i64) {
    let file = site.cached_files().remove(0);
    let text = fs::read_to_string(&file).unwrap();
    let parts: Vec<_> = text.splitn(3, '\n').collect();
    let mut stamp: Value = serde_json::from_str(parts[1]).unwrap();
    stamp["fetched_s"] = (stamp["fetched_s"].as_i64().unwrap() + by_s).into();
    let rest = format!("{stamp}\n{}", parts[2]);
    let checksum = hex::encode(types::hash::sha256([rest.as_bytes()]));
    fs::write(file, format!("holdfast-list-1 {checksum}\n{rest}")).unwrap();
}

#[tokio::test]
async fn an_edge_that_is_cut_off_verifies_after_a_restart_for_the_configured_time() {
    let authority = Authority::new("Authority").unwrap();
    let (issuer, server) = Issuer::start(0, &authority, Default::default()).await.unwrap();
    let (uri, settings) = (issuer.status_list_uri(), format!("{PINNED}\ncache.offline_s = 3600"));
    let (site, credential) =
        (Site::new(&authority, issuer.url(), &settings), credential(issuer.signer(), &uri));
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "ok");
    edge.running.stop().await;
    drop(server);

    shift_stamp(&site, -3000);
    let edge = site.start().await;
    within(PATIENCE, "a fetch fails", async || {
        edge.metric("lists{kind=\"status\",state=\"overdue\"") == 1
    })
    .await;
    let verdict = edge.verdict(&credential).await;
    assert_eq!(verdict["result"], "valid");
    assert!(verdict["lists"][0]["age_s"].as_u64().unwrap() >= 3000);
    assert!(edge.get(&uri).await.headers["age"].to_str().unwrap().parse::<u64>().unwrap() >= 3000);
    edge.running.stop().await;

    shift_stamp(&site, -601);
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "status_list_stale");
    assert_eq!(edge.get(&uri).await.status, 503);
}

#[tokio::test]
async fn after_a_start_a_verdict_waits_for_the_origin_of_a_cached_list_but_not_until_it_fails() {
    let origin = Origin::start().await;
    origin.publish("1", &[0], now_s() - 10);
    let (site, credential) = (origin.site(""), origin.credential("1"));
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "ok");
    edge.running.stop().await;
    let lock = Arc::new(tokio::sync::Mutex::new(()));
    let silence = lock.lock().await;
    origin.set("1", Reply::Held(origin.token("1", &[1], now_s()), lock.clone()));

    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "ok");
    assert_eq!(edge.fetches("unreachable"), 0);
    edge.running.stop().await;

    let edge = site.start().await;
    let answer = async {
        within(PATIENCE, "the verdict waits", async || edge.metric("waiting_devices") == 1).await;
        drop(silence);
    };
    tokio::select! {
        reason = edge.reason(&credential) => assert_eq!(reason, "revoked"),
        () = async { answer.await; std::future::pending().await } => {}
    }
}

#[tokio::test]
async fn a_list_is_stale_after_the_offline_time_and_fresh_again_when_its_origin_returns() {
    let origin = Origin::start().await;
    let (token, credential) = (origin.publish("1", &[0], now_s()), origin.credential("1"));
    let site = origin.site("cache.offline_s = 1");
    let edge = site.start().await;
    within(PATIENCE, "valid", async || edge.reason(&credential).await == "ok").await;

    origin.set("1", Reply::Down);
    within(PATIENCE, "stale", async || edge.reason(&credential).await == "status_list_stale").await;
    assert_eq!(edge.metric("lists{kind=\"status\",state=\"stale\""), 1);

    origin.set("1", Reply::Token(token));
    within(PATIENCE, "valid again", async || edge.reason(&credential).await == "ok").await;
}

#[tokio::test]
async fn a_list_is_refreshed_by_its_ttl_and_ends_at_its_own_expiry() {
    let origin = Origin::start().await;
    let (site, credential) = (origin.site("").naming(&origin.uri("1")), origin.credential("1"));
    let publish = |status: u8, lifetime_s: u64| {
        let token = origin.signer.status_list(
            &origin.uri("1"),
            &[status],
            now_s()..now_s() + lifetime_s,
            1,
        );
        origin.set("1", Reply::Token(token.unwrap()));
    };
    publish(0, 86_400);
    let edge = site.start().await;
    within(PATIENCE, "fetched at the start", async || edge.fetches("new") == 1).await;
    publish(2, 86_400);
    within(PATIENCE, "refreshed", async || edge.reason(&credential).await == "suspended").await;
    drop(edge);

    publish(0, 1);
    let site = origin.site("");
    let edge = site.start().await;
    within(PATIENCE, "expired", async || edge.reason(&credential).await == "status_list_stale")
        .await;
}

#[tokio::test]
async fn a_clock_that_is_behind_the_cache_makes_its_lists_stale() {
    let origin = Origin::start().await;
    let (token, credential) = (origin.publish("1", &[0], now_s()), origin.credential("1"));
    let site = origin.site("");
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "ok");
    edge.running.stop().await;
    origin.set("1", Reply::Down);

    shift_stamp(&site, 3600);
    let edge = site.start().await;

    assert_eq!(edge.verdict(&credential).await["result"], "unknown");
    origin.set("1", Reply::Token(token));
    edge.notice(&origin.uri("1"), "unchanged").await;
    assert_eq!(edge.reason(&credential).await, "ok");
}

#[tokio::test]
async fn a_damaged_file_and_one_of_a_dropped_anchor_are_ignored_and_reported() {
    let origin = Origin::start().await;
    origin.publish("1", &[0], now_s());
    let site = origin.site("");
    let edge = site.start().await;
    assert_eq!(edge.reason(&origin.credential("1")).await, "ok");
    edge.running.stop().await;
    origin.set("1", Reply::Down);
    let file = site.cached_files().remove(0);
    let intact = fs::read_to_string(&file).unwrap();

    for (content, anchor) in [
        ("", &origin.authority),
        (&intact[..intact.len() - 1], &origin.authority),
        (&intact.replace("\"age_s\":", "\"age_s\":1"), &origin.authority),
        (&intact, &Authority::new("Another").unwrap()),
    ] {
        fs::write(&file, content).unwrap();
        site.write("anchor.pem", &anchor.pem());
        let edge = site.start().await;
        assert_eq!(edge.metric("cache_errors"), 1);
        assert_eq!(edge.get(&origin.uri("1")).await.status, 503);
        drop(edge);
    }
}

#[tokio::test]
async fn a_version_that_cannot_be_written_counts_and_its_predecessor_does_not_return() {
    let origin = Origin::start().await;
    origin.publish("1", &[0], now_s() - 10);
    let (site, credential) = (origin.site(""), origin.credential("1"));
    let edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "ok");
    let obstacle = site.cached_files()[0].with_added_extension(atomic_file::DRAFT_EXTENSION);
    fs::create_dir(&obstacle).unwrap();

    origin.publish("1", &[1], now_s());
    edge.notice(&origin.uri("1"), "new").await;
    assert_eq!(edge.reason(&credential).await, "revoked");
    assert_eq!(edge.metric("cache_errors"), 1);

    edge.running.stop().await;
    fs::remove_dir(obstacle).unwrap();
    origin.set("1", Reply::Down);
    assert_eq!(site.start().await.reason(&credential).await, "status_list_missing");
}

#[tokio::test]
async fn an_origin_that_takes_only_one_media_type_is_read() {
    let origin = Origin::start().await;
    let site = origin.site("");
    let edge = site.start().await;

    for kind in credentials::status::MEDIA_TYPES {
        origin.set(kind, Reply::Only(kind, origin.token(kind, &[1], now_s())));

        assert_eq!(edge.reason(&origin.credential(kind)).await, "revoked");
    }
}

#[tokio::test]
async fn a_reload_keeps_the_lists_without_origin_and_disk_and_goes_on_refreshing_them() {
    let origin = Origin::start().await;
    let (site, credential) = (origin.site(""), origin.credential("1"));
    origin.publish("1", &[0], now_s() - 10);
    let mut edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "ok");
    origin.set("1", Reply::Down);
    std::fs::remove_dir_all(site.cache()).unwrap();

    site.reload(&mut edge).await;

    assert_eq!(edge.reason(&credential).await, "ok");
    origin.publish("1", &[1], now_s());
    edge.notice(&origin.uri("1"), "new").await;
    assert_eq!(edge.reason(&credential).await, "revoked");
}
