//! The servers from which the verifier fetches lists. It asks no other, also after a redirect.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use reqwest::{Client, Url};

use super::settings::{self, Config};
use crate::files::{self, SettingsError, Token};

const FETCH_MAX: Duration = Duration::from_secs(10);
/// All devices together can make the edge ask an origin for one unknown list in this time, after a burst.
const PROBE_EVERY: Duration = Duration::from_secs(1);
const PROBE_BURST: u32 = 5;

pub(super) struct Origins {
    pub(super) of_status: Vec<Origin>,
    /// Those of status lists too.
    of_crls: Vec<Url>,
    /// `None` without origins, because a client needs the system's authorities.
    crl_client: Option<Client>,
}

/// An origin of status lists.
pub(super) struct Origin {
    pub(super) url: Url,
    pub(super) client: Client,
    pub(super) token: Option<Token>,
    /// The time until which devices have used up their fetches.
    probed_until: Mutex<Instant>,
}

impl Origin {
    pub(super) fn take_probe(&self) -> bool {
        let (mut until, now) = (self.probed_until.lock(), Instant::now());
        let next = now.max(*until) + PROBE_EVERY;
        let is_allowed = next <= now + PROBE_EVERY * PROBE_BURST;
        if is_allowed {
            *until = next;
        }
        is_allowed
    }
}

impl Origins {
    pub(super) fn load(config: Config<'_>) -> Result<Self, SettingsError> {
        let is_bare = |url: &Url| url.as_str() == url.origin().ascii_serialization() + "/";
        let urls = config.origins.iter().map(|origin| settings::url("origins.url", &origin.url));
        let (mut urls, mut of_status) =
            (urls.collect::<Result<Vec<_>, _>>()?, Vec::<Origin>::new());
        for (origin, url) in config.origins.iter().zip(&urls) {
            if !is_bare(url) || of_status.iter().any(|earlier| earlier.url == *url) {
                let problem = format!("{url} must occur once, and have only scheme, host and port");
                return Err(SettingsError::new("origins.url", problem));
            }
            let shared = of_status.first().map(|first| Ok(first.client.clone()));
            let client = shared.unwrap_or_else(|| client(config, urls.clone()))?;
            let read = |file| Token::read("origins.notice_token", &config.base.join(file));
            let token = origin.notice_token.as_ref().map(read).transpose()?;
            of_status.push(Origin {
                url: url.clone(),
                client,
                token,
                probed_until: Instant::now().into(),
            });
        }
        for text in config.crl_origins {
            let problem = format!("{text:?} must have only http:// or https://, a host and a port");
            let url = settings::parse_crl_url(text).filter(is_bare);
            urls.push(url.ok_or_else(|| SettingsError::new("crl_origins", problem))?);
        }
        let crl_client = (!urls.is_empty()).then(|| client(config, urls.clone())).transpose()?;
        Ok(Self { of_status, of_crls: urls, crl_client })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.of_crls.is_empty()
    }

    /// The origin of a status list.
    pub(super) fn find(&self, uri: &str) -> Option<&Origin> {
        let wanted = settings::parse_url(uri)?.origin();
        self.of_status.iter().find(|origin| origin.url.origin() == wanted)
    }

    pub(super) fn crl_client(&self, uri: &str) -> Option<&Client> {
        self.crl_client.as_ref().filter(|_| is_at(uri, &self.of_crls))
    }

    /// A client for a trusted list at its `own` URL.
    pub(super) fn client_with(
        &self,
        config: Config<'_>,
        own: Url,
    ) -> Result<Client, SettingsError> {
        client(
            config,
            self.of_status.iter().map(|origin| origin.url.clone()).chain([own]).collect(),
        )
    }
}

fn is_at(uri: &str, origins: &[Url]) -> bool {
    settings::parse_crl_url(uri)
        .is_some_and(|url| origins.iter().any(|it| it.origin() == url.origin()))
}

/// A client that follows redirects only to the origins of these URLs.
fn client(config: Config<'_>, allowed: Vec<Url>) -> Result<Client, SettingsError> {
    let ca = config
        .cache
        .ca
        .as_ref()
        .map(|file| files::read_authorities("cache.ca", &config.base.join(file)));
    net::outbound::Options { ca_pem: ca.transpose()?.as_deref(), timeout: FETCH_MAX, proxy: None }
        .build(move |next| is_at(next.as_str(), &allowed), |builder| builder)
        .map_err(|problem| SettingsError::new("cache.ca", problem))
}
