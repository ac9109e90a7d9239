//! Commands for the expiry of histories. Repeating one changes nothing, so they need no receipts.

use serde::{Deserialize, Serialize};
use types::Ciphertext;

use crate::audit::AuditLeaf;
use crate::rows::{AgeMark, ExpiryPassRow};

/// The order of the variants is part of the format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExpiryStep {
    /// Advances the running time in group 0, if it is still `from_ms`.
    Age { from_ms: u64, now: AgeMark, retention_ms: u64 },
    /// Stores the progress of a wallet group.
    Pass(ExpiryPassRow),
    /// Deletes [`ExpiryStep::LEAVES`] audit leaves of a wallet group, if `first` is its oldest one.
    Leaves { first: u64 },
}

impl ExpiryStep {
    /// The leaves of one entry bundle. The hash over them stays.
    pub const LEAVES: u64 = 256;
}

/// A part of one wallet's history that has expired. Activities are encrypted, so the leader chooses them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiredHistory {
    /// The heads whose pushes lose their activities, ascending.
    pub activities: Vec<u64>,
    /// The activity that tells the owner so, for the last of these heads, and its leaf.
    pub notice: Option<(Ciphertext, AuditLeaf)>,
    /// The heads up to this one are old. Their hashes are packed.
    pub through: u64,
}
