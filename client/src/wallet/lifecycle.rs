//! Creates, opens, saves and loads wallets, pairs a new device, and adds a reader.

pub(super) mod create;
pub(super) mod join;
pub(super) mod open;
pub(super) mod reader;
pub(super) mod saved;
pub(super) mod vacancy;
