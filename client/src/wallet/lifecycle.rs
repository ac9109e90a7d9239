//! Creates, opens, saves and loads wallets, and pairs a new device.

pub(super) mod create;
pub(super) mod join;
pub(super) mod open;
pub(super) mod saved;
pub(super) mod vacancy;
