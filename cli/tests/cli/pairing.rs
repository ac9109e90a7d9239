//! `join` and `pair` when the other device says no, is interrupted or is killed.

use crate::{
    profile::Device,
    program::{BackgroundCommand, Dev, signal},
};

/// Runs `join` and `pair` until both wait for a user.
fn connect(phone: &Device, by_digits: bool) -> (BackgroundCommand, BackgroundCommand) {
    let join = ["join", "--no-passphrase", "--name", "tablet", "--no-camera"];
    let mut join =
        Device::new(phone.dev, "tablet").start_first(&join[..4 + usize::from(by_digits)]);
    let code = format!("code: {}\r\n", join.next()["code"].as_str().unwrap().to_lowercase());
    let mut pair = phone.start_first(&["pair", "--code-file", &phone.dev.file("invitation", code)]);
    let shown = pair.next();
    if by_digits {
        assert_eq!(join.next()["digits"], shown["digits"]);
    }
    (join, pair)
}

const CANCELLED: &[&str] = &["cancelled on the other device"];

#[test]
fn a_refusal_or_an_interruption_ends_the_command_on_the_other_device() {
    let dev = Dev::start();
    let (phone, _) = Device::create(&dev, "phone");

    // The new device says no, while the other one waits for it or still asks its user.
    for has_confirmed in [true, false] {
        let (mut join, mut pair) = connect(&phone, true);
        if has_confirmed {
            pair.answer("y");
        }
        phone.push("note", &format!("{has_confirmed}"));
        join.answer("n");
        join.ends(1, &["was not added"]);
        pair.ends(1, CANCELLED);
    }

    let (join, mut pair) = connect(&phone, true);
    pair.answer("n");
    pair.ends(1, &["was not added"]);
    join.ends(1, CANCELLED);

    for (name, is_join) in [("INT", true), ("TERM", false)] {
        let (mut join, pair) = connect(&phone, false);
        if is_join {
            join.await_waiting();
        }
        let (interrupted, other) = if is_join { (join, pair) } else { (pair, join) };
        signal(name, interrupted.pid());
        interrupted.ends(1, &["interrupted"]);
        other.ends(1, CANCELLED);
    }
    assert_eq!(phone.members(), ["phone"]);

    // The profile takes changes while the question is open, and the pairing builds on them.
    let (mut join, mut pair) = connect(&phone, false);
    phone.push("late", "change");
    pair.answer("y");
    assert_eq!(join.next()["records"], 2);
    pair.ends(0, &[]);
    join.ends(0, &[]);
}

#[test]
fn a_pairing_says_that_it_waits_and_gives_up_on_a_killed_device() {
    let dev = Dev::start();
    let (phone, _) = Device::create(&dev, "phone");
    let (join, mut pair) = connect(&phone, false);

    drop(join);
    pair.answer("y");

    pair.ends(3, &["\"waiting\"", "did not answer in time"]);
    assert_eq!(phone.members(), ["phone"]);
}

#[test]
fn a_waiting_join_neither_holds_its_profile_nor_replaces_a_wallet_in_it() {
    let dev = Dev::start();
    let (phone, _) = Device::create(&dev, "phone");
    let (join, mut pair) = connect(&phone, false);

    let (other, _) = Device::create(&dev, "tablet");
    pair.answer("y");

    join.ends(2, &["has taken this profile"]);
    pair.ends(1, CANCELLED);
    assert_eq!([phone.members(), other.members()], [["phone"], ["tablet"]]);
}
