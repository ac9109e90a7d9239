//! Creates, opens, saves and loads wallets.

pub(super) mod create;
pub(super) mod open;
mod replica;
pub(super) mod saved;
pub(super) mod vacancy;
