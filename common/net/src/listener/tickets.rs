//! Session tickets, with which any number of clients resume TLS without memory on the server.
//!
//! A resumed handshake verifies no certificate, so a client that presented one gets no ticket. The keys of tickets stay
//! in memory. They change every six hours, and with the server's certificates. A resumed handshake still makes a new key
//! agreement, and allows no early data.

use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::server::ProducesTickets;

/// rustls shows a session only as bytes: about 80, the server name, and the client's certificates. No session with a
/// certificate is this short. The listener also closes a resumed connection that has one.
const ANONYMOUS_BYTES_MAX: usize = 220;

/// Adds tickets to the current settings of a server.
pub(super) struct ResumingConfig {
    source: Arc<ArcSwap<ServerConfig>>,
    given: Arc<ServerConfig>,
    with_tickets: Arc<ServerConfig>,
}

impl ResumingConfig {
    pub(super) fn new(source: Arc<ArcSwap<ServerConfig>>) -> Self {
        let given = source.load_full();
        let mut config = ServerConfig::clone(&given);
        config.send_tls13_tickets = 0;
        if let Ok(ticketer) = Ticketer::new() {
            config.ticketer = Arc::new(AnonymousTickets(ticketer));
            // Each handshake replaces the ticket that it has used.
            config.send_tls13_tickets = 1;
        }
        Self { source, given, with_tickets: Arc::new(config) }
    }

    pub(super) fn current(&mut self) -> Arc<ServerConfig> {
        if !Arc::ptr_eq(&self.source.load(), &self.given) {
            *self = Self::new(self.source.clone());
        }
        self.with_tickets.clone()
    }
}

#[derive(Debug)]
struct AnonymousTickets(Arc<dyn ProducesTickets>);

impl ProducesTickets for AnonymousTickets {
    fn enabled(&self) -> bool {
        true
    }

    fn lifetime(&self) -> u32 {
        self.0.lifetime()
    }

    fn encrypt(&self, session: &[u8]) -> Option<Vec<u8>> {
        if session.len() > ANONYMOUS_BYTES_MAX { None } else { self.0.encrypt(session) }
    }

    fn decrypt(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        self.0.decrypt(ticket)
    }
}
