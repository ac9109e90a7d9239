//! Statements about credentials and about a new phone, which must be true when the command ends.

use crate::{
    profile::{Device, credential},
    program::Dev,
};
use serde_json::{Value, json};

fn new_phone(device: &Device) -> Value {
    device.run(&["list"]).done().json()["new_phone"].clone()
}

#[test]
fn a_credential_is_promised_only_if_the_cluster_has_it_and_its_key() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let tablet = Device::add(&dev, "tablet", &code);
    let (key, card) = ("holder-key.jwk", "pid.sd-jwt");
    let import = ["import", &credential(key), &credential(card)];
    let said = phone.text(&import).done().out;
    assert!(!said.contains("will have") && said.contains("after `push`"), "{said}");

    let warning = phone.run(&["policy", key, "device-only"]).done().err;
    assert!(warning.contains(card), "{warning}");
    let pushed = phone.run(&["push"]).done().json();
    assert_eq!(pushed["new_phone"], json!({ "restored": [], "after_push": [], "reissue": [card] }));
    assert!(phone.text(&import).done().out.contains("its key is not backed up"));

    phone.run(&["policy", key, "backup-only"]).done();
    assert_eq!(new_phone(&phone)["after_push"], json!([key, card]));
    phone.run(&["push"]).done();
    assert_eq!(new_phone(&phone)["restored"], json!([key, card]));
    let said = phone.text(&["push"]).done().out;
    assert!(!said.contains("will have") && said.contains("the cluster was not asked"), "{said}");
    tablet.run(&["pull"]).done();
    assert_eq!(new_phone(&tablet)["unknown"], json!([card]), "it does not store the key");
    let recover = ["recover", "--no-passphrase", "--keep", "all", "--code-file", &code];
    let note = Device::new(&dev, "laptop").first(&recover).done().err;
    assert!(note.contains("1 backup-only records are not on this device"), "{note}");
    for command in ["devices", "list"] {
        let note = tablet.text(&[command]).done().err;
        assert!(note.contains("this device") && note.contains("last"), "{note}");
    }

    tablet.push("note", "text");
    phone.run(&["revoke", "tablet"]).done();
    tablet.run(&["pull"]).fails(1, &[]);
    assert_eq!(new_phone(&tablet)["restored"], json!([]));

    phone.run(&["erase", "--yes", "--code-file", &code]).done();
    assert_eq!(new_phone(&phone)["restored"], json!([]));
}

#[test]
fn a_credential_is_valid_only_within_dates_that_can_be_read() {
    let dev = Dev::start();
    let (phone, _) = Device::create(&dev, "phone");
    let cases = [
        (json!("2020-01-01"), "expired"),
        (json!("2020-01-01T00:00Z"), "expired"),
        (json!("2020-01-01T00:00:00+0000"), "expired"),
        (json!("2020-01-01 10:00:00.5 -05"), "expired"),
        (json!("2999-01-01"), "valid"),
        (json!("01/02/2020"), "unknown"),
        (json!(1_577_836_800), "unknown"),
    ];
    let cards = cases.iter().map(|(until, _)| {
        json!({ "type": ["VerifiableCredential"], "issuer": "urn:a", "expirationDate": until })
    });
    phone.run(&["import", &dev.file("card", Value::from_iter(cards).to_string())]).done();

    let listed = phone.run(&["list"]).done().json();

    for (at, (until, status)) in cases.iter().enumerate() {
        assert_eq!(listed["records"][at]["status"], *status, "{until}");
    }
}
