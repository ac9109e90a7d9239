//! Fetches a group's whole state from a peer. The present state stays until the copy is verified.
//!
//! If the state has no position, or one before the start of the log, the group does not run meanwhile. The snapshot is verified
//! like any other and installed in one batch with the matching change to the log: entries after the snapshot
//! stay, and a log that does not contain the snapshot's end is replaced (Raft, figure 13). No acknowledged
//! entry is lost, because the snapshot is durable before log entries are deleted.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use proto::peer::peer_client::PeerClient;
use proto::peer::{FetchFrame, FetchRequest};
use store::engine::DiskError;
use store::snapshot::{Incoming, SnapshotRefused};
use store::{Batch, Column, Engine, Fault, Machine, Reader, SnapshotError, SnapshotSink};
use tokio::time::{sleep, timeout};
use tonic::Streaming;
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
pub(crate) enum Failure {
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

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Failure::Peer(error.to_string())
    }
}

/// Takes a sentence about the progress of a fetch.
pub(crate) type Progress<'a> = &'a (dyn Fn(String) + Sync);

impl From<SnapshotError> for Failure {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Fault(fault) => Failure::Own(fault),
            refused @ SnapshotError::Refused(_) => Failure::Peer(with_causes(&refused)),
        }
    }
}

/// Whether a group's state has lost its position, or ends before its log begins, so that the log cannot complete it.
pub(crate) fn is_needed(engine: &dyn Engine, group: GroupId) -> Result<bool, Fault> {
    match Reader::open(engine, group)?.position() {
        Err(Fault::Gap) => Ok(true),
        applied => Ok(applied?.map(|at| at.index) < purged(engine, group)?.map(|at| at.index)),
    }
}

/// Fetches the state of a group that does not run. Asks all peers until one succeeds, and fails only if this node's disk
/// does.
pub(crate) async fn fetch_state(
    peers: &Peers,
    group: GroupId,
    progress: Progress<'_>,
) -> Result<(), Fault> {
    progress("fetching its state".to_owned());
    loop {
        let mut reasons = Vec::new();
        for peer in peers.env.cluster.others() {
            match fetch(peers, &peer, group, progress).await {
                Ok(()) => {
                    tracing::info!(%group, from = %peer.id, "state fetched");
                    return Ok(());
                }
                Err(Failure::Own(fault)) => return Err(fault),
                Err(Failure::Peer(reason)) => {
                    tracing::info!(%group, from = %peer.id, reason, "fetching the state failed");
                    reasons.push(format!("{}: {reason}", peer.name));
                }
            }
        }
        progress(format!(
            "missing: its whole state; no peer has supplied it ({})",
            reasons.join(", ")
        ));
        sleep(PAUSE).await;
    }
}

async fn fetch(
    peers: &Peers,
    from: &NodeInfo,
    group: GroupId,
    progress: Progress<'_>,
) -> Result<(), Failure> {
    let engine = peers.env.engine.clone();
    let opened = run(engine.blocks(), move || {
        let min_index = purged(&*engine, group)?.map_or(0, |at| at.index);
        Machine::open_lost(engine, group).map(|machine| (machine, min_index))
    });
    let (machine, min_index) = opened.await?;
    let (sink, _) =
        download(peers, from, group, min_index, machine.begin_install(), progress).await?;
    let engine = peers.env.engine.clone();
    run(engine.blocks(), move || install(engine.as_ref(), machine, sink)).await
}

/// Writes a peer's state into `sink`, and verifies it. Returns it with its position, which is at least `min_index`.
pub(crate) async fn download(
    peers: &Peers,
    from: &NodeInfo,
    group: GroupId,
    min_index: u64,
    sink: SnapshotSink,
    progress: Progress<'_>,
) -> Result<(Box<SnapshotSink>, LogId), Failure> {
    let (env, blocks) = (peers.env.clone(), peers.env.engine.blocks());
    let at_peer = env.disks.peer(from.id).and_then(|space| space.groups.get(&group).copied());
    run(blocks, move || {
        let bytes = Reader::open(&*env.engine, group)?.stored_bytes()?.max(at_peer.unwrap_or(0));
        let lack = || {
            Failure::Peer(format!(
                "this node's disk lacks room for {} MiB",
                bytes.div_ceil(1 << 20)
            ))
        };
        env.disks.own().fits_repair(bytes).then_some(()).ok_or_else(lack)
    })
    .await?;
    let asked = FetchRequest { group: group.0, min_index, ..Default::default() };
    let (mut frames, mut sink, mut bytes) = (request(peers, from, asked).await?, Box::new(sink), 0);
    while let Some(frame) = next_frame(&mut frames).await? {
        peers.env.disks.admit_frame(frame.len()).await.map_err(Failure::Peer)?;
        bytes += frame.len();
        sink = run(blocks, move || sink.frame(&frame).map(|()| sink)).await?;
        peers.env.metrics.peers.frames_received.inc();
        progress(format!("fetching its state from {}, {} MiB so far", from.name, bytes >> 20));
    }
    let end = verified_end(&sink, min_index)?;
    Ok((sink, end))
}

/// Reads a peer's whole state and checks its digest, without storing it.
pub(crate) async fn verify_at_peer(
    peers: &Peers,
    from: &NodeInfo,
    group: GroupId,
) -> Result<(), Failure> {
    let asked = FetchRequest { group: group.0, ..Default::default() };
    let (mut frames, mut state) = (request(peers, from, asked).await?, Incoming::of(group));
    while let Some(frame) = next_frame(&mut frames).await? {
        state.check(&frame).map_err(SnapshotError::from)?;
    }
    Ok(state.verify().map(drop).map_err(SnapshotError::from)?)
}

/// Sends a request with this node's greeting.
pub(crate) async fn request(
    peers: &Peers,
    from: &NodeInfo,
    request: FetchRequest,
) -> Result<Streaming<FetchFrame>, Failure> {
    let failed = |reason: &str| Failure::Peer(reason.to_owned());
    let hello = handshake::hello(&peers.env.cluster.identity.load(), from);
    let hello = Some(hello.map_err(|error| failed(&error.to_string()))?);
    let peer = peers.get(from.id).ok_or_else(|| failed("it is not in the registry"))?;
    let mut client =
        PeerClient::new(peer.snapshot.clone()).max_decoding_message_size(MESSAGE_BYTES);
    let frames = timeout(STALL, client.fetch(FetchRequest { hello, ..request })).await;
    Ok(frames
        .map_err(|_| failed("no answer"))?
        .map_err(|status| failed(status.message()))?
        .into_inner())
}

pub(crate) async fn next_frame(
    frames: &mut Streaming<FetchFrame>,
) -> Result<Option<Bytes>, Failure> {
    let frame = timeout(STALL, frames.message()).await;
    let frame = frame.map_err(|_| Failure::Peer("it stopped sending".to_owned()))?;
    Ok(frame.map_err(|status| Failure::Peer(status.message().to_owned()))?.map(|frame| frame.data))
}

fn verified_end(sink: &SnapshotSink, min_index: u64) -> Result<LogId, Failure> {
    let end = sink.verify().map_err(SnapshotError::from)?.position;
    let end = end
        .filter(|end| end.index >= min_index)
        .ok_or(SnapshotError::from(SnapshotRefused::Older))?;
    checked_log_id(&end).ok_or(Failure::Peer(bounds::BEYOND.to_owned()))
}

async fn run<T: Send + 'static, E: Into<Failure> + Send + 'static>(
    blocks: bool,
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, Failure> {
    run_blocking(blocks, work).await?.map_err(Into::into)
}

fn install(
    engine: &dyn Engine,
    mut machine: Machine,
    sink: Box<SnapshotSink>,
) -> Result<(), Failure> {
    let group = machine.group();
    let purged = purged(engine, group)?;
    let end = verified_end(&sink, purged.map_or(0, |at| at.index))?;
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

pub(crate) fn purged(engine: &dyn Engine, group: GroupId) -> Result<Option<LogId>, Fault> {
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
