//! What operators run beside a cluster: deployments, monitoring, pages, scheduled backups, doctor and reports.

mod alerts;
mod dashboards;
mod doctor;
mod pages;
mod schedule;
mod support;
mod system;
mod verifier;

use jepsen::inject::clock::Clock;
use tests::{TestCluster, binary, free_port, write_script};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// A client for the servers that a test has started.
fn http() -> reqwest::Client {
    net::outbound::client(None, tests::PATIENCE).unwrap()
}

/// Reads head and body of one request. Returns `None` if the connection breaks.
async fn read_request(stream: &mut TcpStream) -> Option<(String, Vec<u8>)> {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        stream.read_line(&mut head).await.ok().filter(|length| *length > 0)?;
    }
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body).await.ok()?;
    Some((head, body))
}

async fn respond(stream: &mut TcpStream, status: u16, body: &str) -> Option<()> {
    let headers = format!("content-length: {}\r\nconnection: close\r\n", body.len());
    stream.write_all(format!("HTTP/1.1 {status} -\r\n{headers}\r\n{body}").as_bytes()).await.ok()
}

/// Restarts a node with a clock that the test can turn.
async fn give_clock(cluster: &mut TestCluster, node: usize) -> Option<Clock> {
    let clock = testkit::available(Clock::right(cluster.scratch().join("clock")))?;
    restart_behind(cluster, node, &format!("exec env {}", clock.environment())).await;
    Some(clock)
}

/// Restarts a node by a shell, in which this text stands before its command.
async fn restart_behind(cluster: &mut TestCluster, node: usize, prefix: &str) {
    let script = cluster.scratch().join(format!("start-{node}"));
    write_script(&script, &format!("{prefix} {} \"$@\"", binary().display()));
    cluster.stop_node(node).await;
    cluster.install(node, script);
    cluster.start_node(node).await;
}
