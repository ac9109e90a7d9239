//! Devices that push unique records to one wallet through all nodes, and a watcher on each node.

use super::{Context, RECORDS_MAX, RETRY, push};
use crate::history::Client;
use client::{ClientError, PullReport, RecoveryCode, SharedWallet};
use futures::{StreamExt, stream::BoxStream};
use serde_json::{Value, json};
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

const THINK_MS: u64 = 150;
/// How long a watcher may take to see the last commit after the cluster has healed. Less than the interval of idle
/// frames, at which even a stuck watch looks again.
const SEES_WITHIN: Duration = Duration::from_secs(7);
/// Most commits to make at the end, until one reaches all watchers through open streams.
const LAST_COMMITS: usize = 20;

/// Fills one wallet after the other.
pub(super) async fn run(context: Context) -> Result<(), ClientError> {
    let mut filled = Vec::new();
    while let Some(wallet) = fill(&context).await {
        filled.push(wallet);
    }
    for wallet in filled {
        wallet.finish(&context).await?;
    }
    Ok(())
}

/// A filled wallet.
struct Filled {
    key: String,
    code: RecoveryCode,
    writer: SharedWallet,
    watchers: Vec<Watcher>,
}

async fn fill(context: &Context) -> Option<Filled> {
    let (key, wallet, code) = context.wallet(0).await?;
    let nodes = context.access.names.len();
    let mut writers = vec![wallet];
    for node in 1..nodes {
        writers.push(context.device(&code, context.access.starting_with(node)).await?);
    }
    // Start watching only when all watchers exist, since each one that watched is checked at the end.
    let mut watchers = Vec::new();
    for (number, node) in context.access.names.iter().enumerate() {
        let wallet = context.device(&code, context.access.only(number)).await?;
        let seen = watch::Sender::new((wallet.summary().ok()?.seq, false));
        let (client, reports) = (context.client(), wallet.watch_reports());
        watchers.push(Watcher {
            key: key.clone(),
            node: node.clone(),
            wallet,
            reports,
            client,
            seen,
        });
    }
    context.watching.cancel();
    let end = CancellationToken::new();
    let watching: JoinSet<Watcher> =
        watchers.into_iter().map(|watcher| watcher.watch(end.clone())).collect();
    let pushed = Arc::new(AtomicUsize::new(0));
    let mut writing = JoinSet::new();
    for (number, wallet) in writers.into_iter().enumerate() {
        writing.spawn(write(context.clone(), key.clone(), wallet, number, pushed.clone()));
    }
    let writer = writing.join_all().await.pop()?;
    end.cancel();
    Some(Filled { key, code, writer, watchers: watching.join_all().await })
}

/// Pushes records until the wallet has enough.
async fn write(
    context: Context,
    key: String,
    wallet: SharedWallet,
    number: usize,
    pushed: Arc<AtomicUsize>,
) -> SharedWallet {
    let mut client = context.client();
    let name = format!("{key}-{number}");
    let mut random = context.random(&name);
    while !context.over.is_cancelled() {
        let turn = pushed.fetch_add(1, Ordering::Relaxed);
        if turn >= RECORDS_MAX {
            break;
        }
        let id = context.value(&name, turn);
        let _ = push(&mut client, &key, &wallet, &id, &id).await;
        context.think(&mut random, THINK_MS).await;
    }
    wallet
}

impl Filled {
    /// Gives the running watches other endpoints, makes more commits for them to see, and reads the wallet on a new device.
    async fn finish(self, context: &Context) -> Result<(), ClientError> {
        let end = CancellationToken::new();
        let (mut watching, mut seen) = (JoinSet::new(), Vec::new());
        for (number, watcher) in self.watchers.into_iter().enumerate() {
            context.after_healing(&watcher.wallet, number).await?;
            seen.push(watcher.seen.subscribe());
            watching.spawn(watcher.watch(end.clone()));
        }
        let (key, mut client) = (self.key, context.client());
        context.after_healing(&self.writer, 0).await?;
        // A watch begins with a pull. A commit that this pull brings proves nothing about the stream.
        for turn in 0..LAST_COMMITS {
            let id = context.value(&key, turn);
            let seq = push(&mut client, &key, &self.writer, &id, &id).await?.seq;
            let all = async {
                for watcher in &mut seen {
                    let _ = watcher.wait_for(|(seen, _)| *seen >= seq).await;
                }
            };
            // The `final` event of a watcher shows whether it came that far.
            let is_late = timeout(SEES_WITHIN, all).await.is_err();
            if is_late || seen.iter().all(|seen| seen.borrow().1) {
                break;
            }
        }
        end.cancel();
        for Watcher { node, client, seen, .. } in watching.join_all().await {
            let value = json!({"watcher": node, "seq": seen.borrow().0});
            client.notice("final", &key, value);
        }
        let open = client.invoke("final", &key, Value::Null);
        self.writer.pull().await?;
        let seq = self.writer.summary()?.seq;
        open.ok(json!({"seq": seq}));
        let ids = context.final_records(&self.code).await?;
        let watcher = "a new device";
        client.notice("open", &key, json!({"watcher": watcher, "seq": 0}));
        let content = json!({"watcher": watcher, "seq": seq, "ids": ids, "live": false});
        client.notice("see", &key, content);
        client.notice("final", &key, json!({"watcher": watcher, "seq": seq}));
        Ok(())
    }
}

/// A device that only watches, at one node.
struct Watcher {
    key: String,
    node: String,
    wallet: SharedWallet,
    /// A watch stores changes before it reports them, so a new stream could leave some out.
    reports: BoxStream<'static, Result<PullReport, ClientError>>,
    client: Client,
    /// The last number that it got, and whether an open stream brought it.
    seen: watch::Sender<(u64, bool)>,
}

impl Watcher {
    /// Watches until `end` is cancelled.
    async fn watch(mut self, end: CancellationToken) -> Watcher {
        let from = self.seen.borrow().0;
        self.client.notice("open", &self.key, json!({"watcher": self.node, "seq": from}));
        while let Some(next) = end.run_until_cancelled(self.reports.next()).await {
            match next {
                Some(Ok(PullReport { seq, changed, live, .. })) => {
                    let value =
                        json!({"watcher": self.node, "seq": seq, "ids": changed, "live": live});
                    self.client.notice("see", &self.key, value);
                    self.seen.send_replace((seq, live));
                }
                Some(Err(error)) => {
                    let open =
                        self.client.invoke("watch", &self.key, json!({"watcher": self.node}));
                    super::end(open, &error);
                }
                // A watch ends by itself only after an error. The next one shows whether that persists.
                None => {
                    self.reports = self.wallet.watch_reports();
                    sleep(RETRY).await;
                }
            }
        }
        self
    }
}
