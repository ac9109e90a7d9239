//! Takes the steps of the running move, on the leader of its source group.
//!
//! The source releases and deletes a slot only after the target has read the same rows back. Pushes to the slot pause
//! for the last changes, that comparison and five log entries. Any failure before the release starts a new attempt,
//! which lets them continue.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{try_join, try_join_all};
use store::command::{Attempt, MoveStep, SystemCommand, SystemReply, TransferStep};
use store::read::SlotCopy;
use store::rows::{SlotMove, Stage};
use store::{Reader, StateDigest};
use tokio::time::{sleep, timeout};
use types::GroupId;

use super::sizes;
use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::membership::request::OperationId;
use crate::node::Inner;
use crate::node::group::Group;
use crate::node::groups::Groups;
use crate::transport::control::CallError;
use crate::transport::messages::ControlKind;
use crate::wire::{decode, encode};

/// The most rounds of copying before the slot is frozen, however fast it changes.
const ROUNDS: usize = 8;
/// Bytes of rows in one log entry. Each entry waits for the one before.
const BATCH_BYTES: usize = 1 << 20;
/// Log entries that are proposed together to delete a large slot. Surplus ones do nothing.
const DELETIONS: usize = 4;
/// Time for another node to read a small slot.
const READ_BACK: Duration = Duration::from_secs(20);
/// Further time for each batch. With a fixed limit, the move of a large slot could begin again for ever.
const READ_BACK_BATCH: Duration = Duration::from_millis(200);
/// The answer of older programs to a request for a digest. They send no code, so this text is part of their protocol.
const UNKNOWN_KIND: &str = "this node does not know the kind of request";

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

pub(super) fn start(node: &Arc<Inner>) {
    let own = node.clone();
    node.env.tasks.spawn(async move {
        let Inner { env, groups, .. } = &*own;
        let (mut metadata, mut ended) = (env.cluster.metadata.subscribe(), 0);
        loop {
            let next = metadata.wait_for(|known| known.moves.running.is_some() && known.moves.number > ended);
            let Ok(moves) = next.await.map(|known| known.moves) else { return };
            let Some(running) = moves.running else { continue };
            let Some(group) = groups.get(running.from).filter(|group| group.raft.is_leader()) else {
                let _ = timeout(env.config.timing.heartbeat(), metadata.changed()).await;
                continue;
            };
            let (mut report, SlotMove { slot, from, to }) = (group.report(), running);
            let transfer = Transfer { groups, group, number: moves.number, running };
            let outcome = tokio::select! {
                outcome = transfer.run() => outcome,
                _ = report.until(|seen| !seen.state.is_leader()) => Err("another node leads the source".into()),
            };
            if let Err(error) = outcome {
                tracing::info!(%slot, %from, %to, reason = with_causes(&*error), "slot move interrupted");
                sleep(env.config.timing.heartbeat()).await;
            } else {
                tracing::info!(%slot, %from, %to, "slot moved");
                ended = moves.number;
            }
        }
    });
}

struct Transfer<'a> {
    groups: &'a Groups,
    /// The source.
    group: Arc<Group>,
    number: u64,
    running: SlotMove,
}

impl Transfer<'_> {
    async fn run(&self) -> Outcome {
        let (number, SlotMove { slot, from, to }) = (self.number, self.running);
        let last = self.read().await?.transfer()?.filter(|row| row.attempt.number == number);
        let attempt = match last {
            Some(row) if !matches!(row.stage, Stage::Sending | Stage::Frozen) => row.attempt,
            _ => {
                let count = last.map_or(0, |row| row.attempt.count.saturating_add(1));
                let attempt = Attempt { number, count, nonce: rand::random(), slot };
                self.copy(attempt).await?;
                attempt
            }
        };
        // If the source has deleted some of these, the target has accepted already and ignores them.
        let reader = self.read().await?;
        let wallets = run_blocking(self.blocks(), move || reader.moved_wallets(slot)).await??;
        self.step(to, attempt, TransferStep::Accept(wallets)).await?;
        self.submit(GroupId::SYSTEM, SystemCommand::Move(MoveStep::Switch { number })).await?;
        self.step(from, attempt, TransferStep::Delete).await?;
        self.submit(GroupId::SYSTEM, SystemCommand::Move(MoveStep::End { number })).await.map(drop)
    }

    /// Copies the slot, and releases it.
    async fn copy(&self, attempt: Attempt) -> Outcome {
        let SlotMove { slot, from, to } = self.running;
        self.step(from, attempt, TransferStep::Start).await?;
        self.step(to, attempt, TransferStep::Clear).await?;
        let (mut copy, mut batch) = (SlotCopy::new(self.read().await?, slot), 0);
        for round in 1.. {
            let before = batch;
            copy = self.send(attempt, copy, &mut batch).await?;
            if batch - before <= 1 || round == ROUNDS {
                break;
            }
            copy = self.advance(copy).await?;
        }
        self.step(from, attempt, TransferStep::Freeze).await?;
        self.send(attempt, self.advance(copy).await?, &mut batch).await?;
        self.verify(READ_BACK + READ_BACK_BATCH * u32::try_from(batch)?).await?;
        self.step(from, attempt, TransferStep::Release).await
    }

    /// Compares the rows of the frozen slot with those in the target.
    async fn verify(&self, within: Duration) -> Outcome {
        let SlotMove { slot, from, to } = self.running;
        let source = sizes::digest(&self.groups.env, &self.group, slot);
        let (source, copy) = tokio::join!(source, self.digest_of_copy(within));
        match (source?, copy?) {
            (source, Some(copy)) if source != copy => {
                tracing::error!(%slot, %from, %to, "the copy of a slot differs: the source keeps the slot");
                return Err("the copy differs from the source".into());
            }
            (_, Some(_)) => {}
            // A move cannot be cancelled, and no backup begins before its end.
            (_, None) => {
                tracing::warn!(%slot, %to, "an older program leads the target: it confirms each batch, but no digest");
            }
        }
        Ok(())
    }

    /// `None` if the target is remote, and its leader runs an older program.
    async fn digest_of_copy(&self, within: Duration) -> Outcome<Option<StateDigest>> {
        let (Groups { env, remote, peers, .. }, SlotMove { slot, to, .. }) =
            (self.groups, self.running);
        if let Some(target) = self.groups.local(to) {
            return Ok(Some(sizes::digest(env, &target, slot).await?));
        }
        let leader = remote.leader(to).await.ok_or("the target has no leader")?;
        let request = encode(&u64::from(slot.get()));
        match peers.call(leader, to, ControlKind::SlotDigest, request, within).await {
            Err(CallError::Refused(reason)) if reason == UNKNOWN_KIND => Ok(None),
            reply => Ok(Some(decode(&reply?)?)),
        }
    }

    async fn advance(&self, mut copy: SlotCopy) -> Outcome<SlotCopy> {
        let reader = self.read().await?;
        Ok(run_blocking(self.blocks(), move || copy.advance(reader).map(|()| copy)).await??)
    }

    /// Sends the rows of one round. It reads each batch while the target stores the one before.
    async fn send(&self, attempt: Attempt, copy: SlotCopy, batch: &mut u64) -> Outcome<SlotCopy> {
        let mut next = self.read_batch(copy).await?;
        while let (Some(rows), copy) = next {
            let step = TransferStep::Rows { batch: *batch, rows };
            ((), next) =
                try_join(self.step(self.running.to, attempt, step), self.read_batch(copy)).await?;
            *batch += 1;
        }
        Ok(next.1)
    }

    async fn read_batch(&self, mut copy: SlotCopy) -> Outcome<(Option<Vec<u8>>, SlotCopy)> {
        let read = move || copy.next_batch(BATCH_BYTES).map(|rows| (rows, copy));
        Ok(run_blocking(self.blocks(), read).await??)
    }

    async fn step(&self, group: GroupId, attempt: Attempt, step: TransferStep) -> Outcome {
        let command = SystemCommand::Transfer(attempt, step);
        let submit = || self.submit(group, command.clone());
        let mut replies = vec![submit().await?];
        while replies.iter().all(|reply| *reply == SystemReply::Unfinished) {
            replies = try_join_all((0..DELETIONS).map(|_| submit())).await?;
        }
        Ok(())
    }

    async fn submit(&self, group: GroupId, command: SystemCommand) -> Outcome<SystemReply> {
        let operation = OperationId::of_node(&self.groups.env, &[&rand::random::<[u8; 16]>()]);
        Ok(self.groups.submit_or_refuse(group, operation, command).await?)
    }

    /// The linearizable state of the source.
    async fn read(&self) -> Outcome<Reader> {
        self.group.reads.barrier().await?;
        Ok(self.group.pinned(Reader::open(&*self.groups.env.engine, self.group.id))?)
    }

    fn blocks(&self) -> bool {
        self.groups.env.engine.blocks()
    }
}
