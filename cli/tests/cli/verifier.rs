//! `holdfast verifier`: its check of settings, its output and its signals.

use crate::program::{BackgroundCommand, holdfast, signal};
use ops::cluster::Scratch;
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
};

#[test]
fn a_check_names_the_file_and_the_setting_and_starts_nothing() {
    let scratch = Scratch::new("holdfast-cli").unwrap();
    let file = scratch.path().join("verifier.toml");
    fs::write(&file, "peers.urls.one = 'http://127.0.0.1:1'").unwrap();
    let check = |name| {
        holdfast(["verifier", "--check", "--config", file.to_str().unwrap(), "--instance", name])
    };

    check("one").done().shows(&["the settings are valid"]);
    check("two").fails(2, &["verifier.toml: peers.urls: lacks this instance, \"two\""]);
}

#[test]
fn it_names_its_port_survives_sighup_and_ends_cleanly_on_sigterm() {
    let scratch = Scratch::new("holdfast-cli").unwrap();
    let file = scratch.path().join("verifier.toml");
    fs::write(&file, "listen = '127.0.0.1:0'\nlog.format = 'json'").unwrap();
    let mut verifier =
        BackgroundCommand::start(&["--json", "verifier", "--config", file.to_str().unwrap()]);
    let url = verifier.next()["url"].as_str().unwrap().to_owned();

    signal("HUP", verifier.pid());
    let (mut stream, mut answer) =
        (TcpStream::connect(&url["http://".len()..]).unwrap(), String::new());
    stream.write_all(b"GET /readyz HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut answer).unwrap();
    signal("TERM", verifier.pid());

    assert!(answer.ends_with("ready\n"), "{answer}");
    verifier.ends(0, &[r#""log.level":"info","message":"serving""#, "SIGTERM"]);
}
