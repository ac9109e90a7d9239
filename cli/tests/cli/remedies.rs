//! Revocations and recoveries: what they accept, and what they report.

use crate::{profile::Device, program::Dev};

fn comparison_code(device: &Device) -> String {
    device.run(&["compare"]).done().json()["code"].as_str().unwrap().to_owned()
}

fn id(device: &Device) -> String {
    device.run(&["info", "--offline"]).done().json()["device"].as_str().unwrap().to_owned()
}

#[test]
fn a_new_device_refuses_a_wallet_without_the_version_of_a_comparison_code() {
    let dev = Dev::start();
    let (other, _) = Device::create(&dev, "other");
    let forked = comparison_code(&other);
    other.push("note", "one");
    other.push("note", "two");
    let newer = comparison_code(&other);

    for command in ["add-device", "recover"] {
        let (phone, code) = Device::create(&dev, &format!("phone of {command}"));
        let older = comparison_code(&phone);
        phone.push("licence", "B");
        let new = Device::new(&dev, command);
        let at_least = |oldest: &str| {
            new.first(&[command, "--no-passphrase", "--code-file", &code, "--at-least", oldest])
        };

        at_least("1-0000").fails(2, &["--at-least"]);
        at_least(&newer).fails(4, &["rollback", "version of --at-least"]);
        at_least(&forked).fails(4, &["fork", "version of --at-least"]);
        assert_eq!(phone.run(&["pull"]).done().json()["unchanged"], true);

        assert_eq!(at_least(&older).done().json()["at_least"], older);
        assert_eq!(new.content("licence"), b"B");
    }
}

#[test]
fn a_revocation_that_changed_nothing_says_so() {
    let dev = Dev::start();
    let (lost, code) = Device::create(&dev, "lost");
    let [first, second, third] =
        ["first", "second", "third"].map(|name| Device::add(&dev, name, &code));

    assert_eq!(first.run(&["revoke", "lost"]).done().json()["changed"], true);

    assert_eq!(second.run(&["revoke", &id(&lost)]).done().json()["changed"], false);
    let said = third.text(&["revoke", "lost"]).done().out;
    assert!(said.starts_with("nothing changed: "), "{said}");
}

#[test]
fn a_whole_id_names_its_device_although_another_has_it_as_its_name() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let stolen = id(&Device::add(&dev, "stolen", &code));
    Device::add(&dev, &stolen, &code);

    assert_eq!(phone.run(&["revoke", &stolen]).done().json()["revoked"], stolen);

    assert_eq!(phone.members(), ["phone", stolen.as_str()]);
}

#[test]
fn large_records_delay_no_revocation_by_a_known_name_or_a_whole_id() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let stolen = Device::add(&dev, "tablet", &code);
    phone.run(&["pull"]).done();
    let namesake = Device::new(&dev, "namesake");
    namesake
        .first(&["add-device", "--no-passphrase", "--name", "tablet", "--code-file", &code])
        .done();
    stolen.push("scan", &"x".repeat(300_000));

    let lost = phone.run(&["lost", "tablet"]).done();
    assert_eq!(lost.json()["revoked"], id(&stolen));
    assert!(lost.err.contains(&id(&namesake)), "{}", lost.err);

    // Only the records have the name of a later device.
    let later = Device::add(&dev, "later", &code);
    later.push("scan", &"y".repeat(300_000));
    assert_eq!(phone.run(&["lost", "later"]).done().json()["revoked"], id(&later));

    for (name, kept) in [("by id", id(&phone)), ("by name", "phone".to_owned())] {
        let recover =
            ["recover", "--no-passphrase", "--code-file", &code, "--name", name, "--keep", &kept];
        Device::new(&dev, name).first(&recover).done();
        assert_eq!(phone.members(), ["phone", name]);
    }
}

#[test]
fn a_repeated_erasure_succeeds() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let tablet = Device::add(&dev, "tablet", &code);
    let erase = ["erase", "--yes", "--code-file", &code];
    let first = phone.run(&erase).done().json();

    for device in [phone, tablet] {
        let again = device.run(&erase).done();
        assert_eq!(again.json(), first);
        assert!(again.err.contains("erased already"), "{}", again.err);
    }
}

#[test]
fn a_recovery_takes_a_deadline() {
    let dev = Dev::start();
    let (_, code) = Device::create(&dev, "phone");
    for command in ["add-device", "recover"] {
        let new = Device::new(&dev, command);
        let within = |time: &str| {
            new.first(&[command, "--no-passphrase", "--code-file", &code, "--deadline", time])
        };

        within("soon").fails(2, &["--deadline"]);
        within("1us").fails(3, &["nothing was changed", "--deadline"]);
        within("5m").done();
    }
}

#[test]
fn lost_shows_the_changes_of_a_thief_and_undo_reverts_only_those() {
    let dev = Dev::start();
    let (tablet, code) = Device::create(&dev, "tablet");
    for name in ["card", "licence", "note"] {
        tablet.push(name, "good");
    }
    let [phone, laptop] = ["phone", "laptop"].map(|name| Device::add(&dev, name, &code));
    tablet.run(&["pull"]).done();
    phone.push("card", "junk");
    laptop.push("note", "better");
    phone.run(&["delete", "licence"]).done();
    phone.push("planted", "junk");

    let shown =
        ["card: replaced by phone", "licence: deleted by", "undo --device", "values of: planted"];
    tablet.text(&["lost", "phone"]).done().shows(&shown);
    tablet.run(&["undo", "--device", "phone"]).done();
    tablet.run(&["push"]).done();

    laptop.run(&["pull"]).done();
    let contents = ["card", "licence", "note"].map(|name| laptop.content(name));
    assert_eq!(contents, [&b"good"[..], b"good", b"better"]);
    let last = tablet.run(&["undo"]).done().json()["replaced"][0]["number"].to_string();
    tablet.run(&["undo", &last]).done();
    assert_eq!(tablet.content("card"), b"junk");
    tablet.run(&["undo", "--purge"]).done();
    tablet.run(&["undo", &last]).fails(1, &["keeps no value"]);
}

#[test]
fn since_goes_by_the_time_of_the_cluster_and_refuses_what_it_cannot_date() {
    let dev = Dev::start();
    let (tablet, code) = Device::create(&dev, "tablet");
    for name in ["old", "recent", "both"] {
        tablet.push(name, "good");
    }
    let phone = Device::add(&dev, "phone", &code);
    let laptop = Device::add(&dev, "laptop", &code);
    tablet.run(&["pull"]).done();
    phone.push("old", "better");
    phone.push("both", "better");
    laptop.run(&["pull"]).done();
    // The time of the theft, with a margin for the whole seconds of `--since` and for the start of a command.
    std::thread::sleep(std::time::Duration::from_secs(2));
    let theft = std::time::Instant::now();
    std::thread::sleep(std::time::Duration::from_secs(3));
    phone.push("recent", "junk");
    phone.push("both", "junk");
    let undo = |device: &Device| {
        let since = format!("{}ms", theft.elapsed().as_millis());
        device.run(&["undo", "--device", "phone", "--since", &since])
    };

    undo(&tablet).fails(1, &["nothing was restored", "both: replaced by phone"]);
    undo(&laptop).done();

    let contents = ["old", "recent", "both"].map(|name| laptop.content(name));
    assert_eq!(contents, [&b"better"[..], b"good", b"better"]);
    assert_eq!(tablet.content("recent"), b"junk");
}
