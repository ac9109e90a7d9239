//! OPAQUE (RFC 9807) with P-256, SHA-256 and Argon2id: the keys of a passphrase member.
//!
//! Each guess needs one evaluation by a server, which never sees the passphrase. Every registration has its own OPRF
//! seed and server key. So neither a new registration nor a refused attempt evaluates a guess for another one.

use opaque_ke::errors::{InternalError, ProtocolError};
use opaque_ke::generic_array::{ArrayLength, GenericArray};
use opaque_ke::rand as old_rand;
use opaque_ke::{
    ClientLogin, ClientRegistration, CredentialFinalization, CredentialRequest, CredentialResponse,
    RegistrationRequest, RegistrationResponse, RegistrationUpload, ServerLogin, ServerRegistration,
    ServerSetup,
};
use rand::CryptoRng;
use types::{Argon2Cost, Locator, Member, PassphraseFront, Secret};

use crate::kdf::{derive, extract};
use crate::passphrase::argon2id;
use crate::recovery::{derive_key, locator};
use crate::{CodeError, CodeText, CryptoError, Secret32, SecretArray, SoftwareMember, code};

const HANDLE_TAG: &str = "holdfast/1 handle";

/// Random bits that the user keeps beside the passphrase. They find the wallet, and do not open it.
///
/// Servers see only their hash, and cannot test a guess at the passphrase without them. So the provider must not store
/// handles.
pub struct Handle(Seed);

enum Seed {
    /// 80 bits of an earlier version, which enter no key.
    Short(SecretArray<10>),
    Long(SecretArray<16>),
}

impl Handle {
    /// Generates a handle of 128 bits.
    pub fn generate(rng: &mut dyn CryptoRng) -> Self {
        Self(Seed::Long(SecretArray::random(rng)))
    }

    /// Parses user input like [`crate::RecoveryCode::parse`]. Also accepts the 20 characters of earlier versions.
    pub fn parse(text: &str) -> Result<Self, CodeError> {
        let long = code::parse(HANDLE_TAG, "handle", text).map(Seed::Long);
        long.or_else(|_| code::parse(HANDLE_TAG, "handle", text).map(Seed::Short)).map(Self)
    }

    /// The handle in printable form.
    pub fn reveal(&self) -> CodeText {
        code::reveal(HANDLE_TAG, self.bytes())
    }

    /// The locator for registrations and attempts.
    pub fn locator(&self) -> Locator {
        locator(&self.key())
    }

    /// The password of OPAQUE. Give it to [`Registration`] and [`Attempt`] in place of the passphrase.
    pub fn password(&self, passphrase: &Secret) -> Secret {
        Secret::new(match self.0 {
            Seed::Short(_) => passphrase.expose().to_vec(),
            Seed::Long(_) => {
                let key: Secret32 = derive(&self.key(), &[b"password"]);
                extract(key.expose(), &[passphrase.expose()]).expose().to_vec()
            }
        })
    }

    fn bytes(&self) -> &[u8] {
        match &self.0 {
            Seed::Short(seed) => seed.expose(),
            Seed::Long(seed) => seed.expose(),
        }
    }

    fn key(&self) -> Secret32 {
        extract(HANDLE_TAG.as_bytes(), &[self.bytes()])
    }

    fn member(&self, export_key: &[u8]) -> Result<SoftwareMember, CryptoError> {
        let prk = extract(b"holdfast/1 pass", &[export_key]);
        // Every device reads the member's locator, and must not be able to use up the attempts with it.
        let locator = match self.0 {
            Seed::Short(_) => self.locator(),
            Seed::Long(_) => self.locator().concealed(),
        };
        let describe =
            |sign, encryption| Member::passphrase(sign, encryption, locator, Argon2Cost::FLOOR);
        SoftwareMember::with_keys(derive_key(&prk, b"sign"), derive_key(&prk, b"seal"), describe)
    }
}

#[derive(Default)]
struct Suite;

impl opaque_ke::CipherSuite for Suite {
    type OprfCs = opaque_p256::NistP256;
    type KeyExchange = opaque_ke::TripleDh<opaque_p256::NistP256, opaque_sha2::Sha256>;
    type Ksf = Self;
}

impl opaque_ke::ksf::Ksf for Suite {
    fn hash<L: ArrayLength<u8>>(
        &self,
        input: GenericArray<u8, L>,
    ) -> Result<GenericArray<u8, L>, InternalError> {
        let stretched =
            argon2id(&PassphraseFront { salt: [0; 16], cost: Argon2Cost::FLOOR }, &input);
        GenericArray::from_exact_iter(*stretched.expose()).ok_or(InternalError::KsfError)
    }
}

impl From<ProtocolError> for CryptoError {
    fn from(_: ProtocolError) -> Self {
        Self::DoesNotOpen
    }
}

/// The library uses an older version of `rand`.
struct OldRng<'a>(&'a mut dyn CryptoRng);

impl old_rand::CryptoRng for OldRng<'_> {}

impl old_rand::RngCore for OldRng<'_> {
    fn next_u32(&mut self) -> u32 {
        self.0.next_u32()
    }

    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        self.0.fill_bytes(bytes);
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), old_rand::Error> {
        self.0.fill_bytes(bytes);
        Ok(())
    }
}

/// The result of a step, and the message for the other side.
pub type Step<T> = Result<(T, Vec<u8>), CryptoError>;

/// A device's side of a registration.
pub struct Registration(ClientRegistration<Suite>);

impl Registration {
    /// Blinds the passphrase.
    pub fn begin(rng: &mut dyn CryptoRng, passphrase: &Secret) -> Step<Self> {
        let begun = ClientRegistration::start(&mut OldRng(rng), passphrase.expose())?;
        Ok((Self(begun.state), begun.message.serialize().to_vec()))
    }

    /// Derives the member, and the envelope for the server.
    pub fn finish(
        self,
        rng: &mut dyn CryptoRng,
        passphrase: &Secret,
        handle: &Handle,
        response: &[u8],
    ) -> Step<SoftwareMember> {
        let response = RegistrationResponse::deserialize(response)?;
        let done =
            self.0.finish(&mut OldRng(rng), passphrase.expose(), response, Default::default())?;
        Ok((handle.member(&done.export_key)?, done.message.serialize().to_vec()))
    }
}

/// A device's side of an attempt.
pub struct Attempt(ClientLogin<Suite>);

impl Attempt {
    /// Blinds the passphrase: KE1.
    pub fn begin(rng: &mut dyn CryptoRng, passphrase: &Secret) -> Step<Self> {
        let begun = ClientLogin::start(&mut OldRng(rng), passphrase.expose())?;
        Ok((Self(begun.state), begun.message.serialize().to_vec()))
    }

    /// Derives the member from KE2, and the proof of success, KE3. Fails alike for every cause.
    pub fn finish(
        self,
        rng: &mut dyn CryptoRng,
        passphrase: &Secret,
        handle: &Handle,
        response: &[u8],
    ) -> Step<SoftwareMember> {
        let response = CredentialResponse::deserialize(response)?;
        let done =
            self.0.finish(&mut OldRng(rng), passphrase.expose(), response, Default::default())?;
        Ok((handle.member(&done.export_key)?, done.message.serialize().to_vec()))
    }
}

/// Length of a server's setup: OPRF seed, private key, and the public key for fake responses.
const SETUP_LEN: usize = 32 + 32 + 33;
/// Length of a complete [`Verifier`]: the setup, and the record of RFC 9807 with the envelope.
pub const VERIFIER_LEN: usize = SETUP_LEN + 33 + 32 + 64;

/// A server's secrets for one passphrase. Without an envelope, it gives fake responses.
pub struct Verifier(pub Secret);

impl Verifier {
    /// Generates one without an envelope.
    pub fn generate(rng: &mut dyn CryptoRng) -> Self {
        Self(Secret::new(ServerSetup::<Suite>::new(&mut OldRng(rng)).serialize().to_vec()))
    }

    /// Answers the first message of a registration.
    pub fn register(&self, locator: &Locator, request: &[u8]) -> Result<Vec<u8>, CryptoError> {
        let request = RegistrationRequest::deserialize(request)?;
        Ok(ServerRegistration::start(&self.parts()?.0, request, locator.as_bytes())?
            .message
            .serialize()
            .to_vec())
    }

    /// Adds the envelope from the last message of a registration.
    pub fn complete(self, upload: &[u8]) -> Result<Self, CryptoError> {
        let record = ServerRegistration::<Suite>::finish(RegistrationUpload::deserialize(upload)?);
        Ok(Self(Secret::new([self.0.expose(), &record.serialize()].concat())))
    }

    /// Whether a message is a valid KE1.
    pub fn is_attempt(request: &[u8]) -> bool {
        CredentialRequest::<Suite>::deserialize(request).is_ok()
    }

    /// Evaluates a guess. Returns the state for [`Verifier::has_succeeded`], and KE2.
    pub fn evaluate(
        &self,
        rng: &mut dyn CryptoRng,
        locator: &Locator,
        request: &[u8],
    ) -> Step<Secret> {
        let ((setup, record), request) = (self.parts()?, CredentialRequest::deserialize(request)?);
        let record = ServerRegistration::deserialize(record).ok();
        let begun = ServerLogin::start(
            &mut OldRng(rng),
            &setup,
            record,
            request,
            locator.as_bytes(),
            Default::default(),
        )?;
        Ok((Secret::new(begun.state.serialize().to_vec()), begun.message.serialize().to_vec()))
    }

    /// Whether KE3 proves that the guess was right.
    pub fn has_succeeded(state: &[u8], proof: &[u8]) -> bool {
        let finish = || {
            ServerLogin::<Suite>::deserialize(state)?
                .finish(CredentialFinalization::deserialize(proof)?, Default::default())
        };
        finish().is_ok()
    }

    fn parts(&self) -> Result<(ServerSetup<Suite>, &[u8]), CryptoError> {
        let (setup, record) =
            self.0.expose().split_at_checked(SETUP_LEN).ok_or(CryptoError::DoesNotOpen)?;
        Ok((ServerSetup::deserialize(setup)?, record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn typed(seed: &[u8]) -> Handle {
        Handle::parse(code::reveal(HANDLE_TAG, seed).as_str()).unwrap()
    }

    #[test]
    fn only_a_long_handle_enters_the_password() {
        let words = Secret::new(b"words".to_vec());
        let frozen = "0364e75de468601af7ac71292c83938638a9ea857f1e3d9b7340a1c7c60e4856";
        assert_eq!(hex::encode(typed(&[1; 16]).password(&words).expose()), frozen);
        assert_ne!(hex::encode(typed(&[2; 16]).password(&words).expose()), frozen);
        assert_eq!(typed(&[1; 10]).password(&words).expose(), b"words");
        assert_eq!(
            hex::encode(typed(&[1; 10]).locator().as_bytes()),
            "745ddadaabe99a4108396b405416dfc1"
        );
    }
}
