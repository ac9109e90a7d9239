//! Verdicts on responses, without a server.

use credentials::Format;
use credentials::present::Challenge;
use credentials::status::TrustAnchors;
use credentials::trust::{Role, Scope, Trust, TrustError};
use credentials::verify::{Outcome, Reason, Verdict};
use crypto::jwk;
use issuer::VCT;
use serde_json::{Value, json};

use crate::trust::fixtures::{
    AGE_MAX_S, CHALLENGE, DAY_S, ISS, ISSUING, Knowledge, NOW_S, Party, URI, asking, authority,
    p256, present, scope,
};

const FORMATS: [Format; 2] = [Format::SdJwtVc, Format::Mdoc];
const LIST: &str = "https://lists.example/providers";

fn credo(name: &str) -> String {
    let path = format!("{}/../tests/vectors/credo/credo_{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(path).unwrap().trim().to_owned()
}

#[test]
fn the_presentations_of_credo_give_their_results() {
    let context: Value = serde_json::from_str(&credo("context.json")).unwrap();
    let text = |name: &str| context[name].as_str().unwrap();
    let transcript = hex::decode(text("session_transcript_hex")).unwrap();
    let right =
        Challenge { audience: text("client_id"), nonce: text("nonce"), transcript: &transcript };
    let other =
        credentials::openid4vp::transcript(right.audience, "other", None, text("response_uri"));
    let mut knowledge = Knowledge { now_s: context["time"].as_u64().unwrap(), ..Knowledge::new() };
    let verify = |knowledge: &Knowledge, sd_jwt: &str, mdoc: &str, challenge: Challenge<'_>| {
        let (sd_jwt, mdoc) =
            (credo(&format!("sd_jwt_{sd_jwt}.txt")), credo(&format!("mdoc_{mdoc}.b64u")));
        knowledge.verify(
            json!({ "pid": [sd_jwt], "mdl": [mdoc] }),
            &context["dcql_query"],
            &challenge,
        )
    };
    assert_eq!(verify(&knowledge, "valid", "valid", right).reason, Reason::IssuerUntrusted);
    let anchors = TrustAnchors::parse(credo("anchor.pem").as_bytes()).unwrap();
    knowledge.trust.pin(&anchors, &Scope { roles: vec![Role::Issuer], types: vec!["*".into()] });

    let verdict = verify(&knowledge, "valid", "valid", right);

    assert_eq!(verdict.result, Outcome::Valid, "{}", verdict.message);
    let claims = Vec::from_iter(verdict.credentials.iter().map(|it| it.claims.clone()));
    let pid = json!({ "given_name": "Erika", "address": { "locality": "Köln" } });
    assert_eq!(claims, [pid, json!({ "org.iso.18013.5.1": { "age_over_18": true } })]);
    for (sd_jwt, mdoc, challenge, code) in [
        ("valid", "valid", Challenge { nonce: "other", ..right }, "wrong_nonce"),
        ("valid", "valid", Challenge { audience: "other", ..right }, "wrong_audience"),
        ("valid", "valid", Challenge { transcript: &other, ..right }, "holder_signature"),
        ("no_key_binding", "valid", right, "holder_binding_missing"),
        ("disclosure_removed", "valid", right, "presentation_altered"),
        ("valid", "value_changed", right, "claim_altered"),
    ] {
        let verdict = verify(&knowledge, sd_jwt, mdoc, challenge);
        assert_eq!((verdict.result, verdict.reason.code()), (Outcome::Invalid, code));
        assert!(verdict.credentials.is_empty() && !verdict.message.contains("Erika"));
    }
}

#[test]
fn a_valid_verdict_has_the_requested_claims_and_the_age_of_each_list() {
    let (operator, root) = (Party::root("operator"), Party::root("root"));
    let list = operator.trusted_list(&[&[root.service("PID/Issuance")]]);
    let mut knowledge = Knowledge::new();
    knowledge.trust.add_list(LIST, Some((&list, NOW_S - 90)), &scope(ISSUING));
    knowledge.hold(&root.leaf("lists").status_list(&[1, 0]));
    let name = json!({ "given_name": "Erika" });
    let fingerprint = hex::encode(types::hash::sha256([&root.chain[0][..]]));

    for (format, claims) in FORMATS.into_iter().zip([name.clone(), json!({ VCT: name })]) {
        let verdict = knowledge.judge(&root.leaf("Registry").issue(format, Some(1)));

        let expected = json!({
            "result": "valid", "reason": "ok", "message": Reason::Ok.sentence(),
            "credentials": [{ "query_id": "a", "format": format.kind(), "type": VCT, "issuer": "Registry",
                "issuer_country": null, "anchor": { "name": "root", "country": null, "fingerprint": fingerprint },
                "valid_from": NOW_S - DAY_S, "valid_until": NOW_S + 30 * DAY_S, "claims": claims, "withheld": [] }],
            "unchecked_crls": [],
            "lists": [{ "kind": "trusted_list", "uri": LIST, "age_s": 90 }, { "kind": "status_list", "uri": URI, "age_s": 5 }],
        });
        assert_eq!(json!(verdict), expected);
        assert!(!format!("{verdict:?}").contains("Erika"));
    }
}

#[test]
fn each_status_value_has_its_reason() {
    let root = Party::root("root");
    let (issuer, mut knowledge) = (root.leaf("issuer"), Knowledge::pinning(&root, ISSUING));
    knowledge.hold(&issuer.status_list(&[0, 1, 2, 3, 15, 4]));
    let expected = [
        "ok",
        "revoked",
        "suspended",
        "outdated",
        "outdated",
        "status_unsupported",
        "status_entry_missing",
    ];

    for format in FORMATS {
        let codes = (0..7).map(|index| knowledge.code(&issuer.issue(format, Some(index))));
        assert_eq!(Vec::from_iter(codes), expected);
    }
}

#[test]
fn a_missing_or_stale_status_list_gives_unknown_and_is_wanted() {
    let root = Party::root("root");
    let (issuer, mut knowledge) = (root.leaf("issuer"), Knowledge::pinning(&root, ISSUING));
    let [valid, revoked] = [0, 1].map(|index| issuer.issue(Format::SdJwtVc, Some(index)));
    let token = issuer.status_list(&[0, 1]);
    let assert_wanted = |verdict: Verdict, code: &str| {
        assert_eq!((verdict.result, verdict.reason.code()), (Outcome::Unknown, code));
        assert!(verdict.wanted == [URI] && verdict.credentials.is_empty());
    };

    assert_wanted(knowledge.judge(&valid), "status_list_missing");
    knowledge.hold(&token).now_s += AGE_MAX_S - 5;
    assert_eq!(knowledge.code(&valid), "ok");
    knowledge.now_s += 1;
    assert_wanted(knowledge.judge(&valid), "status_list_stale");
    assert_eq!(knowledge.code(&revoked), "revoked");
    // A fetch does not help a list that has expired.
    knowledge.now_s = NOW_S + DAY_S;
    assert_wanted(knowledge.hold(&token).judge(&valid), "status_list_stale");
}

#[test]
fn only_a_trusted_issuer_makes_the_caller_fetch_a_list() {
    let root = Party::root("root");
    let mut knowledge = Knowledge::pinning(&root, ISSUING);
    let stranger = Party::root("other").leaf("issuer");
    let mut forger = root.leaf("forger");
    forger.chain = root.leaf("issuer").chain;
    let honest =
        present(Format::SdJwtVc, &root.leaf("issuer").issue(Format::SdJwtVc, Some(0)), NOW_S);
    let forged = String::from_utf8(forger.issue(Format::SdJwtVc, Some(0))).unwrap();
    let query = json!({ "credentials": (["a", "b"].map(|id| asking(id, Format::SdJwtVc, &["given_name"]))) });

    let untrusted = knowledge.judge(&stranger.issue(Format::Mdoc, Some(0)));
    let mixed = knowledge.verify(json!({ "a": [honest], "b": [forged] }), &query, &CHALLENGE);
    knowledge.trust.add_list(LIST, None, &scope(ISSUING));
    let doubted = knowledge.judge(&stranger.issue(Format::Mdoc, Some(0)));

    let found = [untrusted, mixed, doubted].map(|it| (it.reason.code(), it.wanted.len()));
    assert_eq!(
        found,
        [("issuer_untrusted", 0), ("issuer_signature", 0), ("trusted_list_missing", 0)]
    );
}

#[test]
fn a_revoked_credential_outranks_an_unknown_one() {
    let root = Party::root("root");
    let (issuer, mut knowledge) = (root.leaf("issuer"), Knowledge::pinning(&root, ISSUING));
    let mut asked = asking("a", Format::Mdoc, &["given_name"]);
    asked["multiple"] = true.into();
    let query = json!({ "credentials": [asked] });
    knowledge.hold(&issuer.status_list(&[0, 1]));

    for (indices, code) in [([0, 0], "ok"), ([0, 9], "status_entry_missing"), ([9, 1], "revoked")] {
        let token =
            indices.map(|at| present(Format::Mdoc, &issuer.issue(Format::Mdoc, Some(at)), NOW_S));
        let verdict = knowledge.verify(json!({ "a": token }), &query, &CHALLENGE);
        assert_eq!((verdict.reason.code(), verdict.lists.len()), (code, 1));
        assert_eq!(verdict.credentials.len(), if code == "ok" { 2 } else { 0 });
    }
}

#[test]
fn a_status_list_must_chain_to_the_anchor_of_the_credential() {
    let (root, other) = (Party::root("root"), Party::root("other"));
    let (issuer, sibling) = (root.leaf("issuer"), root.leaf("lists"));
    let credential = issuer.issue(Format::SdJwtVc, Some(0));
    let bare = |party: &Party| party.without_chain(party.status_list(&[0]).as_bytes());
    let misnamed = issuer.signer().status_list("https://other.example", &[0], NOW_S..NOW_S + 9, 9);
    let expired = root.certify("lists", |it| it.not_after = rcgen::date_time_ymd(2026, 6, 1));
    let mut knowledge = Knowledge::pinning(&root, &[Role::Issuer]);
    knowledge.trust.pin(&other.anchors(), &scope(ISSUING));
    let own = [issuer.status_list(&[0]), sibling.status_list(&[0]), bare(&issuer)];
    let foreign = [
        other.leaf("lists").status_list(&[0]),
        bare(&sibling),
        misnamed.unwrap(),
        expired.status_list(&[0]),
    ];

    for token in &own {
        assert_eq!(knowledge.hold(token).code(&credential), "status_list_untrusted", "no role");
    }
    knowledge.trust.pin(&root.anchors(), &scope(&[Role::StatusSigner]));
    for token in &own {
        assert_eq!(knowledge.hold(token).code(&credential), "ok");
    }
    for token in &foreign {
        assert_eq!(knowledge.hold(token).code(&credential), "status_list_untrusted");
    }
}

#[test]
fn the_revocation_service_of_an_entity_speaks_for_that_entity_only() {
    let [operator, issuance, revocation, other] = ["a", "b", "c", "d"].map(Party::root);
    let entity = [issuance.service("PID/Issuance"), revocation.service("PID/Revocation")];
    let list = operator.trusted_list(&[&entity, &[other.service("PID/Revocation")]]);
    let mut knowledge = Knowledge::new();
    knowledge.trust.add_list(LIST, Some((&list, NOW_S)), &scope(ISSUING));
    let credential = issuance.leaf("issuer").issue(Format::Mdoc, Some(0));

    assert_eq!(knowledge.hold(&revocation.leaf("lists").status_list(&[0])).code(&credential), "ok");
    assert_eq!(
        knowledge.code(&revocation.leaf("issuer").issue(Format::Mdoc, None)),
        "issuer_untrusted"
    );
    knowledge.hold(&other.leaf("lists").status_list(&[0]));
    assert_eq!(knowledge.code(&credential), "status_list_untrusted");
}

#[test]
fn a_missing_or_stale_trusted_list_gives_unknown() {
    let (operator, root) = (Party::root("operator"), Party::root("root"));
    let list = operator.trusted_list(&[&[root.service("PID/Issuance")]]);
    let registrars =
        operator.trusted_list(&[&[root.service("RegistrarsAndRegistersListSolution/Issuance")]]);
    let credential = root.leaf("issuer").issue(Format::SdJwtVc, None);
    let (ours, others) = (scope(ISSUING), Scope { types: vec!["other".into()], ..scope(ISSUING) });

    for (held, scope, later_s, code) in [
        (Some((&list, NOW_S)), &ours, AGE_MAX_S, "ok"),
        (Some((&list, NOW_S)), &ours, AGE_MAX_S + 1, "trusted_list_stale"),
        (Some((&list, NOW_S + DAY_S)), &ours, DAY_S, "trusted_list_stale"),
        (None, &ours, 0, "trusted_list_missing"),
        (None, &others, 0, "issuer_untrusted"),
        (Some((&list, NOW_S)), &others, 0, "issuer_untrusted"),
        (Some((&registrars, NOW_S)), &ours, 0, "issuer_untrusted"),
    ] {
        let mut knowledge = Knowledge::new();
        knowledge.trust.add_list(LIST, held, scope);
        // This fills the cache of chains.
        knowledge.judge(&credential);
        knowledge.now_s += later_s;

        assert_eq!(knowledge.code(&credential), code);
        knowledge.trust.pin(&root.anchors(), &ours);
        let pinned = knowledge.judge(&credential);
        assert_eq!((pinned.result, pinned.lists.len()), (Outcome::Valid, 0));
    }
}

#[test]
fn an_issuer_without_certificates_needs_a_pinned_key() {
    let [old, new, other] = ["a", "b", "c"].map(Party::root);
    let issue =
        |party: &Party| party.without_chain(&party.issue(Format::SdJwtVc, Some(0))).into_bytes();
    let list = |party: &Party| party.without_chain(party.status_list(&[0]).as_bytes());
    let key = |party: &Party| jwk::encode(party.signer().key.public());
    let mut knowledge = Knowledge::new();
    knowledge.trust.pin_key("https://other.example", &key(&other), &scope(ISSUING)).unwrap();
    assert_eq!(knowledge.code(&issue(&other)), "issuer_untrusted");

    for party in [&old, &new] {
        knowledge.trust.pin_key(ISS, &key(party), &scope(ISSUING)).unwrap();
    }

    for party in [&old, &new] {
        assert_eq!(knowledge.hold(&list(&new)).judge(&issue(party)).credentials[0].issuer, ISS);
    }
    assert_eq!(knowledge.code(&issue(&other)), "issuer_signature");
    assert_eq!(knowledge.hold(&list(&other)).code(&issue(&new)), "status_list_untrusted");
    let rsa = Trust::default().pin_key(ISS, &json!({ "kty": "RSA" }), &scope(ISSUING));
    assert_eq!(rsa, Err(TrustError::Key));
}

#[test]
fn the_dates_of_credential_and_certificate_count() {
    let root = Party::root("root");
    let mut knowledge = Knowledge::pinning(&root, ISSUING);
    for format in FORMATS {
        let credential = root.leaf("issuer").issue(format, None);
        for (now_s, code) in [
            (NOW_S - DAY_S - 61, "not_yet_valid"),
            (NOW_S - DAY_S - 60, "ok"),
            (NOW_S + 30 * DAY_S - 1, "ok"),
            (NOW_S + 30 * DAY_S, "expired"),
            (NOW_S + 400 * DAY_S, "issuer_certificate"),
        ] {
            knowledge.now_s = now_s;
            assert_eq!(knowledge.code(&credential), code, "{format:?}");
        }
    }
}

#[test]
fn a_response_must_answer_the_query() {
    let root = Party::root("root");
    let knowledge = Knowledge::pinning(&root, ISSUING);
    let credential = root.leaf("issuer").issue(Format::SdJwtVc, None);
    let [fresh, old] =
        [NOW_S, NOW_S - 601].map(|now_s| present(Format::SdJwtVc, &credential, now_s));
    let odd_id = "\u{1b}[2J".repeat(999);

    for (token, claim, code) in [
        (json!({}), "given_name", "credential_missing"),
        (json!({ "a": [] }), "given_name", "credential_missing"),
        (json!({ "a": [fresh], odd_id: [fresh] }), "given_name", "credential_not_requested"),
        (json!({ "a": [fresh, fresh] }), "given_name", "credential_not_requested"),
        (json!({ "a": vec![&fresh; 33] }), "given_name", "malformed"),
        (json!({ "a": ["Erika"] }), "given_name", "malformed"),
        (json!({ "a": [old] }), "given_name", "presentation_time"),
        (json!({ "a": [fresh] }), "birthdate", "query_mismatch"),
    ] {
        let query = json!({ "credentials": [asking("a", Format::SdJwtVc, &[claim])] });
        let Verdict { reason, message, .. } = knowledge.verify(token, &query, &CHALLENGE);
        assert_eq!(reason.code(), code, "{message}");
        assert!(message.len() < 999 && !message.contains('\u{1b}') && !message.contains("Erika"));
    }
}

#[test]
fn only_the_validated_path_meets_a_requested_authority() {
    let named = |params: &mut rcgen::CertificateParams| {
        params.use_authority_key_identifier_extension = true;
    };
    let with_id = |id: u8| {
        move |params: &mut rcgen::CertificateParams| {
            params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(vec![id]);
            named(params);
            authority(params);
        }
    };
    let [root, other] =
        [1, 2].map(|id| Party::new(&format!("root {id}"), None, p256(), with_id(id)));
    let middle = root.certify("middle", with_id(3));
    let mut issuer = middle.certify("issuer", named);
    issuer.chain.extend([other.certify("stranger", named).chain.remove(0), other.chain[0].clone()]);

    for (anchor, format) in
        [(&root, Format::Mdoc), (&root, Format::SdJwtVc), (&middle, Format::Mdoc)]
    {
        let mut knowledge = Knowledge::pinning(anchor, ISSUING);
        knowledge.trust.pin(&other.anchors(), &scope(ISSUING));
        let token = json!({ "a": [present(format, &issuer.issue(format, None), NOW_S)] });
        for (id, code) in [(1, "ok"), (2, "query_mismatch"), (3, "ok")] {
            let mut asked = asking("a", format, &["given_name"]);
            asked["trusted_authorities"] =
                json!([{ "type": "aki", "values": [crypto::jws::encode([id])] }]);
            let verdict =
                knowledge.verify(token.clone(), &json!({ "credentials": [asked] }), &CHALLENGE);
            assert_eq!(verdict.reason.code(), code, "{format:?} {id}");
        }
    }
}
