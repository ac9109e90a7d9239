//! Audit leaves for group 0 that cannot be written yet: there is no cluster, no majority, or an older format level.
//!
//! The node keeps them in its meta column, because the request may restart it, as a forced quorum does. It submits
//! them in order, and then deletes them. A leaf that is submitted again after a crash has no second effect.
//!
//! ```text
//! key: 0x83 | 8 number;  value: 1 version = 1 | 16 caller | 32 request id | 4+n text
//! ```

use std::error::Error;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use store::command::SystemCommand;
use store::engine::Direction;
use store::formats::AUDIT_LEVEL;
use store::{Batch, Caller, Column, Durability, Engine};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use types::layout::{FormatError, Reader, Writer};
use types::{GroupId, RequestId};

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::membership::request::OperationId;
use crate::node::{Inner, Node};
use crate::wire::{Format, decode, encode};

/// Further leaves go only to the node's own log.
const LEAVES_MAX: u64 = 10_000;
/// Pause after a failed attempt.
const PAUSE: Duration = Duration::from_secs(1);

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// Coordinates those who add leaves, and the task that submits them.
#[derive(Default)]
pub(crate) struct Outbox {
    adding: Mutex<()>,
    added: Notify,
}

/// A request that waits for its leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leaf {
    pub(crate) operation: OperationId,
    pub(crate) text: String,
}

pub(crate) fn key(number: u64) -> Vec<u8> {
    Writer::default().u8(0x83).u64(number).finish()
}

impl Node {
    /// Stores the text of an audit leaf, and adds it to group 0 as soon as that is possible.
    ///
    /// The request may be the remedy for a failing disk, so this neither fails nor waits long.
    pub fn record_later(&self, operation: OperationId, text: String) -> BoxFuture<'_, ()> {
        let node = self.inner.clone();
        let leaf = Leaf { operation, text };
        let stored = run_blocking(node.env.engine.blocks(), move || {
            let _adding = node.outbox.adding.lock();
            match add(node.env.engine.as_ref(), &leaf) {
                Ok(()) => node.outbox.added.notify_one(),
                Err(error) => {
                    let reason = with_causes(&*error);
                    tracing::error!(
                        request = leaf.text,
                        reason,
                        "the audit log lacks this request"
                    );
                }
            }
        });
        let patience = self.inner.env.config.timing.append_deadline();
        Box::pin(async move { drop(timeout(patience, stored).await) })
    }
}

fn add(engine: &dyn Engine, leaf: &Leaf) -> Outcome {
    let next = end(engine, Direction::Reverse)?.map_or(0, |(last, _)| last.saturating_add(1));
    let first = end(engine, Direction::Forward)?.map_or(next, |(first, _)| first);
    if next.saturating_sub(first) >= LEAVES_MAX {
        return Err(format!("{LEAVES_MAX} requests wait for their leaves already").into());
    }
    let mut batch = Batch::new();
    batch.put(Column::Meta, &key(next), &encode(leaf));
    Ok(engine.write(batch, Durability::Synced)?)
}

/// The oldest or the newest leaf, with its number.
fn end(engine: &dyn Engine, direction: Direction) -> Outcome<Option<(u64, Leaf)>> {
    let mut found = None;
    engine.scan(Column::Meta, &key(0), &key(u64::MAX), direction, &mut |key, value| {
        found = key.last_chunk().map(|number| Ok((u64::from_be_bytes(*number), decode(value)?)));
        ControlFlow::Break(())
    })?;
    found.transpose()
}

pub(crate) fn start(node: &Arc<Inner>) {
    let own = node.clone();
    node.env.tasks.spawn(async move {
        let mut metadata = own.env.cluster.metadata.subscribe();
        if metadata.wait_for(|known| known.level >= AUDIT_LEVEL).await.is_err() {
            return;
        }
        loop {
            match submit_all(&own).await {
                Ok(()) => own.outbox.added.notified().await,
                Err(error) => {
                    tracing::warn!(
                        reason = with_causes(&*error),
                        "the audit log cannot record a request yet"
                    );
                    sleep(PAUSE).await;
                }
            }
        }
    });
}

async fn submit_all(node: &Inner) -> Outcome {
    loop {
        let engine = node.env.engine.clone();
        let blocks = engine.blocks();
        let oldest = run_blocking(blocks, move || end(&*engine, Direction::Forward)).await??;
        let Some((number, Leaf { operation, text })) = oldest else { return Ok(()) };
        let command = SystemCommand::Record(text.clone());
        if let Err(reason) = node.groups.submit(GroupId::SYSTEM, operation, command).await? {
            tracing::error!(request = text, %reason, "the audit log lacks this request");
        }
        let engine = node.env.engine.clone();
        let mut batch = Batch::new();
        batch.delete(Column::Meta, &key(number));
        run_blocking(blocks, move || engine.write(batch, Durability::Synced)).await??;
    }
}

impl Format for Leaf {
    const NAME: &'static str = "leaf in the outbox";

    fn write(&self, writer: Writer) -> Writer {
        writer
            .bytes(self.operation.caller.as_bytes())
            .bytes(self.operation.request)
            .sized(&self.text)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        let caller = Caller::from_bytes(reader.fixed("caller")?);
        let request = RequestId::from_bytes(reader.fixed("request id")?);
        let text = String::from_utf8_lossy(reader.sized("text")?).into_owned();
        Ok(Leaf { operation: OperationId { caller, request }, text })
    }
}

#[test]
fn a_full_outbox_keeps_its_order_and_refuses_more() {
    let engine = store::engine::memory::MemoryEngine::new();
    let leaf =
        |number: u64| Leaf { operation: OperationId::named("test", &[]), text: number.to_string() };
    (0..LEAVES_MAX).for_each(|number| add(&engine, &leaf(number)).unwrap());

    assert!(
        add(&engine, &leaf(LEAVES_MAX)).unwrap_err().to_string().contains("wait for their leaves")
    );
    assert_eq!(end(&engine, Direction::Forward).unwrap(), Some((0, leaf(0))));
    assert_eq!(end(&engine, Direction::Reverse).unwrap().unwrap().1, leaf(LEAVES_MAX - 1));
}
