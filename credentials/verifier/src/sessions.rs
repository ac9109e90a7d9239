//! Verifications in memory, from their creation until their result is delivered or too old.
//!
//! The caller knows a session by its id, and the wallet by its handle. The handle is a hash of the id, so the wallet's
//! link does not lead to the result.
//!
//! A session has one [`Exchange`]. The first response takes it, or else the expiry, and only the taker sets the result.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use credentials::openid4vp::Request;
use credentials::verify::{Reason, Verdict};
use crypto::es256::SoftwareKey;
use crypto::jws::encode;
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;
use types::hash::sha256;

use crate::callers::{Caller, ResultBytes};
use crate::metrics::Metrics;

/// 128 random bits in base64url.
pub(crate) fn random_text() -> String {
    encode(rand::random::<[u8; 16]>())
}

/// The handle of the session with this id. Both begin with the `prefix` of their instance.
pub(crate) fn handle(prefix: &str, id: &str) -> String {
    format!("{prefix}{}", encode(&sha256([id.as_bytes()])[..16]))
}

/// The request to the wallet, and the key that decrypts its response.
pub(crate) struct Exchange {
    pub(crate) request: Request,
    pub(crate) key: Option<SoftwareKey>,
}

pub(crate) struct Session {
    pub(crate) caller: Arc<Caller>,
    /// The signed request, if the wallet fetches it.
    pub(crate) request_object: Option<String>,
    pub(crate) redirect_uri: Option<String>,
    pub(crate) expires_at: Instant,
    /// Locked while a response arrives, and empty after it.
    pub(crate) exchange: tokio::sync::Mutex<Option<Exchange>>,
    pub(crate) ending: OnceLock<Ending>,
    /// Cancelled once `ending` is set.
    pub(crate) ended: CancellationToken,
    pub(crate) _permit: OwnedSemaphorePermit,
}

pub(crate) struct Ending {
    /// In JSON, which takes less memory than a tree of claims.
    pub(crate) verdict: Bytes,
    /// The code that the wallet got with the redirect. The result is delivered only against it.
    pub(crate) response_code: Option<String>,
    at: Instant,
    _counted: ResultBytes,
}

pub(crate) struct Sessions {
    by_handle: Mutex<HashMap<String, Arc<Session>>>,
    result_lifetime: Duration,
    metrics: Arc<Metrics>,
}

impl Sessions {
    pub(crate) fn new(result_lifetime: Duration, metrics: Arc<Metrics>) -> Self {
        Self { by_handle: Mutex::default(), result_lifetime, metrics }
    }

    pub(crate) fn insert(&self, handle: String, session: Session) {
        self.by_handle.lock().insert(handle, Arc::new(session));
        self.metrics.sessions.inc();
    }

    pub(crate) fn get(&self, handle: &str) -> Option<Arc<Session>> {
        self.by_handle.lock().get(handle).cloned()
    }

    /// The number of sessions that wait for a wallet, or whose result waits for its caller.
    pub(crate) fn count(&self) -> usize {
        self.by_handle.lock().len()
    }

    /// Deletes a session. Of several simultaneous calls, one returns true.
    pub(crate) fn remove(&self, handle: &str) -> bool {
        let removed = self.by_handle.lock().remove(handle);
        self.metrics.sessions.dec_by(removed.is_some().into());
        removed.is_some()
    }

    /// Sets the result, and wakes the callers that wait for it.
    pub(crate) fn end(&self, session: &Session, verdict: Verdict, response_code: Option<String>) {
        self.metrics.record(&verdict);
        let json = serde_json::to_vec(&verdict).expect("all keys are texts");
        let _counted = session.caller.count_result(json.len());
        let verdict = json.into_boxed_slice().into();
        session.ending.get_or_init(|| Ending {
            verdict,
            response_code,
            at: Instant::now(),
            _counted,
        });
        session.ended.cancel();
    }

    /// Ends expired sessions, and deletes results that no caller has fetched in time.
    pub(crate) fn sweep(&self) {
        let now = Instant::now();
        self.by_handle.lock().retain(|_, session| {
            let take = || session.exchange.try_lock().ok()?.take();
            if now >= session.expires_at && take().is_some() {
                self.end(session, Verdict::refusal(Reason::SessionExpired, None), None);
            }
            let since = session.ending.get().map_or(session.expires_at, |ending| ending.at);
            let is_kept = now < since + self.result_lifetime;
            self.metrics.sessions.dec_by((!is_kept).into());
            is_kept
        });
    }
}
