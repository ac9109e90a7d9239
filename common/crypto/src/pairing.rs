//! The channel between a new device and the existing device that pairs with it (docs/internals/formats/devices.md).
//!
//! Its keys come from a secret that the user carries from one device to the other, or from a key exchange whose
//! six digits the user compares. In the exchange, the existing device commits to its key before it sees the other
//! one. So an attacker in the middle cannot search for keys that give equal digits.

use rand::CryptoRng;
use subtle::ConstantTimeEq;
use types::hash::{tagged, tagged_16};
use types::{Member, PublicKey, Secret};

use crate::code::code;
use crate::hazmat::{self, AgreementKey, NONCE_LEN, POINT_LEN};
use crate::kdf::{derive, extract};
use crate::{CryptoError, MemberKeys, Secret32, hpke};

const TAG: &str = "holdfast/1 approval";

code! {
    /// The secret in a QR code. It is never sent.
    PairingSecret, 16, TAG, "code"
}

code! {
    /// Names the mailbox for a key exchange. It need not be secret.
    PairingNumber, 5, "holdfast/1 pairing number", "code"
}

impl PairingSecret {
    /// Derives mailbox id and keys.
    pub fn pairing(&self) -> Pairing {
        let key = extract(TAG.as_bytes(), &[self.0.expose()]);
        Pairing { mailbox: *derive(&key, &[b"mailbox"]).expose(), key }
    }
}

impl PairingNumber {
    /// Id of the mailbox.
    pub fn mailbox(&self) -> [u8; 16] {
        tagged_16("holdfast/1 mailbox", &[self.0.expose()])
    }
}

/// One side of a key exchange, for one use.
pub struct Exchange {
    mailbox: [u8; 16],
    key: AgreementKey,
}

impl Exchange {
    /// Generates the key of this side.
    pub fn new(rng: &mut dyn CryptoRng, mailbox: [u8; 16]) -> Self {
        Self { mailbox, key: hpke::derive_key_pair(&Secret32::random(rng)).1 }
    }

    /// The public key.
    pub fn public(&self) -> Vec<u8> {
        self.key.public().into()
    }

    /// The commitment to a public key.
    pub fn commitment(public: &[u8]) -> [u8; 32] {
        tagged("holdfast/1 pairing commitment", &[public])
    }

    /// Derives the keys and the six digits. Fails if `other` is no public key.
    pub fn finish(self, other: &[u8]) -> Result<(Pairing, String), CryptoError> {
        let other = *PublicKey::parse(other)?.as_bytes();
        let shared = self.key.agree(&other).ok_or(CryptoError::DoesNotOpen)?;
        let own = self.key.public();
        let transcript = tagged(
            "holdfast/1 pairing transcript",
            &[&self.mailbox, &own.min(other), &own.max(other)],
        );
        let digits =
            transcript.iter().fold(0, |rest, byte| (rest << 8 | u32::from(*byte)) % 1_000_000);
        let pairing =
            Pairing { mailbox: self.mailbox, key: extract(&transcript, &[shared.expose()]) };
        Ok((pairing, format!("{:03} {:03}", digits / 1000, digits % 1000)))
    }
}

/// The keys that both devices share.
pub struct Pairing {
    /// Id of their mailbox.
    pub mailbox: [u8; 16],
    key: Secret32,
}

impl Pairing {
    /// Authenticates and encrypts the message with this number. The nonce comes from the MAC, so two devices that
    /// scan the same secret repeat none.
    pub fn encrypt(&self, number: u32, message: &[u8]) -> Vec<u8> {
        let (mac, mut text) = (self.mac(number, message), message.to_vec());
        let tag = hazmat::encrypt_gcm(
            self.key(b"message").expose(),
            &nonce(mac.expose()),
            &[],
            &mut text,
        );
        [&mac.expose()[..], &text, &tag].concat()
    }

    /// Opens the output of [`Pairing::encrypt`].
    pub fn open(&self, number: u32, encrypted: &[u8]) -> Result<Secret, CryptoError> {
        let (mac, text) = encrypted.split_first_chunk().ok_or(CryptoError::DoesNotOpen)?;
        let message = hazmat::open_gcm(self.key(b"message").expose(), &nonce(mac), &[], text);
        let is_authentic =
            |message: &Secret| self.mac(number, message.expose()).expose().ct_eq(mac).into();
        message.filter(is_authentic).ok_or(CryptoError::DoesNotOpen)
    }

    /// Encrypts the grant for the new device, with HPKE in PSK mode.
    pub fn encrypt_grant(
        &self,
        rng: &mut dyn CryptoRng,
        to: &Member,
        grant: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        let psk = (&self.key(b"psk"), &self.mailbox[..]);
        let encrypted = to.encryption_key().and_then(|key| {
            hpke::encrypt(Some(psk), rng, key.as_bytes(), TAG.as_bytes(), &[], grant)
        });
        let (enc, text) = encrypted.ok_or(CryptoError::BadKey("the member's encryption key"))?;
        Ok([&enc[..], &text].concat())
    }

    /// Opens the output of [`Pairing::encrypt_grant`].
    pub fn open_grant(
        &self,
        keys: &dyn MemberKeys,
        encrypted: &[u8],
    ) -> Result<Secret, CryptoError> {
        let ((enc, text), own) = encrypted
            .split_first_chunk()
            .zip(keys.member().encryption_key())
            .ok_or(CryptoError::DoesNotOpen)?;
        let agree = |enc: &[u8; POINT_LEN]| keys.agree(&PublicKey::parse(enc)?);
        hpke::open(
            Some((&self.key(b"psk"), &self.mailbox)),
            agree,
            own.as_bytes(),
            enc,
            TAG.as_bytes(),
            &[],
            text,
        )
    }

    fn mac(&self, number: u32, message: &[u8]) -> Secret32 {
        hazmat::hmac(self.key(b"mac").expose(), &[&number.to_be_bytes(), message])
    }

    fn key(&self, label: &[u8]) -> Secret32 {
        derive(&self.key, &[label])
    }
}

fn nonce(mac: &[u8; 32]) -> [u8; NONCE_LEN] {
    std::array::from_fn(|at| mac[at])
}

#[cfg(test)]
mod tests {
    use rand::{SeedableRng, rngs::StdRng};

    use super::*;
    use crate::SoftwareMember;

    #[test]
    fn messages_need_the_secret_and_their_place_and_grants_also_the_device() {
        let rng = &mut StdRng::seed_from_u64(1);
        let [ours, other] = [(); 2].map(|()| PairingSecret::generate(rng).pairing());
        let [device, stranger] = [(); 2].map(|()| SoftwareMember::generate_device(rng));

        let (message, grant) = (
            ours.encrypt(1, b"tablet"),
            ours.encrypt_grant(rng, device.member(), b"link").unwrap(),
        );

        assert_eq!(ours.open(1, &message).unwrap().expose(), b"tablet");
        assert!(ours.open(3, &message).is_err() && other.open(1, &message).is_err());
        assert_eq!(ours.open_grant(&device, &grant).unwrap().expose(), b"link");
        let other = Pairing { mailbox: ours.mailbox, ..other };
        assert!(
            ours.open_grant(&stranger, &grant).is_err()
                && other.open_grant(&device, &grant).is_err()
        );
    }

    #[test]
    fn a_substituted_key_changes_the_digits() {
        let side = |seed| Exchange::new(&mut StdRng::seed_from_u64(seed), [7; 16]);
        let digits = |own, other| side(own).finish(&side(other).public()).unwrap().1;

        assert_eq!(digits(1, 2), digits(2, 1));
        assert_ne!(digits(1, 3), digits(2, 3));
    }
}
