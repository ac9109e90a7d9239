//! `holdfast kv`, with a secret file and with a profile.

use crate::{
    profile::Device,
    program::{BackgroundCommand, Dev, Run, binary, holdfast},
};
use serde_json::json;
use std::{
    fs::{self, File, Permissions},
    os::unix::fs::{PermissionsExt, symlink},
    process::Command,
};

/// Spaces separate the arguments.
fn kv(file: &str, args: &str) -> Run {
    holdfast(["kv", "--secret-file", file].into_iter().chain(args.split(' ')))
}

/// Returns the secret file and a file with the recovery code.
fn create(dev: &Dev) -> (String, String) {
    let file = dev.path("secret.json");
    let created =
        kv(&file, &format!("create --json {}", dev.reach().join(" "))).done().first_json();
    (file, dev.file("code", created["recovery_code"].as_str().unwrap()))
}

#[test]
fn conditions_and_missing_names_have_their_own_exit_codes() {
    let dev = Dev::start();
    let (file, _) = &create(&dev);

    let first = kv(file, "put k -1 --if-missing").done().out;
    kv(file, "put k 2 --if-missing").fails(6, &[first.trim()]);
    let entry =
        json!({ "name": "k", "value": "-1", "value_base64": "LTE=", "version": first.trim() });
    assert_eq!(kv(file, "get k --json").done().json(), entry);
    kv(file, &format!("put k 2 --if-version {}", first.trim())).done();
    kv(file, &format!("delete k --if-version {}", first.trim())).fails(6, &[]);
    kv(file, "put k 3 --if-version ").fails(2, &[]);
    assert_eq!(kv(file, "get k").done().out, "2");
    kv(file, "delete k").done();
    kv(file, "get k").fails(5, &[]);
    kv(file, "delete k").fails(5, &[]);
}

#[test]
fn a_watch_follows_a_prefix_that_a_profile_writes() {
    let dev = Dev::start();
    let (file, code) = &create(&dev);
    let laptop = Device::add(&dev, "laptop", code);
    let on_laptop = |args: [&str; 2]| {
        let mut command = Command::new(binary());
        command.args(["kv", "--profile", &laptop.profile]).args(args);
        command
    };
    kv(file, "put p/a 1").done();
    kv(file, "put q 2").done();
    let mut watch =
        BackgroundCommand::start(&["kv", "--json", "--secret-file", file, "watch", "p/"]);
    assert_eq!(watch.next()["value"], "1");
    assert_eq!(watch.next()["event"], "online");

    assert_eq!(on_laptop(["get", "q"]).output().unwrap().stdout, b"2");
    let full_disk = File::create("/dev/full").unwrap();
    assert_eq!(on_laptop(["get", "q"]).stdout(full_disk).output().unwrap().status.code(), Some(3));
    let input = File::open(dev.file("input", b"\xff\n")).unwrap();
    assert!(on_laptop(["put", "p/b"]).stdin(input).output().unwrap().status.success());

    assert_eq!(watch.next()["value_base64"], "/wo=");
    assert_eq!(kv(file, "list p/").done().out, "p/a\np/b\n");
    kv(file, "delete --prefix ").fails(2, &[]);
    assert_eq!(kv(file, "delete --prefix p/").done().out, "2 deleted\n");
    assert_eq!(watch.next(), json!({ "event": "deleted", "name": "p/a" }));
    assert_eq!(kv(file, "list").done().out, "q\n");
    watch.interrupt();
}

#[test]
fn a_secret_file_works_as_kubernetes_mounts_it_until_a_recovery_replaces_it() {
    let dev = Dev::start();
    let ((file, code), reach) = (&create(&dev), dev.reach().join(" "));
    assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    kv(file, &format!("create {reach}")).fails(2, &["there already"]);
    let [mounted, new] = &["mounted", "new.json"].map(|name| dev.path(name));
    fs::set_permissions(file, Permissions::from_mode(0o444)).unwrap();
    symlink(file, mounted).unwrap();

    kv(&dev.path("no/directory"), &format!("recover {reach} --code-file {code}")).fails(2, &[]);
    kv(mounted, "put k 1").done();
    kv(new, &format!("recover {reach} --code-file {code}")).done();

    assert_eq!(kv(new, "get k").done().out, "1");
    kv(mounted, "get k").fails(1, &["revoked"]);
    kv(code, "get k").fails(2, &["no secret file"]);
}
