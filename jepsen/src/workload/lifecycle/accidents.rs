//! Accidents of operators that need a cluster without other faults. Each returns what it saw, and the checker judges.

use super::{
    BACKUPS, CLUSTER, Lifecycle, Outcome, POLL, lock,
    machine::Machine,
    owner::Owner,
    require,
    staff::{EVERY_S, KEPT_MIN, describe},
    until,
};
use crate::{
    cluster::{ExitReason, FIRST_GROUP, HEALS_WITHIN, HarnessError, TestCluster},
    workload::DEADLINES,
};
use ops::{
    backup::{self, ListedBackup, Phase, Progress, Signer},
    cluster::{Cluster, Options},
};
use proto::admin::{
    Group, TransferRequest, admin_client::AdminClient, schedule_backups_request::Change,
};
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    fs,
    sync::{
        Mutex,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    runtime::Handle,
    task::block_in_place,
    time::{sleep, timeout},
};
use tonic::transport::Channel;

/// Stands for a step of the plan when an accident keeps a node down.
pub(super) const ACCIDENT: usize = usize::MAX;
/// Time for a node to do what it must not do.
const TEMPTED: Duration = Duration::from_secs(1);
const DAY_S: u64 = 86_400;
/// More than backups and epochs are kept by default, and less than certificates last.
const AHEAD_MS: i64 = 40 * 86_400_000;

pub(super) fn voters(group: &Group) -> Vec<&String> {
    let voters = group.replicas.iter().filter(|replica| replica.kind == "voter");
    voters.map(|voter| &voter.name).collect()
}

impl Lifecycle {
    pub(super) async fn group(&self, id: u32) -> Outcome<Group> {
        let groups = self.operator().groups().await;
        Ok(groups.into_iter().find(|group| group.id == id).ok_or("no node reports the group")?)
    }

    async fn transfer(&self, group: u32, to: &str) -> Outcome {
        let call = |mut admin: AdminClient<Channel>| async move {
            admin.transfer(TransferRequest { group, to: to.to_owned() }).await
        };
        Ok(self.operator().ask(call).await.map(drop)?)
    }

    /// Starts a voter with the key of another cluster, offers it the leadership, and reads a wallet through it.
    pub(super) async fn start_with_foreign_key(
        &self,
        cluster: &mut TestCluster,
        owner: &mut Owner,
    ) -> Outcome<Value> {
        let other =
            Cluster::create(&Options::dev(1, self.program.clone(), self.dir.join("other"))?)?;
        let foreign = fs::read(other.nodes()[0].dir.join("epoch.key"))?;
        let group = self.group(FIRST_GROUP).await?;
        let name = voters(&group).choose(&mut self.context.random("key")).map(ToString::to_string);
        let name = name.ok_or("the group has no voters")?;
        let node = cluster.cluster.find(&name).ok_or("a voter is no node")?;

        let own = restart_with(cluster, node, &foreign).await?;
        let wallet = &owner.devices[0].wallet;
        wallet.reconnect(self.context.access.only(node))?;
        let offer = async |group| {
            while self.transfer(group, &name).await.is_err() {
                sleep(POLL).await;
            }
        };
        let (pulled, ..) = tokio::join!(
            timeout(TEMPTED, wallet.pull()),
            timeout(TEMPTED, offer(FIRST_GROUP - 1)),
            timeout(TEMPTED, offer(FIRST_GROUP))
        );
        let status = cluster.cluster.status(node).await?;
        let led = status.groups.iter().filter(|group| group.leader == name);
        let leads: Vec<u32> = led.map(|group| group.id).collect();
        let serves = matches!(pulled, Ok(Ok(_)));

        wallet.reconnect(self.context.access.starting_with(node))?;
        wallet.set_deadlines(DEADLINES)?;
        restart_with(cluster, node, &own).await?;
        cluster.wait_complete(HEALS_WITHIN).await??;
        Ok(json!({"node": name, "locked": status.locked, "leads": leads, "serves": serves}))
    }

    /// Lets a new machine join, and removes the first nodes until it has a vote in group 0.
    pub(super) async fn replace_voter(
        &self,
        cluster: &mut TestCluster,
        joined: &mut Option<Machine>,
    ) -> Outcome<Value> {
        let machine = joined.insert(Machine::start(self, "last", true)?);
        self.join(machine).await.ok_or("the machine has not joined")?;
        // Of five nodes, and of three, all vote.
        let leaving = if cluster.count() == 6 { 2 } else { 1 };
        for node in 0..leaving {
            cluster.permit_exit(node, ACCIDENT, ExitReason::Removed);
            self.remove(&cluster.name(node)).await.ok_or("a node was not removed")?;
            cluster.take_down(&[node], ACCIDENT)?;
            let key = cluster.cluster.nodes()[node].dir.join("epoch.key");
            fs::remove_file(&key).map_err(HarnessError::file(&key))?;
            self.attest_wipe(&cluster.name(node)).await.ok_or("a wipe was not recorded")?;
        }
        Ok(json!({"node": machine.files.name}))
    }

    /// Makes a machine the leader of group 0, which follows the schedule and writes the journal.
    pub(super) async fn lead(&self, machine: &Machine) -> Outcome<Value> {
        self.make_leader(&machine.files.name).await
    }

    pub(super) async fn make_leader(&self, name: &str) -> Outcome<Value> {
        until(async || {
            if self.group(0).await?.leader != *name {
                self.transfer(0, name).await?;
            }
            require(self.group(0).await?.leader == *name, "the machine does not lead")
        })
        .await?;
        Ok(json!({"node": name}))
    }

    /// Lists the backups, and records the list.
    async fn note_backups(&self) -> Outcome<Vec<ListedBackup>> {
        let listed = self.backups().await?;
        self.context.client().invoke("backups", CLUSTER, Value::Null).ok(describe(&listed));
        Ok(listed)
    }

    /// Sets the clock of the leader of group 0 far ahead while backups expire. The schedule must continue afterwards.
    pub(super) async fn turn_clock_ahead(&self, machine: &Machine) -> Outcome<Value> {
        let clock = match &machine.clock {
            Err(skipped) if self.allow_skipped => return Ok(json!({"skipped": skipped.0})),
            clock => clock.as_ref().map_err(|skipped| HarnessError::System {
                what: "set a clock".to_owned(),
                source: std::io::Error::other(skipped.clone()),
            })?,
        };
        self.lead(machine).await?;
        let before = until(async || {
            let listed = self.note_backups().await?;
            require(listed.len() >= KEPT_MIN, "the schedule takes too few backups").map(|()| listed)
        });
        let mut seen: BTreeSet<String> = before.await?.into_iter().map(|one| one.name).collect();
        let (since, before) = (Instant::now(), seen.len());
        clock.turn(AHEAD_MS).map_err(HarnessError::file(&machine.files.dir))?;
        // An expiry follows each backup. A cluster may also refuse to take any.
        while seen.len() < before + 2 && since.elapsed().as_secs() < 3 * EVERY_S {
            self.lead(machine).await?;
            seen.extend(self.note_backups().await?.into_iter().map(|backup| backup.name));
            sleep(POLL).await;
        }
        clock.turn(0).map_err(HarnessError::file(&machine.files.dir))?;
        let corrected_ms = ops::clock::now_ms();
        until(async || {
            let listed = self.note_backups().await?;
            let mut times =
                listed.iter().filter_map(|one| Some(one.manifest.as_ref().ok()?.created_ms));
            let has_continued = times.any(|ms| (corrected_ms..=ops::clock::now_ms()).contains(&ms));
            require(has_continued, "the schedule takes no backup after the clock was corrected")
        })
        .await?;
        Ok(json!({"backups": seen.len() - before}))
    }

    /// Takes the last backup, and rotates before the export of its last group. Then two operators ask for the
    /// destruction of the epoch in which the backup began.
    pub(super) async fn back_up_across_rotation(
        &self,
        cluster: &mut TestCluster,
    ) -> Outcome<Value> {
        let epoch = until(async || match &self.epochs().await?[..] {
            [current] => Ok(current.number),
            _ => self.destroy_oldest().await.and(Err("older epochs remain".into())),
        });
        let epoch = epoch.await?;
        // The first wallet is never erased, and is exported before the rotation.
        let slot = lock(&self.context.slots)[0].get().into();
        until(async || self.move_to(slot, FIRST_GROUP).await).await?;
        self.end_scheduled_backups().await?;
        let interrupted = Box::pin(self.add_layers(cluster)).await?;

        let (exports, rotated) = (AtomicU32::new(0), Mutex::new(Err("no rotation".into())));
        let report = |progress| {
            // Group 1 is exported last.
            if matches!(progress, Progress::Group(Phase::Export, types::GroupId::PUBLIC))
                && exports.fetch_add(1, Ordering::Relaxed) == 0
            {
                *lock(&rotated) = block_in_place(|| Handle::current().block_on(self.retire(epoch)));
            }
        };
        let (archive, trust, nodes) =
            (self.archive(BACKUPS)?, self.trust()?, self.operator().nodes());
        let signer = Signer::load(&cluster.cluster.operator(), &trust)?;
        let taken = backup::take(&archive, &nodes, &signer, &trust, &report).await?;
        backup::record_backup(&nodes, &taken).await?;
        std::mem::replace(&mut *lock(&rotated), Ok(()))?;

        let refusal = self.destroy_oldest().await.err().map(|error| error.to_string());
        let is_kept =
            |kept: &proto::admin::KeyEpoch| kept.number == epoch && kept.state == "unused";
        let destroyed = !self.epochs().await?.iter().any(is_kept);
        // An export that was repeated, or a backup that came later, needs the new epoch only.
        let spans = exports.into_inner() == 1
            && backup::find(&archive, &trust, None).await?.name == taken.name;
        Ok(
            json!({"epoch": epoch, "spans": spans, "destroyed": destroyed, "refusal": refusal, "interrupted": interrupted}),
        )
    }

    /// Waits until no scheduled backup runs or is due. A new schedule clears the report of the running one, so this
    /// requests another, which ends after it.
    pub(super) async fn end_scheduled_backups(&self) -> Outcome {
        self.schedule(364 * DAY_S).await?;
        backup::schedule::change(&self.operator().nodes(), Change::Now(true)).await?;
        // A node that shows this interval has also applied the request.
        let every_s = 365 * DAY_S;
        self.schedule(every_s).await?;
        until(async || {
            let status = self.status().await?;
            let is_current = status.backup_schedule.is_some_and(|it| it.every_s == every_s);
            require(is_current && !status.backup_requested, "a backup continues")
        })
        .await
    }

    /// Rotates, and waits until the cluster no longer uses this epoch.
    async fn retire(&self, epoch: u32) -> Outcome {
        until(async || match &self.epochs().await?[..] {
            [_] => self.rotate().await.and(Err("the rotation has just begun".into())),
            epochs => require(
                epochs.iter().any(|old| old.number == epoch && old.state == "unused"),
                "the rewrap does not end",
            ),
        })
        .await
    }
}

/// Restarts a node with another key file, and waits until it knows all leaders. Returns the former content.
async fn restart_with(cluster: &mut TestCluster, node: usize, key: &[u8]) -> Outcome<Vec<u8>> {
    let file = cluster.cluster.nodes()[node].dir.join("epoch.key");
    cluster.take_down(&[node], ACCIDENT)?;
    let former = fs::read(&file).map_err(HarnessError::file(&file))?;
    fs::write(&file, key).map_err(HarnessError::file(&file))?;
    cluster.release(&[node], ACCIDENT)?;
    cluster.cluster.wait_answering(node, HEALS_WITHIN).await?;
    cluster.cluster.wait_settled(super::PATIENCE).await?;
    Ok(former)
}
