//! Adds the requests of staff to the log of group 0, and counts approvals in the same entry.
//!
//! A leaf records a request, whatever its outcome. The entry that has its effect adds a leaf without a text.

use std::time::Duration;

use raft::OperationId;
use serde_json::Value;
use store::command::{SystemCommand, SystemReply};
use store::formats::{AUDIT_LEVEL, CONTROL_LEVEL, RECOVERABLE_LEVEL};
use store::rows::Grant;
use tokio::time::Instant;
use types::{GroupId, RequestId, tagged};

use super::AdminService;
use crate::auth::operator::Operator;
use crate::error::{AccessError, Result, ServiceError};
use crate::event::event;
use crate::methods::Method;
use crate::roles::{Audit, Rule, SecondPerson};

const BATCH: Duration = Duration::from_secs(60);

/// An authorized request.
pub struct StaffRequest {
    /// The caller.
    pub operator: Operator,
    /// The method that it calls.
    pub method: &'static Method,
    /// The rule of the method, which the arguments may tighten.
    pub rule: Rule,
    /// The caller's request id, or empty.
    pub id: Vec<u8>,
    /// The arguments that the leaf shows.
    pub arguments: Value,
    /// Two people approve the same action if this is equal.
    pub hash: [u8; 32],
}

impl AdminService {
    /// Records a request as its rule says. Returns the id of its attempt, if two people have approved it.
    ///
    /// Fails with [`AccessError::Approval`] for the first of two people.
    pub async fn record(&self, request: StaffRequest) -> Result<Option<RequestId>> {
        let StaffRequest { operator, method, rule, id, arguments, hash } = request;
        let node = &self.cx.node;
        let by_certificate = operator.issuer.is_none();
        // The id of a refused request may come again with other arguments.
        let request = tagged("holdfast/1 record", &[super::request_id(&id)?.as_bytes(), &hash]);
        let operation =
            OperationId { caller: operator.caller, request: RequestId::from_bytes(request) };
        let text = event(&operator.actor(), method.name().trim_start_matches("Admin/"), &arguments);
        if rule.second_person == SecondPerson::Always
            || rule.second_person == SecondPerson::WithToken && !by_certificate
        {
            return self.approve(operation, hash, &operator, text).await.map(Some);
        }
        let batch = (operator.caller, method.path);
        let is_batched = rule.audit == Audit::Batched;
        if is_batched && self.batches.lock().get(&batch).is_some_and(|time| time.elapsed() < BATCH)
        {
            return Ok(None);
        }
        // A node without a cluster has no log, and older programs cannot read these leaves.
        if rule.audit == Audit::Later || node.level() < AUDIT_LEVEL {
            node.record_later(operation, text).await;
        } else {
            let recorded =
                node.submit(GroupId::SYSTEM, operation, SystemCommand::Record(text)).await;
            recorded.map_err(|_| {
                ServiceError::Unavailable(
                    "the audit log cannot record the request: group 0 has no majority",
                )
            })??;
        }
        if is_batched {
            self.batches.lock().insert(batch, Instant::now());
        }
        Ok(None)
    }

    /// Counts an approval. A repeated request gets the reply of its receipt, so the grant decides whether it still runs.
    async fn approve(
        &self,
        mut operation: OperationId,
        action: [u8; 32],
        operator: &Operator,
        text: String,
    ) -> Result<RequestId> {
        self.cx.check_group(GroupId::SYSTEM)?;
        // The same request may need an approval now, and only a leaf when it is repeated.
        let attempt =
            RequestId::from_bytes(tagged("holdfast/1 attempt", &[operation.request.as_bytes()]));
        operation.request = attempt;
        let has_grants = self.cx.node.level() >= RECOVERABLE_LEVEL;
        self.withdraw_barred_approvals().await?;
        let approval = approval(self.cx.node.level(), operator, action, text);
        if self.submit(GroupId::SYSTEM, operation, approval).await? != SystemReply::Done {
            return Err(AccessError::Approval.into());
        }
        let grants = self.cx.read(GroupId::SYSTEM).await?.grants()?;
        let now_ms = self.cx.clock.now_ms();
        let is_granted = |grant: &Grant| {
            (grant.caller, grant.request) == (operation.caller, attempt) && grant.holds_at(now_ms)
        };
        if has_grants && !grants.iter().any(is_granted) {
            return Err(AccessError::ApprovalUsed.into());
        }
        Ok(attempt)
    }

    /// Ends an approved attempt that was refused, so that it cannot succeed later, when the state has changed.
    pub async fn end_attempt(&self, attempt: RequestId) {
        if self.cx.node.level() >= RECOVERABLE_LEVEL
            && let Err(error) =
                self.cx.submit_repeatable(GroupId::SYSTEM, SystemCommand::EndAttempt(attempt)).await
        {
            tracing::warn!(%error, "the approval of a refused request lasts until its hour ends");
        }
    }
}

/// The command for an approval. One by a certificate ends with that certificate, and with a change of the authorities.
fn approval(level: u8, operator: &Operator, mut action: [u8; 32], text: String) -> SystemCommand {
    if let Some(validity) = operator.validity {
        action = tagged("holdfast/1 certified approval", &[&action, &validity.authorities]);
        if level >= CONTROL_LEVEL {
            let ends_ms = validity.ends_s.saturating_mul(1_000);
            return SystemCommand::ApproveUntil { action, ends_ms, text };
        }
    }
    let by_certificate = operator.issuer.is_none();
    if level >= RECOVERABLE_LEVEL {
        SystemCommand::ApproveAttempt { action, by_certificate, text }
    } else {
        SystemCommand::Approve { action, by_certificate, text }
    }
}
