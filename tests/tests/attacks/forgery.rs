//! Forged requests: by a foreign page in an operator's browser, and by a client through the node.

use ops::cluster::admin::operator_tls;
use serde_json::json;
use std::{io::ErrorKind, sync::Arc};
use tests::{ClusterPlan, TestCluster, http};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

/// Attack 80: a browser adds the operator's certificate to the POST requests that any page may send, and asks first
/// before all others.
#[tokio::test(flavor = "multi_thread")]
async fn a_foreign_page_changes_nothing_with_the_certificate_of_an_operator() {
    let cluster = TestCluster::start(1).await;
    let mut tls = Arc::unwrap_or_clone(operator_tls(&cluster.operator()).unwrap());
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    let send = async |verb: &str, path: &str, header: &str, body: &str| {
        let request = format!(
            "{verb} {path} HTTP/1.1\r\nhost: a\r\norigin: https://attacker.example\r\n{header}\
             connection: close\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        let stream = http::connect(&cluster, Arc::new(tls.clone())).await.unwrap();
        let response = http::exchange(stream, request).await;
        assert!(!response.text.contains("access-control-"), "{verb} {path}: {}", response.text);
        response.statuses()
    };
    assert_eq!(send("GET", "/v1/admin/status", "", "").await, [200], "the certificate counts");
    let document = http::send(&cluster, http::get("/openapi.json")).await.json();
    let posts = document["paths"].as_object().unwrap().iter();
    let posts = posts.filter(|(path, verbs)| path.contains("/admin/") && verbs["post"].is_object());
    let posts: Vec<_> = posts.map(|(path, _)| path.replace(['{', '}'], "")).collect();
    assert!(posts.len() > 10, "{posts:?}");

    for path in &posts {
        // Operators have no access to single wallets, except in backups.
        let refusal =
            if path.contains("/wallets/") && !path.ends_with("/extract") { 403 } else { 415 };
        for (header, body) in [("", ""), ("", "{}"), ("content-type: text/plain\r\n", "{}")] {
            assert_eq!(send("POST", path, header, body).await, [refusal], "{path} {header} {body}");
        }
        let preflight = "access-control-request-method: POST\r\n";
        assert_eq!(send("OPTIONS", path, preflight, "").await, [405], "{path}");
    }
}

/// Attack 81: the URI of a status list is the only address that a client can give to a node.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_fetches_from_no_other_origin_even_after_a_redirect() {
    let issuer = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let internal = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (allowed, other) = (issuer.local_addr().unwrap(), internal.local_addr().unwrap());
    let redirects = tokio::spawn(async move {
        let (mut stream, mut request) = (issuer.accept().await.unwrap().0, Vec::new());
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap());
        }
        let answer =
            format!("HTTP/1.1 302 Found\r\nlocation: http://{other}/\r\ncontent-length: 0\r\n\r\n");
        stream.write_all(answer.as_bytes()).await.unwrap();
    });
    let origins = vec![format!("http://{allowed}")];
    let cluster = ClusterPlan::of(1).setting("status.issuers", origins).start().await;

    for (uri, reason) in [
        (format!("http://{other}/"), "status.issuers"),
        (format!("http://[::ffff:7f00:1]:{}/", other.port()), "status.issuers"),
        (format!("http://{allowed}@{other}/"), "status.issuers"),
        (format!("http://{other}#@{allowed}/"), "status.issuers"),
        (format!("http://{allowed}/list"), "302"),
    ] {
        let body = json!({ "uri": uri }).to_string();
        let headers = format!("connection: close\r\ncontent-length: {}\r\n", body.len());
        let answer = http::send(&cluster, http::post("/v1/status-lists", &headers, &body)).await;
        assert_eq!(answer.json()["code"], "status_list", "{uri}");
        assert!(answer.text.contains(reason), "{uri}: {}", answer.text);
    }

    redirects.await.unwrap();
    internal.set_nonblocking(true).unwrap();
    assert_eq!(internal.accept().unwrap_err().kind(), ErrorKind::WouldBlock, "no connection");
}
