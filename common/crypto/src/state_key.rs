//! Authenticates the saved states of a device, and binds them to a context.

use subtle::ConstantTimeEq;

use crate::hazmat::hmac;
use crate::kdf::derive;
use crate::local::LocalKey;
use crate::secret::Secret32;

/// The key for the saved states of one device, wiped on drop. A change of protection keeps it.
pub struct StateKey(Secret32);

impl StateKey {
    /// Derives it from the key of the local copy, which devices with outside keys have too.
    pub fn of(local: &LocalKey) -> Self {
        Self(derive(local.key(), &[b"saved state"]))
    }

    /// Stands for a context, and does not reveal it.
    pub fn binding(&self, context: &[u8]) -> [u8; 32] {
        *hmac(self.0.expose(), &[b"context\0", context]).expose()
    }

    /// The MAC of a state.
    pub fn mac(&self, state: &[u8]) -> [u8; 32] {
        *hmac(self.0.expose(), &[b"state\0", state]).expose()
    }

    /// Checks a MAC in constant time.
    pub fn verifies(&self, state: &[u8], mac: &[u8; 32]) -> bool {
        self.mac(state).ct_eq(mac).into()
    }
}
