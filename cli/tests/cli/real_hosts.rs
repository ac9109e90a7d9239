//! `cluster new` for real hosts. Loopback addresses stand for the hosts, all with the same ports.

use crate::program::{Run, binary, holdfast};
use ops::cluster::{Scratch, ports::ReservedPort};
use std::{
    fs::{self, File},
    io,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use testkit::wait::block_until;

/// No node is planned on the last host.
const HOSTS: [&str; 4] = ["127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"];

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
        for node in ["a,north,127.0.0.1", "b,south,127.0.0.2", "c,west,127.0.0.3"] {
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
            block_until(|| self.admin(endpoint, &["status"]).code == 0, problem);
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
    assert_eq!(site.admin(&site.endpoints[0], &["status"]).done().json()["bootstrapped"], false);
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

    // Such a cluster creates no wallet without the registration token.
    let files = ["wallet", "ca.pem"].map(|name| site.dir.join(name));
    let [profile, ca] = files.each_ref().map(|file| file.to_str().unwrap());
    let create = ["wallet", "create", "--no-passphrase", "--profile", profile];
    let create = [&create[..], &["--endpoints", &all, "--ca", ca]].concat();
    holdfast(create).fails(1, &["registration token"]);
}

#[test]
fn form_needs_no_first_node_and_fails_while_a_member_is_unlisted() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let site = Site::new(&scratch);
    let [a, b, c, d] = site.peers.each_ref().map(String::as_str);
    let dir = site.dir.to_str().unwrap();
    holdfast(["cluster", "add", "--node", "d,north,127.0.0.4", "--dir", dir]).done();
    let all = site.endpoints.join(",");
    let form = |args: &[&str]| site.admin(&all, &[&["form", "--wait", "60"], args].concat());
    site.admin(&all, &["form", "--check", "--wait", "0", a, b, c]).done();
    let _others = Nodes(["b", "c", "d"].map(|name| start(&site.dir, name)).into());
    let first = Nodes(vec![start(&site.dir, "a")]);
    form(&[a, b, c]).done();
    assert!(!form(&["--check", a, b, c, d]).done().out.contains(d));

    drop(first);
    assert!(form(&[a, b, c, d]).done().out.contains(d));

    form(&["--check", a, b, c]).fails(1, &["members of the cluster: d;"]);
    form(&[a, b, c]).fails(1, &["members of the cluster: d;"]);
}

#[test]
fn a_check_finds_unusable_settings_and_files_and_writes_no_data() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let home = Site::new(&scratch).dir.join("a");
    let config = home.join("config.toml");
    let check = || holdfast(["--json", "node", "--check", "--config", config.to_str().unwrap()]);

    assert_eq!(check().done().json()["valid"], true);
    assert!(!home.join("data").exists());

    for name in ["registration.token", "epoch.key", "node.key"] {
        fs::write(home.join(name), "\n").unwrap();
        check().fails(2, &[name]);
    }
    fs::write(&config, "memory.block_cache_mb = 64").unwrap();
    check().fails(2, &["block_cache_mb"]);
}

#[test]
fn a_renewal_includes_the_operators_whose_keys_are_in_the_directory() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let dir = Site::new(&scratch).dir;
    let path = dir.to_str().unwrap();
    let names = ["helm", "leaver"];
    for name in names {
        holdfast(["cluster", "operator", name, "--dir", path]).done();
    }
    fs::remove_file(dir.join("operator-leaver.key")).unwrap();
    let read = |name: &str| fs::read_to_string(dir.join(format!("operator-{name}.pem"))).unwrap();
    let [helm, leaver] = names.map(read);

    holdfast(["cluster", "renew", "--operator", "--dir", path]).done();

    assert_ne!(read("helm"), helm);
    assert_eq!(read("leaver"), leaver);
}

#[test]
fn a_replacement_serves_the_devices_of_a_lost_cluster_and_refuses_its_nodes_and_operators() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let mut site = Site::new(&scratch);
    let (lost, new) = (site.dir.clone(), scratch.path().join("new"));
    let run = |line: &str| holdfast(line.replace('~', scratch.path().to_str().unwrap()).split(' '));
    let (first, [a, b, c, _]) = (site.endpoints[0].clone(), site.peers.clone());
    let archive = scratch.path().join("archive").display().to_string();
    let old = Nodes(["a", "b", "c"].map(|name| start(&lost, name)).into());
    site.await_answers();
    site.admin(&first, &["bootstrap", &a, &b, &c]).done();
    let create = format!(
        "wallet create --no-passphrase --ca ~/cluster/ca.pem --endpoints {first} \
         --registration-token-file ~/cluster/a/registration.token --profile"
    );
    run(&format!("{create} ~/phone")).done();
    for command in ["backup", "journal"] {
        site.admin(&first, &[command, "--to", &archive]).done();
    }
    drop(old);
    let config = fs::read_to_string(lost.join("a/config.toml")).unwrap();
    let audit = "[audit]\nexport_to = \"export\"\nearlier_exports = [\"s3://audit/first\"]\n";
    fs::write(lost.join("a/config.toml"), format!("{config}\n{audit}")).unwrap();

    run("cluster replace --lost ~/cluster --dir ~/new --allow-single-dc --node a,north,127.0.0.1")
        .done();
    let audit = node::config::Config::load(&new.join("a/config.toml")).unwrap().settings.audit;
    let export = lost.join("a/export").display().to_string();
    assert_eq!(audit.earlier_exports, ["s3://audit/first", &export]);
    assert_eq!(audit.export_to, "");
    // One old node returns with its disk, and one with an empty one.
    fs::remove_dir_all(lost.join("c/data")).unwrap();
    let _nodes = Nodes(vec![start(&new, "a"), start(&lost, "b"), start(&lost, "c")]);
    site.endpoints.remove(0);
    block_until(
        || site.admin(&site.endpoints[1], &["status"]).out.contains("bootstrapped"),
        || logs(&lost),
    );
    (site.dir, site.endpoints) = (new.clone(), vec![first.clone()]);
    site.await_answers();
    site.admin(&first, &["bootstrap", "--allow-single-dc", &a]).done();
    block_until(|| site.admin(&first, &["status"]).out.contains("await_restore"), || logs(&new));
    assert!(!site.admin(&first, &["status"]).out.contains("admin backup schedule"));
    site.admin(&first, &["restore", "--from", &archive, "--journal", &archive]).done();

    run("wallet pull --profile ~/phone").done();
    run(&format!("{create} ~/second")).done();
    site.admin(&first, &["join", &c]).fails(3, &["certificate"]);
    assert_eq!(site.admin(&first, &["status"]).done().json()["nodes"].as_array().unwrap().len(), 1);
    assert!(fs::read_to_string(new.join("aliases")).unwrap().contains("127.0.0.3"));
    site.dir = lost;
    site.admin(&first, &["status"]).fails(1, &["operator"]);
}

#[test]
fn a_replacement_needs_archives_of_its_own() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let run = |line: &str| {
        let line = format!("cluster {line} --allow-single-dc --node a,north,10.0.0.1");
        holdfast(line.replace('~', scratch.path().to_str().unwrap()).split(' '))
    };
    run("new --dir ~/lost --backup-to s3://old/a --journal-to s3://old/b").done();
    let replace = |archives: &str| run(&format!("replace --lost ~/lost --dir ~/new{archives}"));

    replace("").fails(2, &["--backup-to"]);
    replace(" --backup-to s3://old/b/").fails(2, &["of the lost cluster"]);
    replace(" --backup-to s3://new").done();

    let config = fs::read_to_string(scratch.path().join("new/a/config.toml")).unwrap();
    assert!(config.contains("s3://new") && !config.contains("s3://old"), "{config}");
}

fn logs(dir: &Path) -> String {
    let of = |name| fs::read_to_string(dir.join(name).join("node.log")).unwrap_or_default();
    ["a", "b", "c"].map(of).join("\n")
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

#[test]
fn a_shell_finds_the_files_that_the_printed_steps_name() {
    let scratch = Scratch::new("holdfast-hosts").unwrap();
    let dir = scratch.path().join("the team's $cluster");
    let path = dir.to_str().unwrap();
    let new = |archive: &str| {
        let new = ["cluster", "new", "--allow-single-dc", "--node", "a,north,10.0.0.1"];
        holdfast([&new[..], &["--dir", path, "--backup-to", archive]].concat())
    };
    new("s3://key:se/cret@bucket").fails(2, &["no credentials"]);
    let printed = new("s3://bucket/team@example").done().out;

    let mut script: Vec<&str> = printed.lines().filter(|line| line.contains("export ")).collect();
    script.push(r#"test -f "$HOLDFAST_CA" -a -f "$HOLDFAST_CERT" -a -f "$HOLDFAST_KEY""#);
    let shell = std::process::Command::new("sh").args(["-c", &script.join("\n")]).status();
    assert!(shell.unwrap().success(), "{printed}");
}
