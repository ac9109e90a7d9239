//! The issuer as its operator sees it: offers, changes of a holder's credential, and notices to the edge.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{Uri, header::CONTENT_TYPE};
use net::outbound;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::authority::Authority;
use crate::credential::STATUS_LIST;
use crate::error::{Error, Result};
use crate::oauth::PRE_AUTHORIZED;
use crate::options::{CONFIGURATIONS, Edge, Flow, OfferOptions, Settings};
use crate::signer::{Signer, members};
use crate::state::{CHANGED, Counters, DAY_S, Grant, Handle, Holder, REVOKED, State, VALID};

const NOTICE_TIMEOUT: Duration = Duration::from_secs(10);

/// An OpenID4VCI issuer that is its own authorization server. Clones share one state.
///
/// Calls that change a status return when the edge has answered the notice. After [`Error::Notice`], the change is
/// made all the same.
#[derive(Clone)]
pub struct Issuer {
    url: String,
    /// The path of the URL; empty at the root.
    pub(crate) path: String,
    signer: Arc<Signer>,
    pub(crate) state: Arc<Mutex<State>>,
}

impl Issuer {
    /// Creates an issuer with this URL, and a new key that `authority` certifies.
    pub fn new(url: &str, authority: &Authority, settings: Settings) -> Result<Self> {
        let uri: Uri = url.parse().or(Err(Error::Url))?;
        let is_plain = !url.ends_with('/') && !uri.path().contains([':', '*', '{', '}']);
        let host = uri.host().filter(|_| is_plain && uri.scheme().is_some()).ok_or(Error::Url)?;
        let host = host.trim_matches(['[', ']']);
        Ok(Self {
            url: url.to_owned(),
            path: uri.path().trim_end_matches('/').to_owned(),
            signer: Arc::new(authority.certify_issuer("Specimen Issuer", host, url)?),
            state: Arc::new(Mutex::new(State::new(settings))),
        })
    }

    /// The identifier of the issuer, and the base of its endpoints.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The URI of its one status list.
    pub fn status_list_uri(&self) -> String {
        format!("{}{STATUS_LIST}", self.url)
    }

    /// The key that signs credentials and the status list.
    pub fn signer(&self) -> &Signer {
        &self.signer
    }

    /// The requests so far.
    pub fn counters(&self) -> Counters {
        self.state.lock().counters.clone()
    }

    /// Changes the settings.
    pub fn configure(&self, change: impl FnOnce(&mut Settings)) {
        let mut state = self.state.lock();
        change(&mut state.settings);
        state.list = None;
    }

    /// Makes an offer, and returns its link. The offer lasts for a day.
    pub fn offer(&self, options: OfferOptions) -> String {
        let state = &mut *self.state.lock();
        if let Some(claims) = &options.claims {
            state.holder(&options.holder).claims = claims.clone();
        }
        let configurations = Vec::from_iter(CONFIGURATIONS.into_iter().filter(|known| {
            options.formats.contains(&known.format) && known.is_attested == options.attested_keys
        }));
        let ids = Vec::from_iter(configurations.iter().map(|configuration| configuration.id));
        let mut offer =
            json!({ "credential_issuer": self.url, "credential_configuration_ids": ids });
        let grant = Grant { options: options.clone(), configurations, ..Grant::default() };
        let (grant, grants) = (state.add_grant(grant), &mut offer["grants"]);
        if options.flow == Flow::Login {
            let handle = state.mint(Handle::IssuerState(grant), DAY_S);
            grants["authorization_code"]["issuer_state"] = handle.into();
        } else {
            let handle = state.mint(Handle::PreAuthorizedCode(grant), DAY_S);
            grants[PRE_AUTHORIZED]["pre-authorized_code"] = handle.into();
            if let Some(code) = &options.transaction_code {
                let mode =
                    if code.chars().all(|it| it.is_ascii_digit()) { "numeric" } else { "text" };
                grants[PRE_AUTHORIZED]["tx_code"] =
                    json!({ "input_mode": mode, "length": code.chars().count() });
            }
        }
        let (name, value) = if options.by_reference {
            let handle = state.mint(Handle::Offer(offer), DAY_S);
            ("credential_offer_uri", format!("{}/offers/{handle}", self.url))
        } else {
            ("credential_offer", offer.to_string())
        };
        let value: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
        format!("openid-credential-offer://?{name}={value}")
    }

    /// Replaces these claims of a holder; `null` removes one. The old copies get the status 3, which asks for a renewal.
    pub async fn update(&self, holder: &str, claims: Value) -> Result<()> {
        let changes = members(&claims)?;
        self.change(holder, |holder| {
            let mut claims = holder.claims.as_object().cloned().unwrap_or_default();
            claims.extend(changes.clone());
            holder.claims = claims.into_iter().filter(|(_, value)| !value.is_null()).collect();
            holder.copies.values_mut().filter(|it| **it == VALID).for_each(|it| *it = CHANGED);
        })
        .await
    }

    /// Suspends all copies of a holder, and issues no new ones.
    pub async fn suspend(&self, holder: &str) -> Result<()> {
        self.change(holder, |holder| holder.is_suspended = true).await
    }

    /// Ends a suspension.
    pub async fn resume(&self, holder: &str) -> Result<()> {
        self.change(holder, |holder| holder.is_suspended = false).await
    }

    /// Revokes all copies of a holder, and ends the grants. A new offer or login works again.
    pub async fn revoke(&self, holder: &str) -> Result<()> {
        self.end_grants(holder)?;
        self.change(holder, |holder| {
            holder.is_suspended = false;
            holder.copies.values_mut().for_each(|status| *status = REVOKED);
        })
        .await
    }

    /// Ends the grants of a holder, so that a refresh fails. The copies keep their status.
    pub fn end_grants(&self, holder: &str) -> Result<()> {
        self.change_grants(holder, |grant| grant.is_ended = true)
    }

    /// Ends the deferral of a holder's present grants.
    pub fn deliver(&self, holder: &str) -> Result<()> {
        self.change_grants(holder, |grant| grant.options.deferred = false)
    }

    fn change_grants(&self, holder: &str, change: fn(&mut Grant)) -> Result<()> {
        let mut state = self.state.lock();
        state.holders.get(holder).ok_or(Error::UnknownHolder)?;
        state.grants.iter_mut().filter(|grant| grant.options.holder == holder).for_each(change);
        Ok(())
    }

    async fn change(&self, holder: &str, change: impl FnOnce(&mut Holder)) -> Result<()> {
        let edge = {
            let mut state = self.state.lock();
            change(state.holders.get_mut(holder).ok_or(Error::UnknownHolder)?);
            state.list = None;
            state.settings.edge.clone()
        };
        let Some(edge) = edge else { return Ok(()) };
        self.notify(&edge).await.map_err(Error::Notice)
    }

    async fn notify(&self, edge: &Edge) -> Result<(), String> {
        let url = outbound::parse_url(&format!("{}/v1/notices", edge.url.trim_end_matches('/')));
        let url = url.ok_or_else(|| format!("its address must be {}", outbound::URL_RULE))?;
        // Plain HTTP needs no authorities, and those of the system take long to load.
        let client = outbound::client((url.scheme() == "http").then_some(b""), NOTICE_TIMEOUT)?;
        let request =
            client.post(url).bearer_auth(&edge.token).header(CONTENT_TYPE, "application/json");
        let body = json!({ "uri": self.status_list_uri() }).to_string();
        match outbound::send(request.body(body)).await?.status {
            status if status.is_success() => Ok(()),
            status => Err(format!("it answered {status}")),
        }
    }
}
