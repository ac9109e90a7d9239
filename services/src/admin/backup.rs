//! Backup and restore: exports a group's rows and journal, and applies the steps of a restore.
//!
//! The caller carries the data to and from the archive, so no request can make a node open an address.

use std::sync::Arc;

use futures::future::try_join_all;
use proto::admin::restore_request::Step;
use proto::admin::{
    JournalReply, JournalRequest, RestoreReply, RestoreRequest, RestoreRows, RestoreSlots,
};
use proto::peer::GroupPosition;
use raft::OperationId;
use store::command::{RestoredSlots, SystemCommand, SystemReply};
use store::formats::{GROWTH_LEVEL, level_of};
use store::rows::{Register, SlotMapRow};
use store::snapshot::format::{FRAME_MAX, read_rows};
use store::{MembershipDelta, SnapshotSource, StateDigest};
use tokio::sync::OwnedSemaphorePermit;
use types::layout::Reader;
use types::{GroupId, Rejection, Slot};

use super::{AdminService, EXPORTS};
use crate::auth::operator::Operator;
use crate::error::{Result, ServiceError};

/// Suggested wait when the limit of exports is reached, in milliseconds.
const EXPORT_WAIT_MS: u32 = 5_000;
/// Most bytes of rows in one restore step, unless the step has a single row.
const ROWS_MAX: usize = 4 << 20;

impl AdminService {
    /// Exports a group's state, at least as new as the call.
    ///
    /// Fails with [`ServiceError::Busy`] if the limit of exports is reached.
    pub async fn export(&self, group: GroupId) -> Result<(SnapshotSource, OwnedSemaphorePermit)> {
        self.cx.confirm_group(group).await?;
        let permit = Arc::clone(&self.exporting).try_acquire_owned();
        let permit = permit.map_err(|_| ServiceError::Busy {
            what: "exports",
            limit: EXPORTS,
            wait_ms: EXPORT_WAIT_MS,
        })?;
        self.cx.read(group).await?;
        Ok((self.cx.node.export(group).await?, permit))
    }

    /// Returns the cluster's id and a page of the group's journal, starting at position `from`.
    pub async fn journal(&self, request: JournalRequest) -> Result<JournalReply> {
        let group = GroupId(request.group);
        let from = request.from;
        self.cx.confirm_group(group).await?;
        if let Some(leader) = self.cx.route(group).await? {
            return Err(ServiceError::NotLeader(Some(Box::new(leader))));
        }
        let cluster = self.cx.cluster()?;
        let reader = self.cx.read(group).await?;
        let start = reader.journal_start()?;
        if from < start && !request.accepts_gap {
            return Err(ServiceError::Refused(format!(
                "the journal of group {group} begins at offset {start}; write it with the `holdfast` of this release"
            )));
        }
        let ends_earlier = reader.journal_end()? < from;
        let page = tokio::task::spawn_blocking(move || reader.journal(from.max(start))).await;
        let page = page.map_err(|error| ServiceError::broken("read a journal", &error))??;
        let groups = match group {
            GroupId::PUBLIC => {
                GroupId::FIRST_WALLET.0 + self.cx.wallet_groups().await?.len() as u32
            }
            _ => 0,
        };
        Ok(JournalReply {
            cluster: cluster.as_bytes().to_vec(),
            facts: page
                .deltas
                .iter()
                .map(MembershipDelta::encode)
                .chain(page.registers.iter().map(Register::encode))
                .collect(),
            next: page.next,
            more: page.more,
            moved: page.moved,
            start,
            groups,
            ends_earlier,
        })
    }

    /// Applies one step of a restore to a group: closes it to clients, writes rows or membership changes, or checks
    /// the result and opens it again.
    ///
    /// Fails with the group's rejection of the step, or [`ServiceError::Unfinished`] if the caller may retry.
    pub async fn restore(
        &self,
        operator: &Operator,
        request: RestoreRequest,
    ) -> Result<RestoreReply> {
        let RestoreRequest { group, request_id, backup, step } = request;
        let group = GroupId(group);
        let step = step.ok_or_else(|| {
            ServiceError::malformed("a restore has a step: slots, begin, rows, facts or finish")
        })?;
        self.cx.confirm_group(group).await?;
        let backup = parse_hash("the backup", &backup)?;
        let command = match step {
            Step::Begin(_) => {
                self.admit_restore(group, backup).await?;
                SystemCommand::BeginRestore { backup }
            }
            Step::Rows(step) => {
                return self
                    .restore_rows(group, self.operation(operator, &request_id)?, backup, step)
                    .await;
            }
            Step::Facts(step) if group == GroupId::PUBLIC => SystemCommand::RestoreRegisters {
                backup,
                registers: decode_facts(&step.facts, Register::decode)?,
            },
            Step::Facts(step) => SystemCommand::RestoreDeltas {
                backup,
                deltas: decode_facts(&step.facts, MembershipDelta::decode)?,
            },
            Step::Slots(step) => return self.restore_slots(backup, step).await,
            Step::Finish(step) => {
                let digest = StateDigest::from_bytes(parse_hash("the digest", &step.digest)?);
                SystemCommand::FinishRestore { backup, rows: step.rows, digest }
            }
        };
        let operation = self.operation(operator, &request_id)?;
        let lifted_own_bar = group == GroupId::PUBLIC
            && matches!(command, SystemCommand::FinishRestore { .. })
            && self.lift_restored_bar(operator, backup).await?;
        let is_surplus = matches!(command, SystemCommand::FinishRestore { rows: 0, .. });
        let SystemReply::Restored { rows, finished } =
            self.submit(group, operation, command).await?
        else {
            return Err(ServiceError::Broken);
        };
        self.row_order.continue_at(group, rows);
        // A group that the backup lacks gets the backup's limits too.
        if is_surplus && group.holds_wallets() {
            let limits = SystemCommand::SetPolicy(self.cx.read(GroupId::PUBLIC).await?.policy()?);
            self.submit(group, operation.step("limits", 0), limits).await?;
        }
        Ok(RestoreReply { rows, finished, lifted_own_bar })
    }

    async fn restore_rows(
        &self,
        group: GroupId,
        operation: OperationId,
        backup: [u8; 32],
        step: RestoreRows,
    ) -> Result<RestoreReply> {
        let RestoreRows { first, rows } = step;
        if rows.len() > ROWS_MAX + FRAME_MAX {
            return Err(ServiceError::TooLarge("send fewer rows in one step".to_owned()));
        }
        self.cx.check_room(group)?;
        // The group refuses malformed rows.
        let count = read_rows(Reader::new("rows", &rows)).map_or(0, |rows| rows.len() as u64);
        let command = SystemCommand::RestoreRows { backup, first, rows };
        self.cx.node.require_level(level_of(&command)).await?;
        // Rows leave no receipt, so this replica need not be up to date.
        let proposal = self.cx.node.submit(group, operation, command);
        match self.row_order.propose(group, first..first.saturating_add(count), proposal).await?? {
            SystemReply::Restored { rows, finished } => {
                Ok(RestoreReply { rows, finished, lifted_own_bar: false })
            }
            _ => Err(ServiceError::Broken),
        }
    }

    /// Gives a cluster without wallets the groups and slots of a backup. Group 0 changes last, so a caller that finds
    /// another map there repeats the step.
    async fn restore_slots(&self, backup: [u8; 32], step: RestoreSlots) -> Result<RestoreReply> {
        let owners = step.owners.as_chunks().0.iter();
        let map = SlotMapRow::of_owners(owners.map(|id| GroupId(u16::from_be_bytes(*id).into())));
        let end = GroupId::FIRST_WALLET.0.saturating_add(step.wallet_groups);
        if step.owners.len() != 2 * usize::from(Slot::COUNT)
            || !map.spans.iter().all(|(_, owner)| owner.holds_wallets() && owner.0 < end)
        {
            return Err(ServiceError::malformed(
                "each of the 4096 slots needs one of the wallet groups",
            ));
        }
        self.cx.node.require_level(GROWTH_LEVEL).await?;
        let moves = self.cx.read(GroupId::SYSTEM).await?.moves()?.number;
        // Unlike the other steps, this one is refused once the backup's own wallets have arrived.
        self.check_fresh(&self.archives.positions().await?, |_| false).await?;
        self.cx.node.add_groups(step.wallet_groups).await?;
        let groups = self.cx.wallet_groups().await?;
        let slots = SystemCommand::RestoreSlots(RestoredSlots { backup, moves, map });
        for command in [SystemCommand::BeginRestore { backup }, slots.clone()] {
            let submit = |group: &GroupId| self.cx.submit_repeatable(*group, command.clone());
            try_join_all(groups.iter().map(submit)).await?;
        }
        self.cx.submit_repeatable(GroupId::SYSTEM, slots).await?;
        Ok(RestoreReply::default())
    }

    /// Checks that only the exempt groups have wallets, and that no slot is about to move.
    async fn check_fresh(
        &self,
        positions: &[(GroupId, GroupPosition)],
        is_exempt: impl Fn(&GroupPosition) -> bool,
    ) -> Result<()> {
        if let Some((used, _)) = positions.iter().find(|(_, at)| at.in_use && !is_exempt(at)) {
            let message = format!("group {used} holds wallets; restore into a fresh cluster");
            return Err(Rejection::Refused { code: "not_empty".into(), message }.into());
        }
        let system = self.cx.read(GroupId::SYSTEM).await?;
        if system.groups()?.target.is_some() || system.moves()?.running.is_some() {
            let reason = "slots are moving; restore when `holdfast admin slots` shows that they have arrived";
            return Err(ServiceError::Refused(reason.into()));
        }
        Ok(())
    }

    /// Refuses a restore into a cluster that is in use. One group cannot tell: group 1 never has wallets, and another
    /// may have none by chance.
    ///
    /// Closes the wallet groups before group 1, so that no wallet arrives whose key epoch the restore would delete.
    async fn admit_restore(&self, group: GroupId, backup: [u8; 32]) -> Result<()> {
        let has_begun = |at: &GroupPosition| at.restored_from == backup[..];
        if has_begun(&self.archives.position(group).await?) {
            return Ok(());
        }
        let positions = self.archives.positions().await?;
        self.check_fresh(&positions, has_begun).await?;
        let open = positions.iter().filter(|(other, at)| other.holds_wallets() && !has_begun(at));
        for (other, _) in open.filter(|_| group == GroupId::PUBLIC) {
            self.cx.submit_repeatable(*other, SystemCommand::BeginRestore { backup }).await?;
        }
        Ok(())
    }

    pub(super) async fn submit(
        &self,
        group: GroupId,
        operation: OperationId,
        command: SystemCommand,
    ) -> Result<SystemReply> {
        let node = &self.cx.node;
        node.require_level(level_of(&command)).await?;
        // An admin command carries the number of admin commands that the group has applied. A restore changes it
        // at once, so bring this replica up to date first.
        if !node.is_remote(group) {
            node.read(group).await?;
        }
        Ok(node.submit(group, operation, command).await??)
    }
}

pub(super) fn parse_hash(name: &str, bytes: &[u8]) -> Result<[u8; 32]> {
    bytes.try_into().map_err(|_| {
        ServiceError::Malformed(format!("{name} is named by 32 bytes, not by {}", bytes.len()))
    })
}

fn decode_facts<T>(
    facts: &[Vec<u8>],
    decode: fn(&[u8]) -> Result<T, store::DecodeError>,
) -> Result<Vec<T>> {
    facts
        .iter()
        .map(|fact| {
            decode(fact).map_err(|error| ServiceError::Malformed(format!("a fact: {error}")))
        })
        .collect()
}
