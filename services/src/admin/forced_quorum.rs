//! A forced quorum: two operators let a cluster continue without lost data centres.
//!
//! A plan starts when two different operators have approved exactly this plan within 15 minutes.

use std::time::Instant;

use proto::admin::{GroupRecovery, RecoverReply, RecoverRequest, Voters};
use raft::QuorumPlan;
use types::{NodeId, NodeInfo};

use super::AdminService;
use crate::auth::operator::Operator;
use crate::error::{Result, ServiceError};
use crate::methods::Method;

/// Stands before the subject of an access token. The name in a certificate has no colon.
const SUBJECT: &str = "oidc:";

impl AdminService {
    /// Plans how to continue with the surviving data centres alone. If the request names that plan, approves it,
    /// and starts it once a second operator has approved it.
    ///
    /// Fails with [`ServiceError::Refused`] if the current plan is not the approved one, or none is possible.
    pub async fn force_quorum(
        &self,
        operator: &Operator,
        method: &Method,
        request: &RecoverRequest,
    ) -> Result<RecoverReply> {
        let RecoverRequest { surviving, plan: approved } = request;
        if surviving.is_empty() {
            return Err(ServiceError::malformed("name the data centres that survive"));
        }
        let node = &self.cx.node;
        let plan = node.plan_quorum(surviving).await?;
        self.approvals.retain(|earlier| self.may_still_approve(earlier, operator, method));
        if approved.is_empty() {
            let approved_by = self.approvals.add(plan.id, None, Instant::now());
            let approved_by = approved_by.iter().map(name_of).collect();
            return Ok(self.plan_reply(&plan, approved_by, false).await);
        }
        if approved != plan.id.as_slice() {
            return Err(ServiceError::Refused(
                "the plan has changed since it was approved: read the new plan, and approve that"
                    .to_owned(),
            ));
        }
        if self.cx.own_id() != Some(plan.driver.id) {
            return Err(ServiceError::Refused(format!(
                "{} keeps the approvals: approve at {}",
                plan.driver.name, plan.driver.endpoint
            )));
        }
        tracing::warn!(operator = operator.name, "an operator approves a forced quorum");
        // One person may have both a certificate and an account, so only two of a kind count.
        let mut approvers = self.approvals.add(plan.id, Some(operator), Instant::now());
        approvers.retain(|other| other.issuer.is_some() == operator.issuer.is_some());
        let approved_by = Vec::from_iter(approvers.iter().map(name_of));
        let [first, second, ..] = approved_by.as_slice() else {
            return Ok(self.plan_reply(&plan, approved_by, false).await);
        };
        let operators = [first, second]
            .map(|name| format!("spiffe://{}/operator/{name}", self.cx.trust_domain));
        let plan = node.force_quorum(surviving, plan.id, operators).await?;
        Ok(self.plan_reply(&plan, approved_by, true).await)
    }

    /// Whether an earlier approval still counts. It outlasts an access token, which may be valid for only minutes.
    fn may_still_approve(&self, earlier: &Operator, caller: &Operator, method: &Method) -> bool {
        let is_valid = earlier.validity.is_none_or(|then| {
            self.cx.clock.now_s() <= then.ends_s
                && caller.validity.is_none_or(|now| now.authorities == then.authorities)
        });
        is_valid && self.auth.check_known(earlier, method).is_ok()
    }

    async fn plan_reply(
        &self,
        plan: &QuorumPlan,
        approved_by: Vec<String>,
        begun: bool,
    ) -> RecoverReply {
        let report = self.report(true).await;
        let nodes =
            |nodes: &[NodeInfo]| nodes.iter().filter_map(|node| report.node_of(node.id)).collect();
        let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect();
        let groups = plan.groups.iter().map(|group| GroupRecovery {
            group: group.group.0,
            voters: group.voters.iter().map(|set| Voters { nodes: ids(set) }).collect(),
            then: ids(&group.then),
            furthest: group.furthest.0,
            last: group.last,
        });
        RecoverReply {
            plan: plan.id.to_vec(),
            survivors: nodes(&plan.survivors),
            lost: nodes(&plan.lost),
            groups: groups.collect(),
            zero_loss: plan.zero_loss,
            coordinator: report.node_of(plan.driver.id),
            approved_by,
            begun,
        }
    }
}

fn name_of(operator: &Operator) -> String {
    let prefix = if operator.issuer.is_some() { SUBJECT } else { "" };
    format!("{prefix}{}", operator.name)
}
