//! The algorithms, certificates, lists and files that European services use.

use credentials::Format;
use credentials::status::{Status, TrustAnchors};
use credentials::trust::{Role, TrustedList};
use crypto::jws::encode;
use proptest::prelude::*;
use rcgen::{KeyPair, KeyUsagePurpose, SigningKey};
use serde_json::{Value, json};

use super::fixtures::*;
use super::short;

#[test]
fn wallet_and_verifier_judge_the_signer_of_a_status_list_alike() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P521_SHA512).unwrap();
    let root = Party::new("root", None, key, authority);
    let only = |usage| root.certify("signer", |it| it.key_usages = vec![usage]);
    let credential = only(KeyUsagePurpose::ContentCommitment).issue(Format::SdJwtVc, Some(0));
    let now_s = NOW_S + 2 * DAY_S;
    for (signer, entry, end_s, status, code) in [
        (root.leaf("lists"), 0, END_S, Some(Status::Valid), "ok"),
        (only(KeyUsagePurpose::ContentCommitment), 0, END_S, Some(Status::Valid), "ok"),
        (only(KeyUsagePurpose::KeyAgreement), 0, END_S, None, "status_list_untrusted"),
        (root.certify("expired", short), 0, END_S, None, "status_list_untrusted"),
        (root.leaf("lists"), 0, now_s, None, "status_list_stale"),
        (root.leaf("lists"), 1, now_s, Some(Status::Revoked), "revoked"),
    ] {
        let token = signer.signer().status_list(URI, &[entry], NOW_S..end_s, 60).unwrap();
        let mut verifier = Knowledge { now_s, ..Knowledge::pinning(&root, ISSUING) };

        let wallet = item(&credential).look_up(token.as_bytes(), &root.anchors(), now_s);

        assert_eq!(
            (wallet.ok().map(|it| it.status), verifier.hold(&token).code(&credential)),
            (status, code)
        );
    }
}

#[test]
fn a_list_of_the_commission_has_rsa_and_its_own_type_for_licences() {
    let (algorithm, provider) = (&rcgen::PKCS_RSA_SHA512, Party::root("provider"));
    let key = KeyPair::generate_for(algorithm).unwrap();
    let mut service = provider.service("");
    service["ServiceTypeIdentifier"] =
        "http://trust.ec.europa.eu/lists/mDL/SvcType/Issuance".into();
    let mut damaged = provider.service("PID/Issuance");
    damaged["ServiceDigitalIdentity"]["X509Certificates"][0]["val"] = "AAAA".into();
    let parts = [json!({ "alg": "RS512" }), lote(&[&[service], &[damaged]])];
    let signed = parts.map(|part| encode(part.to_string())).join(".");
    let token = format!("{signed}.{}", encode(key.sign(signed.as_bytes()).unwrap()));
    let operator = Party::new("operator", None, key, |_| {});

    let list = TrustedList::read(token.as_bytes(), &operator.anchors(), 0).unwrap();

    assert_eq!(list.anchors(Role::Issuer), [&provider.chain[0][..]]);
    assert_eq!(list.omitted(), ["a service of entity 2 has a certificate that cannot be read"]);
    assert!(TrustedList::read(token.as_bytes(), &provider.anchors(), 0).is_err());
}

#[test]
fn a_result_marks_the_requested_content_that_is_withheld() {
    let root = Party::root("root");
    let payload = json!({
        "vct": issuer::VCT, "none": [], "nationalities": ["DE", { "...": "a" }],
        "address": { "country": "DE", "_sd": ["b"] }, "tax": [{ "code": "DE" }, { "_sd": ["c"] }],
    });
    let token = root.leaf("issuer").signer().jwt("dc+sd-jwt", &payload).unwrap() + "~";
    let ask = |path: Value| {
        let mut query = asking("a", Format::SdJwtVc, &[""]);
        query["claims"][0]["path"] = path;
        query["require_cryptographic_holder_binding"] = false.into();
        let (token, query) = (json!({ "a": [token] }), json!({ "credentials": [query] }));
        let verdict = Knowledge::pinning(&root, ISSUING).verify(token, &query, &CHALLENGE);
        json!(verdict)["credentials"][0].clone()
    };

    for (path, withheld) in [
        (json!(["none"]), json!([])),
        (json!(["nationalities"]), json!([["nationalities"]])),
        (json!(["nationalities", null]), json!([["nationalities"]])),
        (json!(["address"]), json!([["address"]])),
        (json!(["tax", null, "code"]), json!([["tax"]])),
        (json!(["address", "country"]), json!([])),
    ] {
        assert_eq!(ask(path)["withheld"], withheld);
    }
    assert_eq!(ask(json!(["address"]))["claims"], json!({ "address": { "country": "DE" } }));
    assert!(ask(json!(["address", "_sd"])).is_null());
}

fn saved(pem: &str, form: u8) -> Vec<u8> {
    match form {
        0 => pem.trim().into(),
        1 => format!("\u{feff}{}", pem.replace('\n', "\r\n")).into(),
        2 => format!("  {}", pem.replace('\n', "\n  ")).into(),
        3 => format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        4 => format!("# Behörde\nsubject=CN = BACK-END Root\x0c\n{pem}").into(),
        5 => pem.replace('\n', " ").into(),
        _ => pem.replace('\n', "\\n").into(),
    }
}

proptest! {
    #[test]
    fn joined_pem_files_keep_every_certificate_or_are_refused(forms in prop::collection::vec(0..7_u8, 1..4), cut in 12..400_usize) {
        let roots = Vec::from_iter(forms.iter().map(|_| Party::root("root")));
        let file = Vec::from_iter(roots.iter().zip(forms).flat_map(|(root, form)| saved(root.certified.pem(), form)));
        let (start, end) = roots[0].certified.pem().as_bytes().split_at(cut);

        let read = TrustAnchors::parse(&file).unwrap();

        prop_assert!(read.certificates().iter().eq(roots.iter().map(|root| &root.chain[0])));
        for part in [start, end, &roots[0].chain[0]] {
            prop_assert!(TrustAnchors::parse(&[&file, part].concat()).is_none());
            prop_assert!(TrustAnchors::parse(&[part, &file].concat()).is_none());
        }
    }
}
