//! The rules of ISO 18013-5 for signers, and bars.

use credentials::Format;
use credentials::dcql::Query;
use credentials::present::Presentable;
use credentials::trust::{CertificateInfo, Rule, Scope, Terms};
use credentials::verify::{Reason, Verdict};
use issuer::Content;
use rcgen::{DnType, ExtendedKeyUsagePurpose, KeyPair};
use serde_json::json;

use super::fixtures::*;

const LICENCE: &str = "org.iso.18013.5.1.mDL";

fn judge_licence(
    root: &Party,
    signer: &Party,
    country: &str,
    signed_s: u64,
    waived: &[Rule],
) -> Verdict {
    let content = Content {
        issuer: ISS.into(),
        credential_type: LICENCE.into(),
        claims: json!({ "issuing_country": country }),
        holder: *holder().public(),
        validity_s: signed_s..END_S,
        status: None,
    };
    let query = json!({ "credentials": [{
        "id": "a", "format": "mso_mdoc", "meta": { "doctype_value": LICENCE },
        "claims": [{ "path": ["org.iso.18013.5.1", "issuing_country"] }],
    }] });
    let licence = Presentable::of(&item(&signer.signer().mdoc(&content).unwrap())).unwrap();
    let selection = licence.select(&Query::parse(&query).unwrap().credentials()[0]).unwrap();
    let unsigned = selection.prepare(&CHALLENGE, NOW_S);
    let signature = holder().sign(&mut rand::rng(), unsigned.message()).unwrap();
    let mut terms = Terms::from(&Scope { roles: ISSUING.into(), types: vec![LICENCE.into()] });
    terms.waived = waived.into();
    let mut knowledge = Knowledge::new();
    knowledge.trust.pin_under(&root.anchors(), &terms);
    knowledge.verify(json!({ "a": [unsigned.finish(&signature)] }), &query, &CHALLENGE)
}

#[test]
fn a_licence_must_fit_its_signer_unless_its_anchor_waives_that_rule() {
    let root = Party::new("root", None, p256(), |params| {
        authority(params);
        params.distinguished_name.push(DnType::CountryName, "FR");
    });
    let signer = |country: &str, usage: &ExtendedKeyUsagePurpose| {
        root.certify("signer", |params| {
            params.distinguished_name.push(DnType::CountryName, country);
            params.extended_key_usages = vec![usage.clone()];
        })
    };
    let licences = ExtendedKeyUsagePurpose::Other(vec![1, 0, 18_013, 5, 1, 2]);
    let valid = judge_licence(&root, &signer("FR", &licences), "FR", NOW_S, &[]);
    assert_eq!(valid.credentials[0].issuer_country.as_deref(), Some("FR"));

    for (signer, country, signed_s, rule) in [
        (signer("FR", &licences), "DE", NOW_S, Rule::Country),
        (signer("DE", &licences), "DE", NOW_S, Rule::Country),
        (signer("FR", &licences), "FR", BEGIN_S - DAY_S, Rule::SigningTime),
        (signer("FR", &ExtendedKeyUsagePurpose::ServerAuth), "FR", NOW_S, Rule::KeyUsage),
    ] {
        let mut others = vec![Rule::Country, Rule::SigningTime, Rule::KeyUsage];
        others.retain(|other| *other != rule);

        let refused = judge_licence(&root, &signer, country, signed_s, &others);

        assert_eq!(refused.reason, Reason::SignerMismatch);
        assert!(refused.message.contains(json!(rule).as_str().unwrap()), "{}", refused.message);
        assert_eq!(judge_licence(&root, &signer, country, signed_s, &[rule]).reason, Reason::Ok);
    }
}

#[test]
fn a_bar_covers_each_certificate_of_a_key_and_all_below_it() {
    let root = Party::root("root");
    let (signer, middle) = (root.leaf("signer"), root.certify("middle", authority));
    let key = KeyPair::try_from(&signer.certified.key()).unwrap();
    let signers = [
        Party::new("renamed", Some(&root), key, |_| {}),
        middle.leaf("below"),
        root.leaf("signer"),
    ];
    let credentials = signers.map(|signer| signer.issue(Format::SdJwtVc, None));
    let mut knowledge = Knowledge::pinning(&root, ISSUING);
    assert_eq!(credentials.each_ref().map(|it| knowledge.code(it)), ["ok"; 3]);

    for barred in [signer, middle] {
        knowledge.trust.bar(&CertificateInfo::read(&barred.chain[0]).unwrap());
    }

    assert_eq!(
        credentials.map(|it| knowledge.code(&it)),
        ["signer_revoked", "signer_revoked", "ok"]
    );
}

#[test]
fn a_bar_covers_an_anchor_that_the_barred_key_has_certified() {
    let root = Party::root("root");
    let middle = root.certify("middle", authority);
    let credential = middle.leaf("signer").issue(Format::SdJwtVc, None);
    let mut knowledge = Knowledge::pinning(&middle, ISSUING);

    for (barred, code) in [(Party::root("root"), "ok"), (root, "signer_revoked")] {
        knowledge.trust.bar(&CertificateInfo::read(&barred.chain[0]).unwrap());
        assert_eq!(knowledge.code(&credential), code);
    }
}
