//! Requests of operators about keys, backups and slots.

use super::{BACKUPS, CLUSTER, Lifecycle, Outcome, POLL, Patience, lock, require, until};
use crate::{cluster::FIRST_GROUP, history::Open, operator::is_undecided};
use client::ClientError;
use ops::{
    backup::{self, Archive, ListedBackup, Trust},
    cluster::nodes::new_request_id,
};
use proto::admin::{
    BackupSchedule, EpochRequest, KeyEpoch, KeysRequest, MoveSlotRequest, RestoreBegin,
    RestoreRequest, ScheduleBackupsRequest, SlotsRequest, StatusReply, StatusRequest,
    admin_client::AdminClient, restore_request::Step, schedule_backups_request::Change,
};
use rand::{
    RngExt,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use serde_json::{Value, json};
use tokio::time::sleep;
use tonic::{Response, Status, transport::Channel};

const THINK_MS: u64 = 500;
/// The schedule of the backups. They expire within a short run, and leave time for slots to move.
pub(super) const EVERY_S: u64 = 3;
const KEEP_S: u64 = 9;
/// Number of backups that the cluster must keep, even with wrong clocks.
pub(super) const KEPT_MIN: usize = (KEEP_S / EVERY_S) as usize;
/// With so many epochs that are not destroyed, the operators do not rotate.
const EPOCHS_MAX: usize = 4;

/// Sends all kinds of requests, again and again in a new order.
pub(super) async fn run(lifecycle: Lifecycle) -> Result<(), ClientError> {
    let (context, mut patience) = (&lifecycle.context, Patience::default());
    let (mut random, mut client) = (context.random("staff"), context.client());
    let mut ops = ["rotate", "destroy", "backups", "move", "restore-step", "bar", "status"];
    while !lifecycle.is_done(&ops) && !patience.has_ended(context) {
        ops.shuffle(&mut random);
        for op in ops {
            let open = client.invoke(op, CLUSTER, Value::Null);
            let answer = match op {
                "rotate" => lifecycle.rotate().await,
                "destroy" => lifecycle.destroy_oldest().await,
                "backups" => lifecycle.backups().await.map(|listed| describe(&listed)),
                "move" => lifecycle.move_slot(&mut random).await,
                "restore-step" => lifecycle.send_restore_step(&mut random).await,
                "bar" => lifecycle.bar_new_operator(random.random()).await,
                _ => lifecycle.recoverable().await,
            };
            if end(open, answer) {
                lifecycle.note_success(op);
            }
            context.think(&mut random, THINK_MS).await;
        }
        if context.over.is_cancelled() {
            sleep(POLL).await;
        }
    }
    Ok(())
}

/// Ends an operator's request, which the state of the cluster may forbid. Returns whether it succeeded.
pub(super) fn end(open: Open<'_>, answer: Outcome<Value>) -> bool {
    let is_ok = answer.is_ok();
    match answer {
        Ok(value) => open.ok(value),
        Err(error) if error.downcast_ref().is_some_and(is_undecided) => open.info(error),
        Err(error) => open.refused(error),
    }
    is_ok
}

/// The value of the operation `backups`.
pub(super) fn describe(listed: &[ListedBackup]) -> Value {
    let names: Vec<&String> = listed.iter().map(|backup| &backup.name).collect();
    json!({"names": names, "min": KEPT_MIN})
}

pub(super) fn about(epoch: u32) -> EpochRequest {
    EpochRequest { epoch, request_id: new_request_id(), ..EpochRequest::default() }
}

impl Lifecycle {
    /// Sends a request, and lets the second operator repeat it if the cluster asks for that.
    pub(super) async fn ask_both<R, F>(
        &self,
        call: impl Fn(AdminClient<Channel>) -> F,
    ) -> Result<R, Status>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        self.operators[0].ask_with(&self.operators[1], call).await
    }

    pub(super) async fn status(&self) -> Result<StatusReply, Status> {
        let request = StatusRequest { local: false };
        self.operator().ask(|mut admin| async move { admin.status(request).await }).await
    }

    /// Fails with the cluster's reason unless it says that it is recoverable.
    pub(super) async fn recoverable(&self) -> Outcome<Value> {
        let promise = self.status().await?.recoverable.unwrap_or_default();
        require(promise.held, promise.reason).map(|()| Value::Null)
    }

    pub(super) async fn await_recoverable(&self) -> Outcome<Value> {
        until(async || self.recoverable().await).await
    }

    pub(super) async fn begin_schedule(&self) -> Outcome<Value> {
        self.schedule(EVERY_S).await?;
        self.await_recoverable().await
    }

    pub(super) async fn schedule(&self, every_s: u64) -> Outcome {
        let schedule = BackupSchedule { every_s, keep_s: KEEP_S, ..BackupSchedule::default() };
        let call = |mut admin: AdminClient<Channel>| async move {
            let (request_id, change) = (new_request_id(), Some(Change::Set(schedule)));
            admin.schedule_backups(ScheduleBackupsRequest { request_id, change }).await
        };
        until(async || Ok(self.ask_both(call).await.map(drop)?)).await
    }

    pub(super) fn archive(&self, path: &str) -> Outcome<Archive> {
        Ok(Archive::open(&self.dir.join(path).display().to_string())?)
    }

    pub(super) fn trust(&self) -> Outcome<Trust> {
        Ok(Trust::load(&self.dir.join("ca.pem"))?.with_nodes(true))
    }

    pub(super) async fn backups(&self) -> Outcome<Vec<ListedBackup>> {
        let (archive, trust) = (self.archive(BACKUPS)?, self.trust()?);
        Ok(backup::list(&archive, &trust).await?)
    }

    /// The epochs that are not destroyed, oldest first.
    pub(super) async fn epochs(&self) -> Result<Vec<KeyEpoch>, Status> {
        let keys = self.operator().ask(|mut admin| async move { admin.keys(KeysRequest {}).await });
        Ok(keys.await?.epochs.into_iter().filter(|epoch| epoch.state != "destroyed").collect())
    }

    pub(super) async fn rotate(&self) -> Outcome<Value> {
        let epochs = self.epochs().await?;
        require(epochs.len() < EPOCHS_MAX, "enough epochs wait for their destruction")?;
        let epoch = epochs.last().map_or(1, |current| current.number) + 1;
        let call =
            |mut admin: AdminClient<Channel>| async move { admin.rotate_keys(about(epoch)).await };
        self.operator().ask(call).await?;
        Ok(json!({"epoch": epoch}))
    }

    /// Asks for the destruction whether or not it is safe: the cluster decides.
    pub(super) async fn destroy_oldest(&self) -> Outcome<Value> {
        let epoch = self.epochs().await?.first().map_or(1, |oldest| oldest.number);
        let call = |mut admin: AdminClient<Channel>| async move {
            admin.destroy_epoch(about(epoch)).await
        };
        self.ask_both(call).await?;
        Ok(json!({"epoch": epoch}))
    }

    /// Moves the slot of a wallet to the next group.
    async fn move_slot(&self, random: &mut StdRng) -> Outcome<Value> {
        let slot = lock(&self.context.slots).choose(random).ok_or("there is no wallet")?.get();
        let slots =
            |mut admin: AdminClient<Channel>| async move { admin.slots(SlotsRequest {}).await };
        let groups = self.operator().ask(slots).await?.groups;
        let from = groups.iter().find(|group| group.slots.contains(&slot.into()));
        let from = from.ok_or("no group has the slot")?.group;
        self.move_to(
            slot.into(),
            FIRST_GROUP + (from + 1 - FIRST_GROUP) % self.context.wallet_groups(),
        )
        .await
    }

    pub(super) async fn move_to(&self, slot: u32, to: u32) -> Outcome<Value> {
        let request = MoveSlotRequest { slot, to };
        let moved = self.operator().ask(|mut admin| async move { admin.move_slot(request).await });
        let waiting = moved.await?.waiting;
        require(waiting.is_empty(), waiting)?;
        Ok(json!({"slot": slot, "to": to}))
    }

    /// Sends the first step of a restore to the cluster in use. Half of them go to the group without wallets.
    async fn send_restore_step(&self, random: &mut StdRng) -> Outcome<Value> {
        let is_first = lock(&self.missing).contains("restore-step");
        let group = match is_first || random.random() {
            true => FIRST_GROUP - 1,
            false => FIRST_GROUP + random.random_range(0..self.context.wallet_groups()),
        };
        let call = |mut admin: AdminClient<Channel>| async move {
            let (request_id, step) = (new_request_id(), Some(Step::Begin(RestoreBegin {})));
            admin.restore(RestoreRequest { group, request_id, backup: vec![1; 32], step }).await
        };
        match self.ask_both(call).await {
            Err(status) if is_undecided(&status) => Err(status.into()),
            answer => Ok(json!({"group": group, "accepted": answer.is_ok()})),
        }
    }
}
