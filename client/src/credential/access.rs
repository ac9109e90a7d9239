//! The tokens that the credentials of one offer share, and the lease on them.

use rand::RngExt;
use serde::{Deserialize, Serialize};
use sync::random::rng;

use crate::openid::Grant;

const RETIRED_MAX: usize = 8;

pub(crate) fn new_id() -> String {
    hex::encode(rng().random::<[u8; 12]>())
}

/// The tokens of one offer.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Access {
    pub(crate) id: String,
    /// Counts the answers of the token endpoint, and then all changes of this part.
    pub(crate) version: (u64, u64),
    pub(crate) grant: Grant,
    /// The device that took the offer.
    pub(crate) receiver: String,
    /// Names of the records with these tokens, if there are several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) records: Vec<String>,
    /// Whether the issuer has refused the access token.
    pub(crate) needs_refresh: bool,
    pub(crate) lease: Option<Lease>,
    /// Why the refresh token is gone.
    pub(crate) ended: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) loss: Option<Loss>,
    /// The tokens of replaced credentials, which a stale device may still have. They are revoked only after a loss,
    /// because that can end the present grant too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) retired: Vec<Grant>,
}

/// The tokens that revoked devices have.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Loss {
    /// The membership link of the last revocation that this covers.
    pub(crate) link: u32,
    /// Those that the wallet has still to revoke.
    pub(crate) tokens: Vec<Grant>,
    /// Whether the issuer has confirmed the last revocation.
    pub(crate) is_revoked: bool,
}

/// The right of one attempt of one device to use the tokens.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) id: String,
    pub(crate) device: String,
    /// Whether the attempt may have spent the refresh token that is stored beside it.
    pub(crate) may_spend: bool,
}

impl Access {
    pub(crate) fn new(grant: Grant, receiver: String) -> Self {
        Self {
            id: new_id(),
            version: (0, 0),
            grant,
            receiver,
            records: Vec::new(),
            needs_refresh: false,
            lease: None,
            ended: None,
            loss: None,
            retired: Vec::new(),
        }
    }

    /// Whether to ask with the present access token. If it is the only token, the issuer decides when it has expired,
    /// because the device's clock may be wrong.
    pub(crate) fn can_collect(&self) -> bool {
        let is_only_token = self.grant.has_access_token()
            && !self.grant.has_refresh_token()
            && self.ended.is_none();
        !self.needs_refresh && (self.grant.has_access() || is_only_token)
    }

    /// Takes over the tokens of a replaced credential, with the revocations that are still to do.
    pub(crate) fn inherit(&mut self, old: &Self, old_loss: Option<Loss>) {
        // An attested token can be revoked only by the device that received it.
        let is_revocable = |grant: &&Grant| grant.has_refresh_token() && !grant.is_attested();
        self.retired
            .extend([&old.grant].into_iter().chain(&old.retired).filter(is_revocable).cloned());
        self.retired.truncate(RETIRED_MAX);
        let Loss { link, tokens, .. } = old_loss.unwrap_or_default();
        for token in tokens.iter().filter(is_revocable) {
            self.loss.get_or_insert(Loss { link, ..Loss::default() }).tokens.push(token.clone());
        }
        self.count_change();
    }

    /// Keeps a refresh token that may be spent only for its revocation. The new id keeps that from other batches.
    pub(crate) fn retire(&mut self) {
        let old = std::mem::replace(self, Self::new(self.grant.clone(), self.receiver.clone()));
        self.inherit(&old, old.loss.clone());
        if old.grant.has_refresh_token() || old.ended.is_some() {
            self.end("it was restored without its refresh token".into());
        }
    }

    pub(crate) fn set_lease(&mut self, lease: Option<Lease>) {
        self.lease = lease;
        self.count_change();
    }

    pub(crate) fn count_change(&mut self) {
        self.version.1 = self.version.1.saturating_add(1);
    }

    /// Takes the token endpoint's answer. It outranks every version that still has the spent token.
    pub(crate) fn set_grant(&mut self, grant: Grant) {
        (self.grant, self.needs_refresh) = (grant, false);
        self.version.0 = self.version.0.saturating_add(1);
        self.lease.iter_mut().for_each(|lease| lease.may_spend = false);
    }

    pub(crate) fn end(&mut self, reason: String) {
        self.grant.forget_refresh_token();
        self.ended = Some(reason);
    }
}
