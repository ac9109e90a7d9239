//! Extracts: the records of one wallet from a backup, encrypted for the wallet's present members.
//!
//! ```text
//! extract = one or more parts
//! part    = "HFwx" ‖ fmt 01 ‖ suite u16 ‖ count u32 ‖ key grants ‖ len u32 ‖ ciphertext ‖ tag 16
//! content = head 203 ‖ signature 80 ‖ for each record: len u32 ‖ envelope
//! ```
//!
//! A revoked device still has the wallet keys of the envelopes, so each part has a random key of its own. Encryption needs
//! only public keys and proves no origin: the reader must check head and envelopes against the wallet's history.

use rand::CryptoRng;
use types::layout::{Reader, Writer};
use types::{FormatError, KeyGrant, Member, MemberId, PublicKey, SignedHead, Suite, WalletId};

use crate::error::CryptoError;
use crate::hazmat::{self, NONCE_LEN};
use crate::hpke;
use crate::member_keys::MemberKeys;
use crate::secret::Secret32;

const MAGIC: &[u8; 4] = b"HFwx";
const WHAT: &str = "extract";
/// Each key encrypts one message.
const NONCE: [u8; NONCE_LEN] = [0; NONCE_LEN];

/// Encrypts a head and some of its envelopes for `members`, as one part.
///
/// # Errors
/// [`CryptoError::BadKey`] if a member has no valid encryption key.
pub fn encrypt_part(
    rng: &mut dyn CryptoRng,
    members: &[&Member],
    head: &SignedHead,
    envelopes: &[Vec<u8>],
) -> Result<Vec<u8>, CryptoError> {
    let key = Secret32::random(rng);
    let mut part = Writer::default().opening(MAGIC, Suite::P256).u32(members.len() as u32);
    for member in members {
        let info = grant_info(&head.head().wallet, &member.id());
        let (enc, ct) = member
            .encryption_key()
            .and_then(|to| hpke::encrypt(None, rng, to.as_bytes(), &info, b"", key.expose()))
            .ok_or(CryptoError::BadKey("the member's encryption key"))?;
        let ct = ct.try_into().expect("a key and a tag are 48 bytes long");
        part = part.bytes(KeyGrant { member: member.id(), suite: Suite::P256, enc, ct }.encode());
    }
    let content = Writer::default().bytes(head.to_stored());
    let mut content = envelopes.iter().fold(content, Writer::sized).finish();
    let tag = hazmat::encrypt_gcm(key.expose(), &NONCE, b"", &mut content);
    content.extend_from_slice(&tag);
    Ok(part.sized(content).finish())
}

/// One part of an extract, as one member sees it.
pub struct Part<'a> {
    /// The key of the part, if it is encrypted for that member.
    pub grant: Option<KeyGrant>,
    ciphertext: &'a [u8],
}

impl<'a> Part<'a> {
    /// Reads the next part of an extract.
    ///
    /// # Errors
    /// The bytes are no part, or one of a later format.
    pub fn read(reader: &mut Reader<'a>, member: MemberId) -> Result<Self, FormatError> {
        reader.opening(MAGIC)?;
        let mut own = None;
        for _ in 0..reader.u32("number of key grants")? {
            let grant = KeyGrant::parse(reader.bytes("key grant", KeyGrant::LEN)?)?;
            own = own.or((grant.member == member).then_some(grant));
        }
        Ok(Self { grant: own, ciphertext: reader.sized("ciphertext")? })
    }

    /// Decrypts the head and the envelopes. Neither is verified.
    ///
    /// # Errors
    /// [`CryptoError::DoesNotOpen`], [`CryptoError::Format`], or [`CryptoError::KeyUnavailable`].
    pub fn open(
        &self,
        keys: &dyn MemberKeys,
        wallet: &WalletId,
    ) -> Result<(SignedHead, Vec<Vec<u8>>), CryptoError> {
        let own = self.grant.as_ref().zip(keys.member().encryption_key());
        let (grant, recipient) = own.ok_or(CryptoError::DoesNotOpen)?;
        let agree = |enc: &[u8; 65]| keys.agree(&PublicKey::parse(enc)?);
        let info = grant_info(wallet, &keys.id());
        let key = hpke::open(None, agree, recipient.as_bytes(), &grant.enc, &info, b"", &grant.ct)?;
        let content = Secret32::from_slice(key.expose())
            .and_then(|key| hazmat::open_gcm(key.expose(), &NONCE, b"", self.ciphertext))
            .ok_or(CryptoError::DoesNotOpen)?;
        let mut reader = Reader::new(WHAT, content.expose());
        let head = SignedHead::from_stored(reader.bytes("head", SignedHead::LEN)?)?;
        let mut envelopes = Vec::new();
        while reader.remaining() > 0 {
            let envelope = reader.sized("envelope")?;
            types::Envelope::parse(envelope)?;
            envelopes.push(envelope.to_vec());
        }
        Ok((head, envelopes))
    }
}

fn grant_info(wallet: &WalletId, member: &MemberId) -> Vec<u8> {
    [b"holdfast/1 extract\0".as_slice(), wallet.as_bytes(), member.as_bytes()].concat()
}
