//! Sessions: authorize a member to read a wallet for 15 minutes.
//!
//! The member signs a challenge that names a new key. Every request carries a proof made with that key (RFC 9449,
//! DPoP), so the token alone is useless. The key leaves the process only through
//! [`SharedWallet::session`](crate::SharedWallet::session).
//!
//! A node answers a proof that names its connection with a pass. The pass replaces the proof of later pulls on that
//! connection.
//!
//! A node accepts a proof for one minute by its own clock. So proofs use the clock of the node that opened the
//! session, or that of the target node once it has rejected the date of a proof.

use std::sync::Arc;
use std::time::Duration;

use crypto::{dpop, es256::SoftwareKey};
use parking_lot::Mutex;
use proto::v1;
use sync::random::rng;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Request, Response, Status};
use types::ids::WalletId;

use crate::clock;
use crate::runtime::Instant;

pub(crate) mod export;

/// How long a session is used. Tokens are valid for 15 minutes; the rest allows for latency and clock drift.
const USED_FOR: Duration = Duration::from_secs(12 * 60);
const PASS: &str = "holdfast-pass";

/// A session token and the key that it is bound to.
#[derive(Clone)]
pub(crate) struct Session {
    token: String,
    pub(crate) wallet: WalletId,
    key: Arc<SoftwareKey>,
    opened: Instant,
    /// 0 if a pull has opened the session. Such a session is never exported.
    expires_s: u64,
    /// Clock offset of the node that opened the session, relative to this device.
    clock_offset_s: i64,
    /// The data centres that hold the wallet, if the node has named them.
    pub(crate) data_centres: Vec<String>,
    pass: Arc<Mutex<Option<Pass>>>,
}

#[derive(Clone)]
struct Pass {
    binding: [u8; 32],
    value: AsciiMetadataValue,
}

impl Session {
    /// The sessions that a node has opened for `key`.
    pub(crate) fn from_reply(reply: &Response<v1::OpenReply>, key: &Arc<SoftwareKey>) -> Vec<Self> {
        let clock_offset_s = clock::offset_s(reply.metadata()).unwrap_or(0);
        let session = |session: &v1::Session| {
            let wallet = WalletId::parse(&session.wallet).ok()?;
            Some(Self {
                token: session.token.clone(),
                wallet,
                key: key.clone(),
                opened: Instant::now(),
                expires_s: session.expires,
                clock_offset_s,
                data_centres: printable(&session.data_centres),
                pass: Arc::default(),
            })
        };
        reply.get_ref().sessions.iter().filter_map(session).collect()
    }

    /// The session that a pull has opened for `key`.
    pub(crate) fn from_headers(
        headers: &MetadataMap,
        wallet: WalletId,
        key: Arc<SoftwareKey>,
    ) -> Result<Self, Status> {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let token = text("holdfast-session")
            .ok_or_else(|| Status::unavailable("the response has no session"))?;
        let names = text("holdfast-data-centres").unwrap_or_default().split_terminator(',');
        Ok(Self {
            token: token.to_owned(),
            wallet,
            key,
            opened: Instant::now(),
            expires_s: 0,
            clock_offset_s: clock::offset_s(headers).unwrap_or(0),
            data_centres: printable(&Vec::from_iter(names.map(str::to_owned))),
            pass: Arc::default(),
        })
    }

    /// Keeps the pass in a response on the connection with this binding.
    pub(crate) fn keep_pass(&self, binding: [u8; 32], headers: &MetadataMap) {
        if let Some(mut value) = headers.get(PASS).cloned() {
            value.set_sensitive(true);
            *self.pass.lock() = Some(Pass { binding, value });
        }
    }

    /// Makes the next request carry a proof.
    pub(crate) fn forget_pass(&self) {
        *self.pass.lock() = None;
    }

    /// Whether the session is still valid when a request arrives.
    pub(crate) fn is_fresh(&self) -> bool {
        self.opened.elapsed() < USED_FOR
    }

    /// Adds the token and a proof to a request. `clock_offset_s` is the offset of the target node, if known.
    pub(crate) fn authorize<T>(
        &self,
        path: &str,
        message: T,
        clock_offset_s: Option<i64>,
    ) -> Result<Request<T>, Status> {
        self.authorize_on(None, path, message, clock_offset_s)
    }

    /// Like [`Session::authorize`]. With the binding of the connection, it sends the pass or asks for one.
    pub(crate) fn authorize_on<T>(
        &self,
        binding: Option<[u8; 32]>,
        path: &str,
        message: T,
        clock_offset_s: Option<i64>,
    ) -> Result<Request<T>, Status> {
        if let Some(pass) = self.pass.lock().clone().filter(|pass| Some(pass.binding) == binding) {
            let mut request = Request::new(message);
            let headers = request.metadata_mut();
            headers.insert("authorization", sensitive(&format!("DPoP {}", self.token))?);
            headers.insert(PASS, pass.value);
            return Ok(request);
        }
        let nonce = binding.map(hex::encode);
        let subject = dpop::Request { method: "POST", uri: path, token: &self.token };
        let offset_s = clock_offset_s.unwrap_or(self.clock_offset_s);
        let now_s = clock::now_s().saturating_add_signed(offset_s);
        let proof =
            dpop::build_with_nonce(&mut rng(), &self.key, &subject, nonce.as_deref(), now_s)
                .map_err(|error| Status::internal(error.to_string()))?;
        let request = with_proof(message, &self.token, &proof);
        request.ok_or_else(|| Status::internal("the session token is not a header"))
    }
}

/// A header value that `Debug` does not show.
pub(crate) fn sensitive(text: &str) -> Result<AsciiMetadataValue, Status> {
    let mut value = AsciiMetadataValue::try_from(text)
        .map_err(|_| Status::internal("the credential is not a header"))?;
    value.set_sensitive(true);
    Ok(value)
}

/// Cuts and escapes names from a node. Those of an honest one stay as they are.
fn printable(names: &[String]) -> Vec<String> {
    const MAX: usize = 100;
    names.iter().take(MAX).map(|name| name.escape_default().take(MAX).collect()).collect()
}

/// A request with a token and its proof. `None` if one of them is no valid header.
pub(crate) fn with_proof<T>(message: T, token: &str, proof: &str) -> Option<Request<T>> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("DPoP {token}").parse().ok()?);
    request.metadata_mut().insert("dpop", proof.parse().ok()?);
    Some(request)
}

#[cfg(test)]
mod tests;
