//! Secrets and names in the forms in which people type and save them.

use crate::{
    profile::{Device, credential},
    program::Dev,
};
use std::fs;

/// A line as Notepad and PowerShell save it.
pub(crate) fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn passphrases_codes_and_certificates_are_read_as_editors_save_them() {
    let dev = Dev::start();
    let (phone, [_, endpoints, _, ca]) = (Device::new(&dev, "phone"), dev.reach());
    let ca = dev.file("ca", utf16(&fs::read_to_string(ca).unwrap()));
    let first = dev.file("first", "\u{feff}scho\u{308}ne Gru\u{308}ße\n");
    let create = ["create", "--endpoints", &endpoints, "--ca", &ca, "--passphrase-file", &first];
    let printed = phone.text(&create).done().out;

    for form in [fs::read(&first).unwrap(), "schöne Grüße".into(), utf16("schöne Grüße")] {
        phone.run(&["list", "--passphrase-file", &dev.file("form", form)]).done();
    }
    let other = dev.file("other", "schone Grüße");
    phone.run(&["list", "--passphrase-file", &other]).fails(1, &["passphrase"]);

    let tablet = Device::add(&dev, "tablet", &dev.file("code", utf16(&printed)));
    assert_eq!(tablet.members().len(), 2);
    for (file, reason) in [(&b"\xfc\xdf"[..], "UTF-8 or UTF-16"), (b"\r\n", "is empty")] {
        let add = ["add-device", "--no-passphrase", "--code-file", &dev.file("code", file)];
        Device::new(&dev, "new").first(&add).fails(2, &[reason]);
    }
}

#[test]
fn names_are_shown_in_their_script_and_found_in_every_spelling() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let tablet = Device::add(&dev, "tablet", &code);
    let (composed, decomposed) = ("Führerschein", "Fu\u{308}hrerschein");
    // A keyboard's letter for Hindi that is in neither normal form.
    let (keyboard, normal) = ("\u{95b}रूरी", "\u{91c}\u{93c}रूरी");
    let licence = fs::read(credential("mdl.mdoc")).unwrap();
    phone.run(&["import", &dev.file(decomposed, &licence)]).done();
    for name in ["บัตรประชาชน", keyboard] {
        phone.put(name, name).done();
    }

    let listed = phone.text(&["list"]).done().out;
    assert!(!listed.contains("\\u{") && listed.contains("บัตรประชาชน "), "{listed}");
    phone.text(&["get", "ไม่มี"]).fails(1, &["ไม่มี"]);
    assert_eq!(phone.content(composed), licence);
    assert_eq!(phone.content(normal), keyboard.as_bytes());
    let again = phone.run(&["import", &dev.file(composed, &licence)]).done().json();
    assert_eq!(again["stored_before"], true);
    phone.put(composed, "other").fails(2, &["--replace"]);
    phone.run(&["export", composed, "--dir", &dev.path("out")]).done();

    // Two devices store one file under two spellings, and one of them chooses a policy.
    tablet.run(&["import", &dev.path(composed)]).done();
    tablet.run(&["push"]).done();
    phone.run(&["policy", composed, "backup-only"]).done();
    assert_eq!(phone.run(&["push"]).done().json()["conflicts"], serde_json::json!([]));
    phone.run(&["pull"]).done();
    assert_eq!(phone.names().len(), 3);
    assert_eq!(phone.content(decomposed), licence);

    phone.run(&["delete", decomposed]).done();
    phone.run(&["push"]).done();
    assert_eq!(phone.names().len(), 2, "the device-bound file does not bring it back");
}

#[test]
fn a_file_name_cannot_control_the_terminal() {
    let dev = Dev::start();
    let (phone, _) = Device::create(&dev, "phone");
    let file = dev.path("a\x1b[2Jb");
    let error = phone.text(&["import-wallet", &file]).err;
    let result = phone.text(&["export-wallet", &file]).done().out;
    for printed in [error, result] {
        assert!(printed.contains(r"a\u{1b}[2Jb") && !printed.contains('\x1b'), "{printed:?}");
    }
}
