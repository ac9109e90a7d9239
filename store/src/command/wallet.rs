//! Commands that change the rows of a wallet without a new head: its activities, its erasure, and its wrapped key.
//!
//! Repeating one changes nothing, so they need no receipts.

use serde::{Deserialize, Serialize};
use types::{Ciphertext, WalletId};

use super::expiry::ExpiredHistory;
use crate::audit::AuditLeaf;

/// The order of the variants is part of the format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WalletStep {
    /// Adds an activity after the head `seq`, and its leaf. `id` is random and not 0.
    Note { seq: u64, id: u64, activity: Ciphertext, leaf: AuditLeaf },
    /// Deletes the data key, and refuses all further requests. Each repetition deletes more of the wallet's rows,
    /// and the reply is `Unfinished` while some are left. The token of the leaf is the hash of `opening`.
    Erase { opening: String, leaf: AuditLeaf },
    /// The reply is `Unfinished` while hashes are left to pack. A wallet whose slot moves stays as it is.
    Expire(ExpiredHistory),
    /// Deletes the head and the members of a wallet whose other rows an erasure has deleted. The reply is `Unfinished`
    /// while its slot moves.
    Forget,
}

/// Replaces a wallet's wrapped data key, if it is still `old`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewrap {
    pub wallet: WalletId,
    pub old: Ciphertext,
    pub new: Ciphertext,
}
