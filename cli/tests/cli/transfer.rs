//! `export-wallet` and `import-wallet`, imports with bad items, and files that are the wrong ones.

use crate::{
    forms::utf16,
    profile::{Device, credential},
    program::{Dev, holdfast},
};
use ops::cluster::{Scratch, ports::ReservedPort};
use serde_json::json;
use std::{
    fs::{self, File},
    path::Path,
    process::Command,
};

#[test]
fn a_revoked_device_exports_what_it_has_and_a_damaged_file_gives_what_is_intact() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let tablet = Device::add(&dev, "tablet", &code);
    tablet.run(&["import", &credential("mdl.mdoc")]).done();
    tablet.run(&["push"]).done();
    phone.run(&["pull"]).done();
    phone.run(&["delete", "mdl.mdoc"]).done();
    phone.put("scan", "of the phone").done();
    phone.run(&["policy", "scan", "backup-only"]).done();
    phone.run(&["push"]).done();
    tablet.put("note", "only here").done();
    // A watch leaves the device-bound file without a record.
    let mut watch = tablet.start(&["watch"]);
    assert_eq!(watch.next()["removed"], 1);
    drop(watch);
    assert_eq!(tablet.names(), ["note"]);
    phone.run(&["revoke", "tablet"]).done();
    let file = dev.path("wallet.hf");

    let exported = tablet.text(&["export-wallet", &file]).fails(1, &["is not on this device"]);
    let plain = tablet.run(&["export", "--dir", &dev.path("out")]).done();

    let licence = fs::read(credential("mdl.mdoc")).unwrap();
    assert_eq!(fs::read(dev.path("out/mdl.mdoc")).unwrap(), licence);
    assert!(plain.err.contains("not exported: 1"), "{}", plain.err);
    let password = dev.file("password", utf16(&exported.out));
    let import = |name: &str, bytes: &[u8]| {
        let (device, _) = Device::create(&dev, name);
        let file = dev.file("copy.hf", bytes);
        (device.run(&["import-wallet", &file, "--password-file", &password]), device)
    };
    let intact = fs::read(&file).unwrap();
    let (imported, copy) = import("copy", &intact);
    assert_eq!(imported.done().json()["restored"], json!(["note", "mdl.mdoc"]));
    assert_eq!(copy.content("mdl.mdoc"), licence);

    let manifest = 5 + 4 + u32::from_be_bytes(intact[5..9].try_into().unwrap()) as usize;
    let mut altered = intact.clone();
    altered[manifest + 200] ^= 1;
    let (imported, rest) = import("altered", &altered);
    imported.fails(1, &["record 1 of 2 is damaged"]);
    assert_eq!(rest.names(), ["mdl.mdoc"]);
    let (imported, rest) = import("cut", &intact[..intact.len() - 1]);
    imported.fails(1, &["cut off before record 2 of 2"]);
    assert_eq!(rest.names(), ["note"]);

    phone.run(&["erase", "--yes", "--code-file", &code]).done();
    phone.run(&["export-wallet", &dev.path("erased.hf")]).done();
}

#[test]
fn a_device_without_a_cluster_exports_what_it_has_and_names_the_rest() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let tablet = Device::add(&dev, "tablet", &code);
    phone.put("scan", "of the phone").done();
    phone.run(&["policy", "scan", "backup-only"]).done();
    phone.run(&["push"]).done();
    tablet.run(&["pull"]).done();
    tablet.put("note", "only here").done();
    let (file, silent) = (dev.path("wallet.hf"), ReservedPort::any([127, 0, 0, 1].into()).unwrap());

    let endpoint = format!("https://{}", silent.address());
    let offline = ["export-wallet", &file, "--endpoints", &endpoint, "--deadline", "2s"];
    let exported = tablet.text(&offline).fails(1, &["is not on this device"]);

    let (copy, password) = (Device::create(&dev, "copy").0, dev.file("password", &exported.out));
    copy.run(&["import-wallet", &file, "--password-file", &password]).done();
    assert_eq!(copy.names(), ["note"]);
}

#[test]
fn a_bad_entry_blocks_no_other_and_a_wrong_file_is_refused_unread() {
    let dev = Dev::start();
    let (phone, _) = Device::create(&dev, "phone");
    let large = |name: &str, start: &[u8]| {
        let file = dev.file(name, start);
        File::options().write(true).open(&file).unwrap().set_len(3 << 30).unwrap();
        file
    };
    let (object, export) = (dev.path("object"), dev.path("export"));
    phone.run(&["export-wallet", &object, "--migration-object"]).done();
    phone.run(&["export-wallet", &export]).done();

    // No password is asked for, which would fail without a terminal.
    phone.run(&["import-wallet", &large("video", b"ftyp")]).fails(1, &["neither"]);
    for start in [object, export] {
        let file = large("grown", &fs::read(start).unwrap());
        phone.run(&["import-wallet", &file]).fails(1, &["larger than 1 GiB"]);
    }
    phone.run(&["pull", "--ca", &dev.path("video")]).fails(2, &["wrong file"]);

    let good = fs::read_to_string(credential("card.sd-jwt")).unwrap();
    let bad = &good[..good.len() - 5];
    for (name, list) in [
        ("batch", json!({ "credentials": [bad, good] }).to_string()),
        ("lines", format!("{bad}\n{good}\n")),
    ] {
        phone.run(&["import", &dev.file(name, list)]).fails(1, &[&format!("{name}, entry 1")]);
        assert_eq!(phone.content(&format!("{name} (2)")), good.as_bytes());
    }
}

#[test]
fn a_dev_directory_runs_its_own_nodes_after_it_was_copied_or_moved() {
    let scratch = Scratch::new("holdfast-cli").unwrap();
    let [first, copy, moved] = ["first", "copy", "moved"].map(|name| scratch.path().join(name));
    let status = |dir: &Path| holdfast(["admin", "status", "--dev", dir.to_str().unwrap()]);
    Dev::start_in(&first).stop();
    assert!(Command::new("cp").arg("-a").args([&first, &copy]).status().unwrap().success());

    let original = Dev::start_in(&first);
    status(&copy).fails(2, &["is a copy of"]);
    holdfast(["dev", "--dir", copy.to_str().unwrap()]).fails(2, &["is a copy of"]);
    original.stop();
    let log = fs::read(first.join("n1/node.log")).unwrap();
    Dev::start_in(&copy).stop();
    assert_eq!(fs::read(first.join("n1/node.log")).unwrap(), log, "the original did not run");

    fs::rename(&first, &moved).unwrap();
    let dev = Dev::start_in(&moved);
    assert_eq!(dev.described["nodes"][0]["dir"], moved.join("n1").to_str().unwrap());
    status(&moved).done();
}
