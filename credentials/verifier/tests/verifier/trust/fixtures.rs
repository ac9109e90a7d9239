//! Authorities, issuers and a verifier's knowledge, for the tests of trust and of verdicts.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use credentials::dcql::Query;
use credentials::present::{Challenge, Presentable};
use credentials::status::{INFLATED_MAX, List, TrustAnchors};
use credentials::trust::{Role, Scope, Trust, TrustedList};
use credentials::verify::{Context, Held, Verdict, verify};
use credentials::{Format, Item};
use crypto::es256::SoftwareKey;
use crypto::{Secret32, jws};
use issuer::{Content, Signer, VCT};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use serde_json::{Value, json};
use testkit::certificates::{Certificate, Subject};

/// 2027-01-01, 2026-01-01 and 2028-01-01. Certificates are valid between the last two, inclusive.
pub(crate) const NOW_S: u64 = 1_798_761_600;
pub(crate) const BEGIN_S: u64 = 1_767_225_600;
pub(crate) const END_S: u64 = 1_830_297_600;
pub(crate) const DAY_S: u64 = 86_400;
pub(crate) const AGE_MAX_S: u64 = 3_600;
pub(crate) const ISS: &str = "https://issuer.example";
pub(crate) const URI: &str = "https://issuer.example/status/1";
pub(crate) const CHALLENGE: Challenge<'_> =
    Challenge { audience: "x509_san_dns:shop.example", nonce: "n-1", transcript: &[0x81, 0x01] };
pub(crate) const ISSUING: &[Role] = &[Role::Issuer, Role::StatusSigner];

/// A certificate with its key, and with its chain below the root.
pub(crate) struct Party {
    pub(crate) certified: Certificate,
    pub(crate) chain: Vec<Vec<u8>>,
    is_root: bool,
}

pub(crate) fn authority(params: &mut CertificateParams) {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

impl Party {
    pub(crate) fn new(
        name: &str,
        parent: Option<&Self>,
        key: KeyPair,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        let subject = Subject::named(name)
            .key(key)
            .years(2026..2028)
            .with(|params| params.is_ca = IsCa::ExplicitNoCa)
            .with(change);
        let certified = match parent {
            None => subject.self_signed(),
            Some(parent) => subject.signed_by(&parent.certified),
        };
        let above =
            parent.filter(|parent| !parent.is_root).into_iter().flat_map(|it| it.chain.clone());
        let chain = [certified.der().to_vec()].into_iter().chain(above).collect();
        Self { certified, chain, is_root: parent.is_none() }
    }

    pub(crate) fn root(name: &str) -> Self {
        Self::new(name, None, p256(), authority)
    }

    pub(crate) fn certify(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        Self::new(name, Some(self), p256(), change)
    }

    pub(crate) fn leaf(&self, name: &str) -> Self {
        self.certify(name, |_| {})
    }

    pub(crate) fn anchors(&self) -> TrustAnchors {
        TrustAnchors::parse(&self.chain[0]).unwrap()
    }

    pub(crate) fn signer(&self) -> Signer {
        Signer {
            key: SoftwareKey::from_pkcs8(self.certified.key().secret_der()).unwrap(),
            chain: self.chain.clone(),
            certificate_pem: String::new(),
            key_pem: types::Secret::new(Vec::new()),
        }
    }

    /// A status list at [`URI`] that expires in a day.
    pub(crate) fn status_list(&self, statuses: &[u8]) -> String {
        self.signer().status_list(URI, statuses, NOW_S - 10..NOW_S + DAY_S, 60).unwrap()
    }

    /// A credential that is valid for a month, as this entry of the list at [`URI`].
    pub(crate) fn issue(&self, format: Format, index: Option<u64>) -> Vec<u8> {
        let content = Content {
            issuer: ISS.into(),
            credential_type: VCT.into(),
            claims: issuer::specimen(),
            holder: *holder().public(),
            validity_s: NOW_S - DAY_S..NOW_S + 30 * DAY_S,
            status: index.map(|index| (URI.into(), index)),
        };
        match format {
            Format::Mdoc => self.signer().mdoc(&content).unwrap(),
            _ => self.signer().sd_jwt(&content).unwrap().into(),
        }
    }

    /// Signs the same JWT or SD-JWT again, without a certificate.
    pub(crate) fn without_chain(&self, token: &[u8]) -> String {
        let token = str::from_utf8(token).unwrap();
        let (jwt, rest) = token.split_at(token.find('~').unwrap_or(token.len()));
        let part = |at| -> Value {
            serde_json::from_slice(&jws::decode(jwt.split('.').nth(at).unwrap()).unwrap()).unwrap()
        };
        let header = json!({ "typ": part(0)["typ"] });
        jws::sign(&mut rand::rng(), &self.signer().key, &header, &part(1)).unwrap() + rest
    }

    /// A trusted list with the sequence number 7, which is due in a day. An entity is a list of services.
    pub(crate) fn trusted_list(&self, entities: &[&[Value]]) -> TrustedList {
        let token = self.signer().jwt("JWT", &json!({ "LoTE": lote(entities) })).unwrap();
        TrustedList::read(token.as_bytes(), &self.anchors(), 0).unwrap()
    }

    /// A service with this certificate. `kind` is the end of its type.
    pub(crate) fn service(&self, kind: &str) -> Value {
        json!({
            "ServiceTypeIdentifier": format!("http://uri.etsi.org/19602/SvcType/{kind}"),
            "ServiceDigitalIdentity": { "X509Certificates": [{ "val": BASE64_STANDARD.encode(&self.chain[0]) }] },
        })
    }
}

pub(crate) fn lote(entities: &[&[Value]]) -> Value {
    let entity = |services: &&[Value]| {
        let services = services.iter().map(|service| json!({ "ServiceInformation": service }));
        json!({ "TrustedEntityServices": services.collect::<Value>() })
    };
    json!({
        "ListAndSchemeInformation": {
            "LoTESequenceNumber": 7,
            "ListIssueDateTime": "2026-01-01T00:00:00.133Z",
            "NextUpdate": "2027-01-02T00:00:00Z",
        },
        "TrustedEntitiesList": entities.iter().map(entity).collect::<Value>(),
    })
}

pub(crate) fn p256() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()
}

pub(crate) fn holder() -> SoftwareKey {
    SoftwareKey::from_bytes(Secret32::new(&[8; 32])).unwrap()
}

pub(crate) fn item(credential: &[u8]) -> Item {
    Item::read_each("", credential).unwrap().remove(0).unwrap()
}

pub(crate) fn scope(roles: &[Role]) -> Scope {
    Scope { roles: roles.to_vec(), types: vec![VCT.into()] }
}

/// A credential query for these claims.
pub(crate) fn asking(id: &str, format: Format, names: &[&str]) -> Value {
    let path = |name| if format == Format::Mdoc { json!([VCT, name]) } else { json!([name]) };
    json!({
        "id": id, "format": format.kind(), "meta": { "vct_values": [VCT], "doctype_value": VCT },
        "claims": names.iter().map(|name| json!({ "path": path(name) })).collect::<Value>(),
    })
}

/// Presents two claims, of which [`Knowledge::judge`] asks for one.
pub(crate) fn present(format: Format, credential: &[u8], now_s: u64) -> String {
    let query = json!({ "credentials": [asking("a", format, &["given_name", "family_name"])] });
    let query = Query::parse(&query).unwrap();
    let selection = Presentable::of(&item(credential)).unwrap().select(&query.credentials()[0]);
    let unsigned = selection.unwrap().prepare(&CHALLENGE, now_s);
    let signature = holder().sign(&mut rand::rng(), unsigned.message()).unwrap();
    unsigned.finish(&signature)
}

/// The anchors, lists and time of a verifier.
pub(crate) struct Knowledge {
    pub(crate) trust: Trust,
    pub(crate) lists: BTreeMap<String, Held>,
    pub(crate) now_s: u64,
}

impl Knowledge {
    pub(crate) fn new() -> Self {
        Self { trust: Trust::default(), lists: BTreeMap::new(), now_s: NOW_S }
    }

    pub(crate) fn pinning(party: &Party, roles: &[Role]) -> Self {
        let mut knowledge = Self::new();
        knowledge.trust.pin(&party.anchors(), &scope(roles));
        knowledge
    }

    /// Takes this token, fetched five seconds ago, for the list at [`URI`].
    pub(crate) fn hold(&mut self, token: &str) -> &mut Self {
        let list = Arc::new(List::read(token.as_bytes(), INFLATED_MAX).unwrap());
        self.lists.insert(URI.into(), Held { list, fetched_s: self.now_s - 5 });
        self
    }

    pub(crate) fn verify(&self, token: Value, query: &Value, challenge: &Challenge<'_>) -> Verdict {
        let context = Context {
            trust: &self.trust,
            status_lists: &|uri| self.lists.get(uri).cloned(),
            status_age_max_s: AGE_MAX_S,
            trusted_list_age_max_s: AGE_MAX_S,
            now_s: self.now_s,
        };
        let token = serde_json::from_value(token).unwrap();
        verify(&token, &Query::parse(query).unwrap(), challenge, &context)
    }

    /// The verdict on a new presentation of the credential, for a query of `given_name`.
    pub(crate) fn judge(&self, credential: &[u8]) -> Verdict {
        let format = Format::detect(credential);
        let query = json!({ "credentials": [asking("a", format, &["given_name"])] });
        self.verify(json!({ "a": [present(format, credential, self.now_s)] }), &query, &CHALLENGE)
    }

    pub(crate) fn code(&self, credential: &[u8]) -> &'static str {
        self.judge(credential).reason.code()
    }
}
