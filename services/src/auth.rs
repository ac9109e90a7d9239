//! Authentication: members by their sessions, staff by certificates or access tokens, owners by access tokens.
//!
//! A push needs none of these, because it carries its own signatures.

use std::sync::Arc;

use http::HeaderMap;
use parking_lot::Mutex;
use proto::v1::ProviderReply;
use rand::RngExt;
use store::rows::Bars;

use crate::context::Context;
use crate::error::{AccessError, Result, ServiceError};
use crate::keys::Keys;
use crate::methods::Method;
use crate::registers::Registers;

mod bearer;
pub(crate) mod oidc;
pub(crate) mod operator;
mod replay;
pub(crate) mod session;
mod staff;

use oidc::{OidcPolicy, Provider};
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
    /// The bars as they were last read, for the time in which the replica is stalled or damaged.
    last_bars: Mutex<Arc<Bars>>,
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
            last_bars: Mutex::default(),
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
}
