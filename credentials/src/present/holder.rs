//! The holder's side: selects the fewest disclosures or elements for a query, and lists all that they reveal.

use std::collections::BTreeSet;
use std::fmt;

use crypto::es256::Signature;
use crypto::{jwk, jws};
use serde_json::{Value, json};
use types::PublicKey;

use super::{Challenge, KB_JWT, elements};
use crate::claim::{ClaimValue, one_line};
use crate::dcql::path::{self, Path, Step};
use crate::dcql::{Content, CredentialQuery, Matched, Mismatch};
use crate::encoding::{HashAlgorithm, to_base64url};
use crate::error::{CredentialError, Part, Problem, shown};
use crate::format::Format;
use crate::import::Item;
use crate::key::Thumbprint;
use crate::mdoc::device::Draft;
use crate::mdoc::{self, IssuerSigned};
use crate::parsed::Reference;
use crate::sd_jwt::{ABOUT_ITSELF, SdJwt};

/// Claims as people read them: path and value, each on one line.
type Lines = Vec<(String, String)>;

/// A credential that a holder can present.
pub struct Presentable {
    content: Content,
    key: Option<PublicKey>,
    source: Source,
}

enum Source {
    SdJwt { jwt: String, disclosures: Vec<(Path, String)>, hash: HashAlgorithm },
    Mdoc { file: Vec<u8>, signed: Box<IssuerSigned> },
}

impl Presentable {
    /// Fails unless the item is an SD-JWT VC or an mdoc.
    pub fn of(item: &Item) -> Result<Self, CredentialError> {
        let format = [Format::SdJwtVc, Format::Mdoc].into_iter().find(|f| f.kind() == item.kind());
        let (Some(format), Some(token), Some(details)) = (format, item.token(), item.details())
        else {
            let found = shown(item.kind());
            return Err(Part::File
                .at(0)
                .refused(Problem::Unsupported { what: "presenting", found }));
        };
        let (claims, chain, key, source) = if format == Format::Mdoc {
            let file = mdoc::decode(token.as_bytes())?;
            let signed = Box::new(IssuerSigned::read(&file, 0..file.len())?);
            let (claims, chain) = (elements(&signed.claims), signed.auth.chain(&file));
            (claims, chain, signed.mso.device_key, Source::Mdoc { file, signed })
        } else {
            // Some issuers omit the last tilde.
            let token = format!("{}~", token.strip_suffix('~').unwrap_or(token));
            let read = SdJwt::read(token.as_bytes(), None)?;
            let text = |(path, text)| (path, String::from_utf8_lossy(text).into_owned());
            let source = Source::SdJwt {
                jwt: token.split('~').next().unwrap_or_default().to_owned(),
                disclosures: read.places()?.into_iter().map(text).collect(),
                hash: read.hash,
            };
            let (chain, claims) = (read.chain()?, read.into_payload());
            let key = jwk::decode(&claims["cnf"]["jwk"]);
            (claims, chain, key, source)
        };
        let credential_type = details.credential_type.clone();
        let content = Content { format, credential_type, is_bound: key.is_some(), chain, claims };
        Ok(Self { content, key, source })
    }

    /// The key that must sign presentations; `None` if the credential contains no P-256 key.
    pub fn holder_key(&self) -> Option<PublicKey> {
        self.key
    }

    /// The facts that queries match.
    pub fn content(&self) -> &Content {
        &self.content
    }

    /// Selects the parts that the query needs.
    pub fn select(&self, query: &CredentialQuery) -> Result<Selection, Mismatch> {
        let matched = query.matches(&self.content)?;
        let (body, claims, about_itself) = match &self.source {
            Source::Mdoc { file, signed } => select_elements(file, signed, &matched),
            Source::SdJwt { jwt, disclosures, hash } => {
                let (mut token, mut withheld) = (format!("{jwt}~"), BTreeSet::new());
                for (path, text) in disclosures {
                    if matched.needs(path) {
                        token.extend([text, "~"]);
                    } else {
                        withheld.insert(&path[..]);
                    }
                }
                let is_visible = |path: &[Step]| !withheld.contains(path);
                let visible = path::prune(&self.content.claims, &mut Path::new(), &is_visible);
                let (claims, about_itself) = list_payload(&visible);
                (Body::SdJwt(token, *hash), claims, about_itself)
            }
        };
        let holder_claims = claims.len();
        Ok(Selection {
            body,
            key: self.key,
            claims: [claims, about_itself].concat(),
            holder_claims,
        })
    }
}

/// Lists the claims about the holder down to single values, and those about the credential as wholes.
fn list_payload(payload: &Value) -> (Lines, Lines) {
    let (mut claims, mut about_itself) = (Lines::new(), Lines::new());
    for (name, value) in payload.as_object().into_iter().flatten() {
        if ABOUT_ITSELF.contains(&name.as_str()) {
            about_itself.push((name.clone(), ClaimValue::from(value).to_string()));
        } else {
            list_leaves(&[Step::Name(name.clone())], value, &mut claims);
        }
    }
    (claims, about_itself)
}

fn list_leaves(at: &[Step], value: &Value, lines: &mut Lines) {
    let before = lines.len();
    for (step, child) in path::children(value) {
        list_leaves(&[at, &[step]].concat(), child, lines);
    }
    if lines.len() == before {
        // An object or array without visible parts still reveals that it exists.
        let text = value.as_str().map_or_else(|| value.to_string(), one_line);
        lines.push((path::show(at), text));
    }
}

fn select_elements(
    file: &[u8],
    signed: &IssuerSigned,
    matched: &Matched<'_>,
) -> (Body, Lines, Lines) {
    let (mut numbers, mut claims) = (Vec::new(), Lines::new());
    for (number, claim) in signed.claims.iter().enumerate() {
        let path = [claim.space.clone().unwrap_or_default(), claim.name.clone()].map(Step::Name);
        if matched.needs(&path) {
            numbers.push(number);
            claims.push((path::show(&path), claim.value.to_string()));
        }
    }
    let mso = &signed.mso;
    let status = mso.status.as_ref().map(|status| match status {
        Reference::List { uri, index } => format!("entry {index} of {uri}"),
        Reference::Unsupported => "(another mechanism than a status list)".to_owned(),
    });
    let about_itself = [
        ("docType", Some(mso.doc_type.clone())),
        ("validFrom", Some(mso.valid_from.to_string())),
        ("validUntil", Some(mso.valid_until.to_string())),
        ("deviceKey", mso.device_key.map(|key| Thumbprint::of(&key).to_string())),
        ("status", status),
    ];
    let line = |(name, value): (&str, Option<String>)| Some((name.to_owned(), one_line(&value?)));
    let about_itself = about_itself.into_iter().filter_map(line).collect();
    (Body::Mdoc(Draft::new(file, signed, &numbers)), claims, about_itself)
}

/// The parts of a credential that answer a query.
#[derive(Clone)]
pub struct Selection {
    body: Body,
    key: Option<PublicKey>,
    claims: Lines,
    holder_claims: usize,
}

#[derive(Clone)]
enum Body {
    /// The token up to its last tilde. In [`Unsigned`], the signing input of the key binding JWT follows.
    SdJwt(String, HashAlgorithm),
    Mdoc(Draft),
}

impl Selection {
    /// Path and value of every claim that the verifier will see, also those that it has not asked for and that the
    /// credential cannot hide. Claims about the credential, such as its type, key and status entry, stand last.
    pub fn claims(&self) -> &[(String, String)] {
        &self.claims
    }

    /// [`Self::claims`] without those about the credential.
    pub fn holder_claims(&self) -> &[(String, String)] {
        &self.claims[..self.holder_claims]
    }

    /// As [`Presentable::holder_key`].
    pub fn holder_key(&self) -> Option<PublicKey> {
        self.key
    }

    /// Begins a presentation with holder binding, at Unix time `now_s`.
    pub fn prepare(&self, challenge: &Challenge<'_>, now_s: u64) -> Unsigned {
        let mut body = self.body.clone();
        let message = match &mut body {
            Body::Mdoc(draft) => draft.message(challenge.transcript),
            Body::SdJwt(token, hash) => {
                let claims = json!({
                    "aud": challenge.audience,
                    "iat": now_s,
                    "nonce": challenge.nonce,
                    "sd_hash": to_base64url(hash.digest(token.as_bytes())),
                });
                let input = jws::signing_input(&json!({ "typ": KB_JWT }), &claims);
                token.push_str(&input);
                input.into_bytes()
            }
        };
        Unsigned { body, message }
    }

    /// The presentation without holder binding. Its receiver can present it to others.
    pub fn without_binding(&self) -> String {
        match self.body.clone() {
            Body::SdJwt(token, _) => token,
            Body::Mdoc(draft) => to_base64url(draft.response(None)),
        }
    }
}

/// Omits the values.
impl fmt::Debug for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.claims.iter().map(|(path, _)| path)).finish()
    }
}

/// A presentation that waits for the holder's signature.
pub struct Unsigned {
    body: Body,
    message: Vec<u8>,
}

impl Unsigned {
    /// The bytes that the holder's key signs with ES256.
    pub fn message(&self) -> &[u8] {
        &self.message
    }

    /// The presentation as `vp_token` has it.
    pub fn finish(self, signature: &Signature) -> String {
        match self.body {
            Body::SdJwt(token, _) => jws::attach(token, signature),
            Body::Mdoc(draft) => to_base64url(draft.response(Some(signature))),
        }
    }
}
