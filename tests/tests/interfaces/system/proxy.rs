//! Nodes behind a proxy: a real nginx with the configuration of `docs/operating/network.md` in front of a real
//! cluster, without and with the firewall of that page.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use client::{ExportedSession, Settings};
use ops::cluster::ports::ReservedPort;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{
    fs,
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};
use tests::{
    ClusterPlan, TestCluster, create_wallet, free_port, grpc_web, http, push_record, spawn_watch,
    until,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    process::{Child, Command},
    time::timeout,
};
use tokio_rustls::client::TlsStream;

/// Maximum time from a push to its delivery by a watch, on a busy machine. A proxy that buffers delays it for
/// minutes.
const DELIVERY_MAX: Duration = Duration::from_secs(5);
const PAGE: &str = "https://app.example.org";
/// How long a pooled connection stays idle.
const IDLE: Duration = Duration::from_secs(12);

/// The first block of the page in this language.
fn block(language: &str) -> String {
    let page = fs::read_to_string(tests::tools::repository("docs/operating/network.md")).unwrap();
    let (_, rest) = page.split_once(&format!("```{language}\n")).expect(language);
    rest.split_once("```\n").unwrap().0.to_owned()
}

/// Writes the page's rules for the packages in `root`. Returns the directives for the main and the `http` context.
fn write_firewall(root: &Path, directory: &Path) -> [String; 2] {
    let defaults = fs::read_to_string(root.join("etc/nginx/modsecurity.conf")).unwrap();
    let (root, here) = (root.display(), directory.display());
    let defaults = defaults
        .replace("/var/log/nginx/", &format!("{here}/"))
        .replace("SecStatusEngine On", "SecStatusEngine Off")
        .replace(" unicode.mapping", &format!(" {root}/etc/nginx/unicode.mapping"));
    let rules = block("apacheconf")
        .replace("Include /etc/nginx/modsecurity.conf", &defaults)
        .replace("Include /", &format!("Include {root}/"));
    fs::write(directory.join("rules.conf"), rules).unwrap();
    let load = |name| format!("load_module {root}/usr/lib/nginx/modules/{name}_module.so;\n");
    [
        ["ndk_http", "ngx_http_modsecurity"].map(load).concat(),
        format!("modsecurity on;\nmodsecurity_rules_file {here}/rules.conf;\n"),
    ]
}

/// The configuration of the page, adapted to this machine.
fn configuration(cluster: &TestCluster, port: &ReservedPort) -> String {
    let mut text = block("nginx");
    let mut replace = |from: &str, to: &str| {
        assert!(text.contains(from), "{from} is not on the page");
        text = text.replace(from, to);
    };
    for (node, address) in ["10.0.0.1:7600", "10.0.1.1:7600", "10.0.2.1:7600"].iter().enumerate() {
        let own = http::address(&cluster.endpoints()[node]).to_string();
        replace(address, &own);
        replace(&address.replace('.', "\\."), &own.replace('.', "\\."));
    }
    // Certificates for loopback have a host name.
    for name in [" a;", " b;", " c;"] {
        replace(name, " localhost;");
    }
    let (node, ca) = (&cluster.nodes()[0].dir, cluster.ca());
    replace("listen 443 ", &format!("listen {} ", port.address()));
    replace("/etc/nginx/wallets.pem", node.join("node.pem").to_str().unwrap());
    replace("/etc/nginx/wallets.key", node.join("node.key").to_str().unwrap());
    replace("/etc/nginx/holdfast-ca.pem", ca.to_str().unwrap());
    text
}

/// A second server with the defaults of nginx: it speaks HTTP/1.0 to nodes, and buffers responses unless they forbid it.
fn default_server(page: &str, port: &ReservedPort) -> String {
    let (_, server) = page.split_once("\nserver {").expect("a server");
    let certificate: String =
        server.lines().filter(|line| line.contains(" ssl_certificate")).collect();
    format!(
        "server {{\nlisten {} ssl;\n{certificate}\nlocation / {{\nproxy_pass https://holdfast_json;\n\
         proxy_ssl_protocols TLSv1.3;\nproxy_set_header Host $http_host;\n}}\n}}\n",
        port.address()
    )
}

/// Starts nginx with a directory of its own, and waits until it listens.
async fn start(
    mut command: Command,
    firewall: Option<&Path>,
    cluster: &TestCluster,
    [port, default_port]: [&ReservedPort; 2],
) -> Child {
    let directory = cluster.scratch().join("nginx");
    fs::create_dir(&directory).unwrap();
    let temporary: String = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path {name};\n"))
        .concat();
    let page = configuration(cluster, port);
    let [modules, rules] =
        firewall.map(|root| write_firewall(root, &directory)).unwrap_or_default();
    let text = format!(
        "{modules}daemon off;\nmaster_process off;\npid nginx.pid;\nerror_log error.log info;\nevents {{}}\n\
         http {{\naccess_log access.log;\n{temporary}{rules}{page}{}}}\n",
        default_server(&page, default_port)
    );
    fs::write(directory.join("nginx.conf"), text).unwrap();
    command.arg("-p").arg(&directory).args(["-c", "nginx.conf", "-e", "error.log"]);
    let mut nginx = command.stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    until("nginx listens", async || {
        let log = || fs::read_to_string(directory.join("error.log")).unwrap_or_default();
        assert!(nginx.try_wait().unwrap().is_none(), "nginx ended: {}", log());
        http::connect_tcp(None, port.address()).await.ok()
    })
    .await;
    nginx
}

/// Sends a request over a connection that stays open, and reads the response.
async fn ask(pooled: &mut TlsStream<TcpStream>) {
    let request = http::post("/v1/challenges", "content-length: 2\r\n", "{}");
    pooled.write_all(request.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    while !answer.ends_with(b"}") {
        assert_ne!(pooled.read_buf(&mut answer).await.unwrap(), 0, "it was closed");
    }
    assert!(answer.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&answer));
}

/// curl with a session's token, and a proof for this URL.
fn curl(session: &ExportedSession, ca: &Path, url: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--show-error", "--fail-with-body", "--no-buffer", "--cacert"]).arg(ca);
    curl.args(["--header", &format!("authorization: DPoP {}", session.token)]);
    curl.args(["--header", &format!("dpop: {}", session.proof("GET", url).unwrap())]);
    curl.arg(url).kill_on_drop(true);
    curl
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn clients_work_through_nginx_as_documented() {
    let Some(nginx) = tests::tools::tool("nginx") else { return };
    check_clients(nginx.into(), None).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn clients_work_through_modsecurity_as_documented() {
    let root = tests::tools::firewall().ok_or("ModSecurity is missing");
    let Some(root) = testkit::available(root) else { return };
    let mut nginx = Command::new(root.join("usr/sbin/nginx"));
    let libraries = format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    nginx.env("LD_LIBRARY_PATH", root.join(libraries));
    check_clients(nginx, Some(&root)).await;
}

/// Large bodies of random bytes reach the node, which finds no commit in them.
async fn check_ciphertext_passes(client: &reqwest::Client, endpoint: &str, wallet: &str) {
    let mut noise = vec![0; 4 << 20];
    StdRng::seed_from_u64(1).fill_bytes(&mut noise);
    let push = grpc_web::call(client, endpoint, "/holdfast.v1.Wallets/Push", &noise);
    assert_eq!(grpc_web::Reply::to(push).await.code().await, "malformed");

    let body = format!(r#"{{"commit":{{"head":"{}"}}}}"#, URL_SAFE_NO_PAD.encode(noise));
    let push = client.put(format!("{endpoint}/v1/wallets/{wallet}/head"));
    let reply = push.header("content-type", "application/json").body(body).send().await.unwrap();
    let text = reply.text().await.unwrap();
    assert!(text.contains(r#""code":"malformed""#), "{text}");
}

async fn check_clients(nginx: Command, firewall: Option<&Path>) {
    let [port, default_port] = [free_port(), free_port()];
    let endpoint = format!("https://{}", port.address());
    let cluster = ClusterPlan::of(3).setting("listen.allowed_origins", vec![PAGE]).start().await;
    let _nginx = start(nginx, firewall, &cluster, [&port, &default_port]).await;
    let ca = cluster.ca();
    let mut pooled = http::connect(&cluster, http::tls(&cluster, &["http/1.1"])).await.unwrap();
    ask(&mut pooled).await;
    let idle_since = Instant::now();

    // gRPC: a push, a pull, and a watch.
    let endpoints = [endpoint.clone()];
    let settings = Settings { endpoints: endpoints.to_vec(), ..cluster.settings() };
    let (mut phone, code) = create_wallet(settings, "phone").await;
    let tablet = cluster.try_add_device(&code, "tablet", &endpoints).await.unwrap();
    phone.pull().await.unwrap();
    let session = phone.session().await.unwrap();
    let (watching, mut changes) = spawn_watch(tablet);

    // HTTP/JSON: a watch through each of the servers.
    let wallet = URL_SAFE_NO_PAD.encode(phone.id().as_bytes());
    let mut watches = Vec::new();
    for port in [&port, &default_port] {
        let url = format!("https://{}/v1/wallets/{wallet}/watch", port.address());
        let mut curl = curl(&session, &ca, &url).stdout(Stdio::piped()).spawn().unwrap();
        watches.push((BufReader::new(curl.stdout.take().unwrap()).lines(), curl));
    }
    // gRPC-Web: preflight, refusal and watch by both versions of HTTP, and by the defaults of nginx.
    let [http1, http2] = grpc_web::clients(&cluster);
    let mut web_watches = Vec::new();
    for (client, port) in [(&http1, &port), (&http2, &port), (&http1, &default_port)] {
        let endpoint = format!("https://{}", port.address());
        let url = format!("{endpoint}{}", grpc_web::WATCH);
        let preflight = client.request(reqwest::Method::OPTIONS, url).header("origin", PAGE);
        let preflight = preflight.send().await.unwrap().error_for_status().unwrap();
        assert_eq!(preflight.headers()["access-control-allow-origin"], PAGE);
        let anonymous = grpc_web::call(client, &endpoint, grpc_web::WATCH, &());
        assert_eq!(grpc_web::Reply::to(anonymous).await.code().await, "session");
        let challenge = grpc_web::call(client, &endpoint, "/holdfast.v1.Devices/Challenge", &());
        assert_eq!(grpc_web::Reply::to(challenge).await.code().await, "ok");
        web_watches.push(grpc_web::Reply::to(grpc_web::watch(client, &endpoint, &session)).await);
    }
    for change in 0..4 {
        let start = Instant::now();
        if change > 0 {
            let seq = push_record(&mut phone, "news", change.to_string()).await;
            while timeout(DELIVERY_MAX, changes.recv()).await.expect("by gRPC").unwrap() < seq {}
        }
        for (lines, _) in &mut watches {
            let mut line = String::new();
            while line != "event: end" {
                let next = timeout(DELIVERY_MAX, lines.next_line()).await.expect("by HTTP");
                line = next.unwrap().unwrap();
            }
        }
        for watch in &mut web_watches {
            timeout(DELIVERY_MAX, watch.change()).await.expect("by gRPC-Web").unwrap();
        }
        assert!(start.elapsed() < DELIVERY_MAX, "change {change} took {:?}", start.elapsed());
    }
    watching.abort();
    drop((watches, web_watches));

    push_record(&mut phone, "large", "x".repeat(4 << 20)).await;
    check_ciphertext_passes(&http2, &endpoint, &wallet).await;
    let suspect = http1.get(format!("{endpoint}/v1/accounts/provider?name=<script>"));
    assert_eq!(suspect.send().await.unwrap().status() == 403, firewall.is_some());

    // A client reads why a large body is refused although it is still sending, also through nginx.
    let body = cluster.scratch().join("body");
    fs::write(&body, vec![b'x'; 20_000_000]).unwrap();
    for endpoint in [&endpoint, &cluster.endpoints()[0]].repeat(5) {
        let mut large = Command::new("curl");
        large.args(["--silent", "--show-error", "--cacert"]).arg(&ca);
        large.args(["--header", "content-type: application/json", "--data-binary"]);
        large.arg(format!("@{}", body.display())).arg(format!("{endpoint}/v1/challenges"));
        let output = large.output().await.unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains(r#""code":"too_large""#), "{output:?}");
    }

    let log = fs::read_to_string(cluster.scratch().join("nginx/access.log")).unwrap();
    for method in ["Create", "Push", "Watch"] {
        let passed = format!("POST /holdfast.v1.Wallets/{method} HTTP/2.0\" 200");
        assert!(log.contains(&passed), "{method} took another way: {log}");
    }
    assert!(!log.contains("\" 502 "), "{log}");

    // A node keeps idle connections for longer than proxies do.
    tokio::time::sleep(IDLE.saturating_sub(idle_since.elapsed())).await;
    ask(&mut pooled).await;
}
