//! Authentication: members by their sessions, staff by certificates or access tokens, owners by access tokens.
//!
//! A push needs none of these, because it carries its own signatures.

use std::sync::Arc;

use http::HeaderMap;
use proto::v1::ProviderReply;
use rand::RngExt;
use types::GroupId;

use crate::context::Context;
use crate::error::{AccessError, Result, ServiceError};
use crate::keys::Keys;
use crate::methods::Method;
use crate::registers::Registers;
use crate::roles::{Audit, Permission, Role};

mod bearer;
pub(crate) mod oidc;
pub(crate) mod operator;
mod replay;
pub(crate) mod session;

use oidc::{OidcPolicy, Provider};
use operator::Operator;
use replay::SeenProofs;

/// The owner of wallets, as the gate has authenticated them.
#[derive(Clone)]
pub struct Account {
    pub(crate) issuer: String,
    pub(crate) subject: String,
}

/// Checks the credentials in the headers of a request.
pub struct Authenticator {
    cx: Arc<Context>,
    keys: Arc<Keys>,
    registers: Arc<Registers>,
    /// The proofs of sessions.
    proofs: SeenProofs,
    /// Drawn at the start of the process, and kept in memory only.
    pass_key: [u8; 32],
    /// The identity providers.
    staff: Option<Provider>,
    owners: Option<Provider>,
}

impl Authenticator {
    pub(crate) fn new(
        cx: Arc<Context>,
        keys: Arc<Keys>,
        registers: Arc<Registers>,
        [staff, owners]: [Option<OidcPolicy>; 2],
        proofs_max: usize,
    ) -> Self {
        Self {
            cx,
            keys,
            registers,
            proofs: SeenProofs::new(proofs_max),
            pass_key: kms::rng().random(),
            staff: staff.map(Provider::new),
            owners: owners.map(Provider::new),
        }
    }

    fn provider(&self, for_staff: bool) -> Result<&Provider, String> {
        let (provider, setting) = if for_staff {
            (&self.staff, "oidc.issuer")
        } else {
            (&self.owners, "oidc.owner_issuer")
        };
        provider.as_ref().ok_or_else(|| {
            format!("this node has no identity provider for this; its setting {setting} is empty")
        })
    }

    /// Tells a client how to log in, as staff or as an owner.
    pub fn describe_provider(&self, for_staff: bool) -> Result<ProviderReply> {
        Ok(self.provider(for_staff).map_err(ServiceError::Refused)?.policy.login.clone())
    }

    /// Authenticates the owner of an account.
    pub async fn admit_owner(
        &self,
        method: &Method,
        headers: &HeaderMap,
        target: (&str, &str),
    ) -> Result<Account> {
        let provider = self.provider(false).map_err(AccessError::Token)?;
        let now_s = self.cx.clock.now_s();
        let claims = provider.authenticate(self, headers, target).await?;
        if method.is_sensitive() {
            provider.check_step_up(&claims, now_s)?;
        }
        Ok(Account { issuer: provider.policy.login.issuer.clone(), subject: claims.sub })
    }

    /// Authenticates staff, and checks their roles in a linearizable state. Only the methods that show or repair a
    /// cluster without a majority then fall back to this node's state.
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
        let node = &self.cx.node;
        let mut operator = Operator::subject(&provider.policy.login.issuer, &claims.sub);
        let reader = match node.read(GroupId::SYSTEM).await {
            Err(_)
                if method.rule.is_some_and(|rule| {
                    rule.permission == Permission::Observe || rule.audit == Audit::Later
                }) =>
            {
                node.replica(GroupId::SYSTEM)?
            }
            reader => reader?,
        };
        operator.roles = reader
            .roles(operator.caller)?
            .iter()
            .flat_map(|row| &row.roles)
            .filter_map(|name| Role::named(name))
            .collect();
        for role in provider.roles(&claims) {
            if !operator.roles.contains(&role) {
                operator.roles.push(role);
            }
        }
        operator.authorize(method)?;
        if method.is_sensitive() {
            provider.check_step_up(&claims, now_s)?;
        }
        Ok(operator)
    }
}
