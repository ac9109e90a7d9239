//! Authenticates reads by session token and DPoP proof.
//!
//! `authorization: DPoP <token>` names the session. The proof in `dpop` (RFC 9449) shows that the client holds the
//! session's key; it is valid for one request, once, and for a short time. The check verifies a MAC and an ES256
//! signature and reads no group state. `wallets` checks whether the member may still read.
//!
//! A proof whose nonce is the channel binding of its connection earns a pass: a MAC of that binding and the token. The
//! pass replaces the proof on that connection, and is useless on any other. The node stores nothing for it.

use crypto::dpop::{self, Request};
use crypto::{Session, SessionRefused};
use http::HeaderMap;
use http::header::AUTHORIZATION;
use net::listener::ChannelBinding;
use subtle::ConstantTimeEq;
use types::hash::tagged_16;

use super::Authenticator;
use crate::error::{Result, ServiceError};

/// Header of a pass, in responses and requests.
pub const PASS_HEADER: &str = "holdfast-pass";
const DPOP: &str = "dpop";
/// Authorization scheme of the token, in any case (RFC 9110, section 11.1).
const SCHEME: &str = "DPoP";

impl Authenticator {
    /// Authenticates a client by the headers of its request, whose proof must name this HTTP method and URI.
    /// Also returns the pass that the proof has earned.
    ///
    /// Fails with [`ServiceError::Session`] without a valid token, and with [`ServiceError::Proof`] without a valid proof
    /// for this request.
    pub async fn admit_member(
        &self,
        headers: &HeaderMap,
        (method, uri): (&str, &str),
        binding: Option<ChannelBinding>,
    ) -> Result<(Session, Option<String>)> {
        let token = token_of(headers)
            .ok_or(ServiceError::Session("there is no token: send `authorization: DPoP TOKEN`"))?;
        let session = self.check_token(token).await?;
        if let Some(pass) = single(headers, PASS_HEADER) {
            let expected = binding.map(|binding| self.pass(&binding, token));
            if !expected.is_some_and(|expected| expected.as_bytes().ct_eq(pass.as_bytes()).into()) {
                let problem = "the pass is for another connection or token: send a proof";
                return Err(ServiceError::Proof(problem.to_owned()));
            }
            return Ok((session, None));
        }
        let now_s = self.cx.clock.now_s();
        let proof = proof_of(headers).ok_or_else(|| {
            ServiceError::Proof("there is no proof: send one in `dpop`".to_owned())
        })?;
        let proof = dpop::check(proof, &Request { method, uri, token }, now_s)
            .map_err(|error| ServiceError::Proof(error.to_string()))?;
        if proof.thumbprint != dpop::thumbprint(&session.key) {
            let problem = "the DPoP proof is by another key than the session's".to_owned();
            return Err(ServiceError::Proof(problem));
        }
        self.proofs.admit(session.member)?;
        self.proofs.add(&proof.thumbprint, &proof.jti, now_s)?;
        let binding = binding
            .filter(|binding| proof.nonce.is_some_and(|nonce| nonce == hex::encode(binding.value)));
        Ok((session, binding.map(|binding| self.pass(&binding, token))))
    }

    /// The pass for a client that has proved on this connection that the session is its own.
    pub fn pass(&self, binding: &ChannelBinding, token: &str) -> String {
        hex::encode(tagged_16(
            "holdfast/1 pass",
            &[&self.pass_key, &binding.value, token.as_bytes()],
        ))
    }

    /// The session that a token stands for. Does not show that the caller holds the session's key.
    ///
    /// The token may be of an epoch that this node has not opened yet. It then reads the list of epochs first.
    pub async fn check_token(&self, token: &str) -> Result<Session> {
        let keyring = &self.cx.keyring.service;
        let check = || Session::check(keyring, token, self.cx.clock.now_s());
        let mut checked = check();
        if checked.is_err() {
            if Session::claimed_epoch(token).is_some_and(|epoch| self.keys.awaits_epoch(epoch)) {
                Box::pin(self.keys.read_epochs()).await?;
            }
            // Also without that read: the epoch may have arrived since the first check.
            checked = check();
        }
        checked.map_err(|refused| match refused {
            SessionRefused::Invalid => ServiceError::Session("the token is not valid"),
            SessionRefused::Expired => ServiceError::Session("the session has expired"),
            SessionRefused::Keyring(error) => error.into(),
        })
    }

    /// The token of a session, for the node to which this one relays a read.
    pub fn issue_token(&self, session: &Session) -> Result<String> {
        Ok(session.issue(&self.cx.keyring.service)?)
    }
}

/// The token in `authorization: DPoP TOKEN`.
pub(super) fn token_of(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = single(headers, AUTHORIZATION.as_str())?.split_once(' ')?;
    scheme.eq_ignore_ascii_case(SCHEME).then(|| token.trim_start_matches(' '))
}

pub(super) fn proof_of(headers: &HeaderMap) -> Option<&str> {
    single(headers, DPOP)
}

/// The value of a header that must occur exactly once.
fn single<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    let value = values.next()?;
    if values.next().is_some() { None } else { value.to_str().ok() }
}
