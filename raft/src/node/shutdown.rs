//! Graceful shutdown: hand over leadership, finish pending work, and flush everything to disk.

use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use store::Column;
use tokio::time::{Instant, timeout_at};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::fatal::End;
use crate::leadership::hand_over::hand_over;
use crate::leadership::rule::{Fitness, Preference};
use crate::log::writer::Job;
use crate::node::{Inner, Node};

/// Time limit for the steps after the leadership transfers.
const END: Duration = Duration::from_secs(10);

impl Node {
    /// Stops the node. It hands over its leaderships, until `deadline` or until no other voter can take them. Then it
    /// ends all tasks and syncs the disk. Safe to call more than once.
    pub fn shutdown(&self, deadline: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let Inner { env, groups, .. } = &*self.inner;
            self.limit_fitness(|| Fitness::Refuses);
            if !deadline.is_zero() && env.fatal.raised().is_none() {
                let _ = timeout_at(Instant::now() + deadline, hand_over_all(&self.inner)).await;
            }
            env.tasks.stopping.cancel();
            let until = Instant::now() + END;
            for group in groups.all().values() {
                // The group finishes its accepted work first. A timeout here loses no data.
                let _ = timeout_at(until, group.raft.shutdown()).await;
            }
            env.tasks.tracker.close();
            let _ = timeout_at(until, env.tasks.tracker.wait()).await;
            let writer = groups.writer.lock().take();
            let _ = groups.queue.push(Job::Stop);
            let engine = env.engine.clone();
            let columns: &[Column] = match env.fatal.raised() {
                // RocksDB would flush them when it closes, but those tables would get no spares. After damage, the
                // memory may have the only intact copy of what a log file holds.
                None | Some(End::Damaged(..)) => &[Column::State, Column::Log, Column::Meta],
                Some(_) => &[],
            };
            let ended = run_blocking(env.engine.blocks(), move || {
                if writer.is_some_and(|writer| writer.join().is_err()) {
                    tracing::error!("the log writer panicked");
                }
                if let Err(fault) = columns.iter().try_for_each(|column| engine.flush(*column)) {
                    tracing::error!(error = with_causes(&fault), "flush the database");
                }
            });
            let _ = timeout_at(until, ended).await;
        })
    }
}

async fn hand_over_all(node: &Inner) {
    let groups = node.groups.all();
    let transfers = groups.values().map(|group| async move {
        while hand_over(node, group, Preference::Leader).await {}
        if group.raft.is_leader() {
            tracing::info!(group = %group.id, "stopping without a leadership transfer: no other voter can take over");
        }
    });
    join_all(transfers).await;
}
