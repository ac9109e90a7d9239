//! Callers of the API: their tokens, and their limits on rate, sessions and results.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::files::{SettingsError, Token};
use crate::input;
use crate::refusal::Refusal;
use crate::settings::{Limits, Settings};

#[derive(Default)]
pub(crate) struct Callers(Vec<(Token, Arc<Caller>)>);

pub(crate) struct Caller {
    pub(crate) name: String,
    sessions: Arc<Semaphore>,
    result_bytes: AtomicUsize,
    result_bytes_max: usize,
    requests_per_s: f64,
    /// A token bucket that holds the requests of one second, and the time at which it was last filled.
    allowance: Mutex<(f64, Instant)>,
}

impl Callers {
    /// Reads the tokens. A caller whose name is among these keeps its sessions and its counts.
    pub(crate) fn load(&self, settings: &Settings, limits: &Limits) -> Result<Self, SettingsError> {
        let mut callers = Vec::<(Token, Arc<Caller>)>::new();
        for (name, file) in &settings.callers {
            let setting = format!("callers.{name}");
            let token = Token::read(&setting, &settings.base.join(file))?;
            if let Some((_, other)) = callers.iter().find(|(other, _)| *other == token) {
                let problem = format!("has the token of {}; give each caller its own", other.name);
                return Err(SettingsError::new(setting, problem));
            }
            let known = self.0.iter().map(|(_, caller)| caller).find(|known| known.name == *name);
            callers.push((token, known.cloned().unwrap_or_else(|| Caller::new(name, limits))));
        }
        Ok(Self(callers))
    }

    pub(crate) fn authenticate(&self, token: &str) -> Result<&Arc<Caller>, Refusal> {
        let (_, caller) =
            self.0.iter().find(|(known, _)| known.matches(token)).ok_or_else(|| {
                let message = "send a caller's token in the header `Authorization: Bearer TOKEN`";
                Refusal::new(StatusCode::UNAUTHORIZED, "unauthenticated", message)
            })?;
        Ok(caller)
    }

    /// Authenticates a request, and counts it towards its caller's rate.
    pub(crate) fn admit(&self, headers: &HeaderMap) -> Result<Arc<Caller>, Refusal> {
        let caller = self.authenticate(input::bearer(headers).unwrap_or_default())?;
        let (rate, mut allowance) = (caller.requests_per_s, caller.allowance.lock());
        let now = Instant::now();
        let left = rate.min(allowance.0 + (now - allowance.1).as_secs_f64() * rate);
        if left < 1.0 {
            let message = format!("this caller may send {rate} requests per second; retry later");
            return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", message));
        }
        *allowance = (left - 1.0, now);
        Ok(caller.clone())
    }
}

/// Bytes that count towards a caller's limit of waiting results, until this is dropped.
pub(crate) struct ResultBytes(Arc<Caller>, usize);

impl Drop for ResultBytes {
    fn drop(&mut self) {
        self.0.result_bytes.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl Caller {
    fn new(name: &str, limits: &Limits) -> Arc<Self> {
        let requests_per_s = limits.requests_per_s.into();
        Arc::new(Self {
            name: name.into(),
            sessions: Arc::new(Semaphore::new(limits.sessions)),
            result_bytes: AtomicUsize::new(0),
            result_bytes_max: limits.result_bytes,
            requests_per_s,
            allowance: Mutex::new((requests_per_s, Instant::now())),
        })
    }

    /// Fails while the caller's results have reached their limit. The last one may exceed it.
    pub(crate) fn check_results(&self) -> Result<(), Refusal> {
        if self.result_bytes.load(Ordering::Relaxed) < self.result_bytes_max {
            return Ok(());
        }
        let message =
            "results that wait for their caller have reached limits.result_bytes; retry later";
        Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, "too_many_results", message))
    }

    pub(crate) fn count_result(self: &Arc<Self>, bytes: usize) -> ResultBytes {
        self.result_bytes.fetch_add(bytes, Ordering::Relaxed);
        ResultBytes(self.clone(), bytes)
    }

    /// Takes one of the caller's sessions, until the permit is dropped.
    pub(crate) fn reserve_session(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        self.sessions.clone().try_acquire_owned().map_err(|_| {
            let message = "this caller has too many verifications; fetch results, or retry later";
            Refusal::new(StatusCode::TOO_MANY_REQUESTS, "too_many_sessions", message)
        })
    }
}
