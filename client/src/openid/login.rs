//! The authorization code flow, with PAR (RFC 9126), PKCE (RFC 7636), `state` and `iss` (RFC 9207).

use std::fmt;

use crypto::jws;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use types::Secret;
use types::hash::sha256;

use super::agent::{Agent, MESSAGE_MAX};
use super::error::{HolderError, Result, invalid};
use super::grant::{DEFAULT_CLIENT_ID, Grant};
use super::keys::Token;
use super::metadata::Metadata;
use super::offer::Offer;
use super::web::{form, has, query, refusal};

const VERSION: u32 = 1;
const PUSH_ENDPOINT: &str = "pushed_authorization_request_endpoint";

/// A login that has begun.
#[derive(Clone)]
pub struct Authorization {
    /// The page to open in the user's browser. It ends with a redirect to the app.
    pub url: String,
    offer: Offer,
    pending: Pending,
}

/// The values that the redirect and the token request must match.
#[derive(Clone, Serialize, Deserialize)]
struct Pending {
    grant: Grant,
    redirect_uri: String,
    state: Token,
    code_verifier: Token,
}

/// Version, URL, metadata, configuration ids, and the rest.
type Saved = (u32, String, Metadata, Vec<String>, Pending);

impl Authorization {
    /// The offer that the login is for.
    pub fn offer(&self) -> &Offer {
        &self.offer
    }

    pub(crate) fn redirect_uri(&self) -> &str {
        &self.pending.redirect_uri
    }

    /// Encodes the login with its offer, for an app that may be killed while the browser is open. It has private keys.
    pub fn to_secret(&self) -> Secret {
        let ids: Vec<_> = self.offer.credentials.iter().map(|offered| &offered.id).collect();
        let saved = (VERSION, &self.url, &self.offer.metadata, ids, &self.pending);
        Secret::new(serde_json::to_vec(&saved).expect("all keys of maps are strings"))
    }

    /// Reads the result of [`Authorization::to_secret`].
    pub fn from_secret(secret: &Secret) -> Result<Self> {
        let Ok((VERSION, url, metadata, ids, pending)) =
            serde_json::from_slice::<Saved>(secret.expose())
        else {
            let message = format!("this is no saved login of version {VERSION}; log in again");
            return Err(HolderError::Usage(message));
        };
        let offer = Offer::new(metadata, &ids.iter().map(String::as_str).collect::<Vec<_>>())?;
        Ok(Self { url, offer, pending })
    }
}

/// Omits the URL and the keys.
impl fmt::Debug for Authorization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Authorization").field(&self.offer).finish()
    }
}

impl Agent {
    /// Begins a login. A wallet attestation replaces `client_id`.
    pub(crate) async fn authorize(
        &self,
        offer: &Offer,
        client_id: &str,
        redirect_uri: &str,
    ) -> Result<Authorization> {
        let metadata = &offer.metadata;
        let endpoint = metadata.server_endpoint("authorization_endpoint")?;
        let methods = &metadata.server["code_challenge_methods_supported"];
        if methods.is_array() && !has(methods, "S256") {
            return Err(invalid(
                "the issuer's login lacks PKCE with S256, which the wallet requires",
            ));
        }
        self.require_receivable(offer)?;
        let earlier = offer.client_id.as_deref().filter(|_| client_id == DEFAULT_CLIENT_ID);
        let (grant, attestation) = self.begin(metadata, earlier.unwrap_or(client_id)).await?;
        if grant.client_id().is_empty() || redirect_uri.is_empty() {
            return Err(HolderError::Usage("a login needs a client id and a redirect URI".into()));
        }

        let (state, code_verifier) = (Token::random(), Token::random());
        let challenge = jws::encode(sha256([code_verifier.expose().as_bytes()]));
        let thumbprint =
            grant.dpop_key.as_ref().map(|key| jws::encode(crypto::dpop::thumbprint(key.public())));
        let wanted = wanted(offer);
        let mut pairs = vec![
            ("response_type", "code"),
            ("redirect_uri", redirect_uri),
            ("state", state.expose()),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ];
        pairs.extend(wanted.iter().map(|(name, value)| (*name, value.as_str())));
        pairs.extend(thumbprint.as_deref().map(|thumbprint| ("dpop_jkt", thumbprint)));
        pairs.extend(offer.issuer_state.as_ref().map(|state| ("issuer_state", state.expose())));

        let pushed;
        if metadata.server[PUSH_ENDPOINT].is_string() {
            let (client, url) =
                ((&grant, attestation.as_ref()), metadata.server_endpoint(PUSH_ENDPOINT)?);
            let request = self.client_request(metadata, client, url, &pairs).await?;
            pushed =
                self.fetch_object("the answer to the pushed request", request, MESSAGE_MAX).await?;
            let missing = || invalid("the answer to the pushed request has no request_uri");
            pairs = vec![("request_uri", pushed["request_uri"].as_str().ok_or_else(missing)?)];
        }
        pairs.push(("client_id", grant.client_id()));
        let url =
            format!("{endpoint}{}{}", if endpoint.contains('?') { '&' } else { '?' }, form(&pairs));
        let pending =
            Pending { grant, redirect_uri: redirect_uri.to_owned(), state, code_verifier };
        Ok(Authorization { url, offer: offer.clone(), pending })
    }

    /// Ends a login with the whole URL to which the browser was sent.
    pub(crate) async fn redeem_login(
        &self,
        login: &Authorization,
        redirect: &str,
    ) -> Result<Grant> {
        let (metadata, pending) = (&login.offer.metadata, &login.pending);
        if redirect.len() > MESSAGE_MAX {
            return Err(invalid(format!("the redirect has more than {MESSAGE_MAX} bytes")));
        }
        let answer = query(redirect)?;
        if answer["state"] != pending.state.expose() {
            return Err(invalid("the redirect has the state of another login; log in again"));
        }
        let is_promised = metadata.server["authorization_response_iss_parameter_supported"] == true;
        if (is_promised || !answer["iss"].is_null()) && answer["iss"] != metadata.server_id() {
            return Err(invalid(format!(
                "the iss of the redirect is not the server at which the login began, {}; tell the issuer",
                types::text::printable(metadata.server_id())
            )));
        }
        if let Some(code) = answer["error"].as_str() {
            return Err(refusal(metadata.server_id(), code, &answer));
        }
        let code = answer["code"].as_str().ok_or_else(|| invalid("the redirect has no code"))?;
        let attestation = self.resume(metadata, &pending.grant).await?;
        let pairs = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &pending.redirect_uri),
            ("code_verifier", pending.code_verifier.expose()),
        ];
        self.redeem(metadata, (&pending.grant, attestation.as_ref()), &pairs).await
    }
}

/// The parameters that name the credentials: their scopes if all have one, or else authorization details.
fn wanted(offer: &Offer) -> Vec<(&'static str, String)> {
    let metadata = &offer.metadata;
    // A server that serves several issuers must be told which one is meant.
    let issuer = metadata.issuer["authorization_servers"].is_array().then(|| metadata.issuer_id());
    let ids = offer.credentials.iter().map(|offered| offered.id.as_str());
    let scopes: Option<Vec<_>> =
        ids.clone().map(|id| metadata.configuration(id)["scope"].as_str()).collect();
    if let Some(mut scopes) = scopes {
        scopes.dedup();
        let resource = issuer.map(|issuer| ("resource", issuer.to_owned()));
        return [("scope", scopes.join(" "))].into_iter().chain(resource).collect();
    }
    let details = ids.map(|id| {
        let mut details = json!({ "type": "openid_credential", "credential_configuration_id": id });
        if let Some(issuer) = issuer {
            details["locations"] = json!([issuer]);
        }
        details
    });
    vec![("authorization_details", Value::from_iter(details).to_string())]
}
