//! Credential offers, by value and by reference (OpenID4VCI, section 4).

use std::fmt;

use serde_json::{Value, json};
use types::text::printable;

use super::agent::{Agent, MESSAGE_MAX};
use super::encryption::Ciphers;
use super::error::{Result, invalid};
use super::keys::Token;
use super::metadata::{Metadata, Offered, Registration, Source, display_name};
use super::web::{JSON, check_link, get, object, query, strings};

pub(super) const PRE_AUTHORIZED: &str = "urn:ietf:params:oauth:grant-type:pre-authorized_code";
/// The most configurations in one offer.
const OFFERED_MAX: usize = 16;

/// An issuer's offer, with the metadata that was fetched for it. Nothing is redeemed yet.
#[derive(Clone)]
pub struct Offer {
    /// The issuer's identifier, a URL.
    pub issuer: String,
    /// The name that the issuer gives itself, as one line. Nothing proves it.
    pub issuer_name: Option<String>,
    /// The credentials that this wallet can receive; at least one.
    pub credentials: Vec<Offered>,
    /// One sentence for each offered credential that it cannot receive.
    pub unsupported: Vec<String>,
    /// Set if the user must enter a code that the issuer has sent by another channel.
    pub transaction_code: Option<TransactionCode>,
    /// For a new issuance of a received credential: the client id of the first one, unless that was the default. It
    /// takes the place of the default.
    pub client_id: Option<String>,
    /// The redirect URI that belongs to that client id.
    pub redirect_uri: Option<String>,
    pub(super) metadata: Metadata,
    pub(super) code: Option<Token>,
    pub(super) issuer_state: Option<Token>,
}

/// The form of a transaction code.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionCode {
    /// Whether it has only digits.
    pub is_numeric: bool,
    /// Its number of characters.
    pub length: Option<u32>,
    /// Where the user finds it, as one line.
    pub description: Option<String>,
}

impl Offer {
    /// An offer that needs a login. Fails if none of the configurations is supported.
    pub(super) fn new(mut metadata: Metadata, ids: &[&str]) -> Result<Self> {
        metadata.keep(ids);
        let (mut credentials, mut unsupported) = (Vec::new(), Vec::new());
        for id in ids {
            match metadata.offered(id) {
                Ok(offered) if credentials.contains(&offered) => {}
                Ok(offered) => credentials.push(offered),
                Err(error) => unsupported.push(error.to_string()),
            }
        }
        if credentials.is_empty() {
            return Err(invalid(format!("the offer cannot be used: {}", unsupported.join("; "))));
        }
        Ok(Self {
            issuer: metadata.issuer_id().to_owned(),
            issuer_name: display_name(&metadata.issuer),
            credentials,
            unsupported,
            transaction_code: None,
            client_id: None,
            redirect_uri: None,
            metadata,
            code: None,
            issuer_state: None,
        })
    }

    /// Whether the user must log in at the issuer, because the offer has no pre-authorized code.
    pub fn needs_login(&self) -> bool {
        self.code.is_none()
    }

    pub(crate) fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    pub(crate) fn source(&self, configuration: &str, registration: Option<Registration>) -> Source {
        Source {
            issuer: self.metadata.issuer_id().to_owned(),
            configuration: configuration.to_owned(),
            authorization_server: self.metadata.server_id().to_owned(),
            registration,
        }
    }
}

/// Omits the codes.
impl fmt::Debug for Offer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Offer").field(&self.issuer).field(&self.credentials).finish()
    }
}

impl Agent {
    /// Reads a link of any scheme or the JSON of an offer, and fetches the metadata.
    pub(crate) async fn offer(&self, link: &str) -> Result<Offer> {
        if link.len() > MESSAGE_MAX {
            return Err(invalid(format!("the offer has more than {MESSAGE_MAX} bytes")));
        }
        let is_json = link.trim_start().starts_with('{');
        let link = if is_json { json!({ "credential_offer": link }) } else { query(link)? };
        let (offer, from) = match (&link["credential_offer"], &link["credential_offer_uri"]) {
            (Value::String(text), Value::Null) => (object("the offer", text.as_bytes())?, ""),
            (Value::Null, Value::String(url)) => {
                (self.fetch_object("the offer", get(url, JSON)?, MESSAGE_MAX).await?, url.as_str())
            }
            _ => {
                return Err(invalid(
                    "this is no offer: its link must have either credential_offer or credential_offer_uri",
                ));
            }
        };
        let issuer = offer["credential_issuer"].as_str();
        let issuer = issuer.ok_or_else(|| invalid("the offer has no credential_issuer"))?;
        check_link(from, issuer)?;
        let ids: Vec<_> = strings(&offer["credential_configuration_ids"]).collect();
        if !(1..=OFFERED_MAX).contains(&ids.len()) {
            return Err(invalid(format!(
                "the offer must have 1 to {OFFERED_MAX} credential_configuration_ids; \
                 drafts before OpenID4VCI 1.0 are not supported"
            )));
        }
        let (pre_authorized, login) =
            (&offer["grants"][PRE_AUTHORIZED], &offer["grants"]["authorization_code"]);
        let code = Token::of(&pre_authorized["pre-authorized_code"]);
        let grant = if code.is_some() { pre_authorized } else { login };
        let metadata = self.discover(issuer, grant["authorization_server"].as_str()).await?;
        metadata.server_endpoint(if code.is_some() {
            "token_endpoint"
        } else {
            "authorization_endpoint"
        })?;

        let form = &pre_authorized["tx_code"];
        let transaction_code = (code.is_some() && form.is_object()).then(|| TransactionCode {
            is_numeric: form["input_mode"] != "text",
            length: form["length"].as_u64().and_then(|length| length.try_into().ok()),
            description: form["description"].as_str().map(printable),
        });
        let issuer_state = Token::of(&login["issuer_state"]);
        Ok(Offer { code, transaction_code, issuer_state, ..Offer::new(metadata, &ids)? })
    }

    /// An offer that the wallet makes up, to log in for a credential that it knows.
    pub(crate) async fn offer_of(&self, source: &Source) -> Result<Offer> {
        let metadata = self.metadata(source).await?;
        if !metadata.server["authorization_endpoint"].is_string() {
            return Err(invalid("the issuer has no login; ask it for a new offer"));
        }
        let mut offer = Offer::new(metadata, &[&source.configuration])?;
        if let Some(Registration { client_id, redirect_uri }) = source.registration.clone() {
            (offer.client_id, offer.redirect_uri) = (Some(client_id), redirect_uri);
        }
        Ok(offer)
    }

    /// Fails if the offer would be spent without a credential in return.
    pub(super) fn require_receivable(&self, offer: &Offer) -> Result<()> {
        offer.metadata.issuer_endpoint("credential_endpoint")?;
        Ciphers::of(&offer.metadata, None)?;
        if offer.credentials.iter().all(|offered| offered.needs_attested_keys) {
            self.attester()?;
        }
        Ok(())
    }
}
