//! Builds the lists from the settings, and checks them without a start.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use credentials::status::TrustAnchors;
use credentials::trust::{CertificateInfo, Trust};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::cache::{Cache, Demand, Entry, Kind};
use super::describe::{BARRED, anchor, describe, item_of};
use super::metrics::Metrics;
use super::origins::Origins;
use super::refresh::download;
use super::settings::{self, Config};
use super::store::Store;
use super::{Inner, Lists};
use crate::files::SettingsError;
use crate::report::TrustItem;

impl Lists {
    /// Checks the settings, and reads the files that they name. Writes nothing, and asks no origin.
    pub(crate) fn new(
        config: Config<'_>,
        metrics: Metrics,
        report: &mut Vec<TrustItem>,
        shutdown: &CancellationToken,
    ) -> Result<Self, SettingsError> {
        config.cache.check()?;
        let (end, origins) = (shutdown.child_token(), Origins::load(config)?);
        let pins = pins(config, &origins, report)?;
        let named = named_lists(config, &origins, &pins, report, &end)?;
        let of_lists = config.trusted_lists.iter().flat_map(|list| &list.types);
        let types =
            Vec::from_iter(config.anchors.iter().flat_map(|it| &it.types).chain(of_lists).cloned());
        if !origins.is_empty() && types.is_empty() {
            tracing::warn!("no status list can be accepted without anchors or trusted_lists");
        }
        let mut cache = Cache::new(config.cache.lists, config.cache.memory_mib << 20);
        for entry in &named {
            if cache.get(&entry.key, Demand::Named).is_some() || !cache.reserve(entry, 0) {
                let problem = format!("{} is named twice, or has no room", entry.uri);
                return Err(SettingsError::new("cache.lists", problem));
            }
        }
        let store = Arc::new(Store {
            settings: config.cache.clone(),
            directory: config.base.join(&config.cache.directory),
            metrics,
            cache: Arc::new(Mutex::new(cache)),
            origins,
            pins,
            types,
            trusted_lists: named.into_iter().filter(|entry| entry.is_trusted_list()).collect(),
            trust: Default::default(),
            inflating: Mutex::default(),
        });
        store.rebuild_trust();
        let (tasks, started, logged, ranks) = Default::default();
        Ok(Self(Arc::new(Inner { store, end, tasks, started, logged, ranks })))
    }

    /// Fetches and describes the lists that the settings name, and the CRLs that roots name.
    pub(crate) async fn check(&self) -> Vec<TrustItem> {
        let store = &self.0.store;
        let mut entries =
            Vec::from_iter(store.cache.lock().entries().map(|(entry, _)| entry.clone()));
        // Status lists need the anchors of the trusted lists.
        entries.sort_by_key(|entry| (entry.is_status_list(), entry.uri.clone()));
        let report = self.check_all(&entries).await;
        let mut crls = BTreeMap::new();
        for root in self.trust().roots_with_crls() {
            let entry =
                |uri: &String| self.new_entry(uri, Kind::Crl(root.clone().into()), Demand::Needed);
            crls.extend(root.crl_uris.iter().filter_map(entry).map(|it| (it.key.clone(), it)));
        }
        [report, self.check_all(&Vec::from_iter(crls.into_values())).await].concat()
    }

    async fn check_all(&self, entries: &[Arc<Entry>]) -> Vec<TrustItem> {
        let store = &self.0.store;
        let (tokens, mut report) =
            (join_all(entries.iter().map(|it| download(it))).await, Vec::new());
        for (entry, (_, token)) in entries.iter().zip(tokens) {
            match token.and_then(|token| store.accept(entry, token, false)) {
                Ok((version, _)) => {
                    report.extend(describe(store, entry, &version));
                    entry.state.send_modify(|state| state.version = Some(version));
                    store.rebuild_trust();
                }
                Err((_, cause)) => report.push(item_of(entry).with_problem(Some(cause))),
            }
        }
        report
    }
}

fn pins(
    config: Config<'_>,
    origins: &Origins,
    report: &mut Vec<TrustItem>,
) -> Result<Trust, SettingsError> {
    let mut pins = Trust::default();
    for file in config.barred {
        for certificate in read(config, "barred", file)?.1 {
            pins.bar(&certificate);
            let item = TrustItem::of("barred", file.display(), &certificate, "");
            report.push(TrustItem { problem: None, expires_at: None, ..item });
        }
    }
    for pinned in config.anchors {
        let (file, certificates) = read(config, "anchors.file", &pinned.file)?;
        let mut terms = settings::terms("anchors", &pinned.roles, &pinned.types, &pinned.waive)?;
        terms.owner.clone_from(&pinned.owner);
        pins.pin_under(&file, &terms);
        for certificate in &certificates {
            let item = TrustItem::of(
                "anchors",
                pinned.file.display(),
                certificate,
                "replace it in anchors.file",
            );
            report.push(anchor(item, certificate, &terms, &pins, origins));
        }
    }
    Ok(pins)
}

fn named_lists(
    config: Config<'_>,
    origins: &Origins,
    pins: &Trust,
    report: &mut Vec<TrustItem>,
    end: &CancellationToken,
) -> Result<Vec<Arc<Entry>>, SettingsError> {
    const SIGNER: &str = "trusted_lists.signer";
    let mut named = Vec::new();
    let mut add = |uri: &str, kind, client| {
        named.push(Arc::new(Entry::new(uri, kind, client, Demand::Named, end.child_token())));
    };
    for list in config.trusted_lists {
        let own = settings::url("trusted_lists.url", &list.url)?;
        let (mut signers, certificates) = read(config, SIGNER, &list.signer)?;
        let cure = "get the present certificate from the list's operator";
        for certificate in &certificates {
            let item = TrustItem::of(SIGNER, list.signer.display(), certificate, cure);
            report.push(item.with_problem(pins.bars(certificate).then_some(BARRED)));
        }
        signers.retain(|certificate| !pins.bars(certificate));
        let terms = settings::terms("trusted_lists", &list.roles, &list.types, &list.waive)?;
        add(&list.url, Kind::Trusted(signers, terms), origins.client_with(config, own)?);
    }
    for (listed, origin) in config.origins.iter().zip(&origins.of_status) {
        for uri in &listed.lists {
            if settings::url("origins.lists", uri)?.origin() != origin.url.origin() {
                let problem = format!("{uri} is not at {}", origin.url);
                return Err(SettingsError::new("origins.lists", problem));
            }
            add(uri, Kind::Status, origin.client.clone());
        }
    }
    Ok(named)
}

fn read(
    config: Config<'_>,
    setting: &str,
    file: &Path,
) -> Result<(TrustAnchors, Vec<CertificateInfo>), SettingsError> {
    let file = settings::certificates(setting, &config.base.join(file))?;
    let parsed = file.certificates().iter().filter_map(|der| CertificateInfo::read(der)).collect();
    Ok((file, parsed))
}
