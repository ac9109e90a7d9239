//! Checks the certificates of clients again after the handshake, because a connection can outlive both a certificate
//! and the trust in its authority.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;

use crate::certificate::{ConnectionIdentity, ends_s};

/// Interval of checks between requests.
const CHECK: Duration = Duration::from_millis(500);

/// The authorities that a port trusts for its clients.
#[derive(Clone)]
pub struct ClientTrust {
    pub verifier: Arc<dyn ClientCertVerifier>,
    /// Changes with the set of authorities.
    pub authorities: [u8; 32],
    /// Whether the expiry of a certificate ends its open connections.
    pub checks_expiry: bool,
}

/// The conditions under which the request's certificate stays valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateValidity {
    /// In Unix seconds.
    pub ends_s: u64,
    /// As [`ClientTrust::authorities`].
    pub authorities: [u8; 32],
}

/// The certificate of one connection.
pub(super) struct ClientCertificate {
    identity: ConnectionIdentity,
    leaf: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
    ends_s: u64,
    handshake: UnixTime,
    /// `None` if only the handshake checks the certificate.
    trust: Option<Arc<ArcSwap<ClientTrust>>>,
    /// The authorities and the second of the last successful verification.
    verified: Mutex<Option<([u8; 32], UnixTime)>>,
}

impl ClientCertificate {
    pub(super) fn new(
        identity: ConnectionIdentity,
        (leaf, intermediates): (&CertificateDer<'static>, &[CertificateDer<'static>]),
        trust: Option<Arc<ArcSwap<ClientTrust>>>,
    ) -> Self {
        Self {
            identity,
            leaf: leaf.clone(),
            intermediates: intermediates.to_vec(),
            ends_s: ends_s(leaf),
            handshake: UnixTime::now(),
            trust,
            verified: Mutex::default(),
        }
    }

    /// Adds the identity to a request, if the certificate is still valid.
    pub(super) fn identify(&self, request: &mut http::Extensions) {
        if let Some(trust) = &self.trust {
            let Ok(validity) = self.verify(&trust.load()) else { return };
            request.insert(validity);
        }
        request.insert(self.identity.clone());
    }

    /// Returns once the certificate is no longer valid.
    pub(super) async fn until_invalid(&self) {
        let Some(trust) = &self.trust else { return std::future::pending().await };
        loop {
            tokio::time::sleep(CHECK).await;
            if let Err(error) = self.verify(&trust.load()) {
                let client = &self.identity.name;
                tracing::warn!(client, %error, "closed a connection whose certificate is no longer valid");
                return;
            }
        }
    }

    fn verify(&self, trust: &ClientTrust) -> Result<CertificateValidity, rustls::Error> {
        // A clock that is turned back ends no connection.
        let time =
            if trust.checks_expiry { UnixTime::now().max(self.handshake) } else { self.handshake };
        let mut verified = self.verified.lock();
        if *verified != Some((trust.authorities, time)) {
            trust.verifier.verify_client_cert(&self.leaf, &self.intermediates, time)?;
            *verified = Some((trust.authorities, time));
        }
        Ok(CertificateValidity { ends_s: self.ends_s, authorities: trust.authorities })
    }
}
