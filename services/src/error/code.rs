//! The table of errors: stable code, gRPC and HTTP status, retry, class and meaning.
//!
//! `docs/errors.md` has the same table; a test compares them. Clients decide by the code, not by the message, so a
//! code is never reused and never changes its meaning.

use http::StatusCode;
use proto::v1::error_detail::Retry;
use tonic::Code as Status;

/// The cause of an error. Only [`Class::Cluster`] counts against availability, and raises alerts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// The request, or the state that it meets.
    Caller,
    /// A limit that the operator has set.
    Limit,
    /// The issuer of a credential.
    Issuer,
    /// The cluster, its disks or its seals.
    Cluster,
}

macro_rules! codes {
    ($($name:ident $code:literal $status:ident $http:ident $retry:ident $class:ident $meaning:literal)*) => {
        /// Why a request failed, as a stable code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code {
            $(#[doc = $meaning] $name,)*
        }

        impl Code {
            /// All codes, in the order of the table.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The stable name, for programs.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $code,)* }
            }

            /// The status of a gRPC response.
            pub const fn status(self) -> Status {
                match self { $(Self::$name => Status::$status,)* }
            }

            /// The status of an HTTP response.
            pub const fn http(self) -> StatusCode {
                match self { $(Self::$name => StatusCode::$http,)* }
            }

            /// Whether the same request may be sent again.
            pub const fn retry(self) -> Retry {
                match self { $(Self::$name => Retry::$retry,)* }
            }

            /// The cause.
            pub const fn class(self) -> Class {
                match self { $(Self::$name => Class::$class,)* }
            }

            /// Its meaning and the remedy, for people.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$name => $meaning,)* }
            }
        }
    };
}

codes! {
    // Invalid requests.
    Malformed "malformed" InvalidArgument BAD_REQUEST Never Caller
        "A part of the request does not have the specified format; the message names part, byte and rule."
    Update "update" FailedPrecondition UNPROCESSABLE_ENTITY Never Caller
        "A newer version of Holdfast made a part of the request: update the servers."
    TooLarge "too_large" InvalidArgument PAYLOAD_TOO_LARGE Never Caller
        "The request exceeds a limit on size or number; the message names it. Send smaller parts."
    Unimplemented "unimplemented" Unimplemented NOT_FOUND Never Caller
        "This version of the servers has no such method."

    // Authentication and authorization.
    Denied "denied" Unauthenticated UNAUTHORIZED Never Caller
        "No active member of a wallet stored here signed this. Strangers do not learn whether wallet, member or signature is wrong."
    Challenge "challenge" Unauthenticated UNAUTHORIZED Never Caller
        "The challenge has expired, was used, or was issued by another cluster: ask for a new one."
    Session "session" Unauthenticated UNAUTHORIZED Never Caller
        "The session token is missing or no longer valid: open a new session."
    Proof "proof" Unauthenticated UNAUTHORIZED Never Caller
        "The DPoP proof is missing, used, too old, or for another request, token or key: make a new one."
    OtherWallet "other_wallet" PermissionDenied FORBIDDEN Never Caller
        "The request, or a part of it, names a wallet to which the caller has no access."
    Operator "operator" PermissionDenied FORBIDDEN Never Caller
        "The request needs an operator's certificate of this cluster."
    Token "token" Unauthenticated UNAUTHORIZED Never Caller
        "The access token is missing, expired or not valid here: log in again."
    Nonce "nonce" Unauthenticated UNAUTHORIZED Never Caller
        "The DPoP proof lacks this node's nonce: make a new one with the value of the header `dpop-nonce`."
    StepUp "step_up" Unauthenticated UNAUTHORIZED Never Caller
        "The action needs a recent login with several factors; the header `www-authenticate` says which."
    Forbidden "forbidden" PermissionDenied FORBIDDEN Never Caller
        "No role of the caller has the permission for this method, or the caller is barred."
    Approval "approval" FailedPrecondition CONFLICT Never Caller
        "The request counts as the first approval. A second person must send the same one within an hour."
    Registration "registration" PermissionDenied FORBIDDEN Never Caller
        "Creating a wallet needs a valid registration token here."
    MemberInactive "member_inactive" PermissionDenied FORBIDDEN Never Caller
        "The member is not, or no longer, active in the wallet."
    BadSignature "bad_signature" PermissionDenied FORBIDDEN Never Caller
        "A signature does not verify under the key of the member it names."
    BadKey "bad_key" InvalidArgument UNPROCESSABLE_ENTITY Never Caller
        "A link adds a public key that is not a point of P-256."

    // State of the wallet.
    NotFound "not_found" NotFound NOT_FOUND Never Caller
        "There is no such wallet, node or group."
    Exists "exists" AlreadyExists CONFLICT Never Caller
        "The object to create exists already."
    Conflict "conflict" Aborted CONFLICT Never Caller
        "The head has moved on; the detail names the stored one. Pull, merge and push again."
    Precondition "precondition" FailedPrecondition PRECONDITION_FAILED Never Caller
        "If-Match or If-None-Match excludes the head that the commit follows: pull, merge and push again."
    RotationDue "rotation_due" FailedPrecondition CONFLICT Never Caller
        "A member was revoked: rotate the wallet key before changing records."
    Erased "erased" FailedPrecondition GONE Never Caller
        "The wallet was erased."
    RequestReused "request_reused" FailedPrecondition CONFLICT Never Caller
        "The request id was used for other content: use a new one."
    TooOld "too_old" FailedPrecondition CONFLICT Never Caller
        "The request is older than the stored receipts: check the state before you send a new request."
    QuotaFull "quota_full" ResourceExhausted CONFLICT Never Limit
        "The request would exceed a limit of the wallet; the message names it."
    LinkRefused "link_refused" FailedPrecondition UNPROCESSABLE_ENTITY Never Caller
        "A link breaks a rule of the chain; the message names link and rule."
    NotAuthorised "not_authorised" PermissionDenied FORBIDDEN Never Caller
        "The signer of a link may not do what the link does, or a reader tries to change its wallet."
    HeadRefused "head_refused" InvalidArgument UNPROCESSABLE_ENTITY Never Caller
        "The head does not follow from the stored one: sequence number, history, links or suite."
    RecordRefused "record_refused" InvalidArgument UNPROCESSABLE_ENTITY Never Caller
        "A record does not follow from the stored one: version, generation, suite or id."
    Root "root" InvalidArgument UNPROCESSABLE_ENTITY Never Caller
        "The head's root is not the hash over the resulting records, or changes where it must not."
    Region "region" FailedPrecondition CONFLICT Never Caller
        "This cluster does not keep wallets of this residency region."
    WrongGroup "wrong_group" Unavailable SERVICE_UNAVAILABLE Safe Cluster
        "The wallet is moving to, or lives in, another group: ask again."

    // Pairing, recovery passphrases and status lists.
    Mailbox "mailbox" FailedPrecondition GONE Never Caller
        "The mailbox is not open, has another message with this number, or is older than ten minutes."
    TooOften "too_often" FailedPrecondition CONFLICT Never Limit
        "The caller has used up its pairings, new recovery passphrases or registrations of this hour."
    StatusList "status_list" FailedPrecondition FAILED_DEPENDENCY Never Issuer
        "The node may not fetch this status list, or its issuer did not deliver it."

    // State of the servers.
    NotLeader "not_leader" Unavailable SERVICE_UNAVAILABLE Safe Cluster
        "The node asked does not lead the wallet's group; the detail names the leader if it is known."
    Unavailable "unavailable" Unavailable SERVICE_UNAVAILABLE Safe Cluster
        "No majority could be reached in time, or the node is starting or stopping. Nothing was done; try again, also elsewhere."
    Restoring "restoring" Unavailable SERVICE_UNAVAILABLE Safe Cluster
        "A backup is being restored into the wallet's group. Other requests wait until that is done."
    Locked "locked" Unavailable SERVICE_UNAVAILABLE Safe Cluster
        "The node lacks its epoch key: an operator has to unlock it. Try another node."
    KeyProvider "key_provider" Unavailable SERVICE_UNAVAILABLE Safe Cluster
        "An HSM or transit server failed or was too slow; the message names the call. Nothing was done."
    StaleEpoch "stale_epoch" Unavailable SERVICE_UNAVAILABLE Safe Cluster
        "The node had not seen the newest key epoch yet. Nothing was done."
    Busy "busy" ResourceExhausted TOO_MANY_REQUESTS Safe Limit
        "A limit on concurrent requests is reached. Nothing was done; wait as long as the detail says."
    DiskFull "disk_full" Unavailable INSUFFICIENT_STORAGE Safe Cluster
        "Too many disks of the group are nearly full. Nothing was done; revocations and deletions still pass. Try again later."
    Deadline "deadline" DeadlineExceeded GATEWAY_TIMEOUT Safe Cluster
        "The deadline of a read passed, or the client read a stream too slowly. Nothing was changed."
    Unknown "unknown" Unknown INTERNAL_SERVER_ERROR SameRequest Cluster
        "The outcome is unknown: the request may have been applied, or may still be. Send exactly the same request again."
    Internal "internal" Internal INTERNAL_SERVER_ERROR SameRequest Cluster
        "This node has a fault; its log names it. Send exactly the same request to another node."

    // Cluster administration.
    NoCluster "no_cluster" Unavailable SERVICE_UNAVAILABLE Safe Cluster
        "The node belongs to no cluster yet: bootstrap one, or let it join. Another node may be in one."
    NoSuchNode "no_such_node" NotFound NOT_FOUND Never Caller
        "There is no node of this name or id."
    NoSuchGroup "no_such_group" NotFound NOT_FOUND Never Caller
        "There is no such group."
    NodeKnown "node_known" FailedPrecondition CONFLICT Never Caller
        "The name belongs to a node with another directory: remove that node first."
    NodeDiffers "node_differs" FailedPrecondition CONFLICT Never Caller
        "The node is registered with another role or data centre: remove it first."
    NodePlaced "node_placed" FailedPrecondition CONFLICT Never Caller
        "The node still has replicas: place them elsewhere first."
    NodeRemoved "node_removed" FailedPrecondition CONFLICT Never Caller
        "The node was removed permanently: let its machine join again as a new node."
    NodeFenced "node_fenced" FailedPrecondition CONFLICT Never Caller
        "The node is fenced, or another one is and still has replicas: wait until that one is out of its groups."
    StalePlacement "stale_placement" Aborted CONFLICT Never Caller
        "The placement has changed since it was read: read it again."
    ZeroLoss "zero_loss" FailedPrecondition CONFLICT Never Caller
        "With these voters, the loss of one data centre could lose acknowledged writes."
    BelowFloor "below_floor" InvalidArgument UNPROCESSABLE_ENTITY Never Caller
        "A limit is too low for a running cluster."
    Epoch "epoch" FailedPrecondition CONFLICT Never Caller
        "The key epoch does not follow the known ones."
    NotEmpty "not_empty" FailedPrecondition CONFLICT Never Caller
        "Backups are restored into fresh clusters only, and this group is in use or holds another backup."
    NotRestoring "not_restoring" FailedPrecondition CONFLICT Never Caller
        "This backup is not being restored into the group: begin first."
    RestoreGap "restore_gap" FailedPrecondition CONFLICT Never Caller
        "The rows do not follow the stored ones; the message gives their number."
    RestoreDiffers "restore_differs" FailedPrecondition CONFLICT Never Caller
        "The restored rows differ from the backup: send the rest, or start again in a fresh cluster."
    JournalGap "journal_gap" FailedPrecondition CONFLICT Never Caller
        "A part of the journal between the backup and these entries is missing."
    JournalForeign "journal_foreign" FailedPrecondition CONFLICT Never Caller
        "The journal and the backup are of different clusters."
    BehindJournal "behind_journal" FailedPrecondition CONFLICT Never Caller
        "The commit lacks links that a restored wallet has from the journal: fetch them with `Links`, and commit them first."
    Passphrase "passphrase" PermissionDenied FORBIDDEN Never Caller
        "The passphrase does not open the node's epoch key."
    Refused "refused" FailedPrecondition CONFLICT Never Caller
        "The cluster's state does not allow the operation; the message says why."
}

impl Code {
    /// The code with this name, if it exists.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.name() == name)
    }
}
