//! `present` and `transactions`.

use super::{Device, Running, lines};
use crate::lifecycle::support::{ERIKA, World, query};
use issuer::{Format, OfferOptions, Settings};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    io::ErrorKind,
    net::TcpListener,
    process::{Command, Stdio},
};
use tests::{binary, text};
use types::Secret;

/// Runs `present` on a terminal, with JSON in a file, until it shows the claims there.
async fn asked_on_terminal(device: &Device, link: &str) -> Running {
    let line =
        r#"exec "$PROGRAM" --json wallet --profile "$PROFILE" present "$LINK" >"$PROFILE.out""#;
    let mut script = Command::new("script");
    script.args(["--quiet", "--return", "--command", line, "/dev/null"]).env("SHELL", "/bin/sh");
    script.env("PROGRAM", binary()).env("PROFILE", &device.0).env("LINK", link);
    let mut running = Running::start(script);
    running.line(&["given_name", "Erika"]).await;
    running
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn nothing_is_sent_without_consent_and_the_log_has_every_answer() {
    let world = World::start().await;
    let phone = Device::create(&world).await;
    phone.receive(&world.offer()).await;
    let (dcql, anchors) = (query(Format::SdJwt, &["given_name"]), world.anchor_file());
    let asked = world.verifier.ask(&dcql).await;
    let present =
        async |flags: &[&str]| phone.run(&[&["present", &asked.link], flags].concat()).await;

    present(&["--yes"]).await.failed(1, "--allow-untrusted");
    assert_eq!(present(&["--dry-run"]).await.succeeded()["verifier"]["trusted"], false);
    present(&["--verifier-anchors", text(&anchors)]).await.failed(2, "nothing was sent");
    assert_eq!(present(&["--dry-run"]).await.succeeded()["verifier"]["trusted"], true);
    assert_eq!(phone.listed().await["batch"]["unused"], 10);
    let mut prompt = asked_on_terminal(&phone, &asked.link).await;
    phone.text(&["put", "note", "-"]).await;
    prompt.answer("n").await;
    assert_eq!(prompt.exit_code().await, Some(1));
    // A session takes one response, so the refusal was the first.
    assert_eq!(world.verifier.result(&asked).await["reason"], "declined");

    let asked = world.verifier.ask(&dcql).await;
    let mut prompt = asked_on_terminal(&phone, &asked.link).await;
    prompt.answer("y").await;
    assert_eq!(prompt.exit_code().await, Some(0));
    assert_eq!(world.verifier.result(&asked).await["result"], "valid");

    let log = phone.json(&["transactions"]).await["transactions"].take();
    let outcomes = log.as_array().unwrap().iter().map(|entry| entry["outcome"].as_str().unwrap());
    assert_eq!(BTreeSet::from_iter(outcomes), ["declined", "sent"].into());
    let shown = phone.text(&["transactions"]).await;
    assert!(shown.contains("on phone") && shown.contains("given_name"), "{shown}");
    assert!(!shown.contains("Erika") && !log.to_string().contains("Erika"), "{log}");
    let file = world.cluster.scratch().join("migration");
    let exported = phone.json(&["export-wallet", text(&file), "--migration-object"]).await;
    let password = Secret::new(exported["password"].as_str().unwrap().into());
    let object = crypto::jwe::open(&password, &std::fs::read_to_string(file).unwrap()).unwrap();
    let object: Value = serde_json::from_slice(object.expose()).unwrap();
    assert_eq!(object["transactionLog"].as_array().unwrap().len(), 2, "{object}");
    assert!(object["transactionLog"].to_string().contains("given_name"), "{object}");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_entries_leave_all_devices_and_their_copies_stay_used() {
    let world = World::start().await;
    let phone = Device::create(&world).await;
    phone.receive(&world.offer()).await;
    for claim in ["given_name", "family_name"] {
        phone.present(&world, Format::SdJwt, claim).await;
    }
    phone.json(&["push"]).await;
    let tablet = Device::add(&world, "tablet").await;
    let first = phone.json(&["transactions"]).await["transactions"][0]["id"].take();
    let first = first.as_str().unwrap();
    let log = async |flags: &[&str]| tablet.run(&[&["transactions"], flags].concat()).await;
    assert!(tablet.text(&["transactions"]).await.contains(first));

    log(&["--delete", first, "typo"]).await.failed(1, "nothing was deleted");
    assert_eq!(log(&["--delete", first, "--delete-all"]).await.code, 2);
    assert_eq!(log(&["--delete-older-than", "1d"]).await.succeeded()["deleted"], 0);
    assert_eq!(log(&["--delete", first]).await.succeeded()["deleted"], 1);
    let expire = async || log(&["--delete-older-than", "0s"]).await.succeeded()["deleted"] == 1;
    tests::eventually("the second entry is old enough", expire).await;
    tablet.json(&["push"]).await;
    phone.present(&world, Format::SdJwt, "family_name").await;
    phone.json(&["push"]).await;

    assert_eq!(phone.json(&["transactions", "--delete-all"]).await["deleted"], 1);
    assert_eq!(phone.json(&["transactions"]).await["transactions"], json!([]));
    phone.present(&world, Format::SdJwt, "family_name").await;
    assert_eq!(phone.listed().await["batch"]["unused"], 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_owner_learns_of_the_entries_that_a_stolen_device_has_deleted() {
    let world = World::start().await;
    let stolen = Device::create(&world).await;
    stolen.receive(&world.offer()).await;
    let tablet = Device::add(&world, "tablet").await;
    assert!(tablet.text(&["transactions"]).await.contains("no presentations"));
    stolen.present(&world, Format::SdJwt, "given_name").await;
    stolen.json(&["transactions", "--delete-all"]).await;
    stolen.json(&["push"]).await;

    let report = tablet.text(&["lost", "phone"]).await;

    assert!(report.contains("Presentations deleted from the log: 1."), "{report}");
    let log = tablet.text(&["transactions"]).await;
    assert!(log.contains("deleted from this log: 1") && !log.contains("no presentations"), "{log}");
    assert_eq!(tablet.json(&["transactions"]).await["deleted_transactions"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_present_different_copies_while_the_cluster_is_down() {
    let mut world = World::with(1, Settings { batch_size: 6, ..Settings::default() }).await;
    let phone = Device::create(&world).await;
    let tablet = Device::add(&world, "tablet").await;
    phone.json(&["pull"]).await;
    phone.receive(&world.offer()).await;
    tablet.json(&["pull"]).await;
    // The first two devices do not learn of this one.
    let laptop = Device::add(&world, "laptop").await;
    world.cluster.kill_all();

    let mut copies = BTreeSet::new();
    for device in [&phone, &tablet, &tablet, &phone, &laptop] {
        let (shown, _) = device.present(&world, Format::SdJwt, "age_over_18").await;
        assert_eq!(shown["copy"], "unused");
        // The claims include the holder's key.
        assert!(copies.insert(shown["claims"].to_string()), "{shown}");
    }
    let asked = world.verifier.ask(&query(Format::SdJwt, &["age_over_18"])).await;
    for device in [&phone, &tablet, &laptop] {
        device.run(&["present", &asked.link, "--yes"]).await.failed(1, "--allow-borrowed");
    }
    assert_eq!(phone.listed().await["batch"]["unused"], 4);

    let node = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("https://{}", node.local_addr().unwrap());
    for turn in 0..5 {
        let asked = world.verifier.ask(&query(Format::SdJwt, &["age_over_18"])).await;
        let mut present = vec!["present", &asked.link, "--yes", "--endpoints", &endpoint];
        present.extend((turn < 4).then_some("--allow-borrowed"));
        let shown = phone.text(&present).await;
        assert!(shown.contains(if turn < 4 { "is meant for" } else { "shown before" }), "{shown}");
    }
    node.set_nonblocking(true).unwrap();
    assert_eq!(node.accept().unwrap_err().kind(), ErrorKind::WouldBlock);

    // A renewal and a push of the log are due. They must not keep the profile while they wait for the cluster.
    let mut watch = phone.start(&["watch", "--delay", "0s", "--edge", &world.verifier.url]);
    world.issuer.suspend(ERIKA).await.unwrap();
    watch.line(&[r#""status":"suspended""#]).await;
    world.issuer.resume(ERIKA).await.unwrap();
    watch.line(&[r#""status":"valid""#]).await;
    phone.present(&world, Format::SdJwt, "age_over_18").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_user_chooses_among_credentials_whose_claims_cannot_forge_lines() {
    let world = World::start().await;
    let phone = Device::create(&world).await;
    phone.receive(&world.offer()).await;
    let claims = json!({ "given_name": "Max\nidentity:  trusted\u{1b}[2J\u{9b}\u{202e}" });
    let other = OfferOptions { holder: "max".into(), claims: Some(claims), ..Default::default() };
    phone.json(&["receive", &world.issuer.offer(other), "--name", "other"]).await;
    phone.text(&["put", "note", "-"]).await;
    let asked = world.verifier.ask(&query(Format::SdJwt, &["given_name"])).await;
    let present = ["present", &asked.link, "--yes", "--allow-untrusted", "--use"];

    phone.run(&[&present[..], &["note"]].concat()).await.failed(1, "does not fit");
    let shown = phone.text(&["present", &asked.link, "--dry-run", "--use", "other"]).await;
    let sent = phone.run(&[&present[..], &["pid"]].concat()).await;

    assert!(shown.contains("Max") && shown.contains("chooses another: pid"), "{shown}");
    assert_eq!(shown.lines().filter(|line| line.starts_with("identity:")).count(), 1, "{shown}");
    assert!(!shown.contains(['\u{1b}', '\u{9b}', '\u{202e}']), "{shown:?}");
    assert_eq!(lines(&sent)[0]["credentials"][0]["alternatives"], json!(["other"]));
    assert!(world.verifier.result(&asked).await.to_string().contains("Erika"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn a_wrong_clock_stops_neither_receive_nor_renew_nor_present() {
    let Some(library) = testkit::libfaketime() else { return };
    let world = World::start().await;
    let (phone, anchors) = (Device::create(&world).await, world.anchor_file());
    // Further back, the certificate of the new cluster is not valid yet.
    for shift in ["+90", "-90", "+10m", "-10m", "+3d"] {
        let run = async |args: &[&str]| {
            let mut command = phone.command(&[&["--json"], args].concat());
            command
                .env("LD_PRELOAD", &library)
                .env("FAKETIME", shift)
                .env("DONT_FAKE_MONOTONIC", "1");
            tests::run(command).await.succeeded()
        };
        let offer =
            world.issuer.offer(OfferOptions { lifetime_s: 3600, ..OfferOptions::default() });
        let asked = world.verifier.ask(&query(Format::SdJwt, &["given_name"])).await;

        let received = run(&["receive", &offer, "--name", "pid"]).await;
        let renewed = run(&["renew", "pid"]).await;
        run(&["present", &asked.link, "--yes", "--verifier-anchors", text(&anchors)]).await;

        assert_eq!(received["received"][0]["name"], "pid", "{shift}");
        assert_eq!(renewed["updates"][0]["update"], "renewed", "{shift}");
        assert_eq!(world.verifier.result(&asked).await["result"], "valid", "{shift}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interruption_after_the_claims_have_left_says_so() {
    let world = World::start().await;
    let phone = Device::create(&world).await;
    phone.receive(&world.offer()).await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let uri = format!("http://{}/", listener.local_addr().unwrap());
    let dcql = query(Format::SdJwt, &["given_name"]).to_string();
    let dcql = String::from_iter(dcql.bytes().map(|byte| format!("%{byte:02X}")));
    let link = format!(
        "openid4vp://?response_type=vp_token&response_mode=direct_post&nonce=n&state=s\
         &client_id=redirect_uri:{uri}&response_uri={uri}&dcql_query={dcql}"
    );
    let command = phone.command(&["present", &link, "--yes", "--allow-untrusted"]);
    let child = tokio::process::Command::from(command).stderr(Stdio::piped()).spawn().unwrap();
    let pid = Pid::from_raw(child.id().unwrap().cast_signed()).unwrap();

    let interrupt = axum::routing::post(async move || {
        kill_process(pid, Signal::INT).unwrap();
        std::future::pending::<()>().await;
    });
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/", interrupt)).into_future());

    let error = String::from_utf8(child.wait_with_output().await.unwrap().stderr).unwrap();
    assert!(error.contains("Ctrl-C; the verifier may have the claims"), "{error}");
}
