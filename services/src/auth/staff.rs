//! Admits staff, and checks that their access has not ended.
//!
//! Bars and stored roles are read linearizably, so a node that lags or is cut off cannot admit a barred caller. Only
//! the methods that show or repair a cluster without a majority fall back to this node's state. The listener checks
//! the certificates themselves.

use std::sync::Arc;
use std::time::Duration;

use http::{Extensions, HeaderMap};
use net::ConnectionIdentity;
use store::rows::Bars;
use tokio::time::{sleep, timeout};
use types::GroupId;

use super::Authenticator;
use super::operator::Operator;
use crate::error::{AccessError, Result, ServiceError};
use crate::methods::Method;
use crate::roles::Role;

/// The greatest age of the state in which a running request is checked, and the interval of those checks.
const RECENT: Duration = Duration::from_millis(250);
/// How long a remedy waits for a majority before it runs without one.
const REMEDY_WAIT: Duration = Duration::from_secs(1);

const UNCONFIRMED: ServiceError = ServiceError::Unavailable(
    "this node reaches no majority, so it cannot confirm the caller's access, and the audit log cannot record the \
     request; ask another node, or see `holdfast admin status`",
);

impl Authenticator {
    /// Admits the holder of the connection's certificate.
    pub async fn admit_operator(
        &self,
        method: &Method,
        connection: &Extensions,
    ) -> Result<Operator> {
        let mut operator = Operator::authenticate(connection.get(), &self.cx.trust_domain)?;
        operator.validity = connection.get().copied();
        self.admit(operator, method).await
    }

    /// Admits the holder of an access token.
    pub async fn admit_staff(
        &self,
        method: &Method,
        headers: &HeaderMap,
        target: (&str, &str),
    ) -> Result<Operator> {
        let provider = self.provider(true).map_err(|_| ServiceError::Operator)?;
        let now_s = self.cx.clock.now_s();
        let claims = provider.authenticate(self, headers, target).await?;
        self.cx.check_group(GroupId::SYSTEM)?;
        let mut operator = Operator::subject(&provider.policy.login.issuer, &claims.sub);
        operator.given_roles = provider.roles(&claims).collect();
        operator.token_ends_s = claims.all["exp"].as_u64();
        if self.cx.node.read(GroupId::SYSTEM).await.is_err() && method.needs_majority() {
            return Err(UNCONFIRMED);
        }
        let operator = self.admit(operator, method).await?;
        if method.is_sensitive() {
            provider.check_step_up(&claims, now_s)?;
        }
        Ok(operator)
    }

    /// A method that only shows the cluster waits for the groups itself, and is checked again before its response.
    async fn admit(&self, operator: Operator, method: &Method) -> Result<Operator> {
        if self.needs_confirmation(&operator, method) {
            self.cx.node.read(GroupId::PUBLIC).await.map_err(|_| UNCONFIRMED)?;
        } else if method.writes && !method.needs_majority() {
            let _ = timeout(REMEDY_WAIT, self.cx.node.read(GroupId::PUBLIC)).await;
        }
        self.check_known(&operator, method)
    }

    /// Checks a caller that was admitted earlier.
    pub async fn check_again(&self, operator: &Operator, method: &Method) -> Result<()> {
        if operator.token_ends_s.is_some_and(|ends_s| ends_s <= self.cx.clock.now_s()) {
            return Err(
                AccessError::Token("the access token has expired; log in again".into()).into()
            );
        }
        if self.needs_confirmation(operator, method) {
            let node = &self.cx.node;
            node.await_recent(GroupId::PUBLIC, RECENT).await.map_err(|_| UNCONFIRMED)?;
            if operator.issuer.is_some() {
                node.await_recent(GroupId::SYSTEM, RECENT).await.map_err(|_| UNCONFIRMED)?;
            }
        }
        self.check_known(operator, method).map(drop)
    }

    /// Returns the reason once the caller of a stream has lost their access, or this node cannot check it.
    pub async fn guard(&self, operator: &Operator, method: &Method) -> ServiceError {
        loop {
            sleep(RECENT).await;
            if let Err(error) = self.check_again(operator, method).await {
                return error;
            }
        }
    }

    /// Checks a certificate for the pages about this node, which need no majority.
    pub fn check_operator(&self, identity: Option<&ConnectionIdentity>) -> Result<()> {
        check_bar(&self.known_bars(), &Operator::authenticate(identity, &self.cx.trust_domain)?)
    }

    /// Checks bars and roles in this node's state. Returns the caller with their present roles.
    pub(crate) fn check_known(&self, operator: &Operator, method: &Method) -> Result<Operator> {
        if self.needs_confirmation(operator, method) {
            check_bar(&self.cx.node.replica(GroupId::PUBLIC)?.bars()?, operator)?;
        } else if !operator.is_service() {
            check_bar(&self.known_bars(), operator)?;
        }
        let mut operator = operator.clone();
        if operator.issuer.is_some() {
            let row = self.cx.node.replica(GroupId::SYSTEM)?.roles(operator.caller)?;
            let names = row.iter().flat_map(|row| &row.roles);
            operator.stored_roles = names.filter_map(|name| Role::named(name)).collect();
        }
        operator.authorize(method)?;
        Ok(operator)
    }

    /// The bars that this node knows, however old. Each call renews the copy in memory.
    pub(crate) fn known_bars(&self) -> Arc<Bars> {
        // A read of a stalled disk would hang.
        if !self.cx.node.disk_is_stalled()
            && let Ok(state) = self.cx.node.replica(GroupId::PUBLIC)
            && let Ok(bars) = state.bars()
        {
            let bars = Arc::new(bars);
            *self.last_bars.lock() = Arc::clone(&bars);
            return bars;
        }
        Arc::clone(&self.last_bars.lock())
    }

    /// The groups at the provider whose members have this role.
    pub(crate) fn groups_with(&self, role: Role) -> Vec<String> {
        let groups = self.staff.iter().flat_map(|provider| &provider.policy.group_roles);
        groups.filter(|(_, given)| *given == role).map(|(group, _)| group.clone()).collect()
    }

    fn needs_confirmation(&self, operator: &Operator, method: &Method) -> bool {
        method.needs_majority() && !operator.is_service() && self.cx.own_id().is_some()
    }
}

fn check_bar(bars: &Bars, operator: &Operator) -> Result<()> {
    if bars.contains(&operator.id()) {
        return Err(AccessError::Barred(operator.actor()).into());
    }
    Ok(())
}
