//! The members of a wallet: pairing, revocation, keys and erasure.

use std::sync::Arc;

use parking_lot::Mutex;

pub(super) mod control;
pub(super) mod devices;
pub(super) mod join;
pub(super) mod lost;
mod ownership;
pub(super) mod pairing;
pub(super) mod revoked_ahead;
mod rotation;

/// The state that only this topic uses. All views share it.
#[derive(Clone, Default)]
pub(super) struct State {
    key: Arc<Mutex<Option<rotation::CachedKey>>>,
    /// The head of the last listing of devices, so that the revocation which follows downloads no link again.
    listed: Arc<Mutex<Option<control::Ahead>>>,
}
