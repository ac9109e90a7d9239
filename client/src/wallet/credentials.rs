//! Credentials as records of a wallet, their exports, and the transaction log.

pub(super) mod batches;
pub(super) mod export;
mod files;
mod leases;
mod migration;
pub(super) mod presentations;
pub(super) mod status;
mod succession;
pub(super) mod survey;
mod undo;
