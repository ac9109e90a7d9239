//! Disk scrubbing: a node rereads its own disk, because unread data may have gone bad.
//!
//! It reads every file past the caches, which verifies the checksums. Then it recomputes each group's digest from its
//! rows, which detects a row that was changed with a valid checksum. Reading alternates with pauses, so that it never
//! uses more than a quarter of a processor. A restarted node continues where it stopped.
//!
//! The digest that is kept while applying does not cover later changes on the disk. Until a scrub finds such a
//! row, clients refuse it, because it does not match its signature.

use std::error::Error;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use store::engine::Direction;
use store::{Column, Damage, Engine, Fault, Reader};
use tokio::time::sleep;
use types::GroupId;

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::fatal::End;
use crate::log::{entry, keys};
use crate::node::Inner;
use crate::repair::note::now_s;
use crate::repair::suspect::Report;

mod schedule;

use schedule::{FIRST_GROUP_STEP, Schedule};

/// How long a scrub reads before a pause of three times that length.
const TURN: Duration = Duration::from_millis(20);
/// Interval between checks whether a scrub is due.
const INTERVAL: Duration = Duration::from_millis(500);
/// Pause after a step that failed without finding damage.
const RETRY: Duration = Duration::from_secs(10);

pub(super) fn start(node: &Arc<Inner>) {
    // An engine that does not block has no files.
    if !node.env.config.maintenance.scrub_every.is_zero() && node.env.engine.blocks() {
        node.env.tasks.spawn(run(node.clone()));
    }
}

async fn run(node: Arc<Inner>) {
    let (every, metrics) = (node.env.config.maintenance.scrub_every, &node.env.metrics);
    let directory = node.env.config.directory.clone();
    let opened = run_blocking(true, move || Schedule::open(&directory, now_s())).await;
    let mut schedule = opened.flatten().unwrap_or_default();
    loop {
        let age = schedule.age(now_s());
        metrics.scrub_ended.set(schedule.ended_s as i64);
        metrics.scrub_overdue.set(i64::from(age / 2 > every));
        if age < every || must_wait(&node) {
            sleep(INTERVAL).await;
            continue;
        }
        let (own, from) = (node.clone(), schedule.clone());
        match run_blocking(true, move || step(&own, from))
            .await
            .unwrap_or_else(|error| Err(error.into()))
        {
            Ok(next) => schedule = next,
            Err(error) => {
                tracing::warn!(error = with_causes(&*error), "the scrub failed");
                sleep(RETRY).await;
            }
        }
    }
}

/// A scrub keeps files that compactions replace, so it needs room.
fn must_wait(node: &Inner) -> bool {
    node.env.disks.own().is_low() || node.env.is_paused() || node.env.tasks.stopping.is_cancelled()
}

/// Takes the next step of a scrub, and stores the progress. A damaged file ends the node.
fn step(node: &Inner, mut at: Schedule) -> Result<Schedule, Box<dyn Error + Send + Sync>> {
    let (env, mut turn, mut must_stop) = (&node.env, Instant::now(), false);
    let mut may_continue = || {
        if !must_stop && turn.elapsed() >= TURN {
            std::thread::sleep(turn.elapsed().min(10 * TURN) * 3);
            (turn, must_stop) = (Instant::now(), must_wait(node));
        }
        !must_stop
    };
    if at.step < FIRST_GROUP_STEP {
        let below = env.engine.scrub(at.last_file.unwrap_or(u64::MAX), &mut may_continue)?;
        (at.step, at.last_file) =
            if below == 0 { (FIRST_GROUP_STEP, None) } else { (0, Some(below)) };
    } else if let Some(group) = node.groups.ids().nth((at.step - FIRST_GROUP_STEP) as usize) {
        at.step += u32::from(check_group(node, group, &mut may_continue)?);
    } else {
        at = Schedule { since_s: now_s(), ended_s: now_s(), ..Schedule::default() };
        Report::forget(&env.config.directory);
        env.metrics.scrubs.inc();
        tracing::info!("scrub finished");
    }
    at.save(&env.config.directory)?;
    Ok(at)
}

/// Checks the entries and rows of a group. Returns false if it was interrupted.
fn check_group(
    node: &Inner,
    id: GroupId,
    may_continue: &mut dyn FnMut() -> bool,
) -> Result<bool, Fault> {
    let engine = node.env.engine.as_ref();
    if let Some(damage) = read_log(engine, id, may_continue)? {
        node.env.fatal.end(End::Damaged(Damage::Log, damage));
    }
    // A repair checks the rows itself.
    let Some(group) = node.groups.get(id).filter(|group| !group.state.condition.is_suspect())
    else {
        return Ok(true);
    };
    let reader = Reader::open(engine, id)?;
    let Some(counted) = reader.recount_while(may_continue)? else { return Ok(false) };
    if counted != reader.digest()? {
        tracing::error!(group = %id, "the rows on disk differ from the applied ones; repairing the replica");
        group.state.condition.set_differs(true);
    }
    Ok(true)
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
