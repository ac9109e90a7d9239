//! Decides which tokens become the current version of a list, and keeps memory, disk and trust in step.
//!
//! A token passes the same checks from disk as from its origin. A new version is on disk before any verdict uses it, so
//! a restart cannot bring an older one back. Reading and writing block.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use credentials::status::List;
use credentials::trust::{PathError, Role, Trust, TrustedList, subject_name};
use parking_lot::{Mutex, RwLock};

use super::cache::{Cache, Demand, Entry, Kind};
use super::disk::{self, Stamp};
use super::metrics::Metrics;
use super::origins::Origins;
use super::settings::CacheSettings;
use super::version::{Content, Version};
use crate::clock::now_s;

/// How far an issuer's clock may be ahead. A list from a later time would block all its successors.
const AHEAD_MAX_S: u64 = 300;
/// Whole seconds of two clocks differ by up to this much.
const ROUNDING_S: u64 = 2;

/// The outcome for the metric, and the cause for the log.
pub(super) type Failure = (&'static str, String);

pub(super) struct Store {
    pub(super) settings: CacheSettings,
    pub(super) directory: PathBuf,
    pub(super) cache: Arc<Mutex<Cache>>,
    pub(super) metrics: Metrics,
    pub(super) origins: Origins,
    pub(super) pins: Trust,
    /// The credential types of all anchors and trusted lists.
    pub(super) types: Vec<String>,
    pub(super) trusted_lists: Vec<Arc<Entry>>,
    /// With the time of each trusted list's fetch, as the trust has it.
    pub(super) trust: RwLock<(Arc<Trust>, Vec<Option<u64>>)>,
    /// Lets one list inflate at a time, which bounds the memory beside the cache.
    pub(super) inflating: Mutex<()>,
}

impl Store {
    /// Joins the pinned anchors and the trusted lists as they are now.
    pub(super) fn rebuild_trust(&self) {
        let (mut current, mut trust) = (self.trust.write(), self.pins.clone());
        current.1.clear();
        for entry in &self.trusted_lists {
            let Kind::Trusted(_, terms) = &entry.kind else { continue };
            let version = entry.version();
            let list = version.as_ref().and_then(|version| match &version.content {
                Content::Trusted(list) => Some((&**list, version.fetched_as_of(now_s())?)),
                _ => None,
            });
            trust.add_list_under(&entry.uri, list, terms);
            current.1.push(list.map(|(_, fetched_s)| fetched_s));
        }
        current.0 = Arc::new(trust);
    }

    /// The trust at this time. It knows only the wall clock, so it is built again after that clock has jumped back.
    pub(super) fn trust(&self, now_s: u64) -> Arc<Trust> {
        let fetches = self.trusted_lists.iter().map(|list| list.version()?.fetched_as_of(now_s));
        let is_too_young = fetches.zip(&self.trust.read().1).any(|(is_s, was_s)| is_s < *was_s);
        if is_too_young {
            self.rebuild_trust();
        }
        self.trust.read().0.clone()
    }

    /// Verifies a token as of the time of its fetch.
    fn read(&self, entry: &Entry, token: Bytes, fetched_s: u64) -> Result<Version, String> {
        let _turn = self.inflating.lock();
        let content = match &entry.kind {
            Kind::Trusted(signers, _) => {
                let list = TrustedList::read(&token, signers, 0);
                let explain = |error| format!("{error} (trusted_lists.url, trusted_lists.signer)");
                Content::Trusted(list.map_err(explain)?.into())
            }
            Kind::Crl(authority) => {
                let explain =
                    |error| format!("{error}; `waive = [\"crl\"]` lets an anchor do without");
                let trust = self.trust.read().0.clone();
                Content::Crl(trust.read_crl(&token, authority).map_err(explain)?.into())
            }
            Kind::Status => {
                let list = List::read(&token, (self.settings.memory_mib << 20) / 4)?;
                return self.check_status_list(entry, list, token, fetched_s);
            }
        };
        Ok(Version::new(token, content, fetched_s))
    }

    fn check_status_list(
        &self,
        entry: &Entry,
        list: List,
        token: Bytes,
        fetched_s: u64,
    ) -> Result<Version, String> {
        if list.subject() != entry.uri {
            return Err("the status list names another URI as its subject".into());
        }
        let trust = self.trust.read().0.clone();
        let check = |kind: &String| trust.check(list.chain(), Role::StatusSigner, kind, fetched_s);
        let best = self
            .types
            .iter()
            .map(check)
            .min_by_key(|it| it.as_ref().err().map(PathError::lacks_anchor));
        let cause = match best {
            Some(Ok(())) => {
                return Ok(Version::new(token, Content::Status(list.into()), fetched_s));
            }
            Some(Err(error)) if !error.lacks_anchor() => error.to_string(),
            _ => {
                "its certificates lead to no anchor with the role status_signer; add one to anchors"
                    .into()
            }
        };
        let name = list.chain().first().and_then(|signer| subject_name(signer)).unwrap_or_default();
        Err(format!("its signer {name:?} does not count: {cause}"))
    }

    /// Makes room for a list of this size.
    pub(super) fn reserve(&self, cache: &mut Cache, entry: &Arc<Entry>, bytes: usize) -> bool {
        let has_room = cache.reserve(entry, bytes);
        if !has_room && entry.usage().0 != Demand::Device {
            self.metrics.cache_errors.inc();
        }
        has_room
    }

    /// Takes a version from disk.
    pub(super) fn restore(
        &self,
        entry: &Arc<Entry>,
        stamp: &Stamp,
        token: Bytes,
    ) -> Result<(), String> {
        entry.state.send_modify(|state| state.rank = stamp.rank);
        let mut version = self.read(entry, token, stamp.fetched_s)?;
        version.is_replaced = stamp.is_replaced;
        // If the clock is behind the file, the time since is unknown. The version still bars older ones.
        let is_clock_behind = now_s() + ROUNDING_S < stamp.fetched_s.saturating_add(stamp.age_s);
        let least_s = if is_clock_behind { self.settings.offline_s + 1 } else { 0 };
        version.raise_age(version.age_s(now_s()).max(stamp.age_s).max(least_s));
        if !self.cache.lock().reserve(entry, version.size()) {
            return Err(FULL.into());
        }
        entry.state.send_modify(|state| state.version = Some(version));
        Ok(())
    }

    /// Checks what an origin has sent. Returns the version that counts from now on, and whether it is a new one.
    pub(super) fn accept(
        &self,
        entry: &Arc<Entry>,
        token: Bytes,
        is_announced: bool,
    ) -> Result<(Version, bool), Failure> {
        let (held, now_s) = (entry.version(), now_s());
        let older = || ("older", "the origin sent an older version than the newest so far".into());
        if let Some(held) = held.clone().filter(|held| held.token == token) {
            return if held.is_replaced {
                Err(older())
            } else {
                Ok((held.confirmed(now_s), false))
            };
        }
        let version = self.read(entry, token.clone(), now_s).map_err(|cause| {
            let list = List::read_without_entries(&token).ok().filter(|_| entry.is_status_list());
            if let Some(Ok(unfit)) =
                list.map(|list| self.check_status_list(entry, list, token, now_s))
            {
                self.end_for(entry, &unfit);
            }
            ("invalid", cause)
        })?;
        // The last trusted list of a closed scheme has ended, and must replace the one before. So must a late CRL.
        let has_expired = entry.is_status_list() && version.remaining_s(now_s) == 0;
        let is_older = version.rank() < entry.state.borrow().rank;
        if is_older || held.as_ref().is_some_and(|held| version.is_older_than(held, is_announced)) {
            Err(older())
        } else if version.rank().1 > now_s + AHEAD_MAX_S {
            Err(("invalid", "it was issued in the future; check the clocks".into()))
        } else if has_expired && held.is_some_and(|held| held.remaining_s(now_s) > 0) {
            Err(("invalid", "it has expired".into()))
        } else if !entry.end.is_cancelled()
            && !self.reserve(&mut self.cache.lock(), entry, version.size())
        {
            self.end_for(entry, &version);
            Err(("full", FULL.into()))
        } else {
            entry.state.send_modify(|state| state.rank = version.rank());
            Ok((version, true))
        }
    }

    /// Ends the cached version if this one, whose entries the cache cannot take, is its successor.
    fn end_for(&self, entry: &Entry, unfit: &Version) {
        let Some(mut held) = entry.version() else { return };
        let (rank, highest) = (unfit.rank(), entry.state.borrow().rank);
        if rank >= highest && rank.1 <= now_s() + AHEAD_MAX_S {
            held.is_replaced = true;
            entry
                .state
                .send_modify(|state| (state.rank, state.version) = (rank, Some(held.clone())));
            self.save(entry, &held, true);
        }
    }

    /// Writes a version to disk. If that fails for a new one, the file of its predecessor must not stay.
    pub(super) fn save(&self, entry: &Entry, version: &Version, is_new: bool) {
        if let Err(error) =
            disk::write(&self.file_of(entry), &stamp(entry, version), &version.token)
        {
            self.metrics.cache_errors.inc();
            tracing::warn!(list = entry.uri, %error, "list not written to the cache");
            if is_new {
                self.delete(entry);
            }
        }
    }

    pub(super) fn file_of(&self, entry: &Entry) -> PathBuf {
        disk::path(&self.directory, &entry.key)
    }

    pub(super) fn delete(&self, entry: &Entry) {
        let _ = fs::remove_file(self.file_of(entry));
    }
}

pub(super) const FULL: &str = "the cache is full; raise cache.memory_mib or cache.lists";

pub(super) fn stamp(entry: &Entry, version: &Version) -> Stamp {
    Stamp {
        uri: entry.uri.clone(),
        fetched_s: version.fetched_s,
        age_s: version.age_s(now_s()),
        is_needed: entry.usage().0 != Demand::Device,
        rank: entry.state.borrow().rank,
        is_replaced: version.is_replaced,
        authority: match &entry.kind {
            Kind::Crl(authority) => Some(hex::encode(&authority.der)),
            _ => None,
        },
    }
}
