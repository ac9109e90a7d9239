//! The table of all gRPC methods: required credentials and permissions, priority, and whether a method writes.
//!
//! Methods missing here do not exist. A test compares the table with the schema.

use crate::roles::Audit::{self, Batched, Before, Later};
use crate::roles::Permission::{self, *};
use crate::roles::Rule;
use crate::roles::SecondPerson::{self, Always, ByMethod, IfShorter, Never, WithToken};

/// Credentials that the gate requires for a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// None: the method reveals nothing about any wallet.
    Anyone,
    /// None: the request is signed, and its handler verifies the signature.
    Signed,
    /// A session token and a DPoP proof.
    Session,
    /// An operator's certificate, or an access token for staff. [`Method::rule`] says who may call.
    Operator,
    /// The access token of a wallet's owner. A method that writes to a wallet needs several factors.
    Account,
}

/// Priority of a request. As load grows, the node rejects the lower ones first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Reads, and requests that prepare a read.
    Read,
    /// Writes.
    Write,
    /// A write that found no permit as [`Priority::Write`] and may prove urgent.
    Undecided,
    /// Recovery, membership changes and requests of operators.
    Urgent,
}

/// A method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Method {
    /// Its path, as in `/holdfast.v1.Wallets/Push`.
    pub path: &'static str,
    /// Required credentials.
    pub access: Access,
    /// Whether it changes state. If so, a missing response leaves the outcome unknown.
    pub writes: bool,
    /// Its priority.
    pub priority: Priority,
    /// Whether it serves monitoring instead of wallets.
    pub is_probe: bool,
    /// For staff: permission, audit leaf and second person.
    pub rule: Option<Rule>,
}

const fn method(path: &'static str, access: Access, writes: bool, priority: Priority) -> Method {
    Method { path, access, writes, priority, is_probe: false, rule: None }
}

const fn staff(
    path: &'static str,
    writes: bool,
    permission: Permission,
    audit: Audit,
    second_person: SecondPerson,
) -> Method {
    Method {
        rule: Some(Rule { permission, audit, second_person }),
        ..method(path, Access::Operator, writes, Priority::Urgent)
    }
}

const fn probe(path: &'static str) -> Method {
    Method { is_probe: true, ..method(path, Access::Anyone, false, Priority::Read) }
}

/// All methods.
#[rustfmt::skip]
pub const METHODS: &[Method] = &[
    method("/holdfast.v1.Wallets/Create", Access::Signed, true, Priority::Write),
    method("/holdfast.v1.Wallets/Push", Access::Signed, true, Priority::Write),
    method("/holdfast.v1.Wallets/Pull", Access::Session, false, Priority::Read),
    method("/holdfast.v1.Wallets/Watch", Access::Session, false, Priority::Read),
    method("/holdfast.v1.Devices/Challenge", Access::Anyone, false, Priority::Read),
    method("/holdfast.v1.Devices/OpenSession", Access::Signed, false, Priority::Read),
    method("/holdfast.v1.Devices/Links", Access::Session, false, Priority::Read),
    method("/holdfast.v1.Recovery/Challenge", Access::Anyone, false, Priority::Urgent),
    method("/holdfast.v1.Recovery/Open", Access::Signed, false, Priority::Urgent),
    method("/holdfast.v1.Healing/Heal", Access::Signed, true, Priority::Write),
    method("/holdfast.v1.Approvals/Open", Access::Session, true, Priority::Read),
    method("/holdfast.v1.Approvals/Send", Access::Anyone, true, Priority::Read),
    method("/holdfast.v1.Approvals/Receive", Access::Anyone, false, Priority::Read),
    method("/holdfast.v1.Passphrases/BeginRegistration", Access::Session, true, Priority::Read),
    method("/holdfast.v1.Passphrases/FinishRegistration", Access::Session, true, Priority::Read),
    method("/holdfast.v1.Passphrases/BeginAttempt", Access::Anyone, true, Priority::Urgent),
    method("/holdfast.v1.Passphrases/FinishAttempt", Access::Anyone, true, Priority::Urgent),
    method("/holdfast.v1.StatusLists/Fetch", Access::Anyone, false, Priority::Read),
    method("/holdfast.v1.Accounts/Provider", Access::Anyone, false, Priority::Read),
    method("/holdfast.v1.Accounts/Register", Access::Account, true, Priority::Read),
    method("/holdfast.v1.Accounts/List", Access::Account, false, Priority::Read),
    method("/holdfast.v1.Accounts/Bind", Access::Account, true, Priority::Read),
    method("/holdfast.v1.Accounts/RevokeDevices", Access::Account, true, Priority::Urgent),
    method("/holdfast.v1.Accounts/Erase", Access::Account, true, Priority::Read),
    method("/holdfast.v1.Audit/History", Access::Session, false, Priority::Read),
    method("/holdfast.v1.Audit/Prove", Access::Session, false, Priority::Read),
    method("/holdfast.v1.Audit/Writers", Access::Session, false, Priority::Read),
    method("/holdfast.v1.Audit/ErasureCertificate", Access::Anyone, false, Priority::Read),
    staff("/holdfast.admin.v1.Admin/Bootstrap", true, Operate, Later, Never),
    staff("/holdfast.admin.v1.Admin/Join", true, Operate, Before, Never),
    staff("/holdfast.admin.v1.Admin/Remove", true, Operate, Before, WithToken),
    staff("/holdfast.admin.v1.Admin/Drain", true, Operate, Before, Never),
    staff("/holdfast.admin.v1.Admin/Transfer", true, Operate, Later, Never),
    staff("/holdfast.admin.v1.Admin/Recover", true, Operate, Later, ByMethod),
    staff("/holdfast.admin.v1.Admin/MoveSlot", true, Operate, Before, Never),
    staff("/holdfast.admin.v1.Admin/ResizeGroups", true, Operate, Before, Never),
    staff("/holdfast.admin.v1.Admin/PauseBackground", true, Operate, Before, Never),
    staff("/holdfast.admin.v1.Admin/HoldFormatLevel", true, Operate, Before, Never),
    staff("/holdfast.admin.v1.Admin/SetLimits", true, Operate, Before, Always),
    staff("/holdfast.admin.v1.Admin/Status", false, Observe, Audit::Never, Never),
    staff("/holdfast.admin.v1.Admin/Nodes", false, Observe, Audit::Never, Never),
    staff("/holdfast.admin.v1.Admin/Groups", false, Observe, Audit::Never, Never),
    staff("/holdfast.admin.v1.Admin/Slots", false, Observe, Audit::Never, Never),
    staff("/holdfast.admin.v1.Admin/Limits", false, Observe, Audit::Never, Never),
    staff("/holdfast.admin.v1.Admin/Keys", false, Observe, Audit::Never, Never),
    staff("/holdfast.admin.v1.Admin/HoldSlots", true, Backup, Batched, Never),
    staff("/holdfast.admin.v1.Admin/Export", false, Backup, Before, Never),
    staff("/holdfast.admin.v1.Admin/Journal", false, Backup, Batched, Never),
    staff("/holdfast.admin.v1.Admin/Restore", true, Backup, Batched, Never),
    staff("/holdfast.admin.v1.Admin/NoteBackup", true, Backup, Before, Never),
    staff("/holdfast.admin.v1.Admin/NoteJournal", true, Backup, Batched, Never),
    staff("/holdfast.admin.v1.Admin/OpenKeys", false, Backup, Batched, Never),
    staff("/holdfast.admin.v1.Admin/ExtractWallet", true, Backup, Before, Always),
    staff("/holdfast.admin.v1.Admin/ScheduleBackups", true, Backup, Before, IfShorter),
    staff("/holdfast.admin.v1.Admin/Unlock", true, ManageKeys, Later, Never),
    staff("/holdfast.admin.v1.Admin/UnlockShare", true, ManageKeys, Later, Never),
    staff("/holdfast.admin.v1.Admin/RotateKeys", true, ManageKeys, Before, Never),
    staff("/holdfast.admin.v1.Admin/DestroyEpoch", true, ManageKeys, Before, Always),
    staff("/holdfast.admin.v1.Admin/DrillKeys", false, ManageKeys, Before, Never),
    staff("/holdfast.admin.v1.Admin/Identity", false, Identify, Audit::Never, Never),
    staff("/holdfast.admin.v1.Admin/Roles", false, ReadAudit, Before, Never),
    staff("/holdfast.admin.v1.Admin/GrantRole", true, ManageRoles, Before, WithToken),
    staff("/holdfast.admin.v1.Admin/RevokeRole", true, ManageRoles, Before, Never),
    staff("/holdfast.admin.v1.Admin/Bars", false, ReadAudit, Before, Never),
    staff("/holdfast.admin.v1.Admin/Bar", true, ManageRoles, Before, Never),
    staff("/holdfast.admin.v1.Admin/Unbar", true, ManageRoles, Before, WithToken),
    staff("/holdfast.admin.v1.Admin/Invite", true, Invite, Before, Never),
    staff("/holdfast.admin.v1.Admin/CheckWallet", true, CheckWallet, Before, Never),
    staff("/holdfast.admin.v1.Admin/InspectWallet", true, Support, Before, Never),
    staff("/holdfast.admin.v1.Admin/EraseWallet", true, Support, Before, Always),
    probe("/grpc.health.v1.Health/Check"),
    probe("/grpc.health.v1.Health/Watch"),
    probe("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"),
    probe("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"),
];

impl Method {
    /// Whether neither monitoring nor staff need it. Staff ask for the identity provider before they log in.
    pub fn is_for_clients(&self) -> bool {
        !self.is_probe && self.access != Access::Operator && !self.path.ends_with("/Provider")
    }

    /// The files of the audit log, below `/audit`. They have no gRPC method.
    pub const READ_LOG: Method = staff("GET /audit/", false, ReadAudit, Audit::Never, Never);
    /// The same for files that are public.
    pub const READ_PUBLIC_LOG: Method =
        method("GET /audit/", Access::Anyone, false, Priority::Read);

    /// Whether a caller with an access token needs a recent login with several factors.
    pub fn is_sensitive(&self) -> bool {
        self.rule.map_or(self.writes && !self.path.ends_with("/Register"), |rule| {
            rule.permission.is_sensitive()
        })
    }

    /// Whether a majority must confirm the access of staff. The other methods show or repair a cluster without one.
    pub fn needs_majority(&self) -> bool {
        self.rule.is_some_and(|rule| rule.permission != Observe && rule.audit != Later)
    }

    /// The method with exactly this path.
    pub fn of(path: &str) -> Option<&'static Self> {
        METHODS.iter().find(|method| method.path == path)
    }

    /// Its name without package, for metrics and logs: `Wallets/Push`.
    pub fn name(&self) -> &'static str {
        self.path.rsplit_once('.').map_or(self.path, |(_, name)| name)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeSet;

    use prost::Message;
    use prost_types::FileDescriptorSet;

    use super::*;

    #[test]
    fn the_table_has_exactly_the_methods_of_the_schema() {
        for (package, descriptors) in [
            ("/holdfast.v1.", proto::PUBLIC_DESCRIPTORS),
            ("/grpc.health.", tonic_health::pb::FILE_DESCRIPTOR_SET),
            ("/holdfast.admin.", proto::ADMIN_DESCRIPTORS),
        ] {
            let mut expected = BTreeSet::new();
            for file in FileDescriptorSet::decode(descriptors).unwrap().file {
                for service in &file.service {
                    let path = format!("/{}.{}", file.package(), service.name());
                    let methods = service.method.iter();
                    expected.extend(methods.map(|method| format!("{path}/{}", method.name())));
                }
            }
            let paths = METHODS.iter().map(|method| method.path.to_owned());
            let found: BTreeSet<_> = paths.filter(|path| path.starts_with(package)).collect();
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn access_and_priority_follow_from_the_service() {
        for method in METHODS {
            let Method { path, access, priority, .. } = *method;
            let open = [
                "/Challenge",
                "Approvals/Send",
                "Approvals/Receive",
                "Attempt",
                "StatusLists/Fetch",
                "Accounts/Provider",
                "/ErasureCertificate",
            ];
            let is_open = method.is_probe || open.iter().any(|end| path.ends_with(end));
            assert_eq!(access == Access::Anyone, is_open, "{path}");
            let is_admin = path.starts_with("/holdfast.admin.");
            assert_eq!(access == Access::Operator, is_admin, "{path}");
            assert_eq!(method.rule.is_some(), is_admin, "{path}");
            assert!(
                method.rule.is_none_or(|rule| !method.writes || rule.audit != Audit::Never),
                "{path}"
            );
            let is_urgent = is_admin
                || path.starts_with("/holdfast.v1.Recovery/")
                || path.ends_with("Attempt")
                || path.ends_with("/RevokeDevices");
            assert_eq!(priority == Priority::Urgent, is_urgent, "{path}");
        }
        assert!(Priority::Urgent > Priority::Write && Priority::Write > Priority::Read);
        assert_eq!(Method::of("/holdfast.v1.Wallets/Push").unwrap().priority, Priority::Write);
        assert_eq!(Method::of("/holdfast.v1.Wallets/Pull").unwrap().priority, Priority::Read);
    }
}
