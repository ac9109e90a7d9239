//! The wallet key for the next commit, also where a device has signed an invalid grant or broken the key's history.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crypto::{MemberKeys, WalletKey};
use sync::draft::{Chain, RecordChanges};
use sync::keyring::{Keyring, grants};
use sync::verify::Received;
use types::{Envelope, SignedLink};

use crate::error::{ClientError, Result};
use crate::local::LocalError;
use crate::runtime::Instant;
use crate::wallet::Wallet;
use crate::wallet::exchange::submit::Policy;

/// Maximum number of old grants that an outside key opens for one pull.
const OLD_GRANTS_MAX: usize = 48;
/// Maximum idle time of a decrypted wallet key in memory.
const KEY_IDLE: Duration = Duration::from_secs(5 * 60);

/// A decrypted wallet key, wiped from memory when dropped.
pub(super) struct CachedKey {
    key: Arc<WalletKey>,
    used: Instant,
}

impl Wallet {
    /// Returns the current wallet key and keeps it in memory for further pushes.
    pub(in crate::wallet) fn wallet_key(&mut self) -> Result<Arc<WalletKey>> {
        let generation = self.known()?.membership.generation();
        let is_current = |cached: &CachedKey| {
            cached.key.generation() == generation && cached.used.elapsed() < KEY_IDLE
        };
        let cached = self.members.key.lock().take();
        let key = match cached.filter(is_current) {
            Some(cached) => cached.key,
            None => {
                let links = self.links()?;
                let keyring = Keyring::open(self.reader(), self.local.wallet(), &links, u32::MAX)?;
                Arc::new(keyring.newest().ok_or(LocalError::Damaged("the links"))?)
            }
        };
        *self.members.key.lock() = Some(CachedKey { key: key.clone(), used: Instant::now() });
        Ok(key)
    }

    pub(in crate::wallet) fn forget_key(&self) {
        *self.members.key.lock() = None;
    }

    /// The key of the last generation in `links`. `None` if its grant does not open.
    pub(in crate::wallet) fn newest_key(&self, links: &[SignedLink]) -> Result<Option<WalletKey>> {
        Ok(Keyring::readable(self.reader(), self.id(), links, u32::MAX)?.newest())
    }

    /// The wallet key. Changes it first if that is due, or if it does not open.
    pub(in crate::wallet) fn current_key(&mut self, chain: &mut Chain) -> Result<Arc<WalletKey>> {
        self.repeat_revocations(chain)?;
        let key = match self.wallet_key() {
            Err(ClientError::Integrity(_)) => self.newest_key(&self.links()?)?.map(Arc::new),
            key => Some(key?),
        };
        match key {
            Some(key) if !chain.membership.rotation_due() => Ok(key),
            before => Ok(chain.rotate(&self.member, before.as_deref())?.into()),
        }
    }

    /// Like [`Wallet::current_key`], but changes the key in a commit of its own.
    pub(super) async fn committed_key(&mut self) -> Result<Arc<WalletKey>> {
        let next = |wallet: &mut Self| {
            let mut chain = Chain::of(wallet.known()?);
            wallet.current_key(&mut chain)?;
            if chain.is_unchanged() {
                return Ok(None);
            }
            match wallet.pending()? {
                None => wallet.draft(chain, RecordChanges::default()).map(Some),
                pending => Ok(pending),
            }
        };
        while self.commit(Policy::MERGING, next).await?.is_some() {}
        self.wallet_key()
    }

    /// Asks an outside key for the grants of the records to which the history of the wallet key does not lead.
    pub(in crate::wallet) async fn prepare_old_keys(&self, received: &Received) -> Result<()> {
        if !self.reader().is_outside() || received.envelopes.is_empty() {
            return Ok(());
        }
        let mut links = self.links()?;
        if let Some(first) = received.links.first() {
            links.truncate(first.link().n as usize);
        }
        links.extend_from_slice(&received.links);
        let mut needed: BTreeSet<u32> = received
            .envelopes
            .iter()
            .filter_map(|envelope| Some(Envelope::parse(envelope).ok()?.header.generation))
            .collect();
        let grants = grants(self.member.id(), &links);
        for _ in 0..OLD_GRANTS_MAX {
            let oldest = needed.first().copied().unwrap_or(u32::MAX);
            let Ok(keyring) = Keyring::readable(&self.member, self.id(), &links, oldest) else {
                break;
            };
            needed.retain(|generation| keyring.get(*generation).is_none());
            // The oldest first, because a device cannot add records under old keys to use up the attempts.
            let Some(generation) = needed.pop_first() else { break };
            if let Some((_, (grant, _))) = grants.range(generation..).next() {
                self.member.prepare(&grant.enc, self.client.deadline().left()).await?;
            }
        }
        Ok(())
    }
}
