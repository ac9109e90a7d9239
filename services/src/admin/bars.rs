//! Sets, lifts and lists the bars of staff.
//!
//! Bars are in group 1, and approvals in group 0. A node may die between the two, so the approvals of barred staff are
//! withdrawn where they could count again: before another approval, and before a bar is lifted.

use std::time::Duration;

use futures::future::join_all;
use proto::admin::{BarReply, BarRequest, BarredStaff, BarsReply};
use serde_json::json;
use store::Caller;
use store::command::{SystemCommand, SystemReply};
use store::rows::{Bars, Register, StaffId, StaffKind};
use tokio::time::{sleep, timeout};
use types::{GroupId, NodeId};

use super::AdminService;
use crate::auth::operator::Operator;
use crate::clock::ticks;
use crate::error::{Result, ServiceError};
use crate::event::event;

/// Names in one request.
const NAMES_MAX: usize = 8;
/// Time for all nodes to apply a change, and the interval at which they are asked.
const CONFIRMATION: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(50);
/// Interval at which a node copies the bars into its memory.
const REMEMBER: Duration = Duration::from_secs(1);

impl AdminService {
    /// Lists the bars by name.
    pub async fn bars(&self) -> Result<BarsReply> {
        let bars = self.read_bars().await?.0.into_iter().map(|(staff, bar)| BarredStaff {
            name: staff.name,
            kind: staff.kind.name().to_owned(),
            by: bar.by.name,
            time_ms: bar.time_ms,
        });
        Ok(BarsReply { bars: bars.collect() })
    }

    /// Sets or lifts bars, and waits a moment for all nodes to know.
    pub async fn change_bars(
        &self,
        operator: &Operator,
        request: BarRequest,
        is_barred: bool,
    ) -> Result<BarReply> {
        let BarRequest { names, only, request_id } = request;
        if !(1..=NAMES_MAX).contains(&names.len())
            || !names.iter().all(|name| crypto::jwt::is_subject(name))
        {
            return Err(ServiceError::Malformed(format!(
                "give 1 to {NAMES_MAX} names, each of 1 to 255 printable ASCII characters"
            )));
        }
        let by = operator.id();
        let kinds = match only.as_str() {
            "" if is_barred && by.kind == StaffKind::Login => vec![StaffKind::Login],
            "" => StaffKind::ALL.to_vec(),
            "certificate" => vec![StaffKind::Certificate],
            "login" => vec![StaffKind::Login],
            _ => return Err(ServiceError::malformed("`only` is certificate, login or empty")),
        };
        let mut staff = Vec::new();
        for name in &names {
            staff.extend(kinds.iter().map(|&kind| StaffId { name: name.clone(), kind }));
        }
        self.cx.check_group(GroupId::PUBLIC)?;
        let unknown_names = if is_barred {
            self.unknown_names(names, &staff).await?
        } else {
            self.withdraw_barred_approvals().await?;
            Vec::new()
        };
        let change = SystemCommand::ChangeBars { by, staff, is_barred };
        let reply =
            self.submit(GroupId::PUBLIC, self.operation(operator, &request_id)?, change).await?;
        // If this fails, the journal gets the change at its next regular turn.
        let _ = timeout(CONFIRMATION, self.archives.wake_journal()).await;
        Ok(BarReply {
            changed: reply == SystemReply::Done,
            kinds: kinds.iter().map(|kind| kind.name().to_owned()).collect(),
            unknown_names,
            unconfirmed_nodes: self.unconfirmed_nodes().await.map_err(|_| ServiceError::Unknown)?,
        })
    }

    pub(super) async fn read_bars(&self) -> Result<Bars> {
        self.cx.check_group(GroupId::PUBLIC)?;
        Ok(self.cx.node.read(GroupId::PUBLIC).await?.bars()?)
    }

    pub(super) async fn withdraw_barred_approvals(&self) -> Result<()> {
        let bars = self.read_bars().await?;
        let open = self.cx.read(GroupId::SYSTEM).await?.approvals()?;
        let mut callers = Vec::from_iter(bars.0.keys().filter_map(|staff| self.caller_of(staff)));
        callers.retain(|caller| open.iter().any(|approval| approval.caller == *caller));
        if !callers.is_empty() {
            self.cx
                .submit_repeatable(GroupId::SYSTEM, SystemCommand::WithdrawApprovals(callers))
                .await?;
        }
        Ok(())
    }

    /// Takes the restoring operator out of a backup's bars, and returns whether they were in it.
    ///
    /// Every new cluster begins with the operator `admin`, whose namesake the lost cluster may have barred. The caller
    /// gains nothing, because they supply all restored rows anyway.
    pub(super) async fn lift_restored_bar(
        &self,
        operator: &Operator,
        backup: [u8; 32],
    ) -> Result<bool> {
        let old = self.cx.node.read(GroupId::PUBLIC).await?.register(Register::BARS)?;
        let mut bars = Bars::from_register(old.as_ref())
            .map_err(|error| ServiceError::Malformed(format!("the restored bars: {error}")))?;
        if bars.0.remove(&operator.id()).is_none() {
            return Ok(false);
        }
        let arguments = json!({ "names": [operator.name], "by_restore": true });
        let leaf = SystemCommand::Record(event(&operator.actor(), "Unbar", &arguments));
        self.cx.node.submit(GroupId::SYSTEM, self.operation(operator, &[])?, leaf).await??;
        let registers = vec![bars.to_register(old.as_ref())];
        self.cx
            .submit_repeatable(
                GroupId::PUBLIC,
                SystemCommand::RestoreRegisters { backup, registers },
            )
            .await?;
        Ok(true)
    }

    /// Keeps the bars in memory, for the time when the disk fails. Never returns.
    pub(super) async fn remember_bars(&self) {
        let mut ticks = ticks(REMEMBER);
        loop {
            ticks.tick().await;
            self.auth.known_bars();
        }
    }

    /// `None` for a login, if this node has no identity provider.
    fn caller_of(&self, staff: &StaffId) -> Option<Caller> {
        let operator = match staff.kind {
            StaffKind::Certificate => Operator::certified(&self.cx.trust_domain, &staff.name),
            StaffKind::Login => {
                Operator::subject(&self.auth.describe_provider(true).ok()?.issuer, &staff.name)
            }
        };
        Some(operator.caller)
    }

    /// The cluster has no list of certificates or of a group's members, so it can only suspect a misspelling.
    async fn unknown_names(
        &self,
        mut names: Vec<String>,
        staff: &[StaffId],
    ) -> Result<Vec<String>> {
        let system = self.cx.read(GroupId::SYSTEM).await?;
        for id in staff {
            if let Some(caller) = self.caller_of(id)
                && (system.roles(caller)?.is_some() || system.knows_caller(caller)?)
            {
                names.retain(|name| *name != id.name);
            }
        }
        Ok(names)
    }

    /// The nodes in service that do not reach the present state of group 1 in time.
    async fn unconfirmed_nodes(&self) -> Result<Vec<String>> {
        let index = self.cx.node.read(GroupId::PUBLIC).await?.position()?.map_or(0, |at| at.index);
        let nodes = self.cx.node.nodes().into_iter().filter(|node| node.state.counts());
        let waits = nodes.map(|node| async move {
            let applied = timeout(CONFIRMATION, self.await_applied(node.id, index)).await;
            applied.is_err().then_some(node.name)
        });
        Ok(join_all(waits).await.into_iter().flatten().collect())
    }

    async fn await_applied(&self, node: NodeId, index: u64) {
        loop {
            let replicas = self.describe_node(node).await.unwrap_or_default().digests;
            if replicas.iter().any(|of| of.group == GroupId::PUBLIC.0 && of.index >= index) {
                return;
            }
            sleep(POLL).await;
        }
    }
}
