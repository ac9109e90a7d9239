//! Disk scrubbing: a node rereads its own disk, because unread data may have gone bad.
//!
//! It reads every block of log and state, which verifies the checksums, and recomputes each group's
//! digest from its rows, which detects a row that was changed with a valid checksum. Reading alternates
//! with pauses, so that it never uses more than a quarter of a processor.
//!
//! The digest that is kept while applying does not cover later changes on the disk. Until a scrub finds such a
//! row, clients refuse it, because it does not match its signature.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use store::engine::Direction;
use store::{Column, Damage, Engine, Fault, Reader};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use types::GroupId;

use crate::fatal::End;
use crate::log::{entry, keys};
use crate::node::Inner;
use crate::node::env::Env;

/// How long a scrub reads before a pause of three times that length.
const TURN: Duration = Duration::from_millis(20);

pub(super) fn start(node: &Arc<Inner>) {
    let every = node.env.config.maintenance.scrub_every;
    if every.is_zero() {
        return;
    }
    let own = node.clone();
    node.env.tasks.spawn(async move {
        loop {
            sleep(every).await;
            for group in own.groups.ids() {
                scrub(&own.env, group).await;
            }
            own.env.metrics.scrubs.inc();
        }
    });
}

async fn scrub(env: &Arc<Env>, group: GroupId) {
    let node = env.clone();
    let read = spawn_blocking(move || {
        let mut turn = Instant::now();
        let mut may_continue = || {
            let read = turn.elapsed();
            if read >= TURN {
                std::thread::sleep(read * 3);
                turn = Instant::now();
            }
            !node.tasks.stopping.is_cancelled()
        };
        if let Some(damage) = read_log(node.engine.as_ref(), group, &mut may_continue)? {
            node.fatal.end(End::Damaged(Damage::Log, damage));
            return Ok(None);
        }
        let reader = Reader::open(node.engine.as_ref(), group)?;
        let kept = reader.digest()?;
        Ok::<_, Fault>(reader.recount_while(&mut may_continue)?.map(|counted| (kept, counted)))
    });
    // The read that met a wrong checksum has already ended the node.
    let Ok(Ok(Some((kept, counted)))) = read.await else { return };
    if kept != counted {
        let reason = format!(
            "state of group {group}: the rows on disk differ from the applied ones (digest {counted} instead of {kept})"
        );
        env.fatal.end(End::Damaged(Damage::State, reason));
    }
}

/// Reads a group's vote and entries. Returns a description of an entry that cannot be decoded.
fn read_log(
    engine: &dyn Engine,
    group: GroupId,
    may_continue: &mut dyn FnMut() -> bool,
) -> Result<Option<String>, Fault> {
    let (from, to) = (keys::vote(group), keys::entries_end(group));
    let mut damage = None;
    engine.scan(Column::Log, &from, &to, Direction::Forward, &mut |key, value| {
        let decoded = keys::index(key)
            .map(|index| (index, entry::decode_entry(index, Bytes::copy_from_slice(value))));
        if let Some((index, Err(error))) = decoded
            && !error.is_update()
        {
            damage = Some(format!("log of group {group}, entry {index}: {error}"));
        }
        match damage.is_none() && may_continue() {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        }
    })?;
    Ok(damage)
}
