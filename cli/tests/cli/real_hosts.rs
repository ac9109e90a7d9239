//! `cluster new` for real hosts. Loopback addresses stand for the hosts, all with the same ports.

use crate::program::{Run, await_true, binary, holdfast, signal};
use ops::cluster::{Scratch, ports::ReservedPort};
use std::{
    fs::{self, File},
    io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

/// The last host is added later.
const HOSTS: [&str; 4] = ["127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"];
const PATIENCE: Duration = Duration::from_secs(60);

/// Reserves a port that is free on all hosts.
fn common_port() -> (u16, Vec<ReservedPort>) {
    let hosts: Vec<IpAddr> = HOSTS.iter().map(|host| host.parse().unwrap()).collect();
    for _ in 0..100 {
        let first = ReservedPort::any(hosts[0]).unwrap();
        let port = first.address().port();
        let others =
            hosts[1..].iter().map(|host| ReservedPort::exactly(SocketAddr::new(*host, port)));
        if let Ok(others) = others.collect::<io::Result<Vec<_>>>() {
            return (port, others.into_iter().chain([first]).collect());
        }
    }
    panic!("no port is free on all of {HOSTS:?}");
}

/// Node processes. Dropping this kills them.
struct Nodes(Vec<Child>);

impl Drop for Nodes {
    fn drop(&mut self) {
        for node in &mut self.0 {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

fn start(dir: &Path, name: &str) -> Child {
    let home = dir.join(name);
    let log = File::options().create(true).append(true).open(home.join("node.log")).unwrap();
    Command::new(binary())
        .args(["node", "--config"])
        .arg(home.join("config.toml"))
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap()
}

/// The files of a cluster of the first three hosts.
struct Site {
    dir: PathBuf,
    endpoints: Vec<String>,
    peers: [String; 4],
    _ports: [Vec<ReservedPort>; 2],
}

impl Site {
    fn new(scratch: &Scratch) -> Site {
        let dir = scratch.path().join("cluster");
        let path = dir.to_str().unwrap();
        let ((public, held), (peer, held_too)) = (common_port(), common_port());
        let (public_text, peer_text) = (public.to_string(), peer.to_string());
        let mut new = vec!["--json", "cluster", "new", "--dir", path, "--name", "test.example"];
        let nodes: Vec<String> = ["a,north", "b,south", "c,west"]
            .iter()
            .zip(HOSTS)
            .map(|(n, h)| format!("{n},{h}"))
            .collect();
        for node in &nodes {
            new.extend(["--node", node]);
        }
        new.extend(["--public-port", &public_text, "--peer-port", &peer_text]);
        let written = holdfast(new.clone()).done().json();
        assert_eq!(written["nodes"].as_array().unwrap().len(), 3);
        holdfast(new).fails(2, &["exists"]);
        let endpoints = HOSTS[..3].iter().map(|host| format!("https://{host}:{public}")).collect();
        let peers = HOSTS.map(|host| format!("{host}:{peer}"));
        Site { dir, endpoints, peers, _ports: [held, held_too] }
    }

    fn admin(&self, endpoints: &str, args: &[&str]) -> Run {
        let files = ["ca.pem", "operator.pem", "operator.key"].map(|file| self.dir.join(file));
        let [ca, cert, key] = files.each_ref().map(|file| file.to_str().unwrap());
        let mut all = vec!["--json", "admin", "--endpoints", endpoints];
        all.extend(["--ca", ca, "--cert", cert, "--key", key]);
        all.extend(args);
        holdfast(all)
    }

    fn await_answers(&self) {
        for endpoint in &self.endpoints {
            let problem = || format!("{endpoint} does not answer: {}", logs(&self.dir));
            await_true(|| self.admin(endpoint, &["status"]).code == 0, problem);
        }
    }
}

/// Only the node that began a bootstrap can finish it. The next one would refuse, or begin a second cluster.
#[test]
fn a_bootstrap_that_fails_half_way_stays_with_its_node() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let site = Site::new(&scratch);
    let [a, b, c, closed] = site.peers.each_ref().map(String::as_str);
    // Node c answers the first question, and names an address where nothing listens yet.
    let file = site.dir.join("c/config.toml");
    let config = fs::read_to_string(&file).unwrap();
    let (before, advertise) = config.split_at(config.find("[advertise]").unwrap());
    fs::write(&file, format!("{before}{}", advertise.replacen(c, closed, 1))).unwrap();
    let mut running = Nodes(["a", "b", "c"].map(|name| start(&site.dir, name)).into());
    site.await_answers();
    // The first endpoint is down, and the second one takes the request.
    let down = site.endpoints[0].replace(HOSTS[0], HOSTS[3]);
    let all = format!("{down},{}", site.endpoints.join(","));
    let bootstrap = |at, c| site.admin(at, &["bootstrap", "--wallet-groups", "1", a, b, c]);
    bootstrap(&all, c).fails(3, &[&site.endpoints[0], closed]);

    drop(Nodes(running.0.split_off(2)));
    fs::write(&file, config.replace(c, closed)).unwrap();
    running.0.push(start(&site.dir, "c"));
    site.await_answers();
    assert_eq!(bootstrap(&all, closed).done().json()["nodes"].as_array().unwrap().len(), 3);
    bootstrap(&site.endpoints[1], closed).fails(1, &["repeat it at the node that began it"]);
}

#[test]
fn a_cluster_on_real_hosts_is_written_formed_extended_and_drained() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let site = Site::new(&scratch);
    let Site { dir, endpoints, peers, .. } = &site;
    let path = dir.to_str().unwrap();
    let admin = |endpoints: &str, args: &[&str]| site.admin(endpoints, args);
    let mut running = Nodes(["a", "b", "c"].map(|name| start(dir, name)).into());
    site.await_answers();
    let since = Instant::now();
    assert_eq!(admin(&endpoints[0], &["status"]).done().json()["bootstrapped"], false);

    let mut bootstrap = vec!["bootstrap", "--wallet-groups", "2"];
    bootstrap.extend(peers[..3].iter().map(String::as_str));
    admin(&endpoints[0], &bootstrap).done();
    loop {
        let status = admin(&endpoints[2], &["status"]).done().json();
        let groups = status["groups"].as_array().unwrap();
        let led = |group: &serde_json::Value| !group["leader"].as_str().unwrap().is_empty();
        if groups.len() == 4 && groups.iter().all(led) {
            assert_eq!(status["zero_loss"]["held"], true, "{status}");
            break;
        }
        assert!(since.elapsed() < PATIENCE, "{status}");
    }

    // Creating a wallet needs the registration token.
    let profile = scratch.path().join("wallet");
    let all = endpoints.join(",");
    let ca = dir.join("ca.pem");
    let token = dir.join("a/registration.token");
    let mut create =
        vec!["wallet", "create", "--no-passphrase", "--profile", profile.to_str().unwrap()];
    create.extend(["--endpoints", &all, "--ca", ca.to_str().unwrap()]);
    holdfast(create.clone()).fails(1, &[]);
    fs::remove_dir_all(&profile).unwrap();
    create.extend(["--registration-token-file", token.to_str().unwrap()]);
    holdfast(create).done();

    // A fourth node joins and replaces one that is drained and removed.
    holdfast(["cluster", "add", "--node", &format!("d,west,{}", HOSTS[3]), "--dir", path]).done();
    running.0.push(start(dir, "d"));
    let joined = loop {
        let join = admin(&all, &["join", &peers[3]]);
        if join.code != 3 {
            break join.done().json();
        }
        assert!(since.elapsed() < PATIENCE, "{}{}", join.err, logs(dir));
    };
    assert_eq!(joined["node"]["name"], "d", "{joined}");
    admin(&all, &["drain", "c"]).done();
    let kinds_of = |name: &str| {
        let groups = admin(&all, &["groups"]).done().json()["groups"].take();
        let replicas = |group: &serde_json::Value| group["replicas"].as_array().unwrap().clone();
        let all = groups.as_array().unwrap().iter().flat_map(replicas);
        let of = all.filter(|replica| replica["name"] == name);
        of.map(|replica| replica["kind"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    while !(kinds_of("d") == ["voter"; 4] && kinds_of("c").is_empty()) {
        assert!(since.elapsed() < PATIENCE, "{:?} {:?}", kinds_of("d"), kinds_of("c"));
    }
    admin(&all, &["remove", "c"]).done();
    let nodes = admin(&all, &["nodes"]).done().json()["nodes"].take();
    let there = |name: &str| {
        let named = nodes.as_array().unwrap().iter().filter(|node| node["name"] == name);
        named.filter(|node| node["state"] != "removed").count()
    };
    assert_eq!((there("c"), there("d")), (0, 1), "{nodes}");

    // On SIGTERM, each node transfers its leaderships, drains and exits with 0.
    for node in &mut running.0 {
        signal("TERM", node.id());
        assert_eq!(node.wait().unwrap().code(), Some(0), "{}", logs(dir));
    }
}

fn logs(dir: &Path) -> String {
    let of = |name| fs::read_to_string(dir.join(name).join("node.log")).unwrap_or_default();
    ["a", "b", "c", "d"].map(of).join("\n")
}

#[test]
fn a_further_node_gets_the_files_of_its_cluster() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let dir = scratch.path().join("cluster");
    let path = dir.to_str().unwrap();
    let new = ["cluster", "new", "--allow-single-dc", "--node", "a,north,10.0.0.1", "--dir", path];
    holdfast(new).done();
    let add = ["--json", "cluster", "add", "--node", "b,south,b.example.org", "--dir", path];
    let written = holdfast(add).done().json();
    assert_eq!(written["nodes"][0]["peer"], "b.example.org:7601");
    for shared in ["ca.pem", "epoch.key", "registration.token"] {
        let of = |node: &str| fs::read(dir.join(node).join(shared)).unwrap();
        assert_eq!(of("a"), of("b"), "{shared}");
    }
    let config = fs::read_to_string(dir.join("b/config.toml")).unwrap();
    assert!(config.contains("seeds = [\"10.0.0.1:7601\"]"), "{config}");
    holdfast(add).fails(2, &["exists"]);

    // Without the CA key, no node can be added, and the error names the missing file.
    fs::rename(dir.join("ca.key"), scratch.path().join("offline")).unwrap();
    holdfast(["cluster", "add", "--node", "c,west,10.0.0.3", "--dir", path]).fails(2, &["ca.key"]);
    assert!(!dir.join("c").exists());
}
