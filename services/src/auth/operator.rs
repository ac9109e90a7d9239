//! Staff, authenticated by a certificate of the cluster's CA or by an access token.

use net::listener::CertificateValidity;
use net::{ConnectionIdentity, IdentityKind};
use proto::admin::Subject;
use store::Caller;
use store::rows::{StaffId, StaffKind};

use crate::error::{AccessError, Result, ServiceError};
use crate::methods::Method;
use crate::roles::{Permission, Role};

/// An operator or another member of staff.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operator {
    /// The name in the certificate, or the subject of the token.
    pub(crate) name: String,
    /// The identity provider; `None` for a certificate.
    pub(crate) issuer: Option<String>,
    pub(crate) caller: Caller,
    /// The roles in group 0, when they were last read.
    pub(super) stored_roles: Vec<Role>,
    /// The roles that the certificate or the groups in the token give.
    pub(super) given_roles: Vec<Role>,
    /// Expiry of the token, in Unix seconds.
    pub(super) token_ends_s: Option<u64>,
    /// `None` for a token, and for callers in the node's own process.
    pub(crate) validity: Option<CertificateValidity>,
}

impl Operator {
    /// The operator that the connection's certificate names.
    ///
    /// Fails with [`ServiceError::Operator`] without a certificate, or with one of another kind or cluster.
    pub fn authenticate(identity: Option<&ConnectionIdentity>, cluster: &str) -> Result<Self> {
        match identity {
            Some(ConnectionIdentity {
                kind: IdentityKind::Operator, cluster: own, name, ..
            }) if own == cluster => Ok(Self::certified(cluster, name)),
            _ => Err(ServiceError::Operator),
        }
    }

    /// The holder of a certificate with this name.
    pub(crate) fn certified(cluster: &str, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            issuer: None,
            caller: Caller::named(&format!("spiffe://{cluster}/operator/{name}")),
            stored_roles: Vec::new(),
            given_roles: vec![Role::Operator],
            token_ends_s: None,
            validity: None,
        }
    }

    /// The subject of an identity provider, without its roles.
    pub(crate) fn subject(issuer: &str, subject: &str) -> Self {
        let caller = Caller::named(&format!("{issuer} {subject}"));
        Self {
            name: subject.to_owned(),
            issuer: Some(issuer.to_owned()),
            caller,
            stored_roles: Vec::new(),
            given_roles: Vec::new(),
            token_ends_s: None,
            validity: None,
        }
    }

    fn roles(&self) -> impl Iterator<Item = &Role> {
        let is_added =
            |role: &&Role| self.given_roles.contains(role) && !self.stored_roles.contains(role);
        self.stored_roles.iter().chain(Role::ALL.iter().filter(is_added))
    }

    /// The caller as a bar names them.
    pub(crate) fn id(&self) -> StaffId {
        let kind = if self.issuer.is_some() { StaffKind::Login } else { StaffKind::Certificate };
        StaffId { name: self.name.clone(), kind }
    }

    /// Whether this is a service in the node's own process. No certificate has a colon in its name.
    pub(super) fn is_service(&self) -> bool {
        self.issuer.is_none() && self.name.contains(':')
    }

    /// Checks that a role of the caller has the permission of a method. A method without a rule is for no role.
    pub fn authorize(&self, method: &Method) -> Result<()> {
        let permission = method.rule.ok_or(ServiceError::Operator)?.permission;
        if permission == Permission::Identify || self.roles().any(|role| role.has(permission)) {
            return Ok(());
        }
        Err(AccessError::Forbidden { caller: self.actor(), permission }.into())
    }

    /// Whether this is the schedule of backups in a node's own process. No certificate can have its name.
    pub(crate) fn is_schedule(&self) -> bool {
        self.issuer.is_none() && self.name.starts_with("schedule:")
    }

    /// The name and the roles, as staff see them.
    pub fn into_subject(self) -> Subject {
        let roles = self.roles().map(|role| role.name().to_owned()).collect();
        Subject {
            name: self.name,
            roles,
            issuer: self.issuer.unwrap_or_default(),
            ..Subject::default()
        }
    }

    /// The name in the audit log and in histories.
    pub(crate) fn actor(&self) -> String {
        format!("{} {}", if self.issuer.is_some() { "staff" } else { "operator" }, self.name)
    }
}
