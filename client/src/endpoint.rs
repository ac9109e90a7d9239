//! Node addresses.

use std::fmt;

use crate::error::Usage;

const NEEDS_TLS: &str = "it does not begin with https://";

/// Address of one node, `https://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    host: String,
    port: u16,
    has_tls: bool,
}

impl Endpoint {
    /// Parses `https://HOST:PORT`, where HOST is a name, an IPv4 address or a bracketed IPv6 address. Fails with
    /// [`Usage::Endpoint`] with the reason.
    ///
    /// In WebAssembly, a proxy on a loopback address may have `http://`, as the page of a development server has.
    pub fn parse(url: &str) -> Result<Self, Usage> {
        let refuse = |problem| Usage::Endpoint { url: url.chars().take(200).collect(), problem };
        let (has_tls, rest) = match url.trim().split_once("://") {
            Some(("https", rest)) => (true, rest),
            Some(("http", rest)) if cfg!(target_family = "wasm") => (false, rest),
            _ => return Err(refuse(NEEDS_TLS)),
        };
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

        let endpoint = Self { host: bare.to_owned(), port, has_tls };
        if !has_tls && !endpoint.is_loopback() {
            return Err(refuse(NEEDS_TLS));
        }
        Ok(endpoint)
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
        let scheme = if self.has_tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority())
    }
}

/// Number of a node within its client. It is never used again after the settings have dropped the node.
pub(crate) type NodeIndex = usize;

#[cfg(test)]
mod tests;
