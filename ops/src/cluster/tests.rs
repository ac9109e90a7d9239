//! Files, certificates and ports of clusters. Tests with processes are next to the binary.

use super::{
    authority::{Authority, Credential},
    plan::{PEER_PORT, PUBLIC_PORT, check},
    *,
};
use rustls::{
    ClientConnection, RootCertStore, ServerConfig, ServerConnection, server::WebPkiClientVerifier,
};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject};
use std::{
    collections::BTreeMap,
    fs,
    io::{Read, Write},
    net::{IpAddr, Ipv4Addr, TcpListener, TcpStream},
    os::unix::fs::PermissionsExt,
};

mod config;

fn node(text: &str) -> NodePlan {
    text.parse().unwrap()
}

fn hosts(nodes: &[NodePlan]) -> RealHosts<'_> {
    RealHosts {
        aliases: &[],
        cluster: "test.example",
        nodes,
        allow_single_dc: nodes.len() == 1,
        public_port: PUBLIC_PORT,
        peer_port: PEER_PORT,
        open_registration: false,
        passphrase: None,
        data_dir: None,
        backup_to: None,
        journal_to: None,
    }
}

#[test]
fn first_and_added_nodes_get_the_archives() {
    let scratch = Scratch::new("holdfast-test").unwrap();
    let dir = scratch.path().join("cluster");
    let nodes = [node("a,north,127.0.0.1")];
    let plan = RealHosts {
        backup_to: Some("s3://backups/one"),
        journal_to: Some("/mnt/journal"),
        ..hosts(&nodes)
    };

    let mut written = prepare(&dir, &plan).unwrap();
    written.extend(add(&dir, &[node("b,south,127.0.0.2")]).unwrap());

    for files in written {
        let config = ::node::config::Config::load(&files.config).unwrap();
        assert_eq!(config.settings.backup.to, "s3://backups/one");
        assert_eq!(config.settings.backup.journal_to, "/mnt/journal");
    }
}

#[test]
fn an_archive_that_nodes_cannot_share_is_refused() {
    let scratch = Scratch::new("holdfast-test").unwrap();
    let dir = scratch.path().join("cluster");
    let nodes = [node("a,north,127.0.0.1")];
    for bad in ["", "backups", "s3://", "s3:///prefix", "gs://bucket", "s3://key:secret@bucket"] {
        for (backup_to, journal_to) in [(Some(bad), None), (Some("/mnt/backups"), Some(bad))] {
            let refused = prepare(&dir, &RealHosts { backup_to, journal_to, ..hosts(&nodes) });
            assert!(matches!(refused, Err(ClusterError::Plan(_))), "{bad:?}");
            assert!(!dir.exists());
        }
    }
}

#[test]
fn a_node_is_written_as_name_data_centre_and_host() {
    let plan = node("a,north,10.0.0.1");
    assert_eq!([plan.name, plan.dc, plan.host], ["a", "north", "10.0.0.1"]);
    assert_eq!(node("b,south,b.example.org").authority(7), "b.example.org:7");
    assert_eq!(node("c,south,fd00::1").authority(7), "[fd00::1]:7");
    let bad = ["", "a", "a,north", "a,north,h,x", "a b,north,h", "a,,h", "../a,north,h", "a,n,h/x"];
    for bad in bad.into_iter().chain(["-a,n,h"]) {
        assert!(bad.parse::<NodePlan>().is_err(), "{bad:?}");
    }
}

#[test]
fn a_plan_that_one_data_centre_can_stop_is_refused() {
    let plan = |nodes: &[&str]| nodes.iter().map(|text| node(text)).collect::<Vec<_>>();
    let single_dc = plan(&["a,n,127.0.0.1", "b,n,127.0.0.2", "c,w,127.0.0.3"]);
    check(&plan(&["a,n,127.0.0.1", "b,s,127.0.0.2", "c,w,127.0.0.3"]), false).unwrap();
    check(&single_dc, true).unwrap();
    for (nodes, allow_single_dc, reason) in [
        (single_dc, false, "\"n\" has 2 of 3 nodes"),
        (Vec::new(), true, "at least one node"),
        (plan(&["a,n,127.0.0.1", "a,s,127.0.0.2"]), true, "two nodes are named \"a\""),
    ] {
        let error = check(&nodes, allow_single_dc).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn files_of_real_hosts_have_the_right_modes_and_shared_secrets() {
    let scratch = Scratch::new("holdfast-files").unwrap();
    let dir = scratch.path().join("cluster");
    let nodes = [node("a,n,127.0.0.1"), node("b,s,127.0.0.2"), node("c,w,c.example.org")];
    let written = prepare(&dir, &hosts(&nodes)).unwrap();

    let modes = modes(&dir);
    for (file, mode) in &modes {
        let expected = match file.rsplit_once('.') {
            _ if dir.join(file).is_dir() => 0o700,
            Some((_, "key" | "token")) => 0o600,
            _ => 0o644,
        };
        assert_eq!(*mode, expected, "{file} has mode {mode:o}");
    }
    assert_eq!(modes.len(), 4 + 3 * 7, "{modes:?}");

    let read = |file: &str| fs::read_to_string(dir.join(file)).unwrap();
    for shared in ["epoch.key", "registration.token", "ca.pem"] {
        let [a, b] = ["a", "b"].map(|node| fs::read(dir.join(node).join(shared)).unwrap());
        assert_eq!(a, b, "{shared}");
    }
    assert_ne!(read("a/node.key"), read("b/node.key"));
    let config = read("c/config.toml");
    assert!(config.contains("public = \"0.0.0.0:7600\""), "{config}");
    assert!(config.contains("public = \"https://c.example.org:7600\""), "{config}");
    assert_eq!(written[2].peer, "c.example.org:7601");

    // Existing files are not overwritten, and a refused attempt leaves no files.
    let again = prepare(&dir, &hosts(&nodes)).unwrap_err().to_string();
    assert!(again.contains("exists"), "{again}");
    let refused = scratch.path().join("refused");
    prepare(&refused, &RealHosts { allow_single_dc: false, ..hosts(&nodes[..1]) }).unwrap_err();
    assert!(!refused.exists());
}

#[test]
fn a_failed_attempt_does_not_block_the_next_one() {
    let scratch = Scratch::new("holdfast-files").unwrap();
    let dir = scratch.path().join("cluster");
    // The directory of this node cannot be created, because a file has its name.
    let mut options = Options::dev(1, PathBuf::new(), dir.clone()).unwrap();
    options.nodes[0].name = "ca.pem".to_owned();
    assert!(Cluster::create(&options).is_err());
    assert!(!dir.exists());

    prepare(&dir, &hosts(&[node("a,n,127.0.0.1")])).unwrap();
    add(&dir, &[node("b,s,127.0.0.2"), node("a,w,127.0.0.3")]).unwrap_err();
    add(&dir, &[node("b,s,127.0.0.2"), node("c,w,127.0.0.3")]).unwrap();
    assert!(dir.join("a/node.key").exists(), "only new files are removed");

    let taken = dir.join("operator-ada.pem");
    fs::write(&taken, "").unwrap();
    operator(&dir, "ada").unwrap_err();
    fs::remove_file(taken).unwrap();
    operator(&dir, "ada").unwrap();
}

fn modes(dir: &Path) -> BTreeMap<String, u32> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        let meta = fs::metadata(&path).unwrap();
        if meta.is_dir() {
            found.extend(
                modes(&path).into_iter().map(|(inner, mode)| (format!("{name}/{inner}"), mode)),
            );
        }
        found.insert(name, meta.permissions().mode() & 0o7777);
    }
    found
}

/// Whether a TLS handshake succeeds between a node and a client with these certificates. Both trust `authority`.
fn handshake(
    authority: &Authority,
    server: &Credential,
    client: &Credential,
    host: &str,
) -> Result<(), rustls::Error> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let chain = |pem: &str| vec![CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()];
    let key = |pem: &str| PrivateKeyDer::from_pem_slice(pem.as_bytes()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(chain(authority.certificate()).remove(0)).unwrap();
    let roots = Arc::new(roots);
    let callers = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
        .build()
        .unwrap();
    let server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(callers)
        .with_single_cert(chain(&server.certificate), key(&server.key))?;
    let client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain(&client.certificate), key(&client.key))?;
    let name = ServerName::try_from(host.to_owned()).unwrap();
    let mut server = ServerConnection::new(Arc::new(server))?;
    let mut client = ClientConnection::new(Arc::new(client), name)?;
    while client.is_handshaking() || server.is_handshaking() {
        let mut wire = Vec::new();
        client.write_tls(&mut wire).unwrap();
        server.read_tls(&mut wire.as_slice()).unwrap();
        server.process_new_packets()?;
        wire.clear();
        server.write_tls(&mut wire).unwrap();
        client.read_tls(&mut wire.as_slice()).unwrap();
        client.process_new_packets()?;
    }
    Ok(())
}

#[test]
fn certificates_are_valid_for_their_hosts_and_purposes_only() {
    let authority = Authority::new("test.example").unwrap();
    let foreign = Authority::new("test.example").unwrap();
    let hosts = ["127.0.0.1".to_owned(), "localhost".to_owned()];
    let a = authority.node("a", "north", &hosts).unwrap();
    let b = authority.node("b", "south", &["10.0.0.2".to_owned()]).unwrap();
    let operator = authority.operator("admin").unwrap();
    let stranger = foreign.node("a", "north", &hosts).unwrap();
    for (server, client, host, expected) in [
        (&a, &b, "127.0.0.1", Ok("another node")),
        (&a, &operator, "localhost", Ok("an operator")),
        (&b, &a, "10.0.0.2", Ok("another host")),
        (&b, &a, "127.0.0.1", Err("a node of another host")),
        (&operator, &a, "127.0.0.1", Err("an operator as server")),
        (&stranger, &a, "127.0.0.1", Err("a node of another CA")),
        (&a, &stranger, "127.0.0.1", Err("a client of another CA")),
    ] {
        let result = handshake(&authority, server, client, host);
        assert_eq!(result.is_ok(), expected.is_ok(), "{expected:?}: {result:?}");
    }
}

#[test]
fn a_reserved_port_is_free_for_every_start_of_the_node() {
    let reserved = ReservedPort::any(IpAddr::V4(Ipv4Addr::LOCALHOST)).unwrap();
    assert!(TcpStream::connect(reserved.address()).is_err(), "no process listens yet");
    for _ in 0..3 {
        // Bind as a node does. Connections that were open when it ended must not block the port.
        let listener = TcpListener::bind(reserved.address()).unwrap();
        let mut caller = TcpStream::connect(reserved.address()).unwrap();
        let (mut accepted, _) = listener.accept().unwrap();
        caller.write_all(b"x").unwrap();
        accepted.read_exact(&mut [0]).unwrap();
        drop((accepted, listener));
        assert!(TcpStream::connect(reserved.address()).is_err(), "the node is down");
    }
    let other = ReservedPort::any(IpAddr::V4(Ipv4Addr::LOCALHOST)).unwrap();
    assert_ne!(other.address(), reserved.address());
    let _listener = TcpListener::bind(reserved.address()).unwrap();
    assert!(ReservedPort::exactly(reserved.address()).is_err(), "the port is in use");
}

#[test]
fn a_cluster_gets_the_wanted_ports_unless_they_are_in_use_or_reserved() {
    // An address of loopback that no other test uses.
    let host = format!("127.251.{}.{}", std::process::id() / 250 % 250, std::process::id() % 250);
    let scratch = Scratch::new("holdfast-test").unwrap();
    let create = |name: &str| {
        let mut options = Options::dev(3, "holdfast".into(), scratch.path().join(name)).unwrap();
        options.nodes.iter_mut().for_each(|node| node.host.clone_from(&host));
        Cluster::create(&Options { first_port: 17_600.try_into().ok(), ..options }).unwrap()
    };
    let has_wanted_ports = |cluster: &Cluster| {
        let addresses = cluster.nodes().iter().flat_map(|node| [&node.endpoint, &node.peer]);
        let wanted = [":17600", ":17601", ":17602", ":17603", ":17604", ":17605"];
        Vec::from_iter(addresses.zip(wanted).map(|(address, port)| address.ends_with(port)))
    };
    let _other_program = TcpListener::bind((host.as_str(), 17_603)).unwrap();

    let first = create("first");
    let second = create("second");

    assert_eq!(has_wanted_ports(&first), [true, true, true, false, true, true]);
    assert_eq!(has_wanted_ports(&second), [false; 6], "no node of the first cluster listens yet");
}
