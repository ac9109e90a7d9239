//! Kills nodes, and checks that writes resume and no acknowledged data is lost.

use super::{cluster::Demo, stage::Shown};
use crate::failure::Failure;
use client::{Record, SharedWallet, credential::Format};
use rand::Rng;
use serde_json::json;
use std::time::{Duration, Instant};
use types::GroupId;

/// Pushes before the leader is killed, and as many after it.
const PUSHES: usize = 20;
/// Maximum time without successful writes.
const OUTAGE_MAX: Duration = Duration::from_secs(2);
/// Size of a record, in bytes.
const SIZE: usize = 512;
/// Deadline for finding the leader.
const LEADER_WITHIN: Duration = Duration::from_secs(10);
/// Deadline for restarted nodes to answer and to catch up.
const BACK_WITHIN: Duration = Duration::from_secs(60);

impl Demo {
    /// Pushes records one by one, kills the leader of the wallet's group during a push, and continues to push. Returns the
    /// killed node.
    pub(super) async fn kill_leader_while_pushing(
        &mut self,
        one: &SharedWallet,
    ) -> Result<Shown<usize>, Failure> {
        // Three nodes have one wallet group.
        let group = GroupId::FIRST_WALLET.0;
        let leader = self.cluster.wait_leader(group, LEADER_WITHIN).await?;
        let victim = self.cluster.find(&leader);
        let victim = victim.ok_or_else(|| Failure::unavailable(format!("no node is {leader}")))?;
        for n in 0..PUSHES {
            self.put(one, n).await?;
            one.push().await?;
        }

        self.put(one, PUSHES).await?;
        let cluster = &mut self.cluster;
        let mut killed_at = Instant::now();
        // `join!` polls the push first, so it is in flight when the leader is killed.
        let (pushed, killed) = tokio::join!(one.push(), async {
            tokio::task::yield_now().await;
            killed_at = Instant::now();
            cluster.kill(victim)
        });
        killed?;
        pushed?;
        let mut last = Instant::now();
        // The first acknowledgement may have been in flight before the kill. So the outage is the longest gap between the
        // kill and the first acknowledgement, or between two later ones.
        let mut outage = last.saturating_duration_since(killed_at);
        for n in PUSHES + 1..=2 * PUSHES {
            self.put(one, n).await?;
            one.push().await?;
            outage = outage.max(last.elapsed());
            last = Instant::now();
        }
        let next = self.cluster.wait_leader(group, LEADER_WITHIN).await?;

        let outage_ms = outage.as_millis() as u64;
        if outage > OUTAGE_MAX {
            let limit = OUTAGE_MAX.as_millis();
            return Err(Failure::refused(format!(
                "writes were refused for {outage_ms} ms after {leader} died; at most {limit} ms are allowed"
            )));
        }
        let pushes = 2 * PUSHES + 1;
        let text = format!(
            "{leader} led the wallet's group and was killed in the middle of {pushes} pushes; writes were \
             refused for {outage_ms} ms, then {next} took over"
        );
        let facts = json!({
            "group": group, "killed": leader, "new_leader": next, "pushes": pushes, "outage_ms": outage_ms,
        });
        Ok(Shown::new(victim, text, facts))
    }

    /// Stores a random record on a device.
    async fn put(&mut self, device: &SharedWallet, n: usize) -> Result<(), Failure> {
        let mut body = vec![0; SIZE];
        rand::rng().fill_bytes(&mut body);
        let name = format!("note-{n:02}");
        device.put(Record::new(Format::Opaque.kind(), &name, body.as_slice())).await?;
        self.expected.insert(name, body);
        Ok(())
    }

    /// Restarts the killed node and waits until its replicas match those of the other nodes.
    pub(super) async fn restart_killed_node(
        &mut self,
        killed: usize,
    ) -> Result<Shown<()>, Failure> {
        self.cluster.start_node(killed)?;
        self.cluster.wait_answering(killed, BACK_WITHIN).await?;
        self.cluster.wait_settled(BACK_WITHIN).await?;
        let digests = self.cluster.wait_equal(BACK_WITHIN).await?;
        let name = &self.cluster.nodes()[killed].plan.name;
        let text = format!(
            "{name} is back and caught up: the state digests of all {} groups are the same on all three nodes",
            digests.len()
        );
        let digest = |(group, digest): &(u32, Vec<u8>)| json!({ "group": group, "digest": hex::encode(digest) });
        let groups: Vec<_> = digests.iter().map(digest).collect();
        Ok(Shown::new((), text, json!({ "node": name, "groups": groups })))
    }

    /// Kills all nodes at once with SIGKILL and restarts them.
    pub(super) async fn kill_all_and_restart(&mut self) -> Result<Shown<()>, Failure> {
        self.cluster.kill_all()?;
        let began = Instant::now();
        for n in 0..self.cluster.nodes().len() {
            self.cluster.start_node(n)?;
        }
        for n in 0..self.cluster.nodes().len() {
            self.cluster.wait_answering(n, BACK_WITHIN).await?;
        }
        self.cluster.wait_settled(BACK_WITHIN).await?;
        let ms = began.elapsed().as_millis() as u64;
        let text =
            format!("all three nodes were killed at once; all groups are led again after {ms} ms");
        Ok(Shown::new((), text, json!({ "back_ms": ms })))
    }
}
