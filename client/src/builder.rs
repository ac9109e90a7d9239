//! Builds a [`Client`] from endpoints and a CA certificate.

use std::{fs, path::Path, sync::Arc};

use crate::client::{Client, Deadlines};
use crate::endpoint::Endpoint;
use crate::error::{Result, Usage};
use crate::settings::Settings;
use crate::transport::{Channel, Transport};

/// Collects the settings of a [`Client`].
#[derive(Clone, Debug, Default)]
pub struct ClientBuilder {
    endpoints: Vec<String>,
    ca_pem: Option<Vec<u8>>,
    deadlines: Deadlines,
    transport: Option<Arc<dyn Transport>>,
}

impl Client {
    /// Returns a builder for a client.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Returns a client with the default deadlines. Fails like [`ClientBuilder::build`].
    pub fn from_settings(settings: &Settings) -> Result<Self> {
        Self::builder().settings(settings).build()
    }

    /// Replaces the endpoints and the CA for all clones of this client and all their wallets. Calls and watches in
    /// progress move to the new nodes. An endpoint that stays keeps its connections, unless the CA changes. Profiles
    /// keep their stored settings.
    ///
    /// Fails like [`ClientBuilder::build`]. Nothing changes then.
    pub fn set_settings(&self, settings: &Settings) -> Result<()> {
        self.replace_nodes(settings, self.rebuild(settings).channels()?);
        Ok(())
    }

    /// Returns a builder for new connections with the same transport and deadlines.
    pub(crate) fn rebuild(&self, settings: &Settings) -> ClientBuilder {
        let builder = Self::builder().settings(settings).deadlines(self.deadlines);
        ClientBuilder { transport: self.transport(), ..builder }
    }
}

impl ClientBuilder {
    /// Adds a node, as `https://HOST:PORT`. With several nodes the client keeps working when one is down.
    #[must_use]
    pub fn endpoint(self, url: impl Into<String>) -> Self {
        self.endpoints([url])
    }

    /// Adds several nodes.
    #[must_use]
    pub fn endpoints<U: Into<String>>(mut self, urls: impl IntoIterator<Item = U>) -> Self {
        self.endpoints.extend(urls.into_iter().map(Into::into));
        self
    }

    /// Sets the cluster's CA certificates, in PEM. The client then trusts no other CA. By default it trusts
    /// the system's roots, for nodes with a publicly trusted certificate.
    #[must_use]
    pub fn ca_pem(self, pem: impl Into<Vec<u8>>) -> Self {
        Self { ca_pem: Some(pem.into()), ..self }
    }

    /// Like [`ClientBuilder::ca_pem`], but reads a file. Fails with [`Usage::Authority`] if the file cannot be read.
    pub fn ca_file(self, path: impl AsRef<Path>) -> Result<Self> {
        let pem = fs::read(path).map_err(|_| Usage::Authority("cannot be read"))?;
        Ok(self.ca_pem(pem))
    }

    /// Replaces the default deadlines.
    #[must_use]
    pub fn deadlines(self, deadlines: Deadlines) -> Self {
        Self { deadlines, ..self }
    }

    /// Adds the endpoints, and sets the CA unless it is empty.
    #[must_use]
    pub fn settings(self, settings: &Settings) -> Self {
        let ca_pem = Some(settings.ca_pem.clone().into_bytes()).filter(|pem| !pem.is_empty());
        Self { ca_pem, ..self.endpoints(settings.endpoints.clone()) }
    }

    /// Sends all calls through `transport`, which then decides whom to trust. WebAssembly has no default transport.
    #[must_use]
    pub fn transport(self, transport: Arc<dyn Transport>) -> Self {
        Self { transport: Some(transport), ..self }
    }

    /// Validates the settings and returns the client. Needs no runtime, because connections open on first use.
    ///
    /// Fails with [`Usage`] if there is
    /// no endpoint, or if an endpoint or the CA is invalid.
    pub fn build(self) -> Result<Client> {
        let channels = self.channels()?;
        let ca_pem = String::from_utf8_lossy(&self.ca_pem.unwrap_or_default()).into_owned();
        let settings = Settings { endpoints: self.endpoints, ca_pem };
        Ok(Client::new(channels, self.deadlines, settings, self.transport))
    }

    fn channels(&self) -> Result<Vec<Channel>> {
        if self.endpoints.is_empty() {
            return Err(Usage::NoEndpoint.into());
        }
        let endpoints = self.endpoints.iter().map(|url| Endpoint::parse(url));
        let endpoints = endpoints.collect::<Result<Vec<_>, _>>()?;
        let Some(transport) = &self.transport else { return Ok(self.default_channels(endpoints)?) };
        Ok(endpoints.into_iter().map(|node| Channel::new(transport.clone(), node)).collect())
    }

    #[cfg(not(target_family = "wasm"))]
    fn default_channels(&self, endpoints: Vec<Endpoint>) -> Result<Vec<Channel>, Usage> {
        use crate::{tls::Trust, transport::connections::Connections};

        let trust = self.ca_pem.as_deref().map_or_else(Trust::system, Trust::from_pem)?;
        let connections = || Arc::new(Connections::new(trust.clone(), self.deadlines.connect));
        Ok(endpoints.into_iter().map(|node| Channel::new(connections(), node)).collect())
    }

    #[cfg(target_family = "wasm")]
    fn default_channels(&self, _: Vec<Endpoint>) -> Result<Vec<Channel>, Usage> {
        Err(Usage::Invalid("WebAssembly has no sockets: give the client a transport"))
    }
}
