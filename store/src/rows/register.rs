//! Registers: small encrypted values in group 1 that change by compare-and-swap.
//!
//! Nodes keep mailboxes and recovery passphrases in them. The state machine cannot read the values, so their rules
//! are in `services`. A permanent register is part of backups and of the journal. A temporary one is not restored.

use serde::{Deserialize, Serialize};
use types::{Ciphertext, RegisterId};

use crate::codec::{self, DecodeError};

/// One version of a register, as proposed, stored, and listed in the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    pub id: RegisterId,
    /// From 1 on, one more for each change.
    pub version: u64,
    pub value: Ciphertext,
}

/// How long a version of a register is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Retention {
    /// At least an hour.
    Temporary,
    Permanent,
    /// Permanent, and a restore must not undo it.
    Journaled,
}

/// The time from which a version of a temporary register may be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryRow {
    pub id: RegisterId,
    pub version: u64,
    pub time_ms: u64,
}

impl Register {
    /// The register with the key epochs.
    pub const EPOCHS: RegisterId = RegisterId::from_bytes([0xee; 32]);
    /// The register with the bars of staff.
    pub const BARS: RegisterId = RegisterId::from_bytes([0xba; 32]);

    /// Stands for a deleted register in the journal. No version is later.
    pub fn deleted(id: RegisterId) -> Self {
        Self { id, version: u64::MAX, value: Ciphertext::new([]) }
    }

    pub fn is_deleted(&self) -> bool {
        *self == Self::deleted(self.id)
    }

    /// The epoch whose key encrypts the value, which begins with it. 0 for a value in clear.
    pub fn epoch(&self) -> u32 {
        self.value.as_bytes().first_chunk().map_or(0, |epoch| u32::from_be_bytes(*epoch))
    }

    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        codec::decode(bytes)
    }
}
