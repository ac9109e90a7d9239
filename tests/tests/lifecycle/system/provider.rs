//! Logins and renewals at `oidc-provider`, which ends a grant if one of its refresh tokens is used twice.

use crate::lifecycle::processes::{Background, Counterpart, Profile, private_file};
use futures::future::select_all;
use issuer::Authority;
use serde_json::{Value, json};
use tests::{Finished, TestCluster, run, tools};

/// Starts `receive`, and logs in with a browser.
async fn receive_after_login(device: &Profile, what: &[&str]) -> Value {
    let arguments = [&["--json", "receive", "--client-id", "wallet"], what].concat();
    let mut receive = Background::start(device.command(&arguments));
    let mut browser = tools::interop("provider.js").unwrap();
    browser.args(["browse", receive.line_with("login")["login"].as_str().unwrap(), "erika"]);
    run(browser).await.succeeded();
    let received = receive.line_with("received");
    assert_eq!(receive.exit_code(), Some(0), "{received}");
    received["received"][0].clone()
}

/// The exit code of `renew`, and its last update.
fn outcome(renewal: &Finished) -> (i32, Value) {
    let line = renewal.out.lines().last().unwrap_or_else(|| panic!("{renewal:?}"));
    let updates: Value = serde_json::from_str(line).unwrap();
    (renewal.code, updates["updates"].as_array().unwrap().last().unwrap()["update"].clone())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn two_devices_share_rotating_refresh_tokens_and_log_in_when_the_grant_ends() {
    let cluster = TestCluster::start(1).await;
    let signer = Authority::new("Issuers").unwrap().certify("Provider", "127.0.0.1").unwrap();
    let key = private_file(cluster.scratch(), "signer.key", signer.key_pem.expose());
    let certificate = private_file(cluster.scratch(), "signer.pem", &signer.certificate_pem);
    let Some(provider) = Counterpart::start("issuing-provider.js", &[&key, &certificate]) else {
        return;
    };
    let control = async |name| provider.call(name, json!({})).await;
    let (phone, code) = Profile::create(&cluster, "phone").await;
    let tablet = Profile::add(&cluster, "tablet", &code).await;
    let renew = async |device: &Profile| outcome(&device.run(&["renew", "pid"]).await);
    let credential = async |device: &Profile| {
        device.run(&["pull"]).await.succeeded();
        let got = run(device.command(&["get", "pid"])).await;
        assert!(got.code == 0 && got.out.starts_with("ey"), "{got:?}");
        got.out
    };

    let offer = provider.call("offer", json!({ "login": true })).await;
    let received = receive_after_login(&phone, &[offer.as_str().unwrap(), "--name", "pid"]).await;
    assert_eq!((&received["copies"], &received["renewable"]), (&json!(4), &json!(true)));
    let login = |edition| json!(["pushed request", "authorization_code", edition]);
    assert_eq!(control("events").await, login("edition 1"));
    let first = credential(&tablet).await;

    // The provider answers no refresh until one of the two devices has given way.
    control("hold").await;
    let both = [Box::pin(renew(&phone)), Box::pin(renew(&tablet))];
    let (loser, _, mut winner) = select_all(both).await;
    assert_eq!(loser, (3, json!("busy")));
    control("release").await;
    assert_eq!(winner.remove(0).await, (0, json!("renewed")));
    assert_eq!(control("events").await, json!(["refresh_token", "edition 2"]));

    // Each device uses the token that the other one got.
    for (device, edition) in [(&phone, "edition 3"), (&tablet, "edition 4"), (&phone, "edition 5")]
    {
        credential(device).await;
        assert_eq!(renew(device).await, (0, json!("renewed")));
        assert_eq!(control("events").await, json!(["refresh_token", edition]));
    }
    let last = credential(&tablet).await;
    assert_ne!(last, first);

    control("revoke").await;
    assert_eq!(renew(&tablet).await, (1, json!("needs_login")));
    assert_eq!(control("events").await, json!(["invalid_grant"]));
    assert_eq!(credential(&tablet).await, last);
    // The claim `edition` differs, so the login does not prove the same subject.
    assert_eq!(receive_after_login(&tablet, &["--again"]).await["name"], "pid (2)");
    assert_eq!(control("events").await, login("edition 6"));
    assert_eq!(credential(&tablet).await, last);
    tablet.run(&["delete", "pid"]).await.succeeded();

    // A pre-authorized code gives a refresh token, too.
    let offer = control("offer").await;
    let receive = ["receive", offer.as_str().unwrap(), "--client-id", "wallet", "--name", "pid"];
    tablet.run(&receive).await.succeeded();
    credential(&phone).await;
    assert_eq!(renew(&phone).await, (0, json!("renewed")));
    let events = json!(["pre-authorized_code", "edition 7", "refresh_token", "edition 8"]);
    assert_eq!(control("events").await, events);
}
