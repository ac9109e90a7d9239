//! Replicas: wallets in memory that have a saved state, because they were loaded from one or have returned one.
//!
//! Only that state and the cluster outlast a replica, and other processes may act as the same device. So a replica
//! refuses content that would stay on this device. A wallet in memory without a saved state is an ordinary device that
//! ends with its process.

use super::Records;
use crate::error::{Result, Usage};

const REPLICA_NOTE: &str = "replica";

impl Records {
    pub(crate) fn is_replica(&self) -> Result<bool> {
        Ok(self.local.note(REPLICA_NOTE)?.unwrap_or(false))
    }

    /// Notes that a wallet in memory has a saved state. Fails if it has content that a load would lack.
    pub(crate) fn become_replica(&self) -> Result<()> {
        if !self.local.is_in_memory() || self.is_replica()? {
            return Ok(());
        }
        if self.local.has_device_files()? || !self.local.private_ids()?.is_empty() {
            let problem = "this wallet is in memory, and a saved state would lose its device-bound credentials and \
                           device-only records: export and delete them first, or use a directory or a store";
            return Err(Usage::Invalid(problem).into());
        }
        Ok(self.local.set_note(REPLICA_NOTE, &true)?)
    }

    /// Fails on a replica with changes that the cluster lacks.
    pub(crate) fn check_can_close(&self) -> Result<()> {
        if self.local.is_in_memory() && self.is_replica()? && self.local.change_count()? > 0 {
            let problem = "this wallet is in memory, and closing it would lose its local changes: call `push` or \
                           `discard` first, or write with `key_value`";
            return Err(Usage::Invalid(problem).into());
        }
        Ok(())
    }

    /// Fails on a replica. Call it before storing anything under `name` that the cluster does not get.
    pub(crate) fn check_can_keep(&self, name: &str) -> Result<()> {
        if self.is_replica()? {
            let problem = "would stay on this device, and a replica in memory would lose it; use a wallet in a \
                           directory or a store";
            return Err(Usage::Record { name: name.to_owned(), problem }.into());
        }
        Ok(())
    }
}
