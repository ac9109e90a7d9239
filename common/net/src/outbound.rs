//! All outbound HTTP: to buckets, identity providers, transit servers, cosigners, issuers and ticket systems.
//!
//! Every client has the same rules, which docs/operating/network.md explains:
//!
//! * It trusts the authorities of the system, unless its setting names others.
//! * It obeys `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`, and reaches loopback and link-local addresses directly.
//! * It follows up to three redirects, only to URLs that its caller allows, and never from `https` to `http`.
//! * [`send`] decodes gzip, and limits the size of an answer before and after that.

use std::env;
use std::error::Error;
use std::io::Read;
use std::iter::successors;
use std::net::IpAddr;
use std::time::Duration;

use flate2::read::MultiGzDecoder;
use reqwest::header::{ACCEPT, CONTENT_ENCODING, HeaderMap};
use reqwest::{
    Certificate, Client, ClientBuilder, NoProxy, Proxy, RequestBuilder, StatusCode, Url, redirect,
};

/// Largest answer, in bytes. A status list may have so many.
const ANSWER_MAX: usize = 4 << 20;
const REDIRECTS_MAX: usize = 3;
/// Clouds hand out credentials at link-local addresses.
const DIRECT: &str = "localhost,127.0.0.0/8,::1,169.254.0.0/16,fd00:ec2::/32";

/// What [`parse_url`] accepts, for error messages.
pub const URL_RULE: &str = "an https:// URL, or http:// with a loopback address";

/// Parses a URL without credentials, whose traffic is encrypted or stays on this machine.
pub fn parse_url(text: &str) -> Option<Url> {
    let url = Url::parse(text)
        .ok()
        .filter(|url| url.username().is_empty() && url.password().is_none())?;
    let address = url.host_str()?.trim_matches(['[', ']']).parse::<IpAddr>();
    (url.scheme() == "https"
        || url.scheme() == "http" && address.is_ok_and(|address| address.is_loopback()))
    .then_some(url)
}

/// A client that follows no redirect. It trusts the authorities in `ca_pem`, or without them those of the system.
///
/// # Errors
/// As [`Options::build`].
pub fn client(ca_pem: Option<&[u8]>, timeout: Duration) -> Result<Client, String> {
    Options { ca_pem, timeout, proxy: None }.build(|_| false, |builder| builder)
}

/// The ways in which clients differ.
pub struct Options<'a> {
    /// Authorities in place of those of the system.
    pub ca_pem: Option<&'a [u8]>,
    /// Time limit for a request and its answer.
    pub timeout: Duration,
    /// A proxy in place of those of the environment.
    pub proxy: Option<String>,
}

impl Options<'_> {
    /// Builds a client that follows redirects to the URLs that `follows` accepts. `adjust` makes further settings.
    ///
    /// # Errors
    /// The PEM or a proxy variable is invalid, or the system has no authorities.
    pub fn build(
        self,
        follows: impl Fn(&Url) -> bool + Send + Sync + 'static,
        adjust: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Result<Client, String> {
        let redirects = redirect::Policy::custom(move |next| {
            let was_encrypted = next.previous().iter().any(|url| url.scheme() == "https");
            let is_safe = next.url().scheme() == "https" || !was_encrypted;
            if is_safe && next.previous().len() <= REDIRECTS_MAX && follows(next.url()) {
                next.follow()
            } else {
                next.stop()
            }
        });
        #[expect(clippy::disallowed_methods, reason = "this is the one builder")]
        let mut builder = Client::builder().no_proxy().redirect(redirects).timeout(self.timeout);
        let direct = format!("{DIRECT},{}", variable("NO_PROXY").unwrap_or_default());
        for (name, is_encrypted) in [("HTTPS_PROXY", true), ("HTTP_PROXY", false)] {
            let url =
                self.proxy.clone().or_else(|| variable(name)).or_else(|| variable("ALL_PROXY"));
            if let Some(url) = url {
                let proxy = if is_encrypted { Proxy::https(url) } else { Proxy::http(url) };
                let proxy = proxy.map_err(|_| format!("{name} is no URL of a proxy"))?;
                builder = builder.proxy(proxy.no_proxy(NoProxy::from_string(&direct)));
            }
        }
        if let Some(pem) = self.ca_pem {
            builder = builder.tls_certs_only(Certificate::from_pem_bundle(pem).map_err(describe)?);
        }
        adjust(builder).build().map_err(describe)
    }
}

/// A variable of the environment that is not empty, by its name in upper or lower case.
fn variable(name: &str) -> Option<String> {
    let named = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
    named(name).or_else(|| named(&name.to_lowercase()))
}

/// The end of a certificate in DER, in Unix seconds.
pub fn expiry_s(certificate: &[u8]) -> Option<i64> {
    Some(x509_parser::parse_x509_certificate(certificate).ok()?.1.validity().not_after.timestamp())
}

/// A complete answer.
pub struct Answer {
    /// Its status.
    pub status: StatusCode,
    /// Its headers.
    pub headers: HeaderMap,
    /// Its body.
    pub body: Vec<u8>,
}

/// Why a request has no usable answer.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The body is too large, as sent or after decoding.
    #[error("the answer has more than {ANSWER_MAX} bytes")]
    TooLarge,
    /// Any other failure, with its causes.
    #[error("{0}")]
    Failed(String),
}

impl From<reqwest::Error> for SendError {
    fn from(error: reqwest::Error) -> Self {
        Self::Failed(describe(error))
    }
}

impl From<SendError> for String {
    fn from(error: SendError) -> Self {
        error.to_string()
    }
}

/// Sends a request and reads the answer.
///
/// # Errors
/// There is no complete answer in time, or it is too large.
pub async fn send(request: RequestBuilder) -> Result<Answer, SendError> {
    let (mut response, mut body) = (request.send().await?, Vec::new());
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > ANSWER_MAX {
            return Err(SendError::TooLarge);
        }
    }
    let headers = std::mem::take(response.headers_mut());
    let encoding = headers.get(CONTENT_ENCODING).filter(|_| !body.is_empty());
    let body = decode(encoding.map_or(&[], |name| name.as_bytes()), body)?;
    Ok(Answer { status: response.status(), headers, body })
}

/// Asks for one media type after the other, while the server answers with an error other than an overload. Returns the
/// first answer if none is a success.
///
/// # Errors
/// As [`send`].
pub async fn send_accepting(
    media_types: &[&str],
    request: impl Fn() -> RequestBuilder,
) -> Result<Answer, SendError> {
    let mut first = None;
    for media_type in media_types {
        let answer = send(request().header(ACCEPT, *media_type)).await?;
        if !matches!(answer.status.as_u16(), 400..429 | 500 | 501) {
            return Ok(answer);
        }
        first.get_or_insert(answer);
    }
    first.ok_or_else(|| SendError::Failed("the request names no media type".into()))
}

/// Without `Accept-Encoding`, a server may use any coding (RFC 9110, section 12.5.3). Some store their files as gzip.
fn decode(encoding: &[u8], body: Vec<u8>) -> Result<Vec<u8>, SendError> {
    match &encoding.to_ascii_lowercase()[..] {
        b"" | b"identity" => Ok(body),
        b"gzip" | b"x-gzip" => {
            let mut plain = Vec::new();
            let mut decoder = MultiGzDecoder::new(&body[..]).take(ANSWER_MAX as u64 + 1);
            match decoder.read_to_end(&mut plain) {
                Ok(..=ANSWER_MAX) => Ok(plain),
                Ok(_) => Err(SendError::TooLarge),
                Err(error) => {
                    Err(SendError::Failed(format!("the answer is no valid gzip: {error}")))
                }
            }
        }
        other => Err(SendError::Failed(format!(
            "the answer has the content encoding \"{}\"; only gzip is supported",
            other[..other.len().min(40)].escape_ascii()
        ))),
    }
}

/// Names every cause, and leaves out the URL, which may have a token.
fn describe(error: reqwest::Error) -> String {
    let error = error.without_url();
    let causes = successors(Some(&error as &dyn Error), |error| (*error).source());
    with_remedy(causes.map(ToString::to_string).collect::<Vec<_>>().join(": "))
}

/// Adds the remedy to an error about authorities. TLS reports those only as text.
pub fn with_remedy(error: String) -> String {
    if error.contains("No CA certificates") {
        format!("{error}; install the package ca-certificates, or set SSL_CERT_FILE")
    } else if error.contains("UnknownIssuer") {
        format!(
            "{error}; add the server's authority to its setting `ca`, or else to /etc/ssl/certs"
        )
    } else {
        error
    }
}

#[test]
fn gzip_is_decoded_within_the_limit_and_other_encodings_are_named() {
    let packed = |length: usize| {
        let (zeros, mut packed) = (std::io::repeat(0).take(length as u64), Vec::new());
        let mut encoder = flate2::read::GzEncoder::new(zeros, flate2::Compression::fast());
        encoder.read_to_end(&mut packed).unwrap();
        packed
    };
    assert_eq!(decode(b"GZIP", packed(ANSWER_MAX)).unwrap().len(), ANSWER_MAX);
    assert_eq!(decode(b"gzip", packed(ANSWER_MAX + 1)), Err(SendError::TooLarge));
    assert!(decode(b"gzip", b"plain".to_vec()).unwrap_err().to_string().contains("no valid gzip"));
    assert!(decode(b"br", vec![1]).unwrap_err().to_string().contains("\"br\""));
}

#[test]
fn plain_http_stays_on_this_machine() {
    for url in ["https://id.example/realm", "http://127.0.0.1:8200/v1", "http://[::1]/"] {
        assert!(parse_url(url).is_some(), "{url}");
    }
    for url in [
        "http://id.example",
        "http://192.0.2.1",
        "https://user:secret@id.example",
        "file:///etc",
        "id.example",
        "",
    ] {
        assert!(parse_url(url).is_none(), "{url}");
    }
}
