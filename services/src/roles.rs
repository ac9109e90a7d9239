//! Roles and their permissions. [`crate::methods::METHODS`] gives each method for staff a [`Rule`]; nothing else grants access.

macro_rules! named {
    ($(#[$doc:meta])* $name:ident { $($variant:ident $text:literal $meaning:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $(#[doc = $meaning] $variant,)+
        }

        impl $name {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// The name in requests and messages.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }
    };
}

named! {
    /// A role of staff. An operator's certificate has the role operator.
    Role {
        Operator "operator" "Runs the cluster, and has no access to single wallets.",
        Auditor "auditor" "Reads the audit log and the state of the cluster.",
        Issuer "issuer" "Invites users, and checks that a wallet is still in use.",
        Support "support" "Helps the owners of wallets.",
        Backend "backend" "A program that creates wallets for its users.",
    }
}

named! {
    /// The right to call some methods.
    Permission {
        Identify "identify" "See one's own name and roles. Needs no role.",
        Observe "observe" "See the state of the cluster.",
        Operate "operate" "Change nodes, groups and limits.",
        Backup "backup" "Export and restore the encrypted state.",
        ManageKeys "manage_keys" "Unlock nodes, and rotate and destroy keys.",
        ManageRoles "manage_roles" "Grant and revoke roles, and bar staff.",
        ReadAudit "read_audit" "Read the audit log and the lists of roles and bars.",
        Invite "invite" "Issue registration tokens.",
        CheckWallet "check_wallet" "Learn whether a wallet is in use.",
        Support "support" "Inspect and erase wallets.",
    }
}

impl Role {
    /// The role with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|role| role.name() == name)
    }

    /// Whether the role has a permission.
    pub const fn has(self, permission: Permission) -> bool {
        use Permission::*;
        matches!(
            (self, permission),
            (_, Identify)
                | (
                    Self::Operator,
                    Observe | Operate | Backup | ManageKeys | ManageRoles | ReadAudit | Invite
                )
                | (Self::Auditor, Observe | ReadAudit)
                | (Self::Issuer, Invite | CheckWallet)
                | (Self::Support, Invite | CheckWallet | Support)
                | (Self::Backend, Observe | Invite)
        )
    }
}

impl Permission {
    /// Whether a caller with an access token needs a recent login with several factors.
    pub const fn is_sensitive(self) -> bool {
        matches!(
            self,
            Self::Operate | Self::Backup | Self::ManageKeys | Self::ManageRoles | Self::Support
        )
    }
}

/// When a request gets its leaf in the log of group 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audit {
    /// Never: it reads only the state of the cluster.
    Never,
    /// Before it runs. Without the leaf, it is refused.
    Before,
    /// As before, but once a minute for each caller: it is one of many steps of a backup or restore.
    Batched,
    /// As soon as group 0 has a majority. The request does not wait, because it may be the remedy.
    Later,
}

/// Who needs a second person for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecondPerson {
    /// No caller.
    Never,
    /// Callers with access tokens. An operator with a certificate acts alone.
    WithToken,
    /// Every caller.
    Always,
    /// Every caller whose request shortens the time for which existing backups are kept.
    IfShorter,
    /// Every caller, and the method collects the approvals itself, because it runs without a majority.
    ByMethod,
}

/// The rules of a method for staff.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The caller needs a role with this permission.
    pub permission: Permission,
    /// How the request is recorded.
    pub audit: Audit,
    /// Whether one person may do it alone.
    pub second_person: SecondPerson,
}
