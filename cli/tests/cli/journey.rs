//! A user pairs a smartwatch, loses the phone, recovers with a recovery passphrase, and moves to a new wallet.

use crate::{profile::Device, program::Dev};
use serde_json::json;
use std::fs;

#[test]
fn a_wallet_survives_pairing_loss_recovery_and_migration() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let degree =
        json!({"type": ["VerifiableCredential", "Degree"], "issuer": "https://uni.example"});
    let response = dev.file("degree", json!({"credentials": [{"credential": degree}]}).to_string());
    let import = ["import", &response, &dev.file("ticket", "seat 7")];
    phone.text(&import).done().shows(&["degree: ldp_vc", "stored as an opaque file: "]);
    assert_eq!(phone.run(&["status"]).done().json()["records"][0]["status"], "valid");
    phone.run(&["set", "degree", "issuer=me"]).fails(2, &["comes from the credential"]);
    phone.run(&["set", "ticket", "row=3"]).done();

    let smartwatch = Device::new(&dev, "smartwatch");
    let join = ["join", "--no-passphrase", "--name", "smartwatch", "--scope", "marked"];
    // A join that is killed leaves nothing in the way.
    smartwatch.start_first(&join).next();
    let mut joining = smartwatch.start_first(&join);
    let shown = joining.next();
    // `approve` and `--reseal` are the aliases that scripts may still use.
    let pair =
        |code: &str| phone.run(&["approve", "--yes", "--code-file", &dev.file("scanned", code)]);
    pair("ABCD").fails(2, &["mistyped"]);
    let paired = pair(shown["code"].as_str().unwrap()).done();
    assert_eq!(paired.first_json()["fingerprint"], shown["fingerprint"]);
    assert_eq!(joining.next()["records"], 0);
    phone.run(&["policy", "ticket", "synced", "--for", "smartwatch"]).done();
    phone.run(&["push"]).done();
    let head = phone.run(&["compare"]).done().json();
    let head = head["code"].as_str().unwrap();
    assert_eq!(smartwatch.run(&["compare", head]).done().json()["same"], true);
    smartwatch.run(&["compare", &format!("1{head}")]).fails(2, &["mistyped"]);
    let listed = smartwatch.run(&["list"]).done().json();
    assert_eq!(listed["records"][0]["fields"], json!({"row": "3"}));
    assert_eq!(smartwatch.run(&["heal"]).done().json()["healed"], "nothing");

    let set = phone.run(&["set-passphrase", "--code-file", &code]).done().json();
    let lost = smartwatch.run(&["lost", "phone", "--reseal"]).done();
    assert_eq!(lost.first_json()["could_read"], json!(["ticket"]));
    assert_eq!(lost.json()["resealed"], 4);
    phone.run(&["pull"]).fails(1, &["revoked"]);

    let new = Device::new(&dev, "new");
    let recover = |words: &str| {
        let handle = ["recover", "--no-passphrase", "--handle", set["handle"].as_str().unwrap()];
        let file = ["--recovery-passphrase-file", &dev.file("words", words)];
        new.first(&[&handle[..], &file].concat())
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
        let import = ["import-wallet", &dev.path(name), "--password-file", &password];
        let imported = empty.run(&import).done().json();
        assert_eq!(imported["restored"].as_array().unwrap().len(), count);
    }
    let before = fs::read(dev.path("object")).unwrap();
    // An export at the same path is not this device's to replace.
    fs::copy(dev.path("whole"), dev.path("object")).unwrap();
    for command in [&["delete", "degree"][..], &["push"]] {
        let warning = new.run(command).done().err;
        assert!(warning.contains("another file has taken its place"), "{warning}");
    }
    assert_eq!(fs::read(dev.path("object")).unwrap(), fs::read(dev.path("whole")).unwrap());

    fs::write(dev.path("object"), &before).unwrap();
    new.run(&["push"]).done();
    assert!(fs::read(dev.path("object")).unwrap().len() < before.len());
}
