//! Gives a verdict from the cache, and waits for the lists that it lacks.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use credentials::dcql::{Query, VpToken};
use credentials::present::Challenge;
use credentials::trust::CertificateInfo;
use credentials::verify::{
    Context, CrlState, Held, ListKind, Outcome, Reason, Verdict, verify_with_crls,
};
use futures::future::join_all;
use tokio::time::timeout_at;

use super::cache::{Demand, Entry, Kind, crl_key};
use super::store::FULL;
use super::version::Content;
use super::{FIRST_FETCH_MAX, Lists};
use crate::clock::now_s;

/// For so long after a start, a verdict waits for the origins of the lists that came from disk.
const CONFIRMATION_MAX: Duration = Duration::from_secs(3);
/// The most lists whose problem the log names until the next reload.
const LOGGED_MAX: usize = 1_000;

impl Lists {
    /// Verifies a response. Waits up to five seconds for lists that were never fetched, and briefly after a start.
    pub(crate) async fn verify(
        &self,
        token: &VpToken,
        query: &Query,
        challenge: &Challenge<'_>,
    ) -> Verdict {
        let began = Instant::now();
        let confirmed = self.0.started.get().map_or(began, |started| *started + CONFIRMATION_MAX);
        // A trusted list leads to status lists, and these lead to the CRLs of their signers.
        loop {
            let now = Instant::now();
            let (verdict, untried) = self.verify_now(token, query, challenge);
            let deadline = if verdict.result == Outcome::Unknown {
                began + FIRST_FETCH_MAX
            } else {
                confirmed
            };
            if untried.is_empty() || now >= deadline || self.has_stopped() {
                return verdict;
            }
            let fetches = join_all(untried.iter().map(|list| list.await_fetch(None)));
            let _ = timeout_at(deadline.into(), fetches).await;
        }
    }

    /// Returns the verdict, and those of its lists whose first fetch had not ended before it read them.
    fn verify_now(
        &self,
        token: &VpToken,
        query: &Query,
        challenge: &Challenge<'_>,
    ) -> (Verdict, Vec<Arc<Entry>>) {
        let (store, now_s) = (&self.0.store, now_s());
        let is_untried = |entry: &&Arc<Entry>| entry.state.borrow().tried.is_none();
        let trusted_lists = Vec::from_iter(store.trusted_lists.iter().filter(is_untried));
        let untried = RefCell::new(Vec::new());
        let read = |entry: Arc<Entry>| {
            untried.borrow_mut().extend(Some(&entry).filter(is_untried).cloned());
            let version = entry.version()?;
            Some((version.fetched_as_of(now_s), version.content))
        };
        let status_lists = |uri: &str| {
            let Some(entry) = self.find_or_add(uri, Demand::Needed) else {
                let is_foreign = store.origins.find(uri).is_none();
                self.log_once(uri, if is_foreign { "add its origin to origins" } else { FULL });
                return None;
            };
            let (Some(fetched_s), Content::Status(list)) = read(entry)? else { return None };
            Some(Held { list, fetched_s })
        };
        let crls = |uri: &str, authority: &CertificateInfo| match self.find_crl(uri, authority) {
            Some(entry) => match read(entry) {
                Some((fetched_s, Content::Crl(crl))) => CrlState::Held(crl, fetched_s.unwrap_or(0)),
                _ => CrlState::Missing,
            },
            None if store.origins.crl_client(uri).is_none() => CrlState::Unchecked,
            None => {
                self.log_once(uri, FULL);
                CrlState::Missing
            }
        };
        let context = Context {
            trust: &store.trust(now_s),
            status_lists: &status_lists,
            status_age_max_s: store.settings.offline_s,
            trusted_list_age_max_s: store.settings.offline_s,
            now_s,
        };
        let verdict = verify_with_crls(token, query, challenge, &context, &crls);
        for uri in &verdict.unchecked_crls {
            self.log_once(
                uri,
                "revoked signers stay valid; add an HTTP origin of this CRL to crl_origins, and its authority to anchors",
            );
        }
        let has_doubt = matches!(
            verdict.reason,
            Reason::TrustedListMissing | Reason::TrustedListStale | Reason::StatusListUntrusted
        );
        let is_needed = |list: &&Arc<Entry>| {
            has_doubt
                || verdict
                    .lists
                    .iter()
                    .any(|it| it.kind == ListKind::TrustedList && it.uri == list.uri)
        };
        untried.borrow_mut().extend(trusted_lists.into_iter().filter(is_needed).cloned());
        (verdict, untried.take())
    }

    fn find_crl(&self, uri: &str, authority: &CertificateInfo) -> Option<Arc<Entry>> {
        let mut cache = self.0.store.cache.lock();
        cache.get(&crl_key(uri, authority), Demand::Needed).or_else(|| {
            self.add(&mut cache, uri, Kind::Crl(authority.clone().into()), Demand::Needed)
        })
    }

    fn log_once(&self, list: &str, cause: &str) {
        let (list, mut logged) = (types::text::printable(list), self.0.logged.lock());
        if logged.len() < LOGGED_MAX && !self.has_stopped() && logged.insert(list.clone()) {
            tracing::warn!(list, cause, "list not fetched");
        }
    }
}
