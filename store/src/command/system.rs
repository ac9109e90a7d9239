//! Admin requests to a group or to the cluster.

use serde::{Deserialize, Serialize};
use types::Ciphertext;
use types::ids::{ClusterId, GroupId, Incarnation, Locator, NodeId, RequestId, WalletId};
use types::node::{NodeState, Role};

use super::expiry::ExpiryStep;
use super::groups::{GroupStep, RestoredSlots};
use super::slots::{Attempt, MoveStep, TransferStep};
use super::wallet::{Rewrap, WalletStep};
use crate::admin_request::Caller;
use crate::codec::{self, blob};
use crate::digest::StateDigest;
use crate::journal::MembershipDelta;
use crate::policy::Policy;
use crate::rows::{ArchiveNote, Register, Retention, RoleRow, ScheduleChange, StaffId};

/// An admin request. The order of the variants is part of the format: new ones are appended.
///
/// Every group accepts [`SystemCommand::Bootstrap`] and [`SystemCommand::SetPolicy`], every group but 0 the
/// steps of a restore or a transfer, and only group 0 the others. The steps of a restore name the backup by the
/// hash of its manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SystemCommand {
    /// Creates the cluster. Every group gets the same command once and stores the part that concerns it.
    Bootstrap(Bootstrap),
    /// Assigns an id to a node. A node that is already registered gets its id again.
    RegisterNode(NewNode),
    /// Changes the addresses of a node, as in [`NewNode`].
    UpdateNode { node: NodeId, peer: String, endpoint: String },
    /// Changes the state of a node. A removed node stays removed. A node can be removed only when no
    /// placement names it.
    SetNodeState { node: NodeId, state: NodeState },
    /// Sets the desired replicas of a group. The group's leader moves the replicas accordingly.
    SetPlacement(NewPlacement),
    /// Changes the limits that this group enforces.
    SetPolicy(Policy),
    /// Allows, or refuses again, voter sets in which one data centre holds a majority.
    AllowSingleDc(bool),
    /// Not proposed: the epochs are in group 1, which backups restore. See [`SystemCommand::SetEpochs`].
    AddEpoch { epoch: u32, commitment: [u8; 32] },
    /// Not proposed either.
    DestroyEpoch { epoch: u32 },
    /// Closes a fresh group so that a backup can be restored into it.
    BeginRestore { backup: [u8; 32] },
    /// Restores the next rows of the backup, in ascending order and without gaps.
    RestoreRows {
        backup: [u8; 32],
        /// The index of the first of these rows among the backup's rows of the group.
        first: u64,
        /// The rows, encoded as in a snapshot frame.
        #[serde(with = "blob")]
        rows: Vec<u8>,
    },
    /// Restores membership changes that the journal has beyond the backup. Sent after the rows.
    RestoreDeltas { backup: [u8; 32], deltas: Vec<MembershipDelta> },
    /// Opens the group again if the restored rows have this number and digest.
    FinishRestore { backup: [u8; 32], rows: u64, digest: StateDigest },
    /// Records that a backup was taken, or with `verified` that one was restored elsewhere and compared. A
    /// time before the stored one, in Unix milliseconds, changes nothing.
    NoteBackup { backup: [u8; 32], verified: bool, time_ms: u64 },
    /// Announces the newest format level that a node's program knows. Refused below the cluster's level.
    AnnounceLevel { node: NodeId, level: u8 },
    /// Begins the next format level; cannot be undone. Refused until every node that was not removed knows
    /// it.
    BeginLevel { level: u8 },
    /// Begins, ends or prevents the move of a slot.
    Move(MoveStep),
    /// Takes a step of a move in its source or its target, which are wallet groups.
    Transfer(Attempt, TransferStep),
    /// Stores the next version of a register. It leaves no receipt and no audit leaf, because strangers can cause it.
    Swap(Register, Retention),
    /// As `RestoreDeltas`, for the journal of group 1.
    RestoreRegisters { backup: [u8; 32], registers: Vec<Register> },
    /// Changes the schedule of backups, or reports its progress.
    Schedule(ScheduleChange),
    /// Adds a leaf with this text, and changes nothing else.
    Record(String),
    /// Grants or revokes the roles in the row. A revocation also withdraws the subject's approvals.
    ChangeRoles { subject: Caller, row: RoleRow, is_granted: bool },
    /// Approves the action with this hash, and records the text. The reply is `Unfinished` for the first person, and
    /// `Done` for a second one within an hour, which uses the approval up.
    Approve { action: [u8; 32], by_certificate: bool, text: String },
    /// Stores the next version of the key epochs in group 1, and records the text.
    SetEpochs { version: u64, epochs: Ciphertext, text: String },
    /// From now on the group refuses new data keys and registers of earlier epochs.
    RequireEpoch(u32),
    /// Replaces wrapped data keys, and adds their wallets to the journal.
    Rewrap(Vec<Rewrap>),
    /// Changes a wallet without a new head.
    Wallet(WalletId, WalletStep),
    /// Records a backup, a drill or the reach of a journal. It leaves no receipt and no audit leaf.
    NoteArchive { is_scheduled: bool, note: ArchiveNote },
    /// Deletes the entries of the journal before this offset. The reply is `Unfinished` while some are left.
    TrimJournal(u64),
    /// As `Approve`. The second approval also grants the attempt that has the id of its request.
    ApproveAttempt { action: [u8; 32], by_certificate: bool, text: String },
    /// Withdraws the grant of an attempt that was refused.
    EndAttempt(RequestId),
    /// Stores the next versions of permanent registers, and adds them to the journal. Skips those that have changed.
    Reseal(Vec<Register>),
    /// As `Reseal`, but the next versions are temporary, and the permanent registers are deleted.
    Retire(Vec<Register>),
    /// Adds wallet groups, or sets the number of those that share the slots.
    Groups(GroupStep),
    /// Gives the slots the owners that they have in a backup.
    RestoreSlots(RestoredSlots),
    /// Sets or lifts bars in group 1. Refused if `by` is barred, or would be.
    ChangeBars { by: StaffId, staff: Vec<StaffId>, is_barred: bool },
    /// Deletes the open approvals of these callers. It leaves no receipt and no audit leaf.
    WithdrawApprovals(Vec<Caller>),
    /// As `ApproveAttempt`, with a certificate that expires at this time. A first approval ends with it.
    ApproveUntil { action: [u8; 32], ends_ms: u64, text: String },
    /// Sets the retention time of histories in group 1, in seconds; 0 for ever.
    SetRetention(u64),
    /// Measures the age of histories, or deletes a part of them.
    Expiry(ExpiryStep),
    /// From now on, each leaf has the time of its proposer, even if an earlier leaf has a later one.
    UseProposerTime,
    /// Removes an erased wallet from these locators, also in a group that it has left.
    DropLocators(WalletId, Vec<Locator>),
}

/// The initial configuration of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bootstrap {
    /// The permanent id of the cluster.
    pub cluster: ClusterId,
    /// The first nodes. They get the ids 1, 2, … in this order and vote in every group, so no data centre may
    /// hold a majority of them (guarantee G1). A node that has not started yet has [`Incarnation::ZERO`] and
    /// sends its own when it registers.
    pub nodes: Vec<NewNode>,
    /// Number of groups that hold wallets, at least one. They are numbered from [`GroupId::FIRST_WALLET`] on
    /// and share the slots evenly.
    pub wallet_groups: u32,
    /// The regions that the cluster serves, strictly ascending.
    pub regions: Vec<u8>,
    /// Whether voter sets are allowed with which the loss of one data centre can lose acknowledged writes.
    pub allow_single_dc: bool,
    /// The initial limits of every group.
    pub policy: Policy,
}

/// A node's request to be registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewNode {
    /// The machine's name, as in its certificate.
    pub name: String,
    /// Its data centre, as in its certificate.
    pub dc: String,
    pub role: Role,
    /// Its address for peers: `host:port`.
    pub peer: String,
    /// Its address for clients: `https://host:port`.
    pub endpoint: String,
    /// The incarnation of its data directory.
    pub incarnation: Incarnation,
}

/// The desired replicas of a group. Voters and learners are strictly ascending, and no node is both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewPlacement {
    pub group: GroupId,
    /// The version of the placement that this one replaces; 0 if there is none.
    pub replaces: u64,
    pub voters: Vec<NodeId>,
    pub learners: Vec<NodeId>,
}

/// The reply to an admin request: the id of a registered node, the new version of a placement, or how many
/// rows are restored and whether the group is open again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SystemReply {
    Done,
    Registered {
        node: NodeId,
    },
    Placed {
        version: u64,
    },
    Restored {
        rows: u64,
        finished: bool,
    },
    /// The step has more to do, and must be repeated.
    Unfinished,
    /// The state was as the request wanted it already.
    Unchanged,
}

impl SystemCommand {
    /// The hash that a receipt keeps, to tell a retry from another request with the same id.
    pub(crate) fn content(&self) -> [u8; 32] {
        types::hash::tagged("holdfast/1 act", &[&codec::encode(self)])
    }
}
