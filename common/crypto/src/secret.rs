//! Key material of fixed length. It is on the heap, so that a move copies only a pointer, and is wiped on
//! drop. It cannot be printed, compared or cloned by accident.
//!
//! `types::Secret` holds plaintext of any length.

use rand::CryptoRng;
use zeroize::Zeroize;

/// `N` bytes of key material, wiped on drop.
pub struct SecretArray<const N: usize>(Box<[u8; N]>);

/// A 32-byte key, or the x coordinate of a key agreement.
pub type Secret32 = SecretArray<32>;

impl<const N: usize> SecretArray<N> {
    /// Copies key material. The caller must wipe its own copy.
    pub fn new(bytes: &[u8; N]) -> Self {
        Self::filled(|out| out.copy_from_slice(bytes))
    }

    /// Draws `N` bytes from `rng`.
    pub fn random(rng: &mut dyn CryptoRng) -> Self {
        Self::filled(|out| rng.fill_bytes(out))
    }

    /// Copies a slice. Returns `None` unless it is exactly `N` bytes long.
    pub fn from_slice(bytes: &[u8]) -> Option<Self> {
        (bytes.len() == N).then(|| Self::filled(|out| out.copy_from_slice(bytes)))
    }

    /// The bytes. Pass them to a primitive and do not keep them.
    pub fn expose(&self) -> &[u8; N] {
        &self.0
    }

    pub(crate) fn filled(fill: impl FnOnce(&mut [u8; N])) -> Self {
        let mut secret = Self(Box::new([0; N]));
        fill(&mut secret.0);
        secret
    }
}

impl<const N: usize> Drop for SecretArray<N> {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::{Debug, Display};

    use crate::es256::SoftwareKey;
    use crate::*;

    /// Ambiguous, and so an error of the compiler, for a type that has one of these traits.
    trait HasNone<A> {
        fn check() {}
    }
    impl<T> HasNone<()> for T {}
    impl<T: Debug> HasNone<u8> for T {}
    impl<T: Display> HasNone<u16> for T {}
    impl<T: Clone> HasNone<u32> for T {}
    impl<T: PartialEq> HasNone<u64> for T {}

    #[test]
    fn secrets_cannot_be_printed_copied_or_compared() {
        macro_rules! check {
            ($($type:ty)*) => { $(<$type as HasNone<_>>::check();)* };
        }
        check!(Secret32 SoftwareKey SoftwareMember WalletKey RecoveryCode RevokerCode CodeText);
        check!(DeviceKeys LocalKey StateKey DataKey EpochKey ServerKeyring);
    }
}
