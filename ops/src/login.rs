//! Gets an access token from an identity provider, bound to a new key (RFC 9449).
//!
//! People use the device flow (RFC 8628), or a browser on this machine (RFC 8252), both with PKCE (RFC 7636).
//! Back ends use their client credentials.

use std::collections::HashMap;
use std::future::ready;
use std::time::Duration;

use axum::{Router, extract::RawQuery, routing::get};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
pub use crypto::dpop::Login;
use crypto::jwt;
use net::outbound;
use proto::v1::ProviderReply;
use reqwest::{Client, Url};
use serde_json::Value;
use services::OidcPolicy;
use tokio::{net::TcpListener, sync::mpsc, time};
use types::{Secret, hash::sha256};

use crate::clock::now_ms;

/// Longest wait for the person.
pub const PATIENCE: Duration = Duration::from_secs(600);

/// How to log in.
pub enum Flow {
    /// In a browser on any device.
    Device,
    /// In a browser on this machine, which returns to this port, or with 0 to any.
    Browser(u16),
    /// As the back end with this client id and secret. Without a scope, it asks for that of staff, less `openid`.
    ClientCredentials(String, Secret, Option<String>),
}

/// Why a login failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum LoginError {
    #[error("the identity provider cannot be used: {0}")]
    Unavailable(String),
    #[error("the identity provider refused the login: {0}")]
    Refused(String),
}

type Form<'a> = Vec<(&'a str, &'a str)>;

/// Logs in. `show` gets the page that the person must open, and the code that they should see there.
///
/// # Errors
/// [`LoginError`].
pub async fn log_in(
    provider: &ProviderReply,
    ca_pem: Option<&[u8]>,
    flow: Flow,
    with_mfa: bool,
    show: impl Fn(&str, Option<&str>),
) -> Result<Login, LoginError> {
    let remedy = match flow {
        Flow::Device => {
            "many providers ignore that request in the device flow, so try again with --browser"
        }
        _ => "`holdfast doctor --log-in --browser --mfa` names the setting",
    };
    let login = request_token(provider, ca_pem, flow, with_mfa, show).await?;
    let [_, claims] = jwt::inspect(&login.token).ok_or_else(|| {
        LoginError::Unavailable("its access token is no JWT of at most 8192 bytes; let it issue those for this audience".into())
    })?;
    if claims["cnf"].is_null() && !provider.allows_bearer {
        let remedy = "enable DPoP for this client, or for staff set oidc.allow_bearer";
        return Err(LoginError::Unavailable(format!("its token is not bound to a key; {remedy}")));
    }
    if claims["exp"].as_u64().is_some_and(|end_s| end_s <= issued_s(provider, &claims)) {
        return Err(LoginError::Unavailable("its new token has expired already".into()));
    }
    match check_step_up(provider, &claims) {
        Err(problem) if with_mfa => Err(LoginError::Refused(format!(
            "its token does not allow sensitive actions: {problem}; {remedy}"
        ))),
        _ => Ok(login),
    }
}

/// The time of a new token by the provider's clock, because this machine's may be wrong.
fn issued_s(provider: &ProviderReply, claims: &Value) -> u64 {
    let times = [&claims["iat"], &claims[format!("{}auth_time", provider.claim_prefix)]];
    times.into_iter().filter_map(Value::as_u64).max().unwrap_or_default()
}

/// Whether nodes allow sensitive actions with a new token.
pub(crate) fn check_step_up(provider: &ProviderReply, claims: &Value) -> Result<(), &'static str> {
    OidcPolicy::step_up(provider).check(claims, issued_s(provider, claims))
}

/// As [`log_in`], without a look at the token.
///
/// # Errors
/// [`LoginError`].
pub async fn request_token(
    provider: &ProviderReply,
    ca_pem: Option<&[u8]>,
    flow: Flow,
    with_mfa: bool,
    show: impl Fn(&str, Option<&str>),
) -> Result<Login, LoginError> {
    let client =
        outbound::client(ca_pem, Duration::from_secs(10)).map_err(LoginError::Unavailable)?;
    let login = Login::begin(&mut rand::rng());
    let mut exchange = Exchange { client, provider, metadata: Value::Null, login, nonce: None };
    exchange.discover().await?;
    let scope = if provider.scope.is_empty() { "openid" } else { &provider.scope };
    let (acr_values, mut request) =
        (provider.acr_values.join(" "), exchange.form(&[("scope", scope)]));
    // Not 0: Authentik ignores that, and Entra ID lets the token expire after this time.
    let max_age = (provider.max_age_s / 3).max(1).to_string();
    if with_mfa {
        request.extend([("acr_values", acr_values.as_str()), ("max_age", &max_age)]);
        request.retain(|(_, value)| !value.is_empty());
    }
    request.extend((with_mfa && matches!(flow, Flow::Browser(_))).then_some(("prompt", "login")));
    let verifier = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
    let challenge = URL_SAFE_NO_PAD.encode(sha256([verifier.as_bytes()]));
    request.extend([("code_challenge", challenge.as_str()), ("code_challenge_method", "S256")]);
    let flow = async {
        match &flow {
            Flow::Device => exchange.device(request, &verifier, show).await,
            Flow::Browser(port) => exchange.browser(request, &verifier, *port, show).await,
            Flow::ClientCredentials(id, secret, own_scope) => {
                let [id, secret] = [id.as_bytes(), secret.expose()]
                    .map(|part| form_urlencoded::byte_serialize(part).collect::<String>());
                let scope =
                    Vec::from_iter(scope.split(' ').filter(|name| *name != "openid")).join(" ");
                let mut form = exchange.form(&[
                    ("grant_type", "client_credentials"),
                    ("scope", own_scope.as_ref().unwrap_or(&scope)),
                ]);
                form.retain(|(name, value)| *name != "client_id" && !value.is_empty());
                exchange.token(&form, Some(&STANDARD.encode(format!("{id}:{secret}")))).await
            }
        }
    };
    let answer = time::timeout(PATIENCE, flow)
        .await
        .map_err(|_| LoginError::Refused("it was not completed within ten minutes".into()))??;
    let token = answer["access_token"].as_str().ok_or_else(|| refusal(&answer))?;
    exchange.login.token = token.to_owned().into();
    Ok(exchange.login)
}

fn printable(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_control()).take(300).collect()
}

fn refusal(answer: &Value) -> LoginError {
    let [error, description] =
        ["error", "error_description"].map(|name| answer[name].as_str().unwrap_or_default());
    LoginError::Refused(printable(format!("{error} {description}").trim()))
}

struct Exchange<'a> {
    client: Client,
    provider: &'a ProviderReply,
    metadata: Value,
    login: Login,
    nonce: Option<String>,
}

impl<'a> Exchange<'a> {
    async fn discover(&mut self) -> Result<(), LoginError> {
        let issuer = &self.provider.issuer;
        let url = url_in(
            &format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')).into(),
            "issuer",
        )?;
        self.metadata = self.send(self.client.get(url)).await?;
        if self.metadata["issuer"] == **issuer {
            Ok(())
        } else {
            Err(LoginError::Unavailable(format!("{issuer} has no metadata with this issuer")))
        }
    }

    fn endpoint(&self, name: &str) -> Result<Url, LoginError> {
        url_in(&self.metadata[name], name)
    }

    /// The parameters of every request, and these. A resource must be a URI (RFC 8707).
    fn form<'b>(&self, more: &[(&'b str, &'b str)]) -> Form<'b>
    where
        'a: 'b,
    {
        let audience = self.provider.audience.as_str();
        let resource = match self.provider.resource_parameter.as_str() {
            "none" => None,
            "audience" => Some(("audience", audience)),
            _ => Url::parse(audience).is_ok().then_some(("resource", audience)),
        };
        let client = ("client_id", self.provider.client_id.as_str());
        [client].into_iter().chain(resource).chain(more.iter().copied()).collect()
    }

    fn post(&self, url: Url, form: &Form<'_>) -> reqwest::RequestBuilder {
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        self.client.post(url).header("content-type", "application/x-www-form-urlencoded").body(body)
    }

    async fn send(&mut self, request: reqwest::RequestBuilder) -> Result<Value, LoginError> {
        let answer =
            outbound::send(request).await.map_err(|error| LoginError::Unavailable(error.into()))?;
        if let Some(nonce) = answer.headers.get("dpop-nonce").and_then(|it| it.to_str().ok()) {
            self.nonce = Some(nonce.to_owned());
        }
        serde_json::from_slice(&answer.body).map_err(|_| {
            LoginError::Unavailable(format!("it answered {} without JSON", answer.status))
        })
    }

    /// The answer of the token endpoint: a token or an error.
    async fn token(&mut self, form: &Form<'_>, basic: Option<&str>) -> Result<Value, LoginError> {
        let (url, mut answer) = (self.endpoint("token_endpoint")?, Value::Null);
        for _ in 0..2 {
            let (nonce, now_s) = (self.nonce.as_deref(), now_ms() / 1000);
            let proof = self.login.proof(&mut rand::rng(), "POST", url.as_str(), nonce, now_s);
            let proof = proof.map_err(|error| LoginError::Unavailable(error.to_string()))?;
            let mut request = self.post(url.clone(), form).header("dpop", proof);
            if let Some(basic) = basic {
                request = request.header("authorization", format!("Basic {basic}"));
            }
            answer = self.send(request).await?;
            if answer["error"] != "use_dpop_nonce" {
                break;
            }
        }
        Ok(answer)
    }

    async fn device(
        &mut self,
        request: Form<'_>,
        verifier: &str,
        show: impl Fn(&str, Option<&str>),
    ) -> Result<Value, LoginError> {
        let begun =
            self.send(self.post(self.endpoint("device_authorization_endpoint")?, &request)).await?;
        let (code, user_code) = begun["device_code"]
            .as_str()
            .zip(begun["user_code"].as_str())
            .ok_or_else(|| refusal(&begun))?;
        let page = url_in(&begun["verification_uri_complete"], "")
            .or_else(|_| url_in(&begun["verification_uri"], "verification_uri"))?;
        show(page.as_str(), Some(&printable(user_code)));
        let form = self.form(&[
            ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"),
            ("device_code", code),
            ("code_verifier", verifier),
        ]);
        let mut interval_s = begun["interval"].as_u64().unwrap_or(5).clamp(1, 60);
        loop {
            time::sleep(Duration::from_secs(interval_s)).await;
            let answer = self.token(&form, None).await?;
            match answer["error"].as_str() {
                Some("authorization_pending") => {}
                Some("slow_down") => interval_s += 5,
                _ => return Ok(answer),
            }
        }
    }

    async fn browser(
        &mut self,
        request: Form<'_>,
        verifier: &str,
        port: u16,
        show: impl Fn(&str, Option<&str>),
    ) -> Result<Value, LoginError> {
        let no_port = |error| LoginError::Unavailable(format!("no port for its answer: {error}"));
        let listener = TcpListener::bind(("127.0.0.1", port)).await.map_err(no_port)?;
        let redirect = format!("http://{}/callback", listener.local_addr().map_err(no_port)?);
        let state = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
        let mut page = self.endpoint("authorization_endpoint")?;
        let for_code = [("response_type", "code"), ("redirect_uri", &redirect), ("state", &state)];
        page.query_pairs_mut().extend_pairs(request).extend_pairs(for_code);
        show(page.as_str(), None);

        let query = redirected_query(listener, move |query| query.get("state") == Some(&state));
        let answer = serde_json::json!(parameters(&query.await));
        // RFC 9207: another provider must not answer in this one's place.
        if answer.get("iss").is_some_and(|issuer| *issuer != self.provider.issuer) {
            return Err(LoginError::Refused("the answer names another issuer".into()));
        }
        let code = answer["code"].as_str().ok_or_else(|| refusal(&answer))?;
        let form = self.form(&[
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &redirect),
            ("code_verifier", verifier),
        ]);
        self.token(&form, None).await
    }
}

/// Answers a browser until it returns with parameters that `is_expected` accepts. Returns that query.
pub async fn redirected_query(
    listener: TcpListener,
    is_expected: impl Fn(&HashMap<String, String>) -> bool + Clone + Send + Sync + 'static,
) -> String {
    let (sender, mut answers) = mpsc::channel(1);
    let callback = move |RawQuery(query): RawQuery| {
        let query = query.unwrap_or_default();
        ready(match is_expected(&parameters(&query)) && sender.try_send(query).is_ok() {
            true => "Return to the terminal.",
            false => "This is not the login that holdfast began.",
        })
    };
    let server = axum::serve(listener, Router::new().fallback(get(callback))).into_future();
    tokio::select! {
        answer = answers.recv() => answer.unwrap_or_default(),
        _ = server => String::new(),
    }
}

fn parameters(query: &str) -> HashMap<String, String> {
    form_urlencoded::parse(query.as_bytes()).into_owned().collect()
}

fn url_in(value: &Value, name: &str) -> Result<Url, LoginError> {
    value
        .as_str()
        .and_then(outbound::parse_url)
        .ok_or_else(|| LoginError::Unavailable(format!("its {name} is not {}", outbound::URL_RULE)))
}
