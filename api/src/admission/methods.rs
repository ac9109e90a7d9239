//! The table of all gRPC methods: required credentials, priority, and whether a method writes.
//!
//! Methods missing here do not exist. A test compares the table with the schema.

/// Credentials that the gate requires for a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// None: the method reveals nothing about any wallet.
    Anyone,
    /// None: the request is signed, and its handler verifies the signature.
    Signed,
    /// A session token and a DPoP proof.
    Session,
    /// An operator's certificate.
    Operator,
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
}

const fn method(path: &'static str, access: Access, writes: bool, priority: Priority) -> Method {
    Method { path, access, writes, priority, is_probe: false }
}

const fn probe(path: &'static str) -> Method {
    Method { is_probe: true, ..method(path, Access::Anyone, false, Priority::Read) }
}

/// All methods.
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
    method("/holdfast.admin.v1.Admin/Bootstrap", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Join", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Remove", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Drain", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Transfer", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Unlock", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Status", Access::Operator, false, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Nodes", Access::Operator, false, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Groups", Access::Operator, false, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Slots", Access::Operator, false, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/MoveSlot", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/HoldSlots", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Export", Access::Operator, false, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Journal", Access::Operator, false, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Restore", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/NoteBackup", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/ScheduleBackups", Access::Operator, true, Priority::Urgent),
    method("/holdfast.admin.v1.Admin/Recover", Access::Operator, true, Priority::Urgent),
    probe("/grpc.health.v1.Health/Check"),
    probe("/grpc.health.v1.Health/Watch"),
    probe("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"),
    probe("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"),
];

impl Method {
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
            ];
            let is_open = method.is_probe || open.iter().any(|end| path.ends_with(end));
            assert_eq!(access == Access::Anyone, is_open, "{path}");
            let is_admin = path.starts_with("/holdfast.admin.");
            assert_eq!(access == Access::Operator, is_admin, "{path}");
            let is_urgent =
                is_admin || path.starts_with("/holdfast.v1.Recovery/") || path.ends_with("Attempt");
            assert_eq!(priority == Priority::Urgent, is_urgent, "{path}");
        }
        assert!(Priority::Urgent > Priority::Write && Priority::Write > Priority::Read);
        assert_eq!(Method::of("/holdfast.v1.Wallets/Push").unwrap().priority, Priority::Write);
        assert_eq!(Method::of("/holdfast.v1.Wallets/Pull").unwrap().priority, Priority::Read);
    }
}
