//! `push`, `pull`, `revoke` and `devices`: changes between devices.

use crate::{
    profile::Device,
    program::{Dev, holdfast},
};
use serde_json::json;

#[test]
fn conflicts_are_reported_with_device_and_time() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let tablet = Device::add(&dev, "tablet", &code);
    let names = ["by push", "by pull", "in text"];
    for name in names {
        phone.put(name, "one").done();
    }
    phone.run(&["push"]).done();
    tablet.run(&["pull"]).done();

    // Deletions that conflict with a newer edit. The command that detects the conflict reports it, once.
    for name in names {
        tablet.push(name, "two");
        phone.run(&["delete", name]).done();
        if name == "in text" {
            phone.text(&["push"]).done().shows(&["in text: not deleted"]);
        } else {
            let command = name.trim_start_matches("by ");
            assert_eq!(phone.run(&[command]).done().json()["merged"]["kept"], json!([name]));
        }
    }
    assert_eq!(phone.run(&["push"]).done().json()["merged"]["kept"], json!([]));

    // Two values of one record: every report names the device that wrote the second one.
    tablet.push("by push", "three");
    let pushed = phone.push("by push", "four");
    let pulled = tablet.run(&["pull"]).done().json();
    let devices = tablet.run(&["devices"]).done().json();
    let of_phone = &devices["devices"][0];
    assert_eq!(of_phone["name"], "phone");
    for conflicts in [&pushed["conflicts"], &pulled["conflicts"], &of_phone["conflicts"]] {
        let found = &conflicts[0];
        assert_eq!((&found["record"], &found["number"]), (&"by push".into(), &1.into()), "{found}");
        assert_eq!((&found["device"], &found["device_name"]), (&of_phone["id"], &"phone".into()));
        assert!(found["time"].as_str().unwrap().ends_with('Z'), "{found}");
    }
    tablet.text(&["devices"]).done().shows(&["by push, conflict 1: from phone, set aside at 2"]);

    // A revoked device reports that it is revoked.
    phone.run(&["pull"]).done();
    phone.run(&["revoke", "tablet"]).done();
    tablet.run(&["pull"]).fails(1, &[]);
    let devices = tablet.run(&["devices"]).done().json();
    let own = devices["devices"].as_array().unwrap().iter().find(|device| device["this"] == true);
    assert_eq!(own.unwrap()["active"], false, "{devices}");
    tablet.text(&["devices"]).done().shows(&["revoked, this device"]);
}

/// Lowers the size limit of all wallets, which needs two operators.
fn limit_wallets(dev: &Dev, bytes: usize) {
    let limits = format!("limits --bytes {bytes}");
    dev.admin(&limits).fails(1, &["a second person"]);
    let second = ops::cluster::operator(&dev.dir, "second").unwrap();
    let [cert, key] = [&second.cert, &second.key].map(|file| file.to_str().unwrap());
    let reach = dev.reach();
    let admin = ["admin", "--cert", cert, "--key", key].into_iter();
    holdfast(admin.chain(reach.iter().map(String::as_str)).chain(limits.split(' '))).done();
}

/// 20 records of 256 KiB need two commits, and are a little more than 5 MiB.
#[test]
fn a_push_over_the_quota_reports_what_was_sent_and_how_much_to_delete() {
    const BYTES: usize = 200_000;
    let dev = Dev::start();
    limit_wallets(&dev, 5 << 20);
    let (device, _) = Device::create(&dev, "one");
    let files: Vec<String> =
        (0..20).map(|number| dev.file(&format!("file {number:03}"), [b'x'; BYTES])).collect();
    let import = ["import", "--opaque"].into_iter().chain(files.iter().map(String::as_str));
    device.run(&import.collect::<Vec<_>>()).done();

    let pushed = device.run(&["push"]);
    let report = pushed.json();
    let number = |value: &serde_json::Value| value.as_u64().unwrap() as usize;
    let excess = number(&report["over"]["excess"]);
    pushed.fails(1, &[&format!("at least {excess} bytes")]);
    let (written, unsent) = (number(&report["written"]), number(&report["unsent"]["count"]));
    assert!(written > 10 && written + unsent == 20, "{report}");
    assert!(report["unsent"]["names"][0].as_str().unwrap().starts_with("file "), "{report}");
    assert_eq!((&report["over"]["unit"], excess > 0), (&"bytes".into(), true), "{report}");

    // Deleting the reported number of bytes is enough.
    for number in 0..excess.div_ceil(BYTES) {
        device.run(&["delete", &format!("file {number:03}")]).done();
    }
    let pushed = device.run(&["push"]).done().json();
    assert_eq!(pushed["unsent"]["count"], 0, "{pushed}");

    // A single record that does not fit.
    device.run(&["put", "one more", &files[0]]).done();
    let refused = device.text(&["push"]).fails(1, &["delete records with at least"]);
    refused.shows(&["nothing was pushed", "still to push: 1: one more"]);
}
