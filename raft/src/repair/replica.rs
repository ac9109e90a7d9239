//! Repairs a running replica whose rows are missing or wrong. It votes and stores entries all the while.
//!
//! The replica takes the first of these ways that is open:
//!
//! 1. It fills gaps with rows that a peer read at a position which this replica has had since the damage.
//! 2. It fills all gaps with rows of several peers, at any positions, if they complete its digest.
//! 3. It replaces its state with that of an intact peer.
//!
//! [`store::patch`] says why the first two are right. If all replicas are damaged, they work for the one that is furthest
//! ahead, and that one opens the third way for the others. The repair ends when the rows have the applied digest.

use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use store::engine::KeyRanges;
use store::keys::Prefix;
use store::{Patch, Reader, StateDigest, patch};
use tokio::time::{Instant, sleep, timeout};
use types::NodeInfo;

use crate::disk::run_blocking;
use crate::node::Inner;
use crate::node::group::Group;
use crate::repair::fetch_state::{Failure, download};
use crate::repair::offer::{self, Offer};
use crate::repair::{note, unverified};

/// Interval between checks for damaged replicas, and the first pause between attempts.
const INTERVAL: Duration = Duration::from_millis(250);
/// The longest pause between attempts.
const PAUSE_MAX: Duration = Duration::from_secs(4);
/// Bytes of rows that one attempt takes from one peer.
const DONATED_BYTES: usize = 32 << 20;
/// Time for this replica to reach a peer's position.
const CATCH_UP: Duration = Duration::from_secs(1);
/// Gaps of a group that the status names.
const NAMED: usize = 8;

pub(crate) fn start(node: &Arc<Inner>) {
    node.env.tasks.repeat(INTERVAL, node.clone(), |node| {
        let Inner { env, groups, repairs, .. } = &*node;
        for group in groups.all().values().filter(|group| group.state.condition.is_suspect()) {
            if !repairs.has_group(group.id) {
                repairs.note(group.id, "checking its rows".to_owned());
                env.tasks.spawn(run(node.clone(), group.clone()));
            }
        }
        ready(())
    });
}

async fn run(node: Arc<Inner>, group: Arc<Group>) {
    let since = group.state.applied_index();
    let mut repair = Repair { node: &node, group: &group, since, counted: None };
    // After an error, the node is ending.
    if let Some(Ok(())) = group.stopped.run_until_cancelled(repair.run()).await {
        tracing::info!(group = %group.id, "replica verified");
    }
    node.repairs.finish(group.id);
}

struct Repair<'a> {
    node: &'a Inner,
    group: &'a Group,
    /// The position from which on the rows in the gaps have not changed.
    since: Option<u64>,
    /// The last result of [`Repair::missing_digest`], which holds as long as incarnation and gaps do.
    counted: Option<((Prefix, KeyRanges), StateDigest)>,
}

/// The offers of one peer, joined. `offer` has the position of the last one.
struct Donor {
    peer: NodeInfo,
    first_applied: Option<u64>,
    offer: Offer,
}

impl Repair<'_> {
    async fn run(&mut self) -> io::Result<()> {
        let (state, mut pause) = (&self.group.state, INTERVAL);
        self.set_unverified(true).await?;
        loop {
            state.resume().await?;
            let gaps = state.with(|machine| Ok(machine.reader()?.gaps())).await?;
            if gaps.is_empty() {
                let differs = self.missing_digest().await? != StateDigest::default();
                state.condition.set_differs(differs);
                if state.condition.end_suspicion() {
                    return self.set_unverified(false).await;
                }
            }
            let began = Instant::now();
            if !self.attempt(&gaps).await? {
                // A copy that keeps failing must not keep the peers busy.
                sleep(pause.max(began.elapsed())).await;
                pause = PAUSE_MAX.min(pause * 2);
            }
        }
    }

    /// Returns whether the state has changed.
    async fn attempt(&mut self, gaps: &KeyRanges) -> io::Result<bool> {
        let (state, mut donors) = (&self.group.state, Vec::new());
        let own = state.applied_index();
        let can_replace = |donor: &Donor| {
            donor.offer.is_whole && donor.offer.applied.is_none_or(|index| Some(index) >= own)
        };
        let mut peers = self.node.env.cluster.others();
        peers.sort_by_key(|peer| !self.node.health.hears(peer.id));
        for peer in peers {
            if !self.node.health.hears(peer.id) && donors.iter().any(can_replace) {
                break;
            }
            let Some(donor) = self.ask(peer, gaps).await else { continue };
            if !donor.offer.patch.ranges.is_empty() && self.has_had_position_of(&donor).await {
                return self.fill(donor.offer.patch).await;
            }
            donors.push(donor);
        }
        for first in 0..donors.len() {
            let mut patch = Patch::default();
            donors
                .iter()
                .cycle()
                .skip(first)
                .take(donors.len())
                .for_each(|donor| patch.extend(&donor.offer.patch));
            if !gaps.is_empty()
                && patch.ranges == *gaps
                && patch.digest() == self.missing_digest().await?
            {
                return self.fill(patch).await;
            }
        }
        let mut obstacle = "no replica that answers has these rows".to_owned();
        for donor in donors.iter().filter(|donor| can_replace(donor)) {
            match self.replace(donor, gaps).await {
                Ok(()) => return Ok(true),
                Err(Failure::Own(fault)) => return Err(state.stop(&fault)),
                Err(Failure::Peer(reason)) => {
                    obstacle = format!("the copy from {} failed: {reason}", donor.peer.name)
                }
            }
        }
        let waits = format!("{}; {obstacle}", self.describe(gaps));
        if self.node.repairs.note(self.group.id, waits.clone()) {
            tracing::warn!(group = %self.group.id, reason = waits, "the repair waits");
        }
        Ok(false)
    }

    fn describe(&self, gaps: &KeyRanges) -> String {
        let mut names: Vec<_> = gaps.iter().flat_map(patch::describe).collect();
        names.dedup();
        match names.len() {
            0 if self.group.state.condition.differs() => {
                "rows differ from the applied ones".to_owned()
            }
            0 => "the next entry meets inconsistent rows".to_owned(),
            1..=NAMED => format!("missing: {}", names.join(", ")),
            all => {
                format!("missing: {} and {} further ranges", names[..NAMED].join(", "), all - NAMED)
            }
        }
    }

    async fn ask(&self, peer: NodeInfo, gaps: &KeyRanges) -> Option<Donor> {
        let (peers, group) = (&self.node.peers, self.group.id);
        let mut offer = offer::ask(peers, &peer, group, gaps).await?;
        let (first_applied, mut has_more) = (offer.applied, !offer.patch.rows.is_empty());
        while has_more && offer.patch.ranges != *gaps && offer.patch.bytes() < DONATED_BYTES {
            let next = offer::ask(peers, &peer, group, &gaps.without(&offer.patch.ranges)).await;
            // A peer that has restarted may have fallen back.
            let next = next.filter(|next| next.applied >= offer.applied)?;
            has_more = !next.patch.rows.is_empty();
            offer.patch.extend(&next.patch);
            offer.applied = next.applied;
        }
        Some(Donor { peer, first_applied, offer })
    }

    async fn has_had_position_of(&self, donor: &Donor) -> bool {
        let (state, last) = (&self.group.state, donor.offer.applied);
        if donor.first_applied.is_none() || donor.first_applied < self.since {
            return false;
        }
        if !state.condition.is_unfit() {
            let _ = timeout(CATCH_UP, state.applied().wait_for(|at| at.map(|at| at.index) >= last))
                .await;
        }
        state.applied_index() >= last
    }

    async fn fill(&self, patch: Patch) -> io::Result<bool> {
        let (rows, bytes) = (patch.rows.len(), patch.bytes());
        self.group.state.with(move |machine| machine.fill(&patch)).await?;
        tracing::info!(group = %self.group.id, rows, bytes, "lost rows fetched");
        self.node.repairs.note(self.group.id, format!("fetched {rows} lost rows"));
        Ok(true)
    }

    /// The part of the applied digest for which the disk has no rows.
    async fn missing_digest(&mut self) -> io::Result<StateDigest> {
        let (state, env) = (self.group.state.clone(), self.node.env.clone());
        let reader: Reader = state.with(|machine| machine.reader()).await?;
        let subject = (reader.prefix(), reader.gaps());
        if let Some((_, missing)) = self.counted.as_ref().filter(|(counted, _)| *counted == subject)
        {
            return Ok(*missing);
        }
        self.node.repairs.note(self.group.id, "checking its rows".to_owned());
        let _turn = self.node.repairs.heavy_work.lock().await;
        let count = run_blocking(env.engine.blocks(), move || {
            let counted = reader.recount_while(&mut || !env.tasks.stopping.is_cancelled())?;
            counted.map(|counted| Ok(reader.digest()?.without(counted))).transpose()
        });
        let missing =
            count.await?.map_err(|fault| state.stop(&fault))?.ok_or(io::ErrorKind::Interrupted)?;
        self.counted = Some((subject, missing));
        Ok(missing)
    }

    async fn replace(&self, donor: &Donor, gaps: &KeyRanges) -> Result<(), Failure> {
        let Repair { node, group, .. } = *self;
        let turn = node.repairs.heavy_work.lock().await;
        // A copy of the same rows would fail on the same entry.
        let ahead = u64::from(gaps.is_empty() && !group.state.condition.differs());
        let hold = group.state.condition.hold();
        let replaced = async {
            let begun = group
                .state
                .with(|machine| Ok((machine.applied().position, machine.begin_install())));
            let (own, sink) = begun.await?;
            let min_index = own.map_or(0, |at| at.index + ahead);
            let progress = |text| _ = node.repairs.note(group.id, text);
            let (sink, end) =
                download(&node.peers, &donor.peer, group.id, min_index, sink, &progress).await?;
            drop(turn);
            progress("copied its state, and waits for the log to reach it".to_owned());
            // After a crash, Raft takes the log up to the state's position for committed. A snapshot from the leader
            // replaces that log anyway, and cannot finish before this repair.
            let is_safe = || {
                group.report().now().local_committed >= Some(end)
                    || (group.installs.is_active()
                        && group.log.last().is_none_or(|last| last.index < end.index))
            };
            while !is_safe() {
                sleep(node.env.config.timing.heartbeat()).await;
            }
            group.state.replace(sink).await?;
            node.env.metrics.states_fetched.inc();
            tracing::info!(group = %group.id, from = %donor.peer.id, "state fetched");
            Ok(())
        };
        let outcome = replaced.await;
        drop(hold);
        group.state.resume().await?;
        outcome
    }

    async fn set_unverified(&self, is_set: bool) -> io::Result<()> {
        let (env, group) = (self.node.env.clone(), self.group.id);
        let stored = run_blocking(env.engine.blocks(), move || {
            if !unverified::is_set(&*env.engine, group)? {
                env.metrics.damage_found.set(note::record_damage(&env.config.directory));
            }
            unverified::set(&*env.engine, group, is_set)
        });
        stored.await?.map_err(io::Error::other)
    }
}
