//! Settings of the issuer, options of an offer, and the made-up credential.

use serde::Deserialize;
use serde_json::{Value, json};

/// The type of the SD-JWT VC.
pub const VCT: &str = "urn:example:pid";
/// The type and the name space of the mdoc.
pub const DOC_TYPE: &str = "org.example.pid";

/// The claims of a new holder: those of the specimen of the German identity card.
pub fn specimen() -> Value {
    json!({
        "given_name": "Erika", "family_name": "Mustermann", "birthdate": "1964-08-12", "age_over_18": true,
        "address": { "street_address": "Heidestraße 17", "locality": "Köln", "postal_code": "51147" },
    })
}

/// How the issuer behaves.
#[derive(Clone)]
pub struct Settings {
    /// Largest number of copies in one request.
    pub batch_size: usize,
    /// Whether a refresh replaces the refresh token. A second use of the old one then ends the grant.
    pub rotates: bool,
    /// Whether the issuer gives refresh tokens.
    pub refresh_tokens: bool,
    /// Whether wallets must authenticate with a wallet attestation.
    pub wallet_attestation: bool,
    /// Whether token responses have credential identifiers, which requests must then use.
    pub credential_identifiers: bool,
    /// Lifetime of an access token.
    pub access_token_s: u64,
    /// The `ttl` of the status list.
    pub ttl_s: u64,
    /// The edge that gets a notice when the status list changes.
    pub edge: Option<Edge>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            batch_size: 10,
            rotates: true,
            refresh_tokens: true,
            wallet_attestation: false,
            credential_identifiers: false,
            access_token_s: 300,
            ttl_s: 60,
            edge: None,
        }
    }
}

/// An edge that serves the status list to devices.
#[derive(Clone)]
pub struct Edge {
    /// Its base URL.
    pub url: String,
    /// The bearer token for notices.
    pub token: String,
}

/// The content of an offer. It also applies to each renewal under the offer's grant.
#[derive(Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OfferOptions {
    /// The name by which the controls know the holder.
    pub holder: String,
    /// The offer has one credential in each of these formats.
    pub formats: Vec<Format>,
    /// Replaces the holder's claims. Old copies keep their status.
    pub claims: Option<Value>,
    /// Largest number of copies in one response, if it is below that of the settings.
    pub batch_size: Option<usize>,
    /// Lifetime of a copy.
    pub lifetime_s: u64,
    /// How the wallet gets its grant.
    pub flow: Flow,
    /// The code that the user must enter in the pre-authorized flow.
    pub transaction_code: Option<String>,
    /// Whether the holder keys need a key attestation.
    pub attested_keys: bool,
    /// Whether the issuer defers credentials until [`Issuer::deliver`](crate::Issuer::deliver).
    pub deferred: bool,
    /// Whether the link has the URI of the offer in place of its content.
    pub by_reference: bool,
}

impl Default for OfferOptions {
    fn default() -> Self {
        Self {
            holder: "erika".into(),
            formats: vec![Format::SdJwt],
            claims: None,
            batch_size: None,
            lifetime_s: 30 * 86_400,
            flow: Flow::PreAuthorized,
            transaction_code: None,
            attested_keys: false,
            deferred: false,
            by_reference: false,
        }
    }
}

/// The format of a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Format {
    /// SD-JWT VC of the type [`VCT`].
    SdJwt,
    /// An mdoc of the type [`DOC_TYPE`].
    Mdoc,
}

/// The grant type of an offer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Flow {
    /// Pre-authorized code.
    PreAuthorized,
    /// Authorization code. The login needs no typing.
    Login,
}

/// A credential configuration. Its id is also its scope.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Configuration {
    pub(crate) id: &'static str,
    pub(crate) format: Format,
    pub(crate) is_attested: bool,
}

pub(crate) const CONFIGURATIONS: [Configuration; 4] = [
    Configuration { id: "pid-sd-jwt", format: Format::SdJwt, is_attested: false },
    Configuration { id: "pid-mdoc", format: Format::Mdoc, is_attested: false },
    Configuration { id: "pid-sd-jwt-attested", format: Format::SdJwt, is_attested: true },
    Configuration { id: "pid-mdoc-attested", format: Format::Mdoc, is_attested: true },
];
