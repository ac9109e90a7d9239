//! The agent, which speaks to other parties for a wallet. It limits the time and size of every exchange.

use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crypto::es256::{self, Signature};
use crypto::jws;
use flate2::read::MultiGzDecoder;
use http::{Method, Request, Response, Uri};
use serde_json::Value;
use sync::random::rng;

use super::clocks::Clocks;
use super::error::{HolderError, Result};
use super::keys::{Attester, Key, attester_failed};
use super::web::{self, Http, check_link, header, success, unreachable};
use crate::clock::now_s;
use crate::deadline::Deadline;

/// The silence after which an ordinary request fails.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
/// Largest offer, token response or nonce response, in bytes.
pub(super) const MESSAGE_MAX: usize = 128 << 10;
const REDIRECTS_MAX: usize = 3;
/// The silence after which a request for the time fails.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(5);
/// Buffers hide the progress of an upload, so a request also gets the time that its body needs at this rate.
const UPLOAD_BYTES_PER_S: u64 = 4000;

#[derive(Clone)]
pub(crate) struct Agent {
    http: Arc<dyn Http>,
    attester: Option<Arc<dyn Attester>>,
    clocks: Arc<Clocks>,
}

impl Agent {
    /// Fails in WebAssembly without `http`.
    pub(crate) fn new(
        http: Option<Arc<dyn Http>>,
        attester: Option<Arc<dyn Attester>>,
    ) -> Result<Self> {
        #[cfg(not(target_family = "wasm"))]
        let http = http.or(Some(Arc::new(super::native::Native)));
        let missing = || HolderError::Usage("WebAssembly has no sockets; set `http`".into());
        Ok(Self { http: http.ok_or_else(missing)?, attester, clocks: Arc::default() })
    }

    pub(crate) fn has_attester(&self) -> bool {
        self.attester.is_some()
    }

    pub(super) fn attester(&self) -> Result<&dyn Attester> {
        let missing = "this credential needs attestations or attested keys, and this app has no attester; \
                       use an app of a wallet provider that the issuer accepts, or `--attester` on the command line";
        self.attester.as_deref().ok_or_else(|| HolderError::Usage(missing.into()))
    }

    /// Unix time by the clock of the party at `url`, or else by that of this device. Unless a recent answer has told it,
    /// asks with OPTIONS, which changes nothing and is never cached.
    pub(crate) async fn time_at(&self, url: &str) -> u64 {
        let Ok(request) = Request::options(url).body(Bytes::new()) else { return now_s() };
        if self.clocks.offset_s(request.uri()).is_none() {
            let _ = Box::pin(self.fetch(request.clone(), MESSAGE_MAX, CLOCK_TIMEOUT)).await;
        }
        now_s().saturating_add_signed(self.clocks.offset_s(request.uri()).unwrap_or(0))
    }

    /// Returns an answer of any status, with at most `limit` bytes before and after gzip. Follows the redirects of GET.
    ///
    /// Fails after `timeout` of silence, or if the answer only trickles for twice as long.
    pub(crate) async fn fetch(
        &self,
        mut request: Request<Bytes>,
        limit: usize,
        timeout: Duration,
    ) -> Result<Response<Bytes>> {
        let first = request.uri().to_string();
        check_link("", &first)?;
        let timeout =
            timeout + Duration::from_secs(request.body().len() as u64 / UPLOAD_BYTES_PER_S);
        let exchanges = async {
            for _ in 0..=REDIRECTS_MAX {
                let (url, sent_s) = (request.uri().to_string(), now_s());
                let response = self.http.send(request.clone(), limit).await;
                let response = response.map_err(|reason| web::unanswered(&url, &reason))?;
                self.clocks.note(&request, sent_s, response.headers());
                let is_redirect = request.method() == Method::GET
                    && matches!(response.status().as_u16(), 301..=303 | 307 | 308);
                let Some(location) = header(&response, "location").filter(|_| is_redirect) else {
                    return decoded(response, limit).map_err(|reason| unreachable(&url, &reason));
                };
                let next = resolve(request.uri(), location);
                check_link(&url, &next)?;
                *request.uri_mut() = web::get(&next, web::JSON)?.into_parts().0.uri;
            }
            Err(unreachable(&first, &format!("it redirects more than {REDIRECTS_MAX} times")))
        };
        let late = || {
            Err(unreachable(
                &first,
                &format!("{} s have passed without progress", timeout.as_secs()),
            ))
        };
        let exchanges = async { Deadline::of_silence(timeout).run(exchanges).await };
        Deadline::without_progress(2 * timeout).scope(exchanges).await.unwrap_or_else(late)
    }

    /// Returns the JSON object of a 2xx answer. `what` names it in errors.
    pub(super) async fn fetch_object(
        &self,
        what: &str,
        request: Request<Bytes>,
        limit: usize,
    ) -> Result<Value> {
        let url = request.uri().to_string();
        web::object(what, &success(&url, self.fetch(request, limit, TIMEOUT).await?)?)
    }

    /// Signs with ES256, through the attester if it holds the key.
    pub(crate) async fn sign(&self, key: &Key, message: &[u8]) -> Result<Signature> {
        if !key.is_attested() {
            return Ok(key.software()?.sign(&mut rng(), message)?);
        }
        let signature = self.attester()?.sign(key.public(), message).await;
        es256::normalize(&signature.map_err(attester_failed)?)
            .filter(|signature| es256::verify_own(key.public(), message, signature).is_ok())
            .ok_or_else(|| attester_failed("its signature is not by the key that was asked for"))
    }

    pub(super) async fn sign_jwt(
        &self,
        key: &Key,
        header: Value,
        claims: &Value,
    ) -> Result<String> {
        let input = jws::signing_input(&header, claims);
        let signature = self.sign(key, input.as_bytes()).await?;
        Ok(jws::attach(input, &signature))
    }
}

/// The URL that a `Location` header means. The server resolves dot segments.
fn resolve(base: &Uri, location: &str) -> String {
    let scheme = base.scheme_str().unwrap_or_default();
    let origin = format!("{scheme}://{}", base.authority().map_or("", |host| host.as_str()));
    let (folder, _) = base.path().rsplit_once('/').unwrap_or_default();
    match location.as_bytes() {
        [b'/', b'/', ..] => format!("{scheme}:{location}"),
        [b'/', ..] => format!("{origin}{location}"),
        [b'?', ..] => format!("{origin}{}{location}", base.path()),
        _ if location.split(['/', '?']).next().is_some_and(|first| first.contains(':')) => {
            location.to_owned()
        }
        _ => format!("{origin}{folder}/{location}"),
    }
}

/// Some platforms decode a body and keep its `Content-Encoding`, so the body must also look like gzip.
fn decoded(mut response: Response<Bytes>, limit: usize) -> Result<Response<Bytes>, String> {
    if header(&response, "content-encoding").is_some() && response.body().starts_with(b"\x1f\x8b") {
        let mut plain = Vec::new();
        let mut decoder = MultiGzDecoder::new(&response.body()[..]).take(limit as u64 + 1);
        decoder.read_to_end(&mut plain).map_err(|_| "the answer is no valid gzip")?;
        *response.body_mut() = plain.into();
    }
    if response.body().len() > limit {
        return Err(web::too_large(limit));
    }
    Ok(response)
}
