//! `import`, `put`, `get`, `list` and `export`.

use crate::{
    profile::{Device, credential},
    program::{Dev, NO_TERMINAL, binary},
};
use serde_json::{Value, json};
use std::{collections::BTreeSet, fs, path::Path, process::Command};

/// Writes a file in a folder of its own, because imported records are named after their files.
fn file(dev: &Dev, folder: &str, name: &str, bytes: &[u8]) -> String {
    fs::create_dir_all(dev.path(folder)).unwrap();
    dev.file(&format!("{folder}/{name}"), bytes)
}

fn credential_bytes(name: &str) -> Vec<u8> {
    fs::read(credential(name)).unwrap()
}

#[test]
#[ignore = "make test-faults"]
fn the_only_copy_of_a_file_is_replaced_only_on_request() {
    let dev = Dev::start();
    let (one, code) = Device::create(&dev, "one");

    // Files with the same name, imported separately and in one call. The first is device-bound.
    let (first, second) = (credential_bytes("mdl.mdoc"), credential_bytes("pid.sd-jwt"));
    let (a, b) = (file(&dev, "a", "card", &first), file(&dev, "b", "card", &second));
    assert_eq!(one.run(&["import", &a]).done().json()["name"], "card");
    assert_eq!(one.run(&["import", &b]).done().json()["name"], "card (2)");
    let (c, d) = (file(&dev, "c", "card.txt", b"three"), file(&dev, "d", "card.txt", b"four"));
    one.text(&["import", &c, &d])
        .done()
        .shows(&["card (2).txt: opaque, beside other content named card.txt"]);
    let all = ["card", "card (2)", "card (2).txt", "card.txt"];
    assert_eq!(one.names(), all);
    for (name, bytes) in all.into_iter().zip([&first[..], &second, b"four", b"three"]) {
        assert_eq!(one.content(name), bytes, "{name}");
    }
    // Importing the same files again adds no records.
    let again = one.run(&["import", &a, &b, &c, &d]).done();
    for line in again.out.lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        assert_eq!(line["stored_before"], true, "{line}");
    }
    assert_eq!(one.names(), all);

    // An invalid file is named in the error, and the others are stored.
    let damaged = dev.file("damaged.sd-jwt", b"eyJ");
    let (fine, last) = (dev.file("fine", b"fine"), dev.file("last", b"last"));
    let some = one.run(&["import", &fine, &damaged, &last]).fails(1, &["damaged.sd-jwt"]);
    assert!(!some.err.contains("fine"), "{}", some.err);
    assert_eq!([one.content("fine"), one.content("last")], [b"fine", b"last"]);

    // `put` refuses to replace content that was never pushed or is device-bound.
    let other = dev.file("other", b"other");
    one.run(&["put", "fine", &fine]).done();
    one.run(&["put", "fine", &other]).fails(2, &["--replace"]);
    one.run(&["push"]).done();
    one.run(&["put", "fine", &other]).done();
    one.run(&["delete", "last"]).done();
    one.run(&["push"]).done();
    one.run(&["put", "card", &other]).fails(2, &["--replace"]);
    assert_eq!(one.content("card"), first);

    // On a terminal, the command asks first.
    let put = format!("put card '{other}'");
    if let Some(refused) = one.on_terminal(&put, "n\n") {
        assert_eq!(refused.code, 1, "{}", refused.out);
        assert_eq!(one.on_terminal("delete card", "n\n").unwrap().code, 1);
        assert_eq!(one.content("card"), first);
        one.on_terminal(&put, "y\n").unwrap().done();
        assert_eq!(one.content("card"), b"other");
    } else {
        testkit::skip(NO_TERMINAL);
    }
    one.run(&["put", "--replace", "card", &fine]).done();
    one.run(&["delete", "--force", "card"]).done();

    // Another device that has the record without its file deletes it: the file is kept.
    one.run(&["import", &a]).done();
    one.run(&["push"]).done();
    let two = Device::add(&dev, "two", &code);
    two.run(&["delete", "card"]).done();
    two.run(&["push"]).done();
    one.run(&["pull"]).done();
    one.run(&["import", &fine]).done();
    assert_eq!(one.content("card"), first);
}

#[test]
fn a_new_phone_has_the_announced_records_and_names_the_issuer_of_the_others() {
    let dev = Dev::start();
    let (one, code) = Device::create(&dev, "one");
    let new_phone = || one.run(&["list"]).done().json()["new_phone"].clone();
    let import = |name: &str| one.run(&["import", &credential(name)]).done();

    // Import the credential before its key.
    assert_eq!(import("pid.sd-jwt").json()["policy"], "re-issue");
    one.text(&["import", &credential("mdl.mdoc")])
        .done()
        .shows(&["mdl.mdoc: mso_mdoc; the issuer must reissue it"]);
    let pushed = one.run(&["push"]).done().json();
    assert_eq!(pushed["new_phone"]["reissue"], json!(["mdl.mdoc", "pid.sd-jwt"]));
    assert_eq!(new_phone(), pushed["new_phone"]);
    import("holder-key.jwk");
    let portable = json!(["holder-key.jwk", "pid.sd-jwt"]);
    assert_eq!(new_phone()["after_push"], portable);
    one.text(&["push"]).done().shows(&[
        "a new phone will have: holder-key.jwk, pid.sd-jwt",
        "the issuer must reissue for a new phone: mdl.mdoc",
    ]);
    assert_eq!(new_phone()["restored"], portable);
    assert_eq!(new_phone()["reissue"], json!(["mdl.mdoc"]));
    let listed = one.text(&["list"]).done().out;
    let row = |name: &str| listed.lines().find(|line| line.starts_with(name)).unwrap();
    assert!(row("mdl.mdoc").contains("issuer must reissue"), "{listed}");
    assert!(row("pid.sd-jwt").contains("will have it"), "{listed}");

    // `get` returns the stored file, not the placeholder that other devices receive.
    assert_eq!(one.content("mdl.mdoc"), credential_bytes("mdl.mdoc"));

    let two = Device::add(&dev, "two", &code);
    for name in ["pid.sd-jwt", "holder-key.jwk"] {
        assert_eq!(two.run(&["get", name]).done().out.as_bytes(), credential_bytes(name), "{name}");
    }
    let out = dev.path("mdl");
    let get = ["get", "mdl.mdoc"];
    for refused in [two.run(&get), two.run(&[&get[..], &["--out", &out]].concat()), two.text(&get)]
    {
        assert_eq!(refused.fails(1, &["issue it again"]).out, "");
    }
    assert!(!Path::new(&out).exists());

    // Import a credential after its key.
    let later = file(&dev, "later", "later.sd-jwt", &credential_bytes("pid.sd-jwt"));
    assert_eq!(two.run(&["import", &later]).done().json()["policy"], "portable");

    // A credential that was issued again for the new phone replaces the placeholder.
    let again = file(&dev, "again", "mdl.mdoc", &credential_bytes("mdl.mdoc"));
    assert_eq!(two.run(&["import", &again]).done().json()["name"], "mdl.mdoc");
    assert_eq!(two.content("mdl.mdoc"), credential_bytes("mdl.mdoc"));
}

#[test]
fn an_export_writes_everything_it_can_and_can_be_repeated() {
    let dev = Dev::start();
    let (one, code) = Device::create(&dev, "one");
    let two = Device::add(&dev, "two", &code);
    let long = "ü".repeat(300);
    for (name, text) in
        [("a/b", "slash"), ("a_b", "line"), ("..", "up"), ("card.txt", "phone"), (&long, "long")]
    {
        one.run(&["put", name, &dev.file("in", text)]).done();
    }
    one.run(&["push"]).done();
    two.push("card.txt", "tablet");

    let out = dev.path("out");
    let export = ["export", "--dir", &out];
    let occupied = file(&dev, "out", "a_b", b"another file");
    two.run(&export).fails(1, &["a_b"]);
    assert_eq!(fs::read(&occupied).unwrap(), b"another file", "nothing is overwritten");
    fs::remove_file(occupied).unwrap();
    two.run(&export).done();
    let repeated = two.run(&export).done();
    assert!(repeated.out.contains("\"a/b\""), "the record of each file is named: {}", repeated.out);
    let mut found: Vec<(String, String)> = Vec::new();
    for entry in fs::read_dir(&out).unwrap().map(Result::unwrap) {
        let text = fs::read_to_string(entry.path()).unwrap();
        found.push((text, entry.file_name().into_string().unwrap()));
    }
    found.sort();
    let long = found.iter().position(|(text, _)| text == "long").map(|at| found.remove(at).1);
    assert!(long.unwrap().starts_with("üüü"));
    let expected = [
        ("line", "a_b"),
        ("phone", "card.txt"),
        ("slash", "a_b (2)"),
        ("tablet", "card (set aside 1).txt"),
        ("up", "_.."),
    ];
    assert_eq!(found, expected.map(|(text, name)| (text.to_owned(), name.to_owned())));
}

#[test]
#[ignore = "make test-faults"]
fn an_export_to_a_full_disk_succeeds_once_there_is_room() {
    // A separate file system, in a mount namespace that ends with the shell.
    let namespace = ["--user", "--map-root-user", "--mount", "sh", "-ec"];
    let mount = "mount -t tmpfs -o size=256k holdfast-test \"$1\"";
    let dev = Dev::start();
    let (one, _) = Device::create(&dev, "one");
    let disk = dev.path("disk");
    fs::create_dir(&disk).unwrap();
    let run = |script: &str| {
        let mut command = Command::new("unshare");
        command.args(namespace).arg(script).arg("sh").arg(&disk).arg(binary()).arg(&one.profile);
        command.output()
    };
    if !run(mount).is_ok_and(|output| output.status.success()) {
        return testkit::skip("this user may not mount a file system in a namespace");
    }
    one.run(&["put", "large", &dev.file("large", [7; 100_000])]).done();
    one.run(&["put", "small", &dev.file("small", b"")]).done();
    let output = run(&format!(
        r#"{mount}; run() {{ "$2" wallet --profile "$3" "$4" --dir "$1/out" && echo "ended with 0" || echo "ended with $?"; }}
        head -c 1000000 /dev/zero > "$1/ballast" 2> /dev/null || true
        run "$@" export; ls -A "$1/out"; rm "$1/ballast"
        run "$@" export; ls -A "$1/out"; wc -c < "$1/out/large""#
    ))
    .unwrap();
    let out = String::from_utf8(output.stdout).unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    let lines: Vec<&str> = out.lines().filter(|line| !line.contains("bytes")).collect();
    let expected = ["ended with 1", "small", "ended with 0", "large", "small", "100000"];
    assert_eq!(lines, expected, "{out}{err}");
    assert!(err.contains("large") && err.contains("No space left"), "{err}");
}

#[test]
fn a_list_shows_complete_values_so_that_different_ones_look_different() {
    let dev = Dev::start();
    let (one, _) = Device::create(&dev, "one");
    let long = "a certificate of the municipality of ";
    let names = [&format!("{long}north"), &format!("{long}south"), "card", "card ", "card\u{200b}"];
    for name in names {
        one.put(name, "any").done();
    }
    one.run(&["import", &credential("pid.sd-jwt")]).done();
    let shown = [names[0], names[1], "\"card \"", "card\\u{200b}"];
    let listed = one.text(&["list"]).done().shows(&shown).out;
    assert_eq!(listed.lines().collect::<BTreeSet<_>>().len(), 1 + names.len() + 1, "{listed}");
    let records = &one.run(&["list"]).done().json()["records"];
    let records = records.as_array().unwrap();
    let pid = records.iter().find(|record| record["name"] == "pid.sd-jwt").unwrap();
    for field in ["type", "issuer", "valid_until"] {
        let value = pid["fields"][field].as_str().unwrap();
        assert!(listed.contains(value), "{field} {value} is not complete in\n{listed}");
    }
}

#[test]
fn advice_names_commands_and_leaves_the_names_of_files_alone() {
    const NAME: &str = "an export of the wallet.txt";
    let dev = Dev::start();
    let (device, _) = Device::create(&dev, "one");

    device.text(&["import", &dev.path(NAME)]).fails(2, &[NAME]);
    device.text(&["get", NAME]).fails(1, &[NAME, "`list`"]);

    let plain = dev.file(NAME, "a letter");
    device.text(&["import-wallet", &plain]).fails(1, &["`export-wallet`"]);
    assert!(!device.text(&["import", &plain]).done().out.contains("`import-wallet`"));
    // The header of a JWE: {"enc":"A128GCM"}.
    let encrypted = dev.file("object", "eyJlbmMiOiJBMTI4R0NNIn0.AAAA.AAAA.AAAA.AAAA");
    device.text(&["import", &encrypted]).done().shows(&["`import-wallet`"]);
}
