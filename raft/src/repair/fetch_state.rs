//! Fetches a group's state from a peer, for a replica that lost its state but kept its log.
//!
//! The group does not run meanwhile, because its log does not fit an empty state. The snapshot is verified
//! like any other and installed in one batch with the matching change to the log: entries after the snapshot
//! stay, and a log that does not contain the snapshot's end is replaced (Raft, figure 13). No acknowledged
//! entry is lost, because the snapshot is durable before log entries are deleted.

use std::time::Duration;

use bytes::Bytes;
use proto::peer::FetchRequest;
use proto::peer::peer_client::PeerClient;
use store::engine::DiskError;
use store::snapshot::SnapshotRefused;
use store::{Batch, Column, Engine, Fault, Machine, Reader, SnapshotError, SnapshotSink};
use tokio::time::{sleep, timeout};
use types::{FormatError, GroupId, NodeInfo};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::log::{entry, keys};
use crate::raft_types::{LogId, Vote, checked_log_id};
use crate::transport::handshake;
use crate::transport::messages::MESSAGE_BYTES;
use crate::transport::peers::Peers;
use crate::transport::snapshot::STALL;
use crate::wire::bounds::{self, check_term_jump};
use crate::wire::{Format, decode, encode};

/// Pause between two rounds of asking all peers.
const PAUSE: Duration = Duration::from_millis(500);

/// Why a state was not installed.
enum Failure {
    /// The peer failed; try another one.
    Peer(String),
    /// This node's disk failed.
    Own(Fault),
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Failure::Own(fault)
    }
}

impl From<SnapshotError> for Failure {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Fault(fault) => Failure::Own(fault),
            refused @ SnapshotError::Refused(_) => Failure::Peer(with_causes(&refused)),
        }
    }
}

/// Whether a group's state ends before its log begins, so that the log cannot complete it.
pub(crate) fn is_needed(engine: &dyn Engine, group: GroupId) -> Result<bool, Fault> {
    let applied = Reader::open(engine, group)?.position()?.map(|at| at.index);
    Ok(applied < purged(engine, group)?.map(|at| at.index))
}

/// Fetches a group's state from any peer. Retries until one succeeds, and fails only if this node's disk does.
pub(crate) async fn fetch_state(peers: &Peers, group: GroupId) -> Result<(), Fault> {
    loop {
        for peer in peers.env.cluster.others() {
            match fetch(peers, &peer, group).await {
                Ok(()) => {
                    tracing::info!(%group, from = %peer.id, "state fetched");
                    return Ok(());
                }
                Err(Failure::Own(fault)) => return Err(fault),
                Err(Failure::Peer(reason)) => {
                    tracing::info!(%group, from = %peer.id, reason, "fetching the state failed");
                }
            }
        }
        sleep(PAUSE).await;
    }
}

async fn fetch(peers: &Peers, from: &NodeInfo, group: GroupId) -> Result<(), Failure> {
    let failed = |reason: String| Failure::Peer(reason);
    let env = &peers.env;
    let hello = handshake::hello(&env.cluster.identity.load(), from);
    let hello = hello.map_err(|error| failed(error.to_string()))?;
    let peer = peers.get(from.id).ok_or_else(|| failed("it is not in the registry".to_owned()))?;
    let mut client =
        PeerClient::new(peer.snapshot.clone()).max_decoding_message_size(MESSAGE_BYTES);
    let asked = client.fetch(FetchRequest { hello: Some(hello), group: group.0 });
    let frames = timeout(STALL, asked).await.map_err(|_| failed("no answer".to_owned()))?;
    let mut frames = frames.map_err(|status| failed(status.message().to_owned()))?.into_inner();

    let engine = env.engine.clone();
    let blocks = engine.blocks();
    let (machine, mut sink) = run(blocks, move || {
        let machine = Machine::open(engine, group)?;
        let sink = machine.begin_install();
        Ok::<_, Fault>((machine, Box::new(sink)))
    })
    .await?;
    loop {
        let frame = timeout(STALL, frames.message()).await;
        let frame = frame.map_err(|_| failed("it stopped sending".to_owned()))?;
        let Some(frame) = frame.map_err(|status| failed(status.message().to_owned()))? else {
            break;
        };
        sink = run(blocks, move || {
            sink.frame(&frame.data)?;
            Ok::<_, SnapshotError>(sink)
        })
        .await?;
        env.metrics.peers.frames_received.inc();
    }
    let engine = env.engine.clone();
    run(blocks, move || install(engine.as_ref(), machine, sink)).await
}

async fn run<T: Send + 'static, E: Into<Failure> + Send + 'static>(
    blocks: bool,
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, Failure> {
    let done = run_blocking(blocks, work).await;
    done.map_err(|error| Failure::Peer(error.to_string()))?.map_err(Into::into)
}

fn install(
    engine: &dyn Engine,
    mut machine: Machine,
    sink: Box<SnapshotSink>,
) -> Result<(), Failure> {
    let group = machine.group();
    let (end, purged) =
        (sink.verify().map_err(SnapshotError::from)?.position, purged(engine, group)?);
    let end = end.map(|end| checked_log_id(&end).ok_or(Failure::Peer(bounds::BEYOND.to_owned())));
    let Some(end) = end.transpose()?.filter(|end| Some(end.index) >= purged.map(|at| at.index))
    else {
        return Err(SnapshotError::from(SnapshotRefused::Older).into());
    };
    if let Some(vote) = value::<Vote>(engine, &keys::vote(group))? {
        check_term_jump(vote.leader_id.term, end.leader_id.term)
            .map_err(|jump| Failure::Peer(jump.to_string()))?;
    }
    let mut log = Batch::new();
    if purged != Some(end) && entry_at(engine, group, end.index)? != Some(end) {
        let (from, to) = (keys::entry(group, 0), keys::entries_end(group));
        log.delete_range(Column::Log, &from, &to);
        log.put(Column::Log, &keys::purged(group), &encode(&end));
    }
    Ok(machine.finish_install_with(*sink, log).map(drop)?)
}

fn purged(engine: &dyn Engine, group: GroupId) -> Result<Option<LogId>, Fault> {
    value(engine, &keys::purged(group))
}

fn value<T: Format>(engine: &dyn Engine, key: &[u8]) -> Result<Option<T>, Fault> {
    let value = engine.get(Column::Log, key)?;
    value.map(|value| decode(&value)).transpose().map_err(damage)
}

fn entry_at(engine: &dyn Engine, group: GroupId, index: u64) -> Result<Option<LogId>, Fault> {
    let value = engine.get(Column::Log, &keys::entry(group, index))?;
    let decoded = value.map(|value| entry::decode_entry(index, Bytes::from(value))).transpose();
    Ok(decoded.map_err(damage)?.map(|entry| entry.log_id))
}

fn damage(error: FormatError) -> Fault {
    let source = DiskError::damage(error.to_string());
    Fault::Disk { action: "decode an entry in", column: Column::Log, source }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use store::engine::memory::MemoryEngine;
    use store::{Durability, Entry, Payload, Position};

    use super::*;
    use crate::raft_types::leader_id;
    use crate::wire::bounds::{END, TERM_JUMP_MAX};

    const GROUP: GroupId = GroupId(2);

    /// Installs the state of a replica at `position` on a node that has voted in term 3.
    fn installed(position: Position) -> (Arc<dyn Engine>, Result<(), Failure>) {
        let mut other = Machine::open(Arc::new(MemoryEngine::new()), GROUP).unwrap();
        other.apply(&[Entry { position, payload: Payload::Blank }]).unwrap();
        let engine: Arc<dyn Engine> = Arc::new(MemoryEngine::new());
        let vote = Vote { leader_id: leader_id(3, 1), committed: true };
        let mut batch = Batch::new();
        batch.put(Column::Log, &keys::vote(GROUP), &encode(&vote));
        engine.write(batch, Durability::Synced).unwrap();
        let machine = Machine::open(engine.clone(), GROUP).unwrap();
        let (mut sink, mut source) = (machine.begin_install(), other.snapshot().unwrap());
        while let Some(frame) = source.next_frame().unwrap() {
            sink.frame(&frame).unwrap();
        }
        let outcome = install(engine.as_ref(), machine, Box::new(sink));
        (engine, outcome)
    }

    /// The end of the snapshot becomes the start of the log, so it must be in range.
    #[test]
    fn a_state_with_a_position_out_of_range_is_refused() {
        let (engine, sound) =
            installed(Position { term: 3 + TERM_JUMP_MAX, leader: 1, index: END - 1 });
        assert!(sound.is_ok());
        assert_eq!(purged(engine.as_ref(), GROUP).unwrap().unwrap().index, END - 1);
        for (term, index) in [(3, END), (3, u64::MAX), (4 + TERM_JUMP_MAX, 9), (u64::MAX, 9)] {
            let (engine, refused) = installed(Position { term, leader: 1, index });
            assert!(matches!(refused, Err(Failure::Peer(_))), "term {term}, index {index}");
            assert_eq!(purged(engine.as_ref(), GROUP).unwrap(), None, "nothing was written");
        }
    }
}
