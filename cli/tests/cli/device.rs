//! Wallet commands: two devices, credentials, conflicts, recovery, sessions.

use crate::{
    profile::{Device, credential},
    program::Dev,
};
use serde_json::{Value, json};
use std::{fs, os::unix::fs::PermissionsExt, path::Path};

fn mode(file: impl AsRef<Path>) -> u32 {
    fs::metadata(file).unwrap().permissions().mode() & 0o777
}

#[test]
fn a_wallet_lives_on_two_devices_and_is_recovered_with_its_code() {
    let dev = Dev::start();
    let passphrase = dev.file("passphrase", "correct horse battery staple\n");

    // Device one, with a profile passphrase. It runs few commands, because each derives a key.
    let one = Device::new(&dev, "one");
    let created =
        one.first(&["create", "--passphrase-file", &passphrase, "--name", "phone"]).done();
    let code = created.first_json()["recovery_code"].as_str().unwrap().to_owned();
    assert_eq!(mode(&one.profile), 0o700);
    one.run(&["list"]).fails(2, &[]);
    let with = |args: &[&str]| one.run(&[&["--passphrase-file", &passphrase], args].concat());

    // A file is stored and returned byte for byte.
    let out = dev.path("out");
    let bytes: Vec<u8> = (0..=255).cycle().take(70_000).collect();
    with(&["put", "any bytes", &dev.file("file", &bytes)]).done();
    assert_eq!(with(&["push"]).done().json()["written"], 1);
    with(&["get", "any bytes", "--out", &out]).done();
    assert_eq!((fs::read(&out).unwrap(), mode(&out)), (bytes, 0o600));

    // Device two, with only the recovery code, typed differently.
    let code = dev.file("code", code.to_lowercase().replace('-', " "));
    let two = Device::new(&dev, "two");
    let recover = ["recover", "--no-passphrase", "--keep", "all", "--code-file", &code];
    let recovered = two.first(&recover).done().json();
    assert_eq!((&recovered["freshness"], &recovered["records"]), (&"unproven".into(), &1.into()));
    two.run(&["get", "any bytes", "--out", &out]).fails(2, &["there already"]);

    // Two devices change the same record: the second value is kept, and the list reports it.
    let tablet = Device::add(&dev, "tablet", &code);
    tablet.push("any bytes", "from the tablet");
    let pushed = two.push("any bytes", "from two");
    assert_eq!(pushed["merged"]["set_aside"][0], "any bytes", "{pushed}");
    tablet.run(&["pull"]).done();
    assert_eq!(tablet.run(&["list"]).done().json()["records"][0]["conflicts"], 1);
    assert_eq!(tablet.run(&["get", "any bytes"]).done().out, "from the tablet");
    assert_eq!(tablet.run(&["get", "any bytes", "--conflict", "1"]).done().out, "from two");
    tablet.run(&["settle", "any bytes", "--take", "1"]).done();
    tablet.run(&["push"]).done();
    two.run(&["pull"]).done();
    assert_eq!(two.run(&["get", "any bytes"]).done().out, "from two");
    assert_eq!(two.run(&["list"]).done().json()["records"][0]["conflicts"], 0);

    // A session for other tools.
    let session = two.run(&["session"]).done().json();
    assert_eq!(mode(session["file"].as_str().unwrap()), 0o600);
    let proof = two.run(&["session", "proof", "POST", "/holdfast.v1.Wallets/Pull"]).done().json();
    assert_eq!(proof["dpop"].as_str().unwrap().split('.').count(), 3);

    // The revoker code works without a wallet on this device.
    let three = Device::new(&dev, "three");
    let created = three.first(&["create", "--no-passphrase", "--revoker"]).done();
    let revoker = dev.file("revoker", created.first_json()["revoker_code"].as_str().unwrap());
    let devices = three.run(&["devices"]).done().json();
    let id = devices["devices"][0]["id"].as_str().unwrap();
    let by_code = ["revoke", id, "--by-code", "--code-file", &revoker];
    Device::new(&dev, "elsewhere").first(&by_code).done();
    three.run(&["pull"]).fails(1, &[]);

    // Device two revokes device one by name.
    two.run(&["revoke", "phone"]).done();
    with(&["put", "late", &dev.file("file", "too late")]).done();
    with(&["push"]).fails(1, &[]);
    with(&["pull"]).fails(1, &[]);
    assert!(!two.members().contains(&"phone".to_owned()));
    dev.stop();
}

#[test]
fn a_watching_device_sees_deletions() {
    let dev = Dev::start();
    let (one, code) = Device::create(&dev, "one");
    one.put("kept", "text").done();
    one.push("deleted", "text");
    let two = Device::add(&dev, "two", &code);
    one.run(&["pull"]).done();

    let mut watch = two.start(&["watch"]);
    one.run(&["delete", "never there"]).fails(1, &["never there"]);
    one.run(&["delete", "deleted"]).done();
    let pushed = one.run(&["push"]).done().json();
    assert_eq!((&pushed["written"], &pushed["removed"]), (&0.into(), &1.into()), "{pushed}");
    let seen = loop {
        let seen = watch.next();
        if seen["seq"] == pushed["seq"] {
            break seen;
        }
    };
    assert_eq!(seen["removed"], 1, "{seen}");
    watch.interrupt();
    assert_eq!(two.names(), ["kept"]);
}

#[test]
fn credentials_are_verified_on_import_and_exported_byte_for_byte() {
    let dev = Dev::start();
    let (device, _) = Device::create(&dev, "one");
    let import = |files: &[&str]| device.run(&[&["import"], files].concat());
    let files = ["pid.sd-jwt", "mdl.mdoc", "holder-key.jwk"].map(credential);
    let notes = dev.file("notes.txt", "not a credential");
    let all: Vec<&str> = files.iter().map(String::as_str).chain([&*notes]).collect();
    import(&all).done();

    let listed = device.run(&["list"]).done().json();
    let of = |name: &str| {
        let records = listed["records"].as_array().unwrap();
        records.iter().find(|record| record["name"] == name).unwrap().clone()
    };
    for (name, kind, policy) in [
        ("pid.sd-jwt", "dc+sd-jwt", "portable"),
        ("mdl.mdoc", "mso_mdoc", "re-issue"),
        ("notes.txt", "opaque", ""),
    ] {
        assert_eq!((&of(name)["kind"], &of(name)["policy"]), (&kind.into(), &policy.into()));
    }
    assert!(of("pid.sd-jwt")["fields"]["issuer"].is_string());

    let out = dev.path("out");
    device.run(&["export", "--dir", &out]).done();
    for file in &all {
        let exported = Path::new(&out).join(Path::new(file).file_name().unwrap());
        assert_eq!(fs::read(&exported).unwrap(), fs::read(file).unwrap(), "{file}");
        assert_eq!(mode(exported), 0o600, "{file}");
    }

    // A damaged file is refused with its name, the damaged part and the byte position. The others are stored.
    let mut bytes = fs::read(&files[0]).unwrap();
    let middle = bytes.iter().position(|byte| *byte == b'.').unwrap() + 20;
    bytes[middle] = if bytes[middle] == b'A' { b'B' } else { b'A' };
    let (damaged, fresh) = (dev.file("damaged.sd-jwt", bytes), dev.file("fresh.txt", "fine"));
    import(&[&fresh, &damaged]).fails(1, &["damaged.sd-jwt", "at byte"]);
    assert_eq!(device.run(&["get", "fresh.txt"]).done().out, "fine");
    import(&["--opaque", &damaged]).done();

    // A file with the name of a credential is never stored as another kind, however damaged it is.
    for name in ["ruined.sd-jwt", "ruined.mdoc"] {
        import(&[&dev.file(name, b"\0\0\0\0")]).fails(1, &[name]);
    }
}

#[test]
fn commands_that_lock_out_resolve_names_on_the_present_state() {
    let dev = Dev::start();
    let (laptop, code) = Device::create(&dev, "laptop");
    let by_code = |profile: &str, command: &[&str]| {
        let device = Device::new(&dev, profile);
        let run = device.first(&[command, &["--no-passphrase", "--code-file", &code]].concat());
        (device, run)
    };
    let (_, old) = by_code("old", &["add-device", "--name", "pixel"]);
    let old = old.done().json()["device"].as_str().unwrap().to_owned();
    for name in ["passport", "diary", "tax"] {
        laptop.put(name, name).done();
    }
    laptop.run(&["push"]).done();
    let (pixel, added) = by_code("new", &["add-device", "--name", "pixel"]);
    let id = added.done().json()["device"].clone();
    laptop.run(&["delete", "passport"]).done();
    laptop.run(&["policy", "diary", "device-only"]).done();
    laptop.run(&["push"]).done();
    laptop.run(&["lost", "pixel"]).fails(2, &["could be"]);
    pixel.run(&["revoke", &old]).done();
    // The laptop knows a single "tablet", which is revoked by now.
    let (_, first) = by_code("first", &["add-device", "--name", "tablet"]);
    laptop.run(&["pull"]).done();
    let (tablet, _) = by_code("second", &["add-device", "--name", "tablet"]);
    tablet.run(&["revoke", first.done().json()["device"].as_str().unwrap()]).done();

    laptop.run(&["lost", "tablet"]).done();
    tablet.run(&["pull"]).fails(1, &["revoked"]);
    laptop.run(&["lost", "tablet"]).fails(1, &["revoked already"]);
    let lost = laptop.run(&["lost", "pixel"]).done().json();
    assert_eq!(lost["revoked"], id);
    assert_eq!(lost["could_read"], json!(["diary", "passport", "tax"]));
    assert_eq!(lost["deleted"], json!(["diary", "passport"]));
}

#[test]
fn keep_takes_names_and_prefixes_and_refuses_unknown_devices() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "caf\u{e9}");
    let [tablet, stolen] = ["tablet", "stolen"].map(|name| Device::add(&dev, name, &code));
    let devices = tablet.run(&["devices"]).done().json();
    let id = devices["devices"][2]["id"].as_str().unwrap();
    let new = Device::new(&dev, "new");
    let recover = |keep: &str| {
        new.first(&["recover", "--no-passphrase", "--code-file", &code, "--keep", keep])
    };

    let typo = format!("{}{}", &id[..31], if id.ends_with('0') { '1' } else { '0' });
    recover(&typo).fails(1, &["nothing was changed", "tablet"]);
    let recovered = recover(&format!("cafe\u{301}, {}", id[..8].to_uppercase())).done().json();

    assert_eq!(phone.members(), ["caf\u{e9}", "tablet", "recovered device"]);
    assert_eq!(recovered["devices"][3]["active"], false, "{recovered}");
    stolen.run(&["pull"]).fails(1, &["revoked"]);
}

#[test]
fn a_new_code_ends_the_access_that_the_old_one_granted() {
    let dev = Dev::start();
    let (phone, old) = Device::create(&dev, "phone");
    let set = |device: &Device<'_>, code: &str| {
        let set = device.run(&["set-passphrase", "--code-file", code]).done().json();
        let words = dev.file("words", set["passphrase"].as_str().unwrap());
        ["--handle", set["handle"].as_str().unwrap(), "--recovery-passphrase-file", &words]
            .map(str::to_owned)
    };
    let with = |device: &Device<'_>, command: &[&str], secret: &[String; 4]| {
        device.first(&[command, &secret.each_ref().map(String::as_str)].concat())
    };
    let code_of = |line: Value| dev.file("new code", line["recovery_code"].as_str().unwrap());
    let [_tablet, thief] = ["tablet", "thief"].map(|name| Device::add(&dev, name, &old));
    let (other, recover) = (Device::new(&dev, "other"), ["recover", "--no-passphrase"]);

    // The owner has a device and the passphrase, and no code.
    let words = set(&phone, &old);
    let renewed = with(&phone, &["new-code", "--keep", "tablet"], &words).done();
    let code = code_of(renewed.first_json());
    assert_eq!(phone.members(), ["phone", "tablet"]);
    thief.run(&["pull"]).fails(1, &["revoked"]);
    other.first(&[&recover[..], &["--code-file", &old]].concat()).fails(1, &["opens no wallet"]);

    // Another person has seen the new code, and has set a passphrase with it.
    let words = set(&phone, &code);
    let new = Device::new(&dev, "new");
    let again = new.first(&[&recover[..], &["--new-code", "--code-file", &code]].concat()).done();
    assert!(again.err.contains("the recovery passphrase has ended"), "{}", again.err);
    with(&other, &recover, &words).fails(1, &["passphrase or its handle is wrong"]);
    Device::add(&dev, "last", &code_of(again.json()));
    assert_eq!(new.members(), ["recovered device", "last"]);
}
