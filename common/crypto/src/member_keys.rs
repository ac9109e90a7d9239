//! Private keys of a member, in software or hardware.

use rand::CryptoRng;
use types::{FormatError, Locator, Member, MemberId, PublicKey};

use crate::error::CryptoError;
use crate::es256::{Signature, SoftwareKey};
use crate::hazmat::{self, AgreementKey};
use crate::secret::Secret32;

/// Operations with a member's private keys. Hardware keys can implement them: they sign, return the x
/// coordinate of a key agreement, and never leave the hardware.
pub trait MemberKeys: Send + Sync {
    /// Public description of the member.
    fn member(&self) -> &Member;

    /// Signs `message` with ES256 and a low `s`. `rng` hedges the nonce if the implementation accepts
    /// external randomness.
    ///
    /// # Errors
    /// [`CryptoError::KeyUnavailable`] if the key cannot be used now.
    fn sign(&self, rng: &mut dyn CryptoRng, message: &[u8]) -> Result<Signature, CryptoError>;

    /// ECDH of the member's encryption key with `peer`: returns the x coordinate.
    ///
    /// # Errors
    /// [`CryptoError::DoesNotOpen`] if `peer` is not a point of P-256; [`CryptoError::KeyUnavailable`] if the key
    /// cannot be used now or the member has no encryption key.
    fn agree(&self, peer: &PublicKey) -> Result<Secret32, CryptoError>;

    /// Member id.
    fn id(&self) -> MemberId {
        self.member().id()
    }
}

/// Checks that the member's keys are points of P-256. Parsing in `types` checks the layout only.
///
/// # Errors
/// [`CryptoError::BadKey`] names the invalid key.
pub fn check_member(member: &Member) -> Result<(), CryptoError> {
    if !hazmat::on_curve(member.sign().as_bytes()) {
        return Err(CryptoError::BadKey("the member's sign key"));
    }
    if member.encryption_key().is_some_and(|key| !hazmat::on_curve(key.as_bytes())) {
        return Err(CryptoError::BadKey("the member's encryption key"));
    }
    Ok(())
}

/// Member with private keys in memory, wiped on drop.
pub struct SoftwareMember {
    member: Member,
    id: MemberId,
    sign: SoftwareKey,
    encryption: Option<EncryptionKey>,
}

struct EncryptionKey {
    scalar: Secret32,
    key: AgreementKey,
}

impl SoftwareMember {
    /// Generates a new device.
    pub fn generate_device(rng: &mut dyn CryptoRng) -> Self {
        Self::generate(rng, Member::device)
    }

    pub(crate) fn generate(
        rng: &mut dyn CryptoRng,
        describe: fn(PublicKey, PublicKey) -> Result<Member, FormatError>,
    ) -> Self {
        loop {
            // One in 2^32 draws is not below the order of the group and is repeated.
            let (sign, encryption) = (Secret32::random(rng), Secret32::random(rng));
            if let Ok(device) = Self::with_keys(sign, encryption, describe) {
                return device;
            }
        }
    }

    /// Creates a member from its private scalars. `describe` gets the public keys.
    ///
    /// # Errors
    /// [`CryptoError::BadKey`] unless 0 < scalar < order; [`CryptoError::Format`] if both are equal.
    pub(crate) fn with_keys(
        sign: Secret32,
        encryption: Secret32,
        describe: impl FnOnce(PublicKey, PublicKey) -> Result<Member, FormatError>,
    ) -> Result<Self, CryptoError> {
        let (sign, encryption) = (SoftwareKey::from_bytes(sign)?, EncryptionKey::new(encryption)?);
        let member = describe(*sign.public(), encryption.public())?;
        Ok(Self { id: member.id(), member, sign, encryption: Some(encryption) })
    }

    /// Creates a revoker from its private scalar. Errors as for [`SoftwareMember::with_keys`].
    pub(crate) fn revoker(sign: Secret32, locator: Locator) -> Result<Self, CryptoError> {
        let sign = SoftwareKey::from_bytes(sign)?;
        let member = Member::revoker(*sign.public(), locator);
        Ok(Self { id: member.id(), member, sign, encryption: None })
    }

    /// Private scalars of both keys, to be stored on disk.
    pub(crate) fn scalars(&self) -> (&Secret32, Option<&Secret32>) {
        (self.sign.scalar(), self.encryption.as_ref().map(|encryption| &encryption.scalar))
    }
}

impl EncryptionKey {
    fn new(scalar: Secret32) -> Result<Self, CryptoError> {
        let key = AgreementKey::from_scalar(scalar.expose())
            .ok_or(CryptoError::BadKey("the private key"))?;
        Ok(Self { scalar, key })
    }

    fn public(&self) -> PublicKey {
        PublicKey::parse(&self.key.public()).expect("the library writes points uncompressed")
    }
}

impl MemberKeys for SoftwareMember {
    fn member(&self) -> &Member {
        &self.member
    }

    fn sign(&self, rng: &mut dyn CryptoRng, message: &[u8]) -> Result<Signature, CryptoError> {
        self.sign.sign(rng, message)
    }

    fn agree(&self, peer: &PublicKey) -> Result<Secret32, CryptoError> {
        let missing = || CryptoError::KeyUnavailable("this member has no encryption key".into());
        let encryption = self.encryption.as_ref().ok_or_else(missing)?;
        encryption.key.agree(peer.as_bytes()).ok_or(CryptoError::DoesNotOpen)
    }

    fn id(&self) -> MemberId {
        self.id
    }
}
