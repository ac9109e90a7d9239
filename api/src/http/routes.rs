//! The table of HTTP/JSON routes: the gRPC method of each, and the form of its response.
//!
//! Routes missing here do not exist. A test compares the table with the methods, so that both protocols offer the
//! same.

use http::Method;

/// Form of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Object,
    /// An object, with status 201 and the location of the created resource.
    Created,
    /// An array with one object per message of a stream.
    Array,
    /// Server-sent events, one per message of a stream.
    Events,
}

pub(crate) struct Route {
    /// `GET` has its parameters in the query, `POST` and `PUT` in the body, and `DELETE` has none.
    pub(crate) verb: Method,
    /// Path. A name in braces is a field of the request message, except in [`HEAD_PATH`].
    pub(crate) path: &'static str,
    /// Path of the gRPC method.
    pub(crate) method: &'static str,
    pub(crate) form: Form,
}

/// Path of pushes. Its wallet must be the one in the signed head.
pub(crate) const HEAD_PATH: &str = "/v1/wallets/{wallet}/head";

const fn route(verb: Method, path: &'static str, method: &'static str, form: Form) -> Route {
    Route { verb, path, method, form }
}

/// All routes.
#[rustfmt::skip]
pub(crate) const ROUTES: &[Route] = &[
    route(Method::POST, "/v1/wallets", "/holdfast.v1.Wallets/Create", Form::Created),
    route(Method::GET, "/v1/wallets/{wallet}", "/holdfast.v1.Wallets/Pull", Form::Array),
    route(Method::PUT, HEAD_PATH, "/holdfast.v1.Wallets/Push", Form::Object),
    route(Method::GET, "/v1/wallets/{wallet}/watch", "/holdfast.v1.Wallets/Watch", Form::Events),
    route(Method::GET, "/v1/wallets/{wallet}/links", "/holdfast.v1.Devices/Links", Form::Array),
    route(Method::POST, "/v1/challenges", "/holdfast.v1.Devices/Challenge", Form::Object),
    route(Method::POST, "/v1/sessions", "/holdfast.v1.Devices/OpenSession", Form::Object),
    route(Method::POST, "/v1/recovery/challenges", "/holdfast.v1.Recovery/Challenge", Form::Object),
    route(Method::POST, "/v1/recovery/sessions", "/holdfast.v1.Recovery/Open", Form::Object),
    route(Method::POST, "/v1/healing", "/holdfast.v1.Healing/Heal", Form::Object),
    route(Method::POST, "/v1/mailboxes", "/holdfast.v1.Approvals/Open", Form::Object),
    route(Method::PUT, "/v1/mailboxes/{mailbox}/{number}", "/holdfast.v1.Approvals/Send", Form::Object),
    route(Method::GET, "/v1/mailboxes/{mailbox}/{number}", "/holdfast.v1.Approvals/Receive", Form::Object),
    route(Method::POST, "/v1/passphrases/registrations", "/holdfast.v1.Passphrases/BeginRegistration", Form::Object),
    route(Method::POST, "/v1/passphrases", "/holdfast.v1.Passphrases/FinishRegistration", Form::Object),
    route(Method::POST, "/v1/passphrases/attempts", "/holdfast.v1.Passphrases/BeginAttempt", Form::Object),
    route(Method::POST, "/v1/passphrases/proofs", "/holdfast.v1.Passphrases/FinishAttempt", Form::Object),
    route(Method::POST, "/v1/status-lists", "/holdfast.v1.StatusLists/Fetch", Form::Object),
    route(Method::GET, "/v1/accounts/provider", "/holdfast.v1.Accounts/Provider", Form::Object),
    route(Method::POST, "/v1/accounts/registrations", "/holdfast.v1.Accounts/Register", Form::Object),
    route(Method::GET, "/v1/accounts/wallets", "/holdfast.v1.Accounts/List", Form::Object),
    route(Method::PUT, "/v1/accounts/wallets/{wallet}", "/holdfast.v1.Accounts/Bind", Form::Object),
    route(Method::POST, "/v1/accounts/wallets/{wallet}/revocations", "/holdfast.v1.Accounts/RevokeDevices", Form::Object),
    route(Method::POST, "/v1/accounts/wallets/{wallet}/erasure", "/holdfast.v1.Accounts/Erase", Form::Object),
    route(Method::GET, "/v1/wallets/{wallet}/history", "/holdfast.v1.Audit/History", Form::Object),
    route(Method::GET, "/v1/wallets/{wallet}/history/{seq}/{id}", "/holdfast.v1.Audit/Prove", Form::Object),
    route(Method::POST, "/v1/wallets/{wallet}/writers", "/holdfast.v1.Audit/Writers", Form::Object),
    route(Method::GET, "/v1/erasures/{wallet}", "/holdfast.v1.Audit/ErasureCertificate", Form::Object),
    route(Method::GET, "/v1/admin/status", "/holdfast.admin.v1.Admin/Status", Form::Object),
    route(Method::GET, "/v1/admin/nodes", "/holdfast.admin.v1.Admin/Nodes", Form::Object),
    route(Method::POST, "/v1/admin/nodes", "/holdfast.admin.v1.Admin/Join", Form::Object),
    route(Method::DELETE, "/v1/admin/nodes/{name}", "/holdfast.admin.v1.Admin/Remove", Form::Object),
    route(Method::POST, "/v1/admin/nodes/{name}/drain", "/holdfast.admin.v1.Admin/Drain", Form::Object),
    route(Method::GET, "/v1/admin/groups", "/holdfast.admin.v1.Admin/Groups", Form::Object),
    route(Method::POST, "/v1/admin/groups/{group}/transfer", "/holdfast.admin.v1.Admin/Transfer", Form::Object),
    route(Method::GET, "/v1/admin/groups/{group}/export", "/holdfast.admin.v1.Admin/Export", Form::Array),
    route(Method::GET, "/v1/admin/groups/{group}/journal", "/holdfast.admin.v1.Admin/Journal", Form::Object),
    route(Method::POST, "/v1/admin/groups/{group}/restore", "/holdfast.admin.v1.Admin/Restore", Form::Object),
    route(Method::GET, "/v1/admin/slots", "/holdfast.admin.v1.Admin/Slots", Form::Object),
    route(Method::POST, "/v1/admin/groups/resize", "/holdfast.admin.v1.Admin/ResizeGroups", Form::Object),
    route(Method::POST, "/v1/admin/slots/{slot}/move", "/holdfast.admin.v1.Admin/MoveSlot", Form::Object),
    route(Method::POST, "/v1/admin/slots/hold", "/holdfast.admin.v1.Admin/HoldSlots", Form::Object),
    route(Method::POST, "/v1/admin/background/pause", "/holdfast.admin.v1.Admin/PauseBackground", Form::Object),
    route(Method::POST, "/v1/admin/format-level/hold", "/holdfast.admin.v1.Admin/HoldFormatLevel", Form::Object),
    route(Method::POST, "/v1/admin/backups", "/holdfast.admin.v1.Admin/NoteBackup", Form::Object),
    route(Method::POST, "/v1/admin/backups/journal", "/holdfast.admin.v1.Admin/NoteJournal", Form::Object),
    route(Method::POST, "/v1/admin/backups/keys", "/holdfast.admin.v1.Admin/OpenKeys", Form::Object),
    route(Method::POST, "/v1/admin/backups/schedule", "/holdfast.admin.v1.Admin/ScheduleBackups", Form::Object),
    route(Method::POST, "/v1/admin/bootstrap", "/holdfast.admin.v1.Admin/Bootstrap", Form::Object),
    route(Method::POST, "/v1/admin/recovery", "/holdfast.admin.v1.Admin/Recover", Form::Object),
    route(Method::POST, "/v1/admin/unlock", "/holdfast.admin.v1.Admin/Unlock", Form::Object),
    route(Method::POST, "/v1/admin/unlock/shares", "/holdfast.admin.v1.Admin/UnlockShare", Form::Object),
    route(Method::GET, "/v1/admin/identity", "/holdfast.admin.v1.Admin/Identity", Form::Object),
    route(Method::GET, "/v1/admin/roles", "/holdfast.admin.v1.Admin/Roles", Form::Object),
    route(Method::POST, "/v1/admin/roles/grants", "/holdfast.admin.v1.Admin/GrantRole", Form::Object),
    route(Method::POST, "/v1/admin/roles/revocations", "/holdfast.admin.v1.Admin/RevokeRole", Form::Object),
    route(Method::GET, "/v1/admin/bars", "/holdfast.admin.v1.Admin/Bars", Form::Object),
    route(Method::POST, "/v1/admin/bars", "/holdfast.admin.v1.Admin/Bar", Form::Object),
    route(Method::POST, "/v1/admin/bars/lifts", "/holdfast.admin.v1.Admin/Unbar", Form::Object),
    route(Method::GET, "/v1/admin/limits", "/holdfast.admin.v1.Admin/Limits", Form::Object),
    route(Method::POST, "/v1/admin/limits", "/holdfast.admin.v1.Admin/SetLimits", Form::Object),
    route(Method::POST, "/v1/admin/invitations", "/holdfast.admin.v1.Admin/Invite", Form::Object),
    route(Method::POST, "/v1/admin/wallets/{wallet}/checks", "/holdfast.admin.v1.Admin/CheckWallet", Form::Object),
    route(Method::POST, "/v1/admin/wallets/{wallet}/inspections", "/holdfast.admin.v1.Admin/InspectWallet", Form::Object),
    route(Method::POST, "/v1/admin/wallets/{wallet}/extract", "/holdfast.admin.v1.Admin/ExtractWallet", Form::Object),
    route(Method::POST, "/v1/admin/wallets/{wallet}/erasure", "/holdfast.admin.v1.Admin/EraseWallet", Form::Object),
    route(Method::GET, "/v1/admin/keys", "/holdfast.admin.v1.Admin/Keys", Form::Object),
    route(Method::POST, "/v1/admin/keys/epochs", "/holdfast.admin.v1.Admin/RotateKeys", Form::Object),
    route(Method::DELETE, "/v1/admin/keys/epochs/{epoch}", "/holdfast.admin.v1.Admin/DestroyEpoch", Form::Object),
    route(Method::POST, "/v1/admin/keys/drills", "/holdfast.admin.v1.Admin/DrillKeys", Form::Object),
];

impl Route {
    pub(crate) fn has_body(&self) -> bool {
        matches!(self.verb, Method::POST | Method::PUT)
    }

    /// Names in braces, in order.
    pub(crate) fn parameters(&self) -> impl Iterator<Item = &'static str> {
        self.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeSet;

    use super::*;
    use services::methods;

    #[test]
    fn every_method_has_one_route_of_its_own() {
        let methods = methods::METHODS.iter().filter(|method| !method.is_probe);
        let expected: BTreeSet<_> = methods.map(|method| method.path).collect();
        let routed: BTreeSet<_> = ROUTES.iter().map(|route| route.method).collect();
        assert_eq!(routed, expected);
        let distinct: BTreeSet<_> =
            ROUTES.iter().map(|route| (route.verb.as_str(), route.path)).collect();
        assert_eq!((routed.len(), distinct.len()), (ROUTES.len(), ROUTES.len()));
    }

    #[test]
    fn methods_that_write_are_not_served_by_get() {
        for route in ROUTES.iter().filter(|route| route.verb == Method::GET) {
            assert!(!methods::Method::of(route.method).unwrap().writes, "{}", route.path);
        }
    }
}
