//! Tokens: the token endpoint, DPoP (RFC 9449), wallet attestations, refresh and revocation (RFC 7009).
//!
//! A request is sent again only after `use_dpop_nonce`, which says that it had no effect. A server that rotates refresh
//! tokens ends the whole grant when it sees one twice.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::Request;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sync::random::rng;

use super::agent::{Agent, MESSAGE_MAX, TIMEOUT};
use super::error::{HolderError, Result, invalid};
use super::keys::{Key, Token, attested_claims, attester_failed};
use super::metadata::Metadata;
use super::offer::{Offer, PRE_AUTHORIZED};
use super::remedy::Remedy;
use super::web::{self, form, has, header, post_form, set_secret, strings, success, unreachable};
use crate::clock::now_s;

/// The client id of an app that names none.
pub(crate) const DEFAULT_CLIENT_ID: &str = "holdfast";
/// An access token counts as expired so many seconds early.
const MARGIN_S: u64 = 10;
/// Lifetime of the proof for a wallet attestation, in seconds.
const PROOF_LIFETIME_S: u64 = 300;

/// The right to ask an issuer for the credentials of one offer.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Grant {
    authorization_server: String,
    /// Empty for anonymous access.
    client_id: String,
    is_attested: bool,
    pub(super) dpop_key: Option<Key>,
    access_token: Option<Token>,
    access_until_s: Option<u64>,
    is_bearer: bool,
    refresh_token: Option<Token>,
    /// Unused. It keeps the bytes of stored batches unchanged.
    is_rotated: bool,
    /// The first credential identifier that the server has named for each configuration.
    identifiers: BTreeMap<String, String>,
    /// The present identifiers of each configuration that now has others.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    data_sets: BTreeMap<String, Vec<String>>,
}

impl Grant {
    pub(crate) fn client_id(&self) -> &str {
        &self.client_id
    }

    pub(crate) fn has_refresh_token(&self) -> bool {
        self.refresh_token.is_some()
    }

    pub(crate) fn has_access(&self) -> bool {
        self.access_token.is_some()
            && self.access_until_s.is_none_or(|until_s| now_s() + MARGIN_S <= until_s)
    }

    /// Whether it has an access token, also one that has expired by this device's clock.
    pub(crate) fn has_access_token(&self) -> bool {
        self.access_token.is_some()
    }

    pub(crate) fn has_refresh_token_of(&self, other: &Self) -> bool {
        self.has_refresh_token() && self.refresh_token == other.refresh_token
    }

    /// The credential identifier of a configuration that began with at most one.
    pub(crate) fn identifier(&self, configuration: &str) -> Option<&String> {
        self.identifiers.get(configuration)
    }

    /// The credential identifiers that the server has named last.
    pub(crate) fn data_sets(&self, configuration: &str) -> Vec<&String> {
        match self.data_sets.get(configuration) {
            Some(several) => Vec::from_iter(several),
            None => Vec::from_iter(self.identifier(configuration)),
        }
    }

    /// Whether it used a wallet attestation, so that only that device can refresh it.
    pub(crate) fn is_attested(&self) -> bool {
        self.is_attested
    }

    pub(crate) fn forget_refresh_token(&mut self) {
        self.refresh_token = None;
    }

    /// Takes each usable member of a token response, so that an odd one cannot lose the refresh token.
    fn accept(&mut self, response: &Value) {
        let successor = Token::of(&response["refresh_token"]);
        self.refresh_token = successor.or(self.refresh_token.take());

        let token_type = response["token_type"].as_str().unwrap_or_default();
        self.is_bearer = token_type.eq_ignore_ascii_case("bearer");
        let is_dpop = token_type.eq_ignore_ascii_case("dpop") && self.dpop_key.is_some();
        self.access_token =
            Token::of(&response["access_token"]).filter(|_| self.is_bearer || is_dpop);
        self.access_until_s = response["expires_in"].as_u64().map(|it| now_s().saturating_add(it));

        let mut named = BTreeMap::<String, Vec<String>>::new();
        for details in response["authorization_details"].as_array().into_iter().flatten() {
            let Some(configuration) = details["credential_configuration_id"].as_str() else {
                continue;
            };
            for identifier in strings(&details["credential_identifiers"]).map(str::to_owned) {
                let known = named.entry(configuration.into()).or_default();
                known.extend((!known.contains(&identifier)).then_some(identifier));
            }
        }
        for (configuration, identifiers) in named {
            let first =
                self.identifiers.entry(configuration.clone()).or_insert(identifiers[0].clone());
            if identifiers == [first.as_str()] {
                self.data_sets.remove(&configuration);
            } else {
                self.data_sets.insert(configuration, identifiers);
            }
        }
    }
}

/// A wallet attestation, with the client id and the key that it names.
pub(super) struct Attestation {
    jwt: String,
    client_id: String,
    key: Key,
}

/// The error of a request that carries a token.
#[derive(Debug)]
pub(crate) struct RequestError {
    pub(crate) error: HolderError,
    /// Whether the server answered 429, and so has not used the token.
    pub(crate) is_throttled: bool,
}

impl From<HolderError> for RequestError {
    fn from(error: HolderError) -> Self {
        Self { error, is_throttled: false }
    }
}

impl From<RequestError> for HolderError {
    fn from(failed: RequestError) -> Self {
        failed.error
    }
}

impl Agent {
    /// A grant without tokens. It uses DPoP and a wallet attestation if the server and the app have them.
    pub(super) async fn begin(
        &self,
        metadata: &Metadata,
        client_id: &str,
    ) -> Result<(Grant, Option<Attestation>)> {
        let methods = &metadata.server["token_endpoint_auth_methods_supported"];
        let attestation = match self.has_attester() && has(methods, "attest_jwt_client_auth") {
            true => self.attest_wallet(metadata).await?,
            false => None,
        };
        let has_dpop = has(&metadata.server["dpop_signing_alg_values_supported"], "ES256");
        let grant = Grant {
            authorization_server: metadata.server_id().to_owned(),
            client_id: attestation.as_ref().map_or(client_id, |it| &it.client_id).to_owned(),
            is_attested: attestation.is_some(),
            dpop_key: has_dpop.then(Key::generate),
            ..Grant::default()
        };
        Ok((grant, attestation))
    }

    async fn attest_wallet(&self, metadata: &Metadata) -> Result<Option<Attestation>> {
        let jwt = self.attester()?.attest_wallet(metadata.server_id()).await;
        let Some(jwt) = jwt.map_err(attester_failed)? else { return Ok(None) };
        let claims = attested_claims(&jwt)?;
        let client_id = claims["sub"].as_str();
        let client_id =
            client_id.ok_or_else(|| attester_failed("its wallet attestation has no sub"))?;
        Ok(Some(Attestation {
            client_id: client_id.to_owned(),
            key: Key::attested(&claims["cnf"]["jwk"])?,
            jwt,
        }))
    }

    /// Prepares another request for a grant: checks the server, and gets an attestation if the grant began with one.
    pub(super) async fn resume(
        &self,
        metadata: &Metadata,
        grant: &Grant,
    ) -> Result<Option<Attestation>> {
        if grant.authorization_server != metadata.server_id() {
            return Err(invalid("the tokens are of another authorization server; log in again"));
        }
        if !grant.is_attested {
            return Ok(None);
        }
        let attestation = self.attest_wallet(metadata).await?;
        let attestation = attestation.filter(|it| it.client_id == grant.client_id);
        attestation.map(Some).ok_or_else(|| attester_failed("it no longer attests this client id"))
    }

    /// Builds a request to the authorization server, with the client id and the proof for the attestation.
    pub(super) async fn client_request(
        &self,
        metadata: &Metadata,
        (grant, attestation): (&Grant, Option<&Attestation>),
        url: &str,
        pairs: &[(&str, &str)],
    ) -> Result<Request<Bytes>> {
        let mut pairs = pairs.to_vec();
        pairs.extend(Some(("client_id", grant.client_id())).filter(|(_, id)| !id.is_empty()));
        let mut request = post_form(url, form(&pairs))?;
        let Some(attestation) = attestation else { return Ok(request) };
        let time_s = self.time_at(url).await;
        let mut claims = json!({
            "iss": grant.client_id,
            "aud": metadata.server_id(),
            "jti": Token::random(),
            "iat": time_s,
            "exp": time_s + PROOF_LIFETIME_S,
        });
        if metadata.server["challenge_endpoint"].is_string() {
            let request =
                post_form(metadata.server_endpoint("challenge_endpoint")?, String::new())?;
            let answer = self.fetch_object("the challenge", request, MESSAGE_MAX).await?;
            claims["challenge"] = answer["attestation_challenge"].clone();
        }
        let header = json!({ "typ": "oauth-client-attestation-pop+jwt" });
        let proof = self.sign_jwt(&attestation.key, header, &claims).await?;
        set_secret(&mut request, "oauth-client-attestation", &attestation.jwt)?;
        set_secret(&mut request, "oauth-client-attestation-pop", &proof)?;
        Ok(request)
    }

    /// Sends a POST with a DPoP proof, if there is a key. Returns `None` if the server asks for the nonce that it has
    /// sent, which is then in `nonce`.
    async fn attempt(
        &self,
        mut request: Request<Bytes>,
        (key, token): (Option<&Key>, &str),
        nonce: &mut Option<String>,
        limit: usize,
    ) -> Result<Option<Bytes>, RequestError> {
        let url = request.uri().to_string();
        if let Some(key) = key {
            let time_s = self.time_at(&url).await;
            let target = crypto::dpop::Request { method: "POST", uri: &url, token };
            let (key, nonce) = (key.software().map_err(HolderError::from)?, nonce.as_deref());
            let proof = crypto::dpop::build_with_nonce(&mut rng(), &key, &target, nonce, time_s)
                .map_err(HolderError::from)?;
            set_secret(&mut request, "dpop", &proof)?;
        }
        let response = self.fetch(request, limit, TIMEOUT).await?;
        *nonce = header(&response, "dpop-nonce").map(str::to_owned);
        let is_throttled = response.status() == http::StatusCode::TOO_MANY_REQUESTS;
        match success(&url, response) {
            Err(error) if Remedy::of(&error) == Remedy::NewDpopNonce && nonce.is_some() => Ok(None),
            answer => answer.map(Some).map_err(|error| RequestError { error, is_throttled }),
        }
    }

    /// Asks the token endpoint, and returns the grant with the new tokens.
    async fn token(
        &self,
        metadata: &Metadata,
        client: (&Grant, Option<&Attestation>),
        pairs: &[(&str, &str)],
    ) -> Result<Grant, RequestError> {
        let url = metadata.server_endpoint("token_endpoint")?;
        let (mut grant, mut nonce) = (client.0.clone(), None);
        for _ in 0..NONCE_ATTEMPTS {
            let request = self.client_request(metadata, client, url, pairs).await?;
            let proof = (client.0.dpop_key.as_ref(), "");
            if let Some(body) = self.attempt(request, proof, &mut nonce, MESSAGE_MAX).await? {
                // The lenient parser: a member that occurs twice must not lose the refresh token.
                let response = serde_json::from_slice(&body).ok().filter(Value::is_object);
                grant.accept(
                    &response.ok_or_else(|| unreachable(url, "its token response is no JSON"))?,
                );
                return Ok(grant);
            }
        }
        Err(nonces_refused(url).into())
    }

    /// Redeems a code of either kind.
    pub(super) async fn redeem(
        &self,
        metadata: &Metadata,
        client: (&Grant, Option<&Attestation>),
        pairs: &[(&str, &str)],
    ) -> Result<Grant> {
        let grant = self.token(metadata, client, pairs).await?;
        grant.access_token.as_ref().or(grant.refresh_token.as_ref()).ok_or_else(no_access_token)?;
        Ok(grant)
    }

    /// Redeems the pre-authorized code of an offer. An empty `client_id` is not sent. Nor is the default, if the server
    /// allows anonymous access, because it may refuse an id that it does not know.
    pub(crate) async fn redeem_code(
        &self,
        offer: &Offer,
        client_id: &str,
        transaction_code: Option<&str>,
    ) -> Result<Grant> {
        let usage = |message: &str| HolderError::Usage(message.to_owned());
        let code =
            offer.code.as_ref().ok_or_else(|| usage("this offer needs a login at the issuer"))?;
        let mut pairs =
            vec![("grant_type", PRE_AUTHORIZED), ("pre-authorized_code", code.expose())];
        if offer.transaction_code.is_some() {
            let entered = transaction_code.map(str::trim).filter(|entered| !entered.is_empty());
            let missing =
                "this offer needs the transaction code that the issuer has sent separately";
            pairs.push(("tx_code", entered.ok_or_else(|| usage(missing))?));
        }
        self.require_receivable(offer)?;
        let (grant, attestation) = self.begin(&offer.metadata, client_id).await?;
        let allows_anonymous =
            offer.metadata.server["pre-authorized_grant_anonymous_access_supported"] == true;
        if allows_anonymous && client_id == DEFAULT_CLIENT_ID && attestation.is_none() {
            let anonymous = Grant { client_id: String::new(), ..grant.clone() };
            match self.redeem(&offer.metadata, (&anonymous, None), &pairs).await {
                Err(error) if Remedy::of(&error) == Remedy::OtherClient => {}
                redeemed => return redeemed,
            }
        }
        self.redeem(&offer.metadata, (&grant, attestation.as_ref()), &pairs).await
    }

    /// Uses the refresh token. The new grant may lack an access token. After [`HolderError::Unreachable`], the token
    /// may be spent, unless the request was throttled; after any other error, this call has not spent it.
    pub(crate) async fn refresh(
        &self,
        metadata: &Metadata,
        grant: &Grant,
    ) -> Result<Grant, RequestError> {
        let missing =
            || HolderError::Usage("the issuer gave no refresh token; log in again".into());
        let token = grant.refresh_token.as_ref().ok_or_else(missing)?;
        let attestation = self.resume(metadata, grant).await?;
        let pairs = [("grant_type", "refresh_token"), ("refresh_token", token.expose())];
        self.token(metadata, (grant, attestation.as_ref()), &pairs).await
    }

    /// Revokes the refresh token. Returns false if there is none, or the server cannot revoke.
    pub(crate) async fn revoke(&self, metadata: &Metadata, grant: &Grant) -> Result<bool> {
        let Some(token) = grant.refresh_token.as_ref().filter(|_| metadata.can_revoke()) else {
            return Ok(false);
        };
        let url = metadata.server_endpoint("revocation_endpoint")?;
        let attestation = self.resume(metadata, grant).await?;
        let pairs = [("token", token.expose()), ("token_type_hint", "refresh_token")];
        let request =
            self.client_request(metadata, (grant, attestation.as_ref()), url, &pairs).await?;
        success(url, self.fetch(request, MESSAGE_MAX, TIMEOUT).await?).map(|_| true)
    }

    /// Sends a request to an endpoint of the issuer, with the access token.
    pub(super) async fn post_authorized(
        &self,
        grant: &Grant,
        mut request: Request<Bytes>,
        mut nonce: Option<String>,
        limit: usize,
    ) -> Result<Bytes> {
        let token = grant.access_token.as_ref().ok_or_else(no_access_token)?.expose();
        let key = grant.dpop_key.as_ref().filter(|_| !grant.is_bearer);
        let scheme = if key.is_some() { "DPoP" } else { "Bearer" };
        set_secret(&mut request, "authorization", &format!("{scheme} {token}"))?;
        for _ in 0..NONCE_ATTEMPTS {
            if let Some(body) =
                self.attempt(request.clone(), (key, token), &mut nonce, limit).await?
            {
                return Ok(body);
            }
        }
        Err(nonces_refused(&request.uri().to_string()))
    }
}

/// The first attempt learns the nonce, and the server may replace it once more.
const NONCE_ATTEMPTS: usize = 3;

fn nonces_refused(url: &str) -> HolderError {
    web::refusal(
        url,
        "use_dpop_nonce",
        &json!({ "error_description": "it refuses its own nonces" }),
    )
}

fn no_access_token() -> HolderError {
    invalid("the token response has no access token of the type DPoP or Bearer")
}
