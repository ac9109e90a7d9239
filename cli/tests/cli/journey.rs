//! A user approves a watch, loses the phone, recovers with a passphrase, and moves to a new wallet.

use crate::{profile::Device, program::Dev};
use serde_json::json;
use std::fs;

#[test]
fn a_wallet_survives_approval_loss_recovery_and_migration() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let degree =
        json!({"type": ["VerifiableCredential", "Degree"], "issuer": "https://uni.example"});
    let response = dev.file("degree", json!({"credentials": [{"credential": degree}]}).to_string());
    let imported = phone.text(&["import", &response, &dev.file("ticket", "seat 7")]).done().out;
    assert!(
        imported.contains("degree: ldp_vc") && imported.contains("stored unread: "),
        "{imported}"
    );
    assert_eq!(phone.run(&["status"]).done().json()["records"][0]["status"], "valid");
    phone.run(&["set", "degree", "issuer=me"]).fails(2, &["comes from the credential"]);
    phone.run(&["set", "ticket", "row=3"]).done();

    let (watch, reach) = (Device::new(&dev, "watch"), dev.reach());
    let join = [
        &["join", "--no-passphrase", "--name", "watch", "--scope", "marked"],
        &reach.each_ref().map(String::as_str)[..],
    ]
    .concat();
    // A join that is killed leaves nothing in the way.
    watch.start(&join).next();
    let mut joining = watch.start(&join);
    let shown = joining.next();
    let approve =
        |code: &str| phone.run(&["approve", "--yes", "--code-file", &dev.file("scanned", code)]);
    approve("ABCD").fails(2, &["mistyped"]);
    assert_eq!(
        approve(shown["code"].as_str().unwrap()).done().first_json()["fingerprint"],
        shown["fingerprint"]
    );
    assert_eq!(joining.next()["records"], 0);
    phone.run(&["policy", "ticket", "synced", "--for", "watch"]).done();
    phone.run(&["push"]).done();
    let head = phone.run(&["compare"]).done().json();
    assert_eq!(watch.run(&["compare", head["code"].as_str().unwrap()]).done().json()["same"], true);
    watch
        .run(&["compare", &format!("1{}", head["code"].as_str().unwrap())])
        .fails(2, &["mistyped"]);
    assert_eq!(watch.run(&["list"]).done().json()["records"][0]["fields"], json!({"row": "3"}));
    assert_eq!(watch.run(&["heal"]).done().json()["healed"], "nothing");

    let set = phone.run(&["set-passphrase", "--code-file", &code]).done().json();
    let lost = watch.run(&["lost", "phone", "--reseal"]).done();
    assert_eq!(
        [&lost.first_json()["could_read"], &lost.json()["resealed"]],
        [&json!(["ticket"]), &json!(4)]
    );
    phone.run(&["pull"]).fails(1, &["revoked"]);

    let new = Device::new(&dev, "new");
    let recover = |words: &str| {
        new.first(&[
            "recover",
            "--no-passphrase",
            "--handle",
            set["handle"].as_str().unwrap(),
            "--recovery-passphrase-file",
            &dev.file("words", words),
        ])
    };
    recover("a guess").fails(1, &["passphrase or its handle is wrong"]);
    assert_eq!(recover(set["passphrase"].as_str().unwrap()).done().json()["records"], 2);

    for (name, options, count) in
        [("whole", &[][..], 2), ("object", &["--migration-object", "--keep-current"], 1)]
    {
        let exported =
            new.run(&[&["export-wallet", &dev.path(name)], options].concat()).done().json();
        let password = dev.file("password", exported["password"].as_str().unwrap());
        let (empty, _) = Device::create(&dev, &format!("for {name}"));
        let imported = empty
            .run(&["import-wallet", &dev.path(name), "--password-file", &password])
            .done()
            .json();
        assert_eq!(imported["restored"].as_array().unwrap().len(), count);
    }
    let before = fs::read(dev.path("object")).unwrap();
    new.run(&["delete", "degree"]).done();
    assert!(fs::read(dev.path("object")).unwrap().len() < before.len());
}
