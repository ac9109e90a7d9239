//! Keeps the supervisor waiting while a node opens its database, which a repair can make take hours.
//!
//! The metrics port answers `/livez`, and systemd gets more time. Both last only while the process reads or writes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::{StatusCode, header};
use axum::{Router, routing::get};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::sd_notify::Notifier;

/// A start that makes no progress for so long hangs.
const HUNG: Duration = Duration::from_secs(15 * 60);
const CHECK: Duration = Duration::from_secs(1);
/// Interval between lines in the log.
const REPORT: Duration = Duration::from_secs(30);
/// More than probes and checks read and write between two checks.
const PROGRESS_BYTES: u64 = 32 << 10;

pub(super) struct Starting(JoinSet<()>);

impl Starting {
    /// A port that cannot be opened is reported later, with the others.
    pub(super) async fn begin(metrics: Option<SocketAddr>, notifier: Arc<Notifier>) -> Self {
        let (progress, last_progress) = watch::channel(Instant::now());
        let mut tasks = JoinSet::new();
        tasks.spawn(follow_progress(progress, notifier));
        if let Some(address) = metrics
            && let Ok(port) = TcpListener::bind(address).await
        {
            tasks.spawn(async { drop(axum::serve(port, probes(last_progress)).await) });
        }
        Starting(tasks)
    }

    /// Frees the metrics port.
    pub(super) async fn end(mut self) {
        self.0.shutdown().await;
    }
}

fn probes(last_progress: watch::Receiver<Instant>) -> Router {
    // A connection that stayed open would never reach the started node.
    let answer = |status, text| (status, [(header::CONNECTION, "close")], text);
    let livez = move || {
        std::future::ready(match last_progress.borrow().elapsed() < HUNG {
            true => answer(StatusCode::OK, "ok\n"),
            false => answer(StatusCode::SERVICE_UNAVAILABLE, "the start hangs\n"),
        })
    };
    let others = move || std::future::ready(answer(StatusCode::SERVICE_UNAVAILABLE, "starting\n"));
    Router::new().route("/livez", get(livez)).fallback(others)
}

async fn follow_progress(progress: watch::Sender<Instant>, notifier: Arc<Notifier>) {
    let (mut before, mut reported) = (0, Instant::now());
    loop {
        tokio::time::sleep(CHECK).await;
        let Some(bytes) = transferred_bytes() else { return };
        if bytes >= std::mem::replace(&mut before, bytes) + PROGRESS_BYTES {
            progress.send_replace(Instant::now());
            notifier.send(&format!("EXTEND_TIMEOUT_USEC={}", HUNG.as_micros()));
        }
        if reported.elapsed() >= REPORT {
            tracing::info!(read_and_written_mib = bytes >> 20, "the node is still starting");
            reported = Instant::now();
        }
    }
}

/// The bytes that this process has read and written.
fn transferred_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/self/io").ok()?;
    let counts = text.lines().filter_map(|line| line.split_once("char: "));
    counts.map(|(_, bytes)| bytes.parse::<u64>().ok()).sum()
}
