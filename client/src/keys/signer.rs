//! The private keys of a member, as the rules in `sync` use them.
//!
//! Those rules do not wait, and outside keys are slow. So an outside key works in two steps:
//!
//! * A commit is built with empty signatures, and [`Signer::add_signatures`] fills them in before it is sent. No hash covers
//!   a signature.
//! * [`Signer::prepare`] makes a key agreement before the rules ask for it.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use crypto::es256::{self, Signature};
use crypto::{CryptoError, MemberKeys, Secret32, SoftwareMember};
use lru::LruCache;
use parking_lot::Mutex;
use rand::CryptoRng;
use sync::random::rng;
use types::hash::signed_message;
use types::{
    Commit, LinkPayload, Member, MemberId, MemberSignature, PublicKey, SignedHead, SignedLink,
};
use types::{head::HEAD_TAG, link::LINK_TAG};

use super::outside::OutsideKeys;

type Result<T> = std::result::Result<T, CryptoError>;

/// No valid signature has these bytes.
const EMPTY: Signature = [0; 64];
/// One operation needs three agreements, and one for each gap in the history of the wallet key.
const AGREEMENTS_MAX: NonZeroUsize = NonZeroUsize::new(64).unwrap();

#[derive(Clone)]
pub(crate) enum Signer {
    Software(Arc<SoftwareMember>),
    /// With the last agreements.
    Outside(OutsideKeys, Arc<Mutex<LruCache<PublicKey, Secret32>>>),
}

impl From<SoftwareMember> for Signer {
    fn from(member: SoftwareMember) -> Self {
        Self::Software(member.into())
    }
}

impl Signer {
    pub(super) fn outside(keys: OutsideKeys) -> Self {
        Self::Outside(keys, Arc::new(Mutex::new(LruCache::sparse(AGREEMENTS_MAX))))
    }

    pub(crate) fn is_outside(&self) -> bool {
        matches!(self, Self::Outside(..))
    }

    /// Signs an encoded object of the kind `tag`.
    pub(crate) async fn signature(
        &self,
        tag: &'static str,
        bytes: &[u8],
        limit: Duration,
    ) -> Result<MemberSignature> {
        let message = signed_message(tag, bytes);
        let signature = match self {
            Self::Software(member) => member.sign(&mut rng(), &message)?,
            Self::Outside(keys, _) => keys.sign(&message, limit).await?,
        };
        Ok(MemberSignature { member: self.id(), signature })
    }

    /// Fills in the empty signatures of a commit. Returns whether it had any.
    pub(crate) async fn add_signatures(
        &self,
        commit: &mut Commit,
        limit: Duration,
    ) -> Result<bool> {
        let empty = MemberSignature { member: self.id(), signature: EMPTY };
        // This member signs the head of each of its commits.
        if *commit.head.signature() != empty {
            return Ok(false);
        }
        for link in &mut commit.links {
            let mut signatures = link.signatures().to_vec();
            if let Some(own) = signatures.iter_mut().find(|signature| **signature == empty) {
                *own = self.signature(LINK_TAG, link.bytes(), limit).await?;
                *link = SignedLink::parse(link.bytes(), &MemberSignature::encode_all(&signatures))?;
            }
        }
        let signature = self.signature(HEAD_TAG, &commit.head.bytes(), limit).await?;
        commit.head = SignedHead::new(commit.head.head(), signature)?;
        Ok(true)
    }

    /// Prepares the agreement with an encoded point. Ignores an invalid point, which the rules then refuse.
    pub(crate) async fn prepare(&self, point: &[u8], limit: Duration) -> Result<()> {
        let (Self::Outside(keys, agreed), Ok(peer)) = (self, PublicKey::parse(point)) else {
            return Ok(());
        };
        let is_known = agreed.lock().promote(&peer);
        // The point may come from the cluster, and not all hardware checks it.
        if !is_known && es256::is_on_curve(&peer) {
            let secret = keys.agree(&peer, limit).await?;
            agreed.lock().put(peer, secret);
        }
        Ok(())
    }

    /// Prepares the agreement that opens this member's last key grant in `links`.
    pub(crate) async fn prepare_grant(&self, links: &[SignedLink], limit: Duration) -> Result<()> {
        let id = self.id();
        let last = links.iter().rev().find_map(|link| {
            let grants = match &link.link().payload {
                LinkPayload::Rotate(rotate) => rotate.seals.as_slice(),
                LinkPayload::Add(add) => add.seal.as_slice(),
                _ => &[],
            };
            grants.iter().find(|grant| grant.member == id)
        });
        match last {
            Some(grant) => self.prepare(&grant.enc, limit).await,
            None => Ok(()),
        }
    }
}

impl MemberKeys for Signer {
    fn member(&self) -> &Member {
        match self {
            Self::Software(member) => member.member(),
            Self::Outside(keys, _) => &keys.member,
        }
    }

    fn sign(&self, rng: &mut dyn CryptoRng, message: &[u8]) -> Result<Signature> {
        match self {
            Self::Software(member) => member.sign(rng, message),
            Self::Outside(..) => Ok(EMPTY),
        }
    }

    fn agree(&self, peer: &PublicKey) -> Result<Secret32> {
        match self {
            Self::Software(member) => member.agree(peer),
            Self::Outside(_, agreed) => match agreed.lock().peek(peer) {
                Some(secret) => Ok(Secret32::new(secret.expose())),
                // A valid grant must not count as an invalid one.
                None if es256::is_on_curve(peer) => {
                    Err(CryptoError::KeyUnavailable("the wallet key has changed; try again".into()))
                }
                None => Err(CryptoError::DoesNotOpen),
            },
        }
    }

    fn id(&self) -> MemberId {
        match self {
            Self::Software(member) => member.id(),
            Self::Outside(keys, _) => keys.id(),
        }
    }
}
