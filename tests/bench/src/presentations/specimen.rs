//! The credential that all measurements present: an SD-JWT VC that discloses three of its eight claims.

use anyhow::Context;
use credentials::{
    Item,
    dcql::Query,
    present::{Challenge, Presentable},
    status::TrustAnchors,
    trust::{Role, Scope, Trust},
};
use crypto::es256::SoftwareKey;
use issuer::{Authority, Content, Signer, VCT};
use serde_json::{Value, json};
use std::time::SystemTime;

pub(super) const CHALLENGE: Challenge<'_> = Challenge {
    audience: "x509_san_dns:shop.example",
    nonce: "3q2-7wAAAAC6vu_erb7v3g",
    transcript: &[],
};
pub(super) const DAY_S: u64 = 86_400;

pub(super) struct Specimen {
    pub(super) authority: Authority,
    pub(super) issuer: Signer,
}

impl Specimen {
    pub(super) fn new() -> anyhow::Result<Self> {
        let authority = Authority::new("Benchmark authority")?;
        Ok(Self { issuer: authority.certify("Benchmark issuer", "issuer.example")?, authority })
    }

    pub(super) fn trust(&self) -> anyhow::Result<Trust> {
        let anchors = TrustAnchors::parse(self.authority.der()).context("read the anchor")?;
        let mut trust = Trust::default();
        trust.pin(&anchors, &Scope { roles: vec![Role::Issuer], types: vec![VCT.into()] });
        Ok(trust)
    }

    /// Issues a credential, as entry 0 of this status list, and presents it.
    pub(super) fn present(&self, status_list: Option<String>) -> anyhow::Result<String> {
        let holder = SoftwareKey::generate(&mut rand::rng());
        let credential = self.issuer.sd_jwt(&Content {
            issuer: "https://issuer.example".into(),
            credential_type: VCT.into(),
            claims: issuer::specimen(),
            holder: *holder.public(),
            validity_s: now_s()..now_s() + DAY_S,
            status: status_list.map(|uri| (uri, 0)),
        })?;
        let item = Item::read_each("", credential.as_bytes())?.remove(0)?;
        let selection =
            Presentable::of(&item)?.select(&Query::parse(&query())?.credentials()[0])?;
        let unsigned = selection.prepare(&CHALLENGE, now_s());
        let signature = holder.sign(&mut rand::rng(), unsigned.message())?;
        Ok(unsigned.finish(&signature))
    }
}

pub(super) fn query() -> Value {
    json!({ "credentials": [{
        "id": "pid", "format": "dc+sd-jwt", "meta": { "vct_values": [VCT] },
        "claims": [{ "path": ["given_name"] }, { "path": ["address", "locality"] }],
    }] })
}

pub(super) fn now_s() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}
