//! Callers of the API: their tokens, and their limits on rate and sessions.

use std::sync::Arc;
use std::time::Instant;

use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::files::{SettingsError, Token};
use crate::input;
use crate::refusal::Refusal;
use crate::settings::Settings;

pub(crate) struct Callers(Vec<Caller>);

pub(crate) struct Caller {
    pub(crate) name: String,
    token: Token,
    sessions: Arc<Semaphore>,
    requests_per_s: f64,
    /// A token bucket that holds the requests of one second, and the time at which it was last filled.
    allowance: Mutex<(f64, Instant)>,
}

impl Callers {
    pub(crate) fn load(settings: &Settings) -> Result<Self, SettingsError> {
        let mut callers = Vec::<Caller>::new();
        for (name, file) in &settings.callers {
            let setting = format!("callers.{name}");
            let token = Token::read(&setting, &settings.base.join(file))?;
            if let Some(other) = callers.iter().find(|other| other.token == token) {
                let problem = format!("has the token of {}; give each caller its own", other.name);
                return Err(SettingsError::new(setting, problem));
            }
            let requests_per_s = settings.limits.requests_per_s.into();
            callers.push(Caller {
                name: name.clone(),
                token,
                sessions: Arc::new(Semaphore::new(settings.limits.sessions)),
                requests_per_s,
                allowance: Mutex::new((requests_per_s, Instant::now())),
            });
        }
        Ok(Self(callers))
    }

    /// Authenticates a request, and counts it towards its caller's rate.
    pub(crate) fn admit(&self, headers: &HeaderMap) -> Result<&Caller, Refusal> {
        let token = input::bearer(headers).unwrap_or_default();
        let caller = self.0.iter().find(|caller| caller.token.matches(token)).ok_or_else(|| {
            let message = "send a caller's token in the header `Authorization: Bearer TOKEN`";
            Refusal::new(StatusCode::UNAUTHORIZED, "unauthenticated", message)
        })?;
        let (rate, mut allowance) = (caller.requests_per_s, caller.allowance.lock());
        let now = Instant::now();
        let left = rate.min(allowance.0 + (now - allowance.1).as_secs_f64() * rate);
        if left < 1.0 {
            let message = format!("this caller may send {rate} requests per second; retry later");
            return Err(Refusal::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", message));
        }
        *allowance = (left - 1.0, now);
        Ok(caller)
    }
}

impl Caller {
    /// Takes one of the caller's sessions, until the permit is dropped.
    pub(crate) fn reserve_session(&self) -> Result<OwnedSemaphorePermit, Refusal> {
        self.sessions.clone().try_acquire_owned().map_err(|_| {
            let message = "this caller has too many verifications; fetch results, or retry later";
            Refusal::new(StatusCode::TOO_MANY_REQUESTS, "too_many_sessions", message)
        })
    }
}
