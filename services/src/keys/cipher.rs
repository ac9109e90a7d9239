//! The server's outer encryption of stored wallet data.
//!
//! The place of a row is authenticated, so a row that was moved to another place, version or wallet does not
//! decrypt. The table numbers are those of the store's keys and never change.

use std::sync::Arc;

use audit::activity::{Activity, token};
use crypto::{DataKey, OuterPlace};
use proto::peer::LeafPlace;
use store::AuditLeaf;
use store::command::{LinkWrite, RecordWrite};
use types::commit::RecordHeader;
use types::{Ciphertext, Entry, HeadHash, RecordId, RequestId, SignedLink, WalletId};

use crate::error::{Result, ServiceError};

/// Table of links; the inner key is the link's number, big-endian.
const LINKS: u8 = 3;
/// Table of bodies; the inner key is the record's id.
const BODIES: u8 = 6;

/// Encrypts and decrypts with the data key of one wallet.
pub(crate) struct WalletCipher {
    pub(crate) wallet: WalletId,
    pub(crate) key: Arc<DataKey>,
}

impl WalletCipher {
    pub(crate) fn encrypt_link(&self, link: &SignedLink) -> LinkWrite {
        let n = link.link().n;
        let place = OuterPlace { table: LINKS, key: &n.to_be_bytes(), version: 0 };
        let sealed = self.key.encrypt(&mut kms::rng(), &self.wallet, &place, &link.to_stored());
        LinkWrite { n, hash: link.hash(), sealed }
    }

    pub(crate) fn open_link(&self, n: u32, encrypted: &Ciphertext) -> Result<SignedLink> {
        let place = OuterPlace { table: LINKS, key: &n.to_be_bytes(), version: 0 };
        let link = SignedLink::from_stored(&self.key.open(&self.wallet, &place, encrypted)?);
        link.map_err(|error| ServiceError::broken("read a stored link", &error))
    }

    pub(crate) fn encrypt_record(&self, record: &RecordHeader, envelope: &[u8]) -> RecordWrite {
        let Entry { id, version, body_hash } = record.entry();
        let place = OuterPlace { table: BODIES, key: id.as_bytes(), version };
        let rng = &mut kms::rng();
        let hash = body_hash.as_bytes();
        let sealed = self.key.encrypt_hashed(rng, &self.wallet, &place, envelope, hash);
        // The size fits, because envelopes are far smaller than 4 GiB.
        RecordWrite { id, version, body_hash, size: record.size as u32, sealed }
    }

    /// Decrypts a stored record: its envelope, as the device encrypted it.
    pub(crate) fn open_record(
        &self,
        id: &RecordId,
        version: u64,
        encrypted: &Ciphertext,
    ) -> Result<Vec<u8>> {
        let place = OuterPlace { table: BODIES, key: id.as_bytes(), version };
        Ok(self.key.open(&self.wallet, &place, encrypted)?)
    }

    /// Decrypts any version of a record. A caller has sent it, so a failure is no fault of this node.
    pub(crate) fn open_backed_up_record(
        &self,
        id: &RecordId,
        encrypted: &Ciphertext,
    ) -> Option<Vec<u8>> {
        let version = types::Envelope::parse(encrypted.as_bytes()).ok()?.header.version;
        let place = OuterPlace { table: BODIES, key: id.as_bytes(), version };
        self.key.open(&self.wallet, &place, encrypted).ok()
    }

    /// Encrypts an activity at a head, and returns it with its leaf.
    pub(crate) fn encrypt_activity(
        &self,
        activity: &Activity,
        seq: u64,
        head: &HeadHash,
    ) -> (Ciphertext, AuditLeaf) {
        let (encrypted, salt) = self.key.encrypt_activity(&mut kms::rng(), seq, &activity.encode());
        (encrypted, AuditLeaf { token: token(&activity.opening(&self.wallet, seq, head, &salt)) })
    }

    /// Opens an activity, and returns it with the place of its leaf.
    pub(crate) fn open_activity(
        &self,
        encrypted: &Ciphertext,
        seq: u64,
        head: &HeadHash,
    ) -> Result<(Activity, LeafPlace)> {
        let (bytes, salt) = self.key.open_activity(seq, encrypted)?;
        let activity = Activity::parse(&bytes)
            .map_err(|error| ServiceError::broken("read an activity", &error))?;
        let place = LeafPlace {
            group: activity.group.0,
            from: activity.leaves,
            opening: activity.opening(&self.wallet, seq, head, &salt),
        };
        Ok((activity, place))
    }

    /// The token in the audit leaf of a push before format level 6: see [`DataKey::audit_token`].
    pub(crate) fn push_token(&self, request: &RequestId) -> [u8; 32] {
        /// Kind of pushes in audit leaves.
        const PUSH: u8 = 1;
        self.key.audit_token(PUSH, request.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use types::envelope::{EnvelopeHeader, Purpose};
    use types::{BodyHash, Suite};

    use super::*;

    fn cipher(wallet: u8, key: u64) -> WalletCipher {
        let key = DataKey::generate(&mut StdRng::seed_from_u64(key));
        WalletCipher { wallet: WalletId::from_bytes([wallet; 32]), key: Arc::new(key) }
    }

    #[test]
    fn a_record_opens_in_its_own_place_only() {
        let (own, id) = (cipher(1, 1), RecordId::from_bytes([2; 16]));
        let (suite, purpose, wallet) = (Suite::P256, Purpose::Record, own.wallet);
        let header = EnvelopeHeader { suite, purpose, wallet, id, version: 3, generation: 1 };
        let header = RecordHeader { header, body_hash: BodyHash::from_bytes([3; 32]), size: 8 };
        let write = own.encrypt_record(&header, b"envelope");
        assert_eq!((write.id, write.version, write.size), (id, 3, 8));
        assert_eq!(own.open_record(&id, 3, &write.sealed).unwrap(), b"envelope");
        assert!(own.open_record(&id, 2, &write.sealed).is_err(), "another version");
        let other = RecordId::from_bytes([4; 16]);
        assert!(own.open_record(&other, 3, &write.sealed).is_err(), "another record");
        assert!(cipher(9, 1).open_record(&id, 3, &write.sealed).is_err(), "another wallet");
        assert!(own.open_link(3, &write.sealed).is_err(), "another table");
    }

    #[test]
    fn push_tokens_depend_on_the_request_and_the_key() {
        let token = |key, request| cipher(1, key).push_token(&RequestId::from_bytes([request; 32]));
        assert_eq!(token(1, 1), token(1, 1));
        assert_ne!(token(1, 1), token(1, 2));
        assert_ne!(token(1, 1), token(2, 1));
    }
}
