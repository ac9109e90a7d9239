//! The wallet key for the next commit, also where a device has signed an invalid grant or broken the key's history.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crypto::{MemberKeys, WalletKey};
use sync::draft::{Chain, RecordChanges};
use sync::keyring::{Keyring, grants};
use sync::verify::{Received, Verified};
use types::{Commit, Envelope, MemberId, RecordHeader, SignedLink};

use super::Exchange;
use super::policy::Policy;
use crate::error::{ClientError, Result};
use crate::local::{Fresh, LocalError};
use crate::runtime::Instant;
use crate::wallet::records::Records;
use crate::wallet::records::unconfirmed::DAMAGED;

/// Note with generation and signer of the last invalid grant.
const BAD_GRANT_NOTE: &str = "unreadable grant";
/// Maximum number of old grants that an outside key opens for one pull.
const OLD_GRANTS_MAX: usize = 48;
/// Maximum idle time of a decrypted wallet key in memory.
const KEY_IDLE: Duration = Duration::from_secs(5 * 60);

/// A decrypted wallet key, wiped from memory when dropped.
pub(super) struct CachedKey {
    key: Arc<WalletKey>,
    used: Instant,
}

impl Exchange {
    /// Returns the current wallet key and keeps it in memory for further pushes.
    pub(crate) fn wallet_key(&mut self) -> Result<Arc<WalletKey>> {
        let generation = self.known()?.membership.generation();
        let is_current = |cached: &CachedKey| {
            cached.key.generation() == generation && cached.used.elapsed() < KEY_IDLE
        };
        let cached = self.shared.key.lock().take();
        let key = match cached.filter(is_current) {
            Some(cached) => cached.key,
            None => {
                let links = self.records.links()?;
                let keyring = Keyring::open(self.reader(), self.wallet(), &links, u32::MAX)?;
                Arc::new(keyring.newest().ok_or(LocalError::Damaged("the links"))?)
            }
        };
        *self.shared.key.lock() = Some(CachedKey { key: key.clone(), used: Instant::now() });
        Ok(key)
    }

    pub(crate) fn forget_key(&self) {
        *self.shared.key.lock() = None;
    }

    /// The key of the last generation in `links`. `None` if its grant does not open.
    pub(crate) fn newest_key(&self, links: &[SignedLink]) -> Result<Option<WalletKey>> {
        Ok(Keyring::readable(self.reader(), self.wallet(), links, u32::MAX)?.newest())
    }

    /// The wallet key. Changes it first if that is due, or if it does not open.
    pub(crate) fn current_key(&mut self, chain: &mut Chain) -> Result<Arc<WalletKey>> {
        self.repeat_revocations(chain)?;
        let key = match self.wallet_key() {
            Err(ClientError::Integrity(_)) => {
                self.newest_key(&self.records.links()?)?.map(Arc::new)
            }
            key => Some(key?),
        };
        match key {
            Some(key) if !chain.membership.rotation_due() => Ok(key),
            before => Ok(chain.rotate(&self.member, before.as_deref())?.into()),
        }
    }

    /// Like [`Exchange::current_key`], but changes the key in a commit of its own.
    pub(crate) async fn committed_key(&mut self) -> Result<Arc<WalletKey>> {
        let rotation = |exchange: &mut Self| {
            let mut chain = Chain::of(exchange.known()?);
            exchange.current_key(&mut chain)?;
            if chain.is_unchanged() {
                return Ok(None);
            }
            exchange.sign_and_store(chain, RecordChanges::default()).map(Some)
        };
        self.commit(Policy::Merging, rotation).await?;
        self.wallet_key()
    }

    /// Decrypts the records of a commit of this device.
    pub(crate) fn decrypt(&self, commit: &Commit) -> Result<Vec<Fresh>> {
        let headers = commit.envelopes.iter().map(|envelope| RecordHeader::parse(envelope));
        let headers = headers.collect::<Result<Vec<_>, _>>().map_err(|_| DAMAGED)?;
        let Some(oldest) = headers.iter().map(|record| record.header.generation).min() else {
            return Ok(Vec::new());
        };

        let links = [self.records.local.links()?, commit.links.clone()].concat();
        let keyring = Keyring::open(&self.member, self.wallet(), &links, oldest)?;
        let mut fresh = Vec::new();
        for (record, envelope) in headers.iter().zip(&commit.envelopes) {
            let entry = record.entry();
            let key = keyring.get(record.header.generation).ok_or(DAMAGED)?;
            let data = key.open_record(&entry.id, entry.version, envelope).map_err(|_| DAMAGED)?;
            fresh.push(Fresh { entry, data });
        }
        Ok(fresh)
    }

    /// Notes the signer of a new key grant that does not open. The next commit replaces that key.
    pub(super) fn note_bad_grant(&self, verified: &Verified) -> Result<()> {
        let generation = verified.known.membership.generation();
        let keyring = Keyring::readable(self.reader(), self.wallet(), &verified.links, generation);
        if let Some(signer) = keyring.ok().and_then(|keyring| keyring.bad_grant(generation)) {
            self.records.local.set_note(BAD_GRANT_NOTE, &(generation, signer.as_bytes()))?;
        }
        Ok(())
    }

    /// Asks an outside key for the agreements that open the wallet key: at the known head, after the unconfirmed
    /// commit, and after the `further` links.
    pub(crate) async fn prepare_keys(&self, further: &[SignedLink]) -> Result<()> {
        if !self.member.is_outside() {
            return Ok(());
        }
        let stored = self.records.local.links()?;
        let unconfirmed = self.records.unconfirmed_records()?.map(|commit| commit.links);
        for links in [&stored, &unconfirmed.unwrap_or_default(), further] {
            self.member.prepare_grant(links, self.client.deadline().left()).await?;
        }
        Ok(())
    }

    /// Asks an outside key for the grants of the records to which the history of the wallet key does not lead.
    pub(crate) async fn prepare_old_keys(&self, received: &Received) -> Result<()> {
        if !self.reader().is_outside() || received.envelopes.is_empty() {
            return Ok(());
        }
        let mut links = self.records.links()?;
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
            let Ok(keyring) = Keyring::readable(&self.member, self.wallet(), &links, oldest) else {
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

/// The generation and the signer of the last key grant that did not open.
pub(crate) fn bad_grant(records: &Records) -> Result<Option<(u32, MemberId)>> {
    let noted: Option<(u32, [u8; 16])> = records.local.note(BAD_GRANT_NOTE)?;
    Ok(noted.map(|(generation, signer)| (generation, MemberId::from_bytes(signer))))
}
