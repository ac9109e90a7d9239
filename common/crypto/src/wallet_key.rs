//! Wallet key: opens the records of a wallet. Each generation has its own key.
//!
//! A record opens only under its own wallet, id, version and generation. A key from a grant or from the
//! history is checked against the commitment in its Rotate link before it is used.
//!
//! A Rotate link creates a new generation. It grants the new key to every active member, and encrypts the
//! previous key under the new one, so the holder of the latest key can open all earlier ones.

use rand::CryptoRng;
use subtle::ConstantTimeEq;
use types::{EnvelopeHeader, KeyGrant, Member, Purpose, RecordId, Rotate, Secret, Suite, WalletId};

use crate::error::CryptoError;
use crate::kdf::derive;
use crate::member_keys::MemberKeys;
use crate::secret::Secret32;
use crate::{envelope, hpke, padding};

/// Prefix of the `info` of every key grant.
const GRANT_INFO: &[u8] = b"holdfast/1 seal\0";

/// The key of one wallet in one generation, wiped on drop.
pub struct WalletKey {
    wallet: WalletId,
    generation: u32,
    key: Secret32,
    /// `KDF(key, "record", 32)`, cached because every record needs it.
    record: Secret32,
}

impl WalletKey {
    /// Generates the first key, generation 1.
    pub fn generate(rng: &mut dyn CryptoRng, wallet: WalletId) -> Self {
        Self::new(wallet, 1, Secret32::random(rng))
    }

    /// Generates the key of the next generation.
    pub fn successor(&self, rng: &mut dyn CryptoRng) -> Self {
        Self::new(self.wallet, self.generation + 1, Secret32::random(rng))
    }

    /// Generates a key in place of one that does not open, so that a member can still rotate. It opens nothing.
    pub fn stand_in(rng: &mut dyn CryptoRng, wallet: WalletId, generation: u32) -> Self {
        Self::new(wallet, generation, Secret32::random(rng))
    }

    pub(crate) fn new(wallet: WalletId, generation: u32, key: Secret32) -> Self {
        let record = derive(&key, &[b"record"]);
        Self { wallet, generation, key, record }
    }

    /// Wallet of this key.
    pub fn wallet(&self) -> &WalletId {
        &self.wallet
    }

    /// Generation, from 1.
    pub fn generation(&self) -> u32 {
        self.generation
    }

    /// `wk_commit` in the Rotate link: the commitment to this key.
    pub fn commit(&self) -> [u8; 32] {
        let generation = self.generation.to_be_bytes();
        *derive(&self.key, &[b"wk", self.wallet.as_bytes(), &generation]).expose()
    }

    /// Pads and encrypts one version of a record (purpose 1).
    ///
    /// # Errors
    /// [`CryptoError::TooLong`] above [`types::limits::RECORD_DATA_MAX`].
    pub fn encrypt_record(
        &self,
        rng: &mut dyn CryptoRng,
        id: &RecordId,
        version: u64,
        data: &[u8],
    ) -> Result<Vec<u8>, CryptoError> {
        let padded = padding::pad(data)?;
        Ok(envelope::encrypt(rng, &self.record, &self.record_header(id, version), padded.expose()))
    }

    /// Opens a record with this id and version.
    ///
    /// # Errors
    /// [`CryptoError::Format`] if the bytes are not an envelope, [`CryptoError::DoesNotOpen`] otherwise.
    pub fn open_record(
        &self,
        id: &RecordId,
        version: u64,
        bytes: &[u8],
    ) -> Result<Secret, CryptoError> {
        padding::unpad(&envelope::open(&self.record, &self.record_header(id, version), bytes)?)
    }

    /// Builds the payload of the Rotate link for this key: the commitment, the `previous` key encrypted under
    /// this one (`None` for the first generation), and this key encrypted for each of `members` that has an
    /// encryption key.
    ///
    /// # Errors
    /// [`CryptoError::BadKey`] if a member's encryption key is not a point.
    ///
    /// # Panics
    /// Unless `previous` is the wallet's key of the generation before, and `None` exactly in generation 1.
    pub fn rotate<'a>(
        &self,
        rng: &mut dyn CryptoRng,
        previous: Option<&Self>,
        members: impl IntoIterator<Item = &'a Member>,
    ) -> Result<Rotate, CryptoError> {
        let before = previous.map_or(0, |previous| previous.generation);
        assert_eq!(before + 1, self.generation, "rotate from another than the generation before");
        let history =
            previous.map_or_else(Vec::new, |previous| self.encrypt_history(rng, previous));
        let mut grants = members
            .into_iter()
            .filter(|member| member.encryption_key().is_some())
            .map(|member| self.grant_to(rng, member))
            .collect::<Result<Vec<_>, _>>()?;
        grants.sort_unstable_by_key(|grant| grant.member);
        Ok(Rotate { generation: self.generation, wk_commit: self.commit(), history, seals: grants })
    }

    /// Encrypts this key for one member, for an Add or Rotate link.
    ///
    /// # Errors
    /// [`CryptoError::BadKey`] if the member has no encryption key, or one that is not a point.
    pub fn grant_to(
        &self,
        rng: &mut dyn CryptoRng,
        member: &Member,
    ) -> Result<KeyGrant, CryptoError> {
        let bad = CryptoError::BadKey("the member's encryption key");
        let recipient = member.encryption_key().ok_or_else(|| bad.clone())?;
        let id = member.id();
        let info = grant_info(Suite::P256, &self.wallet, self.generation, id.as_bytes());
        let (enc, ct) =
            hpke::encrypt(None, rng, recipient.as_bytes(), &info, b"", self.key.expose())
                .ok_or(bad)?;
        let ct = ct.try_into().expect("a key and a tag are 48 bytes long");
        Ok(KeyGrant { member: id, suite: Suite::P256, enc, ct })
    }

    /// Opens a key grant from a verified link and checks the key against the `wk_commit` of its generation's
    /// Rotate link.
    ///
    /// # Errors
    /// [`CryptoError::DoesNotOpen`]; [`CryptoError::KeyUnavailable`] if the member's key cannot be used.
    pub fn open_grant(
        keys: &dyn MemberKeys,
        wallet: WalletId,
        generation: u32,
        wk_commit: &[u8; 32],
        grant: &KeyGrant,
    ) -> Result<Self, CryptoError> {
        let id = keys.id();
        let recipient = keys.member().encryption_key().ok_or(CryptoError::DoesNotOpen)?;
        if grant.member != id {
            return Err(CryptoError::DoesNotOpen);
        }
        let info = grant_info(grant.suite, &wallet, generation, id.as_bytes());
        let agree = |enc: &[u8; 65]| keys.agree(&types::PublicKey::parse(enc)?);
        let key = hpke::open(None, agree, recipient.as_bytes(), &grant.enc, &info, b"", &grant.ct)?;
        Self::checked(wallet, generation, &key, wk_commit)
    }

    /// Encrypts the previous generation's key under this one (purpose 2).
    fn encrypt_history(&self, rng: &mut dyn CryptoRng, previous: &Self) -> Vec<u8> {
        assert_eq!(previous.wallet, self.wallet, "history of another wallet");
        envelope::encrypt(
            rng,
            &self.history_key(),
            &self.header(Purpose::History),
            previous.key.expose(),
        )
    }

    /// Opens the previous generation's key and checks it against the `wk_commit` of its Rotate link.
    ///
    /// # Errors
    /// [`CryptoError::Format`] if the bytes are not an envelope, [`CryptoError::DoesNotOpen`] otherwise.
    pub fn open_history(
        &self,
        history: &[u8],
        previous_commit: &[u8; 32],
    ) -> Result<Self, CryptoError> {
        let key = envelope::open(&self.history_key(), &self.header(Purpose::History), history)?;
        let generation = self.generation.checked_sub(1).ok_or(CryptoError::DoesNotOpen)?;
        Self::checked(self.wallet, generation, &key, previous_commit)
    }

    fn checked(
        wallet: WalletId,
        generation: u32,
        key: &Secret,
        commit: &[u8; 32],
    ) -> Result<Self, CryptoError> {
        let key = Secret32::from_slice(key.expose()).ok_or(CryptoError::DoesNotOpen)?;
        let opened = Self::new(wallet, generation, key);
        let matches = bool::from(opened.commit().ct_eq(commit));
        if matches { Ok(opened) } else { Err(CryptoError::DoesNotOpen) }
    }

    fn history_key(&self) -> Secret32 {
        derive(&self.key, &[b"history"])
    }

    fn record_header(&self, id: &RecordId, version: u64) -> EnvelopeHeader {
        EnvelopeHeader { id: *id, version, ..self.header(Purpose::Record) }
    }

    fn header(&self, purpose: Purpose) -> EnvelopeHeader {
        let generation = self.generation;
        EnvelopeHeader { generation, ..EnvelopeHeader::new(purpose, self.wallet) }
    }
}

/// `"holdfast/1 seal" ‖ 00 ‖ suite ‖ wallet ‖ gen u32 ‖ MemberId`.
fn grant_info(suite: Suite, wallet: &WalletId, generation: u32, member: &[u8; 16]) -> Vec<u8> {
    let (suite, generation) = (suite.get().to_be_bytes(), generation.to_be_bytes());
    [GRANT_INFO, &suite, wallet.as_bytes(), &generation, member].concat()
}
