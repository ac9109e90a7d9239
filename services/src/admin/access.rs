//! Shows and changes the roles of staff and the limits of wallets.

use proto::admin::{RoleRequest, RolesReply, SetLimitsRequest, Subject, WalletLimits};
use store::Policy;
use store::command::SystemCommand;
use store::formats::EXPIRY_LEVEL;
use store::rows::{Bars, RoleRow, StaffId, StaffKind, Switch};
use types::GroupId;

use super::AdminService;
use crate::auth::operator::Operator;
use crate::error::{Result, ServiceError};
use crate::roles::Role;

impl AdminService {
    /// Lists the staff with their roles.
    pub async fn roles(&self) -> Result<RolesReply> {
        self.cx.check_group(GroupId::SYSTEM)?;
        let bars = self.read_bars().await?;
        let rows = self.cx.node.read(GroupId::SYSTEM).await?.all_roles()?;
        let staff = rows.into_iter().filter(|row| row.issuer != Switch::ISSUER);
        let mut subjects: Vec<_> = staff.map(|row| to_subject(row, &bars)).collect();
        subjects.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(RolesReply { subjects })
    }

    /// Grants or revokes a role, and says whether that has changed anything.
    pub async fn change_role(
        &self,
        operator: &Operator,
        request: RoleRequest,
        is_granted: bool,
    ) -> Result<Subject> {
        let RoleRequest { subject, role, request_id, mut issuer } = request;
        let Some(named) = Role::named(&role) else {
            let roles: Vec<_> = Role::ALL.iter().map(|role| role.name()).collect();
            return Err(ServiceError::Malformed(format!("a role is one of {}", roles.join(", "))));
        };
        if !crypto::jwt::is_subject(&subject)
            || !(issuer.is_empty() || crypto::jwt::is_subject(&issuer))
        {
            return Err(ServiceError::malformed(
                "subject and issuer have 1 to 255 printable ASCII characters",
            ));
        }
        if issuer == Switch::ISSUER {
            return Err(ServiceError::malformed(
                "this issuer is reserved; name an identity provider",
            ));
        }
        if issuer.is_empty() {
            let provider = self.auth.describe_provider(true).map_err(|error| {
                ServiceError::Refused(format!("{error}. A certificate has no stored role; `holdfast admin bar` ends its access"))
            });
            issuer = provider?.issuer;
        }
        self.cx.check_group(GroupId::SYSTEM)?;
        let caller = Operator::subject(&issuer, &subject).caller;
        let bars = self.read_bars().await?;
        let mut operation = self.operation(operator, &request_id)?;
        // A request without effect gets its receipt under another id, so that a retry has the same answer.
        let idle = operation.step("unchanged", 0);
        let before = self.cx.node.read(GroupId::SYSTEM).await?;
        let has_role = before.roles(caller)?.is_some_and(|row| row.roles.contains(&role));
        let changed = before.has_receipt(operation.caller, operation.request)?
            || (has_role != is_granted && !before.has_receipt(idle.caller, idle.request)?);
        if !changed {
            operation = idle;
        }
        let row = RoleRow { issuer, subject, roles: vec![role] };
        let change = SystemCommand::ChangeRoles { subject: caller, row: row.clone(), is_granted };
        self.submit(GroupId::SYSTEM, operation, change).await?;
        let now = self.cx.node.read(GroupId::SYSTEM).await?.roles(caller)?;
        Ok(Subject {
            changed: Some(changed),
            groups_with_role: if is_granted { Vec::new() } else { self.auth.groups_with(named) },
            ..to_subject(now.unwrap_or(RoleRow { roles: Vec::new(), ..row }), &bars)
        })
    }

    /// The limits in group 1, which every node has and a backup restores.
    async fn policy(&self) -> Result<Policy> {
        self.cx.check_group(GroupId::PUBLIC)?;
        Ok(self.cx.read(GroupId::PUBLIC).await?.policy()?)
    }

    /// The limits of each wallet.
    pub async fn limits(&self) -> Result<WalletLimits> {
        let Policy { wallet_bytes: bytes, wallet_records: records, wallet_links: links, .. } =
            self.policy().await?;
        let history_s = self.cx.node.replica(GroupId::PUBLIC)?.retention_s()?;
        Ok(WalletLimits { bytes, records, links, history_s })
    }

    /// Changes the limits group by group, and last in the one that shows them.
    pub async fn set_limits(
        &self,
        operator: &Operator,
        request: SetLimitsRequest,
    ) -> Result<WalletLimits> {
        let WalletLimits { bytes, records, links, history_s } = request.limits.unwrap_or_default();
        if history_s.is_some() {
            self.cx.node.require_level(EXPIRY_LEVEL).await?;
        }
        let old = self.policy().await?;
        let most = Policy::default();
        if bytes > most.wallet_bytes || records > most.wallet_records || links > most.wallet_links {
            let Policy { wallet_bytes, wallet_records, wallet_links, .. } = most;
            return Err(ServiceError::Malformed(format!(
                "a wallet has at most {wallet_bytes} bytes, {wallet_records} records and {wallet_links} links"
            )));
        }
        let policy = Policy {
            wallet_bytes: if bytes == 0 { old.wallet_bytes } else { bytes },
            wallet_records: if records == 0 { old.wallet_records } else { records },
            wallet_links: if links == 0 { old.wallet_links } else { links },
            ..old
        };
        let operation = self.operation(operator, &request.request_id)?;
        let groups = self.cx.wallet_groups().await?;
        for group in groups.iter().copied().chain([GroupId::PUBLIC]) {
            self.submit(group, operation, SystemCommand::SetPolicy(policy.clone())).await?;
        }
        if let Some(retention) = history_s.map(SystemCommand::SetRetention) {
            self.submit(GroupId::PUBLIC, operation.step("retention", 0), retention).await?;
        }
        if !self.cx.has_only_wallet_groups(groups.len()).await? {
            return Err(ServiceError::Unavailable("new groups may lack these limits; try again"));
        }
        self.limits().await
    }
}

fn to_subject(RoleRow { issuer, subject, roles }: RoleRow, bars: &Bars) -> Subject {
    let barred = bars.contains(&StaffId { name: subject.clone(), kind: StaffKind::Login });
    Subject { name: subject, roles, issuer, barred, ..Subject::default() }
}
