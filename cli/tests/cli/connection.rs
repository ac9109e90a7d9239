//! Wrong or unavailable endpoints, and several processes that share one profile.

use crate::{
    profile::Device,
    program::{BackgroundCommand, Dev, binary},
};
use ops::cluster::authority::Authority;
use std::{
    collections::BTreeSet,
    fs,
    net::TcpListener,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::Command,
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

/// An endpoint that accepts connections and never answers.
struct Silent {
    listener: TcpListener,
    url: String,
}

impl Silent {
    fn new() -> Silent {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        Silent { listener, url }
    }

    /// Starts a command with this endpoint and returns once it has connected. Dropping the command kills it.
    fn asked_by(&self, device: &Device<'_>, args: &[&str]) -> BackgroundCommand {
        let ca = device.dev.described["ca"].as_str().unwrap();
        let waiting = device.start(&[&["--endpoints", &self.url, "--ca", ca], args].concat());
        self.listener.accept().unwrap();
        waiting
    }
}

#[test]
fn a_creation_that_failed_shows_its_code_until_the_wallet_exists() {
    let dev = Dev::start();
    let one = Device::new(&dev, "one");
    // The CA of another cluster, so that the command fails at once.
    let ca = dev.file("other ca", Authority::new("other.example").unwrap().certificate());
    let [_, endpoints, _, _] = dev.reach();
    let create = ["--endpoints", &endpoints, "--ca", &ca, "create", "--no-passphrase"];
    let failed = one.run(&create).fails(2, &["not confirmed yet"]);
    let created = one.first(&["create", "--no-passphrase"]).done();
    let code = created.first_json()["recovery_code"].clone();
    assert_eq!(code, failed.json()["recovery_code"]);
    assert_eq!(one.run(&["pull"]).done().json()["unchanged"], true, "the CA that worked");
    assert!(!Path::new(&one.profile).join("codes").exists());
    Device::add(&dev, "two", &dev.file("first code", code.as_str().unwrap()));

    // Killed while it waits for the cluster, then repeated with different options.
    let three = Device::new(&dev, "three");
    let first = Silent::new().asked_by(&three, &["create", "--no-passphrase"]).next();
    let created = three.first(&["create", "--no-passphrase", "--revoker"]).done();
    let codes = created.first_json();
    assert!(codes["revoker_code"].is_string() && codes["recovery_code"] != first["recovery_code"]);
    assert!(created.json().get("note").is_none(), "{}", created.out);
    Device::add(&dev, "four", &dev.file("code", codes["recovery_code"].as_str().unwrap()));
}

#[test]
fn a_profile_stores_only_endpoints_and_cas_that_worked() {
    let dev = Dev::start();
    let (device, _) = Device::create(&dev, "one");
    let settings = || fs::read_to_string(Path::new(&device.profile).join("profile.json")).unwrap();
    let before = settings();
    let silent = Silent::new();
    let file = dev.file("file", "text");

    let offline: [&[&str]; 5] =
        [&["list"], &["put", "a", &file], &["get", "a"], &["devices"], &["delete", "a"]];
    for command in offline {
        device.run(&[&["--endpoints", &silent.url], command].concat()).done();
    }
    device.run(&["--ca", &file, "list"]).done();
    drop(silent.asked_by(&device, &["pull"]));
    drop(silent.asked_by(&device, &["watch"]));
    assert_eq!(settings(), before);

    let url = dev.described["endpoints"][0].as_str().unwrap();
    let twice = format!("{url},{url}");
    for command in ["pull", "session"] {
        device.run(&["--endpoints", &twice, command]).done();
        assert_eq!(settings().matches(url).count(), 2, "{command}");
        device.run(&["--endpoints", url, command]).done();
        assert_eq!(settings(), before, "{command}");
    }
    device.put("b", "text").done();
    device.run(&["--endpoints", &twice, "push"]).done();
    assert_eq!(settings().matches(url).count(), 2);
}

#[test]
fn readers_never_wait_and_writers_name_the_process_that_they_wait_for() {
    let dev = Dev::start();
    let (device, _) = Device::create(&dev, "one");
    device.put("a", "text").done();
    device.run(&["session"]).done();
    #[allow(deprecated, reason = "a released program holds its profile while it is open")]
    let holding = client::Wallet::open(Path::new(&device.profile), None).unwrap();

    let out = dev.path("out");
    let readers: [&[&str]; 5] = [
        &["list"],
        &["get", "a"],
        &["devices"],
        &["export", "--dir", &out],
        &["session", "proof", "GET", "https://127.0.0.1:1/"],
    ];
    for command in readers {
        device.run(command).done();
    }
    assert_eq!(fs::read(Path::new(&out).join("a")).unwrap(), b"text");
    device.put("b", "text").fails(3, &[&format!("process {} uses", std::process::id())]);

    // A waiting process continues as soon as the other has released the profile.
    thread::scope(|scope| {
        let waiting = scope.spawn(|| device.put("b", "text").done());
        drop(holding);
        waiting.join().unwrap();
    });
    assert_eq!(device.run(&["push"]).done().json()["written"], 2);
}

#[test]
fn a_command_that_waits_for_the_cluster_lets_others_change_the_profile() {
    let dev = Dev::start();
    let (device, _) = Device::create(&dev, "one");
    device.put("first", "text").done();

    for command in [&["push"][..], &["pull"], &["watch"], &["history"], &["revoke", "other"]] {
        let _waiting = Silent::new().asked_by(&device, command);
        device.put(command[0], "text").done();
    }

    assert_eq!(device.run(&["push"]).done().json()["written"], 6);
}

/// Data left by a killed writer is readable without write permission and on a read-only mount.
#[test]
#[ignore = "make test-faults"]
fn a_profile_without_write_access_can_be_read() {
    let dev = Dev::start();
    let (device, _) = Device::create(&dev, "one");
    device.put("a", "text").done();
    device.run(&["session"]).done();
    drop(Silent::new().asked_by(&device, &["push"]));
    let profile = Path::new(&device.profile);
    let chmod = |mode| fs::set_permissions(profile, fs::Permissions::from_mode(mode)).unwrap();
    let commands = format!(
        "set -e; w='{} wallet --profile {}'; $w list; $w get a; $w devices; $w export --dir $OUT; \
         $w session proof GET https://127.0.0.1:1/",
        binary().display(),
        profile.display()
    );
    let remount = format!(
        "mount --bind {0} {0} && mount -o remount,bind,ro {0} && {commands} && ! $w put b /dev/null",
        profile.display()
    );
    // Root may write everywhere, unless it drops its capabilities.
    let without_rights =
        ["setpriv", "--inh-caps=-all", "--bounding-set=-all", "sh", "-c", &commands];
    let read_only = ["unshare", "--mount", "sh", "-c", &remount];
    chmod(0o500);
    for (number, call) in [&without_rights[..], &read_only].into_iter().enumerate() {
        let able = Command::new(call[0]).args(&call[1..call.len() - 1]).arg("true").output();
        if !able.is_ok_and(|run| run.status.success()) {
            testkit::skip(format_args!("{} needs root", call[0]));
            continue;
        }
        let out = dev.path(&format!("out-{number}"));
        let run = Command::new(call[0]).args(&call[1..]).env("OUT", &out).output().unwrap();
        assert!(run.status.success(), "{}: {}", call[0], String::from_utf8_lossy(&run.stderr));
        assert_eq!(fs::read(Path::new(&out).join("a")).unwrap(), b"text");
        chmod(0o700);
    }
    chmod(0o700);
}

/// Several processes store, push, pull, watch and read one profile at once, and another device works in parallel. Every
/// record arrives, and none is reported as a conflict.
#[test]
fn many_processes_use_one_profile_and_no_change_is_lost() {
    const WRITERS: usize = 3;
    const EACH: usize = 8;
    let dev = Dev::start();
    let (one, code) = Device::create(&dev, "one");
    let two = Device::add(&dev, "two", &code);
    two.push("before", "text");
    let mut watch = one.start(&["watch"]);
    // Now `watch` is running: no other process could have brought this change into the profile.
    assert_eq!(watch.next()["changed"][0], "before");

    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        let mut writers = Vec::new();
        for writer in 0..WRITERS {
            let one = &one;
            writers.push(scope.spawn(move || {
                for number in 0..EACH {
                    one.put(&format!("one-{writer}-{number}"), "text").done();
                }
            }));
        }
        writers.push(scope.spawn(|| {
            for number in 0..EACH {
                two.push(&format!("two-{number}"), "text");
            }
        }));
        scope.spawn(|| {
            while !done.load(Ordering::SeqCst) {
                one.run(&["push"]).done();
            }
        });
        scope.spawn(|| {
            let mut before = BTreeSet::new();
            while !done.load(Ordering::SeqCst) {
                let now = BTreeSet::from_iter(one.names());
                assert!(now.is_superset(&before), "{before:?} and then {now:?}");
                before = now;
            }
        });
        let ended: Vec<_> = writers.into_iter().map(|writer| writer.join()).collect();
        done.store(true, Ordering::SeqCst);
        assert!(ended.iter().all(Result::is_ok));
    });
    one.run(&["push"]).done();
    let pushed = one.run(&["pull"]).done().json();
    two.run(&["pull"]).done();
    let mut all: BTreeSet<String> = (0..EACH).map(|number| format!("two-{number}")).collect();
    for writer in 0..WRITERS {
        all.extend((0..EACH).map(|number| format!("one-{writer}-{number}")));
    }
    let with_before: BTreeSet<String> = all.iter().cloned().chain(["before".to_owned()]).collect();
    assert_eq!(BTreeSet::from_iter(one.names()), with_before);
    assert_eq!(BTreeSet::from_iter(two.names()), with_before);
    let mut reported = BTreeSet::new();
    loop {
        let seen = watch.next();
        let changed = seen["changed"].as_array().unwrap();
        reported.extend(changed.iter().map(|name| name.as_str().unwrap().to_owned()));
        if seen["seq"] == pushed["seq"] {
            break;
        }
    }
    assert_eq!(reported, all, "the watch reported every change");
    watch.interrupt();
}
