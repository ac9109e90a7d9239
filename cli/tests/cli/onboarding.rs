//! Adding devices: `add-device`, `recover` after a loss, and the effects of a wrong CA, a wrong clock and a
//! proxy.

use crate::{
    profile::Device,
    program::{Dev, NO_TERMINAL, holdfast, holdfast_with, signal, write_secret},
};
use ops::cluster::{authority::Authority, ports::ReservedPort};
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    path::Path,
    sync::{Arc, Mutex},
    thread,
};
use testkit::wait::block_until;

#[test]
fn a_device_is_added_without_a_loss_and_a_recovery_without_a_terminal_warns() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let tablet = Device::new(&dev, "tablet");
    let by_code = ["--no-passphrase", "--code-file", &code, "--name"];
    let added = tablet.first(&[&["add-device"], &by_code[..], &["tablet"]].concat()).done();
    assert_eq!((&added.json()["revoked"], &*added.err), (&serde_json::json!([]), ""));
    assert_eq!(phone.members(), ["phone", "tablet"]);

    let new = Device::new(&dev, "new");
    let keep_all = [&["recover", "--keep", "all"], &by_code[..], &["new"]].concat();
    assert_eq!(new.first(&keep_all).done().err, "");
    let last = Device::new(&dev, "last");
    let recovered = last.first(&[&["recover"], &by_code[..], &["last"]].concat()).done();
    assert_eq!(recovered.json()["revoked"].as_array().unwrap().len(), 3);
    let warning: serde_json::Value = serde_json::from_str(&recovered.err).unwrap();
    let warning = warning["warning"].as_str().unwrap();
    for part in ["--keep", "add-device", "phone", "tablet", "new"] {
        assert!(warning.contains(part), "{part}: {warning}");
    }
    assert_eq!(last.members(), ["last"]);
    phone.run(&["pull"]).fails(1, &[]);
}

#[test]
#[ignore = "make test-faults"]
fn on_a_terminal_a_recovery_asks_before_it_revokes() {
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    let new = Device::new(&dev, "new");
    let reach = dev.reach().join(" ");
    let recover = format!("recover --no-passphrase --code-file '{code}' --name new {reach}");

    let Some(refused) = new.on_terminal(&recover, "n\n") else {
        return testkit::skip(NO_TERMINAL);
    };
    assert_eq!(refused.code, 1, "{}", refused.out);
    refused.shows(&["\"phone\"", "add-device", "--keep", "restore", "nothing was changed"]);
    assert_eq!(phone.members(), ["phone"], "nothing was sent");
    new.run(&["list"]).fails(2, &[]);

    new.on_terminal(&recover, "y\n").unwrap().done();
    assert_eq!(new.members(), ["new"]);
}

/// Creates the CA certificate of another cluster with this name, which never runs.
fn foreign_ca(dev: &Dev, name: &str) -> String {
    let dir = dev.path(&format!("foreign-{name}"));
    let new = ["cluster", "new", "--allow-single-dc", "--node", "a,north,10.0.0.1", "--name", name];
    holdfast([&new[..], &["--dir", &dir]].concat()).done();
    format!("{dir}/ca.pem")
}

#[test]
fn a_wrong_ca_is_reported_at_once_with_both_names() {
    let dev = Dev::start();
    let [_, endpoint, _, ca] = dev.reach();
    let create = |profile: &str, endpoints: &str, ca: &str| {
        let create = ["create", "--no-passphrase", "--endpoints", endpoints, "--ca", ca];
        Device::new(&dev, profile).run(&create)
    };
    let names = [&*endpoint, "holdfast.local authority", "other.example authority"];
    create("other", &endpoint, &foreign_ca(&dev, "other.example")).fails(2, &names);
    let refused = create("alike", &endpoint, &foreign_ca(&dev, "holdfast.local")).fails(2, &[]);
    assert_eq!(refused.err.matches("with the key").count(), 2, "{}", refused.err);

    // A node of another cluster and a node that is down do not stop a client from finding the right one.
    let stranger = Dev::start();
    let unused = ReservedPort::any([127, 0, 0, 1].into()).unwrap();
    let down = format!("https://{}", unused.address());
    let [_, strange, _, _] = stranger.reach();
    create("right", &format!("{strange},{down},{endpoint}"), &ca).done();
    create("wrong", &format!("{down},{strange}"), &ca).fails(2, &[&strange]);
}

#[test]
#[ignore = "make test-faults"]
fn a_device_with_a_wrong_clock_reads_and_writes() {
    let Some(faketime) = testkit::libfaketime() else { return };
    let dev = Dev::start();
    let (phone, code) = Device::create(&dev, "phone");
    for (round, offset) in ["+20s", "-90s", "+3h", "-30m"].into_iter().enumerate() {
        let clock = [
            ("LD_PRELOAD", faketime.to_str().unwrap()),
            ("FAKETIME", offset),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ];
        let run = |args: &[&str]| {
            holdfast_with(&clock, [&["wallet", "--profile", &phone.profile], args].concat())
        };
        run(&["put", &format!("record {round}"), &code]).done();
        run(&["push"]).done();
        run(&["pull"]).done();
    }
}

/// An HTTP proxy on this machine that connects to any target and records the head of each request.
fn proxy() -> (u16, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let seen = Arc::new(Mutex::new(Vec::new()));
    let notes = seen.clone();
    // The thread ends with the test process.
    thread::spawn(move || {
        for client in listener.incoming() {
            let (client, notes) = (client.unwrap(), notes.clone());
            thread::spawn(move || tunnel(client, &notes));
        }
    });
    (port, seen)
}

fn tunnel(mut client: TcpStream, notes: &Mutex<Vec<String>>) {
    let mut reader = BufReader::new(client.try_clone().unwrap());
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head).unwrap() == 0 {
            return;
        }
    }
    let target = head.split(' ').nth(1).unwrap();
    let port: u16 = target.rsplit(':').next().unwrap().parse().unwrap();
    notes.lock().unwrap().push(head.clone());
    // ada:secret
    if !head.contains("YWRhOnNlY3JldA==") {
        return client.write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n").unwrap();
    }
    let mut node = TcpStream::connect(("127.0.0.1", port)).unwrap();
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
    let (mut from_node, mut to_client) = (node.try_clone().unwrap(), client);
    thread::spawn(move || carry(&mut from_node, &mut to_client));
    carry(&mut reader, &mut node);
}

fn carry(from: &mut impl Read, to: &mut TcpStream) {
    let _ = std::io::copy(from, to);
    let _ = to.shutdown(Shutdown::Write);
}

/// Replaces the node's certificate with one that is also valid for this name.
fn name_node(dev: &Dev, name: &str) {
    let secret = types::Secret::new(fs::read(dev.dir.join("ca.key")).unwrap());
    let ca = fs::read_to_string(dev.dir.join("ca.pem")).unwrap();
    let authority = Authority::load("holdfast.local", ca, &secret).unwrap();
    let node = &dev.described["nodes"][0];
    let of = |key: &str| node[key].as_str().unwrap();
    let hosts = ["127.0.0.1", "localhost", name].map(str::to_owned);
    let credential = authority.node(of("name"), of("dc"), &hosts).unwrap();
    let dir = Path::new(of("dir"));
    write_secret(&dir.join("node.key"), credential.key.as_bytes());
    fs::write(dir.join("node.pem"), credential.certificate).unwrap();
    signal("HUP", dev.pid());
}

#[test]
fn a_wallet_reaches_its_cluster_through_a_proxy() {
    let dev = Dev::start();
    let [_, endpoint, _, ca] = dev.reach();
    let node_port = endpoint.rsplit(':').next().unwrap();
    let (port, seen) = proxy();
    let by_proxy = [("HTTPS_PROXY", &*format!("http://ada:secret@127.0.0.1:{port}"))];
    let (profile, named) = (dev.path("wallet"), format!("https://wallet.example:{node_port}"));
    let wallet = ["wallet", "--profile", &profile, "--endpoints"];
    let create = [&wallet[..], &[&named, "--ca", &ca, "create", "--no-passphrase"]].concat();

    // The name has no DNS entry, so only the proxy can reach it. TLS still ends at the node.
    let mismatch = "not valid for name \"wallet.example\"";
    holdfast_with(&by_proxy, create.clone()).fails(2, &[mismatch]);
    name_node(&dev, "wallet.example");
    let create = || holdfast_with(&by_proxy, &create);
    block_until(|| create().code == 0, || create().err);
    let heads = seen.lock().unwrap().clone();
    for part in [&*format!("CONNECT wallet.example:{node_port} "), "Authorization: Basic"] {
        assert!(heads.iter().all(|head| head.contains(part)), "{heads:?}");
    }

    // Local addresses bypass the proxy.
    holdfast_with(&by_proxy, [&wallet[..], &[&endpoint, "pull"]].concat()).done();
    assert_eq!(seen.lock().unwrap().len(), heads.len());
    let unsupported = [("HTTPS_PROXY", &*format!("socks5://127.0.0.1:{port}"))];
    let pull = [&wallet[..], &[&named, "pull"]].concat();
    holdfast_with(&unsupported, &pull).fails(2, &["HTTPS_PROXY"]);

    let wrong = [("HTTPS_PROXY", &*format!("http://ada:outdated@127.0.0.1:{port}"))];
    assert!(!holdfast_with(&wrong, pull).fails(2, &["407", "password"]).err.contains("outdated"));
    assert_eq!(seen.lock().unwrap().len(), heads.len() + 1, "a wrong password is sent once");
}

#[test]
#[ignore = "make test-faults"]
fn one_working_address_suffices() {
    let dev = Dev::start();
    let (phone, _) = Device::create(&dev, "phone");
    let port = dev.reach()[1].rsplit(':').next().unwrap().to_owned();
    // They complete the handshake of TCP, and never answer.
    let _silent = [2, 3].map(|last| TcpListener::bind(format!("127.0.0.{last}:{port}")).unwrap());
    let hosts =
        dev.file("hosts", "127.0.0.2 localhost\n127.0.0.3 localhost\n127.0.0.1 localhost\n");
    let resolver = [("LD_PRELOAD", "libnss_wrapper.so"), ("NSS_WRAPPER_HOSTS", &hosts)];

    let endpoint = format!("https://localhost:{port}");
    let pull = ["wallet", "--profile", &phone.profile, "--endpoints", &endpoint, "pull"];

    assert_eq!(holdfast_with(&resolver, pull).done().err, "");
}
