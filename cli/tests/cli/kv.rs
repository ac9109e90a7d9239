//! `holdfast kv`, with a secret file and with a profile.

use crate::{
    profile::Device,
    program::{
        BackgroundCommand, Dev, NO_TERMINAL, Run, binary, holdfast, holdfast_with, on_terminal,
    },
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
    let recovered = kv(new, &format!("recover {reach} --code-file {code}")).done();

    assert!(recovered.err.starts_with("revoking \"service\" ("), "{}", recovered.err);
    assert!(recovered.err.contains("the recovery revoked \"service\" ("), "{}", recovered.err);
    assert_eq!(kv(new, "get k").done().out, "1");
    kv(mounted, "get k").fails(1, &["revoked"]);
    kv(code, "get k").fails(2, &["no secret file"]);
}

#[test]
fn a_put_stores_its_value_or_fails_without_repeating_it() {
    let dev = Dev::start();
    let (file, _) = &create(&dev);
    kv(file, "put db old").done();

    let values = ["-hunter2", "-Vunter2", "-xunter2", "--unter2", "two unter2", "-h", "--version"];
    for value in values.into_iter().chain(["--json", "--json=unter2", "--if-version unter2", "-"]) {
        let refused = kv(file, &format!("put db {value}")).fails(2, &[]);
        assert!(!(refused.out + &refused.err).contains("unter2"), "{value}: {}", refused.err);
    }
    for input in ["", "\n"] {
        let mut put = Command::new(binary());
        put.args(["kv", "put", "db", "--secret-file", file]);
        put.stdin(File::open(dev.file("input", input)).unwrap());
        assert_eq!(put.output().unwrap().status.code(), Some(2));
    }
    assert_eq!(kv(file, "get db").done().out, "old");

    for (arguments, stored) in [("-- -hunter2", "-hunter2"), ("", "")] {
        kv(file, &format!("put db {arguments}")).done();
        assert_eq!(kv(file, "get db").done().out, stored);
    }
    kv(file, "put --help").done().shows(&["Usage"]);
}

#[test]
#[ignore = "make test-faults"]
fn on_a_terminal_a_put_asks_for_one_line() {
    let dev = Dev::start();
    let (file, _) = &create(&dev);

    let Some(put) = on_terminal(&format!("kv put db --secret-file '{file}'"), "n\tew\n") else {
        return testkit::skip(NO_TERMINAL);
    };

    put.done().shows(&["Value (one line): "]);
    assert_eq!(kv(file, "get db").done().out, "n\tew");

    let pasted =
        on_terminal(&format!("kv put db --secret-file '{file}'"), "first\nsecond\n").unwrap();
    assert!(pasted.code == 2 && pasted.out.contains("several lines"), "{}", pasted.out);
    assert_eq!(kv(file, "get db").done().out, "n\tew");
}

#[test]
fn a_leaked_file_is_replaced_by_its_name_while_another_service_goes_on() {
    let dev = Dev::start();
    let ((leaked, code), reach) = (&create(&dev), dev.reach().join(" "));
    let [billing, new] = &["billing.json", "new.json"].map(|name| dev.path(name));
    let run =
        |file: &str, args: &str| holdfast_with(&[("HOLDFAST_SECRET_FILE", file)], args.split(' '));
    run(billing, &format!("wallet add-device --name billing --code-file {code} {reach}")).done();
    run(new, &format!("wallet add-device --name shop --code-file {code} {reach}")).done();
    kv(leaked, "put db 1").done();

    run(new, "wallet revoke service --reencrypt").done().shows(&["\"service\" (", ") is revoked"]);

    kv(leaked, "get db").fails(1, &["revoked"]);
    run(billing, "kv put db 2").done();
    assert_eq!(run(new, "kv get db").done().out, "2");
    let listed = run(billing, "wallet devices --json").done().json();
    let named = listed["devices"].as_array().unwrap().iter().filter(|it| it["kind"] == "device");
    let states: Vec<_> = named.map(|device| json!([device["name"], device["active"]])).collect();
    assert_eq!(json!(states), json!([["service", false], ["billing", true], ["shop", true]]));
    run(billing, "wallet history").done().shows(&["shop: "]);
}

#[test]
fn a_revocation_shows_the_id_of_a_reader_that_the_leaked_file_has_given_the_owners_name() {
    let dev = Dev::start();
    let ((leaked, code), reach) = (&create(&dev), dev.reach().join(" "));
    let [new, thief] = &["new.json", "thief.json"].map(|name| dev.path(name));
    let run =
        |file: &str, args: &str| holdfast_with(&[("HOLDFAST_SECRET_FILE", file)], args.split(' '));
    run(new, &format!("wallet add-device --name shop --code-file {code} {reach}")).done();
    let added = run(leaked, &format!("wallet add-reader --name shop --out {thief} --yes")).done();
    let reader = added.out.lines().find_map(|line| line.strip_prefix("reader ")).unwrap();

    let revoked = run(new, "wallet revoke service").done();

    revoked.shows(&[&format!("not yours: \"shop\" ({reader})")]);
}

#[test]
fn a_new_file_names_an_earlier_device_with_the_same_name() {
    let dev = Dev::start();
    let ((_, code), reach) = (&create(&dev), dev.reach().join(" "));

    let added =
        kv(&dev.path("new.json"), &format!("recover --keep-all {reach} --code-file {code}"));

    assert!(added.done().err.contains("has the same name"));
}

#[test]
fn a_secret_file_pairs_another_one_without_the_recovery_code() {
    let dev = Dev::start();
    let ((file, _), new, reach) = (&create(&dev), &dev.path("new.json"), dev.reach());
    kv(file, "put k 1").done();

    let join = ["--json", "wallet", "join", "--name", "billing", "--secret-file", new];
    let mut join =
        BackgroundCommand::start(&[&join[..], &reach.each_ref().map(String::as_str)].concat());
    let code = &dev.file("invitation", join.next()["code"].as_str().unwrap());
    holdfast(["wallet", "pair", "--yes", "--secret-file", file, "--code-file", code]).done();
    join.ends(0, &[]);

    assert_eq!(kv(new, "get k").done().out, "1");
    holdfast(["wallet", "devices", "--secret-file", file]).done().shows(&["billing"]);
}

#[test]
fn a_secret_file_never_takes_the_place_of_a_profile_unnoticed() {
    let variables = [("HOLDFAST_SECRET_FILE", "secret.json"), ("HOLDFAST_PROFILE", "/nonexistent")];

    holdfast_with(&variables[..1], ["wallet", "delete", "k"]).fails(2, &["needs a profile"]);
    holdfast_with(&variables, ["kv", "get", "k"]).fails(2, &["both set"]);
    holdfast_with(&[("HOLDFAST_SECRET_FILE", "")], ["kv", "get", "k"]).fails(2, &["--secret-file"]);
    holdfast_with(&variables, ["kv", "get", "k", "--profile", "/other"])
        .fails(2, &["no wallet in /other"]);
}

#[test]
fn a_reader_is_added_after_a_warning_and_reads_until_it_is_revoked_by_its_name() {
    let dev = Dev::start();
    let ((owner, _), reader) = (&create(&dev), &dev.path("reader.json"));
    let wallet = |file: &str, args: &str| {
        holdfast(["wallet", "--secret-file", file].into_iter().chain(args.split(' ')))
    };
    kv(owner, "put db 1").done();

    let added = wallet(owner, &format!("add-reader --name reports --out {reader} --yes")).done();

    assert!(added.err.contains("before version 0.1.5 cannot open"), "{}", added.err);
    assert_eq!(kv(reader, "get db").done().out, "1");
    kv(reader, "list").done().shows(&["db"]);
    for change in
        [kv(reader, "put db 2"), kv(reader, "delete db"), wallet(reader, "revoke service")]
    {
        change.fails(2, &["this is a reader"]);
    }
    wallet(owner, "devices").done().shows(&["reader        active                reports"]);
    wallet(reader, "devices").done().shows(&["reader        active, this device   reports"]);
    wallet(reader, "history").done();
    wallet(owner, "history").done().shows(&["add reader "]);
    wallet(owner, "revoke reports").done();
    kv(reader, "get db").fails(1, &["revoked"]);
}
