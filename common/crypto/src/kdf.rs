//! Key derivation with HKDF-SHA256.

use crate::hazmat;
use crate::secret::{Secret32, SecretArray};

/// Prefix of every label, so that format 1 shares no derived value with any other use of a key.
const PREFIX: &[u8] = b"holdfast/1 ";

/// `KDF(k, label, N) = HKDF-Expand(k, "holdfast/1 " ‖ label, N)`; the label may come in parts.
pub(crate) fn derive<const N: usize>(key: &Secret32, label: &[&[u8]]) -> SecretArray<N> {
    let info = [&[PREFIX], label].concat();
    SecretArray::filled(|out| hazmat::expand(key.expose(), &info, out))
}

/// `HKDF-Extract(salt, ikm)` (RFC 5869) of the concatenated parts.
pub(crate) fn extract(salt: &[u8], ikm: &[&[u8]]) -> Secret32 {
    hazmat::hmac(salt, ikm)
}
