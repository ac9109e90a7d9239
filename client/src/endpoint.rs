//! Node addresses and the leader cache, which stores leaders per slot, because all wallets of a slot share a group. A
//! leader hint is followed only to a configured endpoint, so a server cannot redirect clients elsewhere.

use std::fmt;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};

use types::ids::{Slot, WalletId};

use crate::error::Usage;

/// Address of one node, `https://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    host: String,
    port: u16,
}

impl Endpoint {
    /// Parses `https://HOST:PORT`, where HOST is a name, an IPv4 address or a bracketed IPv6 address. Fails with
    /// [`Usage::Endpoint`] with the reason.
    pub fn parse(url: &str) -> Result<Self, Usage> {
        let refuse = |problem| Usage::Endpoint { url: url.chars().take(200).collect(), problem };
        let rest = url.trim().strip_prefix("https://");
        let rest = rest.ok_or_else(|| refuse("it does not begin with https://"))?;
        let authority = rest.strip_suffix('/').unwrap_or(rest);
        if authority.contains(['/', '?', '#']) {
            return Err(refuse("a path follows the port, and nodes are reached without one"));
        }
        if authority.contains('@') {
            return Err(refuse("it holds a user name, and nodes ask for none"));
        }
        let parts = authority.rsplit_once(':');
        let (host, port) = parts.ok_or_else(|| refuse("the port is missing"))?;
        let port = port.parse().ok().filter(|port| *port != 0);
        let port = port.ok_or_else(|| refuse("the port is not a number from 1 to 65535"))?;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        if rustls_pki_types::ServerName::try_from(bare).is_err() {
            return Err(refuse("the host is neither a name nor an address"));
        }
        Ok(Self { host: bare.to_owned(), port })
    }

    /// The host name or address that the node's certificate must contain.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The TCP port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether the host is `localhost` or a loopback address.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn is_loopback(&self) -> bool {
        let address = self.host.parse::<std::net::IpAddr>();
        address.map_or(self.host.eq_ignore_ascii_case("localhost"), |address| address.is_loopback())
    }

    /// Host and port, formatted for a URL.
    pub(crate) fn authority(&self) -> String {
        match self.host.contains(':') {
            true => format!("[{}]:{}", self.host, self.port),
            false => format!("{}:{}", self.host, self.port),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "https://{}", self.authority())
    }
}

/// Index of an endpoint in the configured list.
pub(crate) type NodeIndex = usize;

/// Leader cache: the node to ask first, for each slot and in general.
pub(crate) struct Leaders {
    endpoints: Vec<Endpoint>,
    /// Per slot: index of the leader plus one; 0 if unknown.
    by_slot: Vec<AtomicU16>,
    /// The node that answered last, or the next one after a failure.
    preferred: AtomicUsize,
}

impl Leaders {
    pub(crate) fn new(endpoints: Vec<Endpoint>) -> Self {
        let by_slot = (0..Slot::COUNT).map(|_| AtomicU16::new(0)).collect();
        Self { endpoints, by_slot, preferred: AtomicUsize::new(0) }
    }

    pub(crate) fn count(&self) -> usize {
        self.endpoints.len()
    }

    pub(crate) fn endpoint(&self, node: NodeIndex) -> &Endpoint {
        &self.endpoints[node]
    }

    /// The node to ask first for a wallet, or for a request without one.
    pub(crate) fn first(&self, wallet: Option<&WalletId>) -> NodeIndex {
        let known = wallet.map_or(0, |wallet| self.slot(wallet).load(Ordering::Relaxed));
        match known {
            0 => self.preferred.load(Ordering::Relaxed) % self.endpoints.len(),
            leader => usize::from(leader) - 1,
        }
    }

    /// Finds the configured endpoint that a leader hint names.
    pub(crate) fn find(&self, hint: &str) -> Option<NodeIndex> {
        let hint = Endpoint::parse(hint).ok()?;
        self.endpoints.iter().position(|endpoint| *endpoint == hint)
    }

    /// Records that `node` answered, and the leader that it named for the wallet's group.
    pub(crate) fn answered(&self, node: NodeIndex, wallet: Option<&WalletId>, leader: &str) {
        self.preferred.store(node, Ordering::Relaxed);
        if let (Some(wallet), Some(leader)) = (wallet, self.find(leader)) {
            self.slot(wallet).store(u16::try_from(leader + 1).unwrap_or(0), Ordering::Relaxed);
        }
    }

    /// Clears the cached leader of a wallet's group and returns the node to try after `node`.
    pub(crate) fn failed(&self, node: NodeIndex, wallet: Option<&WalletId>) -> NodeIndex {
        if let Some(wallet) = wallet {
            self.slot(wallet).store(0, Ordering::Relaxed);
        }
        let next = (node + 1) % self.endpoints.len();
        self.preferred.store(next, Ordering::Relaxed);
        next
    }

    fn slot(&self, wallet: &WalletId) -> &AtomicU16 {
        &self.by_slot[usize::from(Slot::of(wallet).get())]
    }
}

#[cfg(test)]
mod tests;
