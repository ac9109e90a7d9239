//! Fills the cache from disk or from its predecessor, and starts the tasks that refresh it.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use bytes::Bytes;
use credentials::trust::CertificateInfo;
use tokio_util::sync::CancellationToken;

use super::cache::{Demand, Kind, crl_key};
use super::disk::{self, Stamp};
use super::settings::Config;
use super::store::stamp;
use super::{CurrentLists, Lists};
use crate::files::SettingsError;
use crate::report::TrustItem;

/// Replaces the lists with those of new settings. Each cached list is checked again, and keeps its age.
pub(crate) async fn reload(
    current: &CurrentLists,
    config: Config<'_>,
    report: &mut Vec<TrustItem>,
    shutdown: &CancellationToken,
) -> Result<(), SettingsError> {
    let old = current.read().await.clone();
    let new = Lists::new(config, old.0.store.metrics.clone(), report, shutdown)?;
    new.create_directory()?;
    let mut current = current.write().await;
    old.0.end.cancel();
    old.0.tasks.close();
    old.0.tasks.wait().await;
    // The disk may have failed to store them.
    let held = HashMap::from_iter(old.0.store.cache.lock().entries().filter_map(|(entry, _)| {
        let version = entry.version()?;
        Some((new.0.store.file_of(entry), (stamp(entry, &version), version.token)))
    }));
    *current = new.clone();
    drop(old);
    let _ = tokio::task::spawn_blocking(move || new.take_over(held)).await;
    Ok(())
}

impl Lists {
    /// Reads the cache from disk, and refreshes the lists in the background.
    pub(crate) fn start(&self) -> Result<(), SettingsError> {
        self.create_directory()?;
        self.take_over(HashMap::new());
        if self.has_lists() {
            self.0.started.get_or_init(Instant::now);
        }
        Ok(())
    }

    fn has_lists(&self) -> bool {
        !self.0.store.origins.is_empty() || !self.0.store.trusted_lists.is_empty()
    }

    fn create_directory(&self) -> Result<(), SettingsError> {
        let directory = &self.0.store.directory;
        let created = if self.has_lists() { disk::create(directory) } else { Ok(()) };
        created.map_err(|error| SettingsError::of_file("cache.directory", directory, error))
    }

    /// `held` has versions that take the place of their files.
    fn take_over(&self, mut held: HashMap<PathBuf, (Stamp, Bytes)>) {
        let store = &self.0.store;
        let mut files = if self.has_lists() { disk::files(&store.directory) } else { Vec::new() };
        files.retain(|file| !held.contains_key(file));
        files.extend(held.keys().cloned());
        // Status lists need the anchors of the trusted lists.
        let first = Vec::from_iter(store.trusted_lists.iter().map(|entry| store.file_of(entry)));
        files.sort_by_key(|file| !first.contains(file));
        for file in files {
            let read = held
                .remove(&file)
                .map_or_else(|| disk::read(&file).map_err(|it| it.to_string()), Ok);
            if let Err(cause) = read.and_then(|(stamp, token)| self.restore(&file, &stamp, token)) {
                store.metrics.cache_errors.inc();
                tracing::warn!(file = %file.display(), cause, "file in the cache ignored");
            }
        }
        *store.metrics.shown.lock() = Some((store.cache.clone(), store.settings.offline_s));
        store.cache.lock().entries().for_each(|(entry, _)| self.follow(entry));
    }

    fn restore(&self, file: &Path, stamp: &Stamp, token: Bytes) -> Result<(), String> {
        let store = &self.0.store;
        let authority =
            stamp.authority.as_ref().and_then(|it| CertificateInfo::read(&hex::decode(it).ok()?));
        let (key, kind) = match authority {
            Some(authority) => (crl_key(&stamp.uri, &authority), Kind::Crl(authority.into())),
            None => (stamp.uri.clone(), Kind::Status),
        };
        if file != disk::path(&store.directory, &key) {
            return Err("its name is not that of its list".into());
        }
        let demand = if stamp.is_needed { Demand::Needed } else { Demand::Device };
        let named = store.cache.lock().get(&key, demand);
        // The settings may have dropped the list's origin.
        let Some(entry) = named.or_else(|| self.new_entry(&stamp.uri, kind, demand)) else {
            return Ok(());
        };
        store.restore(&entry, stamp, token).inspect_err(|_| {
            self.0.ranks.lock().insert(key, stamp.rank);
        })?;
        if entry.is_trusted_list() {
            store.rebuild_trust();
        }
        Ok(())
    }
}
