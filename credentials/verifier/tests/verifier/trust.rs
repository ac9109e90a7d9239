//! Certificate paths, anchors, trusted lists and status lists, without a server.

mod europe;
pub(crate) mod fixtures;
mod signers;
mod status;

use credentials::status::TrustAnchors;
use credentials::trust::{
    PathError, Role, Scope, Trust, TrustError, TrustedList, check_verifier, subject_name,
};
use fixtures::{BEGIN_S, DAY_S, END_S, ISSUING, NOW_S, Party, authority, lote, p256, scope};
use issuer::VCT;
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use serde_json::{Value, json};

fn check(signer: &Party, anchor: &Party) -> Result<(), PathError> {
    check_verifier(&signer.chain, &anchor.anchors(), NOW_S)
}

fn is_invalid(result: Result<(), PathError>, reason: &str) -> bool {
    matches!(result, Err(PathError::Invalid(found)) if found.contains(reason))
}

fn pinning(party: &Party, roles: &[Role]) -> Trust {
    fixtures::Knowledge::pinning(party, roles).trust
}

/// Ends the validity one day after `NOW_S`.
fn short(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2027, 1, 2);
}

#[test]
fn a_chain_is_valid_under_its_own_authority_only() {
    for algorithm in
        [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ED25519]
    {
        let root = Party::new("root", None, KeyPair::generate_for(algorithm).unwrap(), authority);
        let middle = root.certify("middle", authority);
        let shop = middle.leaf("Shop\u{1b}[2J");

        assert_eq!((check(&shop, &root), check(&shop, &middle)), (Ok(()), Ok(())));
        let without_middle = check_verifier(&shop.chain[..1], &root.anchors(), NOW_S);
        assert_eq!(without_middle, Err(PathError::UnknownAuthority));
        assert!(check(&shop, &Party::root("root")).is_err(), "the same name with another key");
        assert_eq!(check(&shop, &Party::root("other")), Err(PathError::UnknownAuthority));
        assert_eq!(subject_name(&shop.chain[0]).unwrap(), "Shop\u{fffd}[2J");
    }
}

#[test]
fn every_certificate_of_a_path_must_be_within_its_validity() {
    for ending in 0..3 {
        let level = |at: usize| {
            move |params: &mut CertificateParams| {
                if at < 2 {
                    authority(params);
                }
                if at == ending {
                    short(params);
                }
            }
        };
        let root = Party::new("root", None, p256(), level(0));
        let leaf = root.certify("middle", level(1)).certify("leaf", level(2));
        let trust = pinning(&root, ISSUING);

        // The first call fills the cache.
        for (now_s, expected) in [
            (NOW_S, Ok(())),
            (NOW_S + DAY_S, Ok(())),
            (NOW_S + DAY_S + 1, Err(PathError::Expired)),
            (BEGIN_S - 1, Err(PathError::NotYetValid)),
        ] {
            assert_eq!(trust.check(&leaf.chain, Role::Issuer, VCT, now_s), expected, "{ending}");
            assert_eq!(check_verifier(&leaf.chain, &root.anchors(), now_s), expected);
        }
    }
}

#[test]
fn key_usage_and_constraints_are_enforced() {
    let root = Party::root("root");
    let only = |usage: KeyUsagePurpose, is_authority: bool| {
        move |params: &mut CertificateParams| {
            params.key_usages = vec![usage];
            if is_authority {
                authority(params);
            }
        }
    };
    let signing = root.certify("leaf", only(KeyUsagePurpose::DigitalSignature, false));
    let encrypting = root.certify("leaf", only(KeyUsagePurpose::KeyAgreement, false));
    let crl_signer = root.certify("middle", only(KeyUsagePurpose::CrlSign, true));
    let last = root.certify("last", |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
    let too_deep = last.certify("deeper", authority).leaf("leaf");

    assert_eq!(check(&signing, &root), Ok(()));
    assert_eq!(check(&encrypting, &root), Err(PathError::KeyUsage));
    assert_eq!(check(&encrypting, &encrypting), Err(PathError::KeyUsage));
    for anchor in [&root, &crl_signer] {
        assert_eq!(check(&crl_signer.leaf("leaf"), anchor), Err(PathError::KeyUsage));
    }
    for anchor in [&root, &last] {
        assert!(is_invalid(check(&too_deep, anchor), "longer than"));
    }
    assert!(is_invalid(check(&signing.leaf("below"), &root), "no authority"));
    assert!(is_invalid(check(&last, &root), "certificate of an authority"));
}

#[test]
fn a_pinned_signer_needs_no_path_and_certifies_no_other() {
    let root = Party::root("root");
    let (leaf, alone) = (root.leaf("leaf"), Party::new("alone", None, p256(), |_| {}));

    assert_eq!((check(&leaf, &leaf), check(&alone, &alone)), (Ok(()), Ok(())));
    assert_eq!(check(&alone, &root), Err(PathError::SelfIssued));
    assert_eq!(check(&root.leaf("root"), &root), Err(PathError::SelfIssued));
    assert_eq!(check(&root.leaf("sibling"), &leaf), Err(PathError::UnknownAuthority));
    assert_eq!(check(&alone.leaf("below"), &alone), Err(PathError::UnknownAuthority));
    assert_eq!(check_verifier(&alone.chain, &alone.anchors(), END_S + 1), Err(PathError::Expired));
}

#[test]
fn empty_long_and_damaged_chains_are_refused() {
    let root = Party::root("root");
    let leaf = root.leaf("leaf").chain.remove(0);
    let check = |chain: &[Vec<u8>]| check_verifier(chain, &root.anchors(), NOW_S);

    assert_eq!(check(&[]), Err(PathError::NoCertificate));
    assert!(is_invalid(check(&vec![leaf.clone(); 6]), "more than 5"));
    assert!(is_invalid(check(&[leaf.clone(), vec![0; 32 << 10]]), "more than 5"));
    for at in 0..leaf.len() {
        let mut changed = leaf.clone();
        changed[at] ^= 1;
        assert!(check(&[changed]).is_err() && check(&[leaf[..at].to_vec()]).is_err(), "{at}");
    }
}

#[test]
fn an_anchor_counts_for_its_roles_and_types_only() {
    let root = Party::root("root");
    let (leaf, mut trust) = (root.leaf("leaf"), pinning(&root, &[Role::Issuer]));
    let reader = root.certify("reader", |params| {
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::Other(vec![1, 0, 18_013, 5, 1, 6])];
    });

    assert_eq!(trust.check(&leaf.chain, Role::Issuer, VCT, NOW_S), Ok(()));
    for (role, name) in [(Role::Verifier, VCT), (Role::StatusSigner, VCT), (Role::Issuer, "*")] {
        assert_eq!(trust.check(&leaf.chain, role, name, NOW_S), Err(PathError::UnknownAuthority));
    }
    assert_eq!(trust.check(&reader.chain, Role::Issuer, VCT, NOW_S), Err(PathError::KeyUsage));

    // The cache has the chain, and must not hide the new anchor.
    trust.pin(&root.anchors(), &Scope { roles: vec![Role::Verifier], types: vec!["*".into()] });
    for signer in [leaf, reader] {
        assert_eq!(trust.check(&signer.chain, Role::Verifier, "any", NOW_S), Ok(()));
    }
}

#[test]
fn the_cache_is_bounded_and_keeps_trusted_chains_only() {
    let root = Party::root("root");
    let (leaf, trust) = (root.leaf("leaf"), pinning(&root, ISSUING));
    let has = |count: usize| format!("{trust:?}").contains(&format!("cache: {count} chains"));

    assert!(
        trust.check(&Party::root("other").leaf("leaf").chain, Role::Issuer, VCT, NOW_S).is_err()
    );
    assert!(has(0));
    for number in 0..1_030_u16 {
        let chain = [leaf.chain[0].clone(), number.to_be_bytes().to_vec()];
        assert_eq!(trust.check(&chain, Role::Issuer, VCT, NOW_S), Ok(()));
    }
    assert!(has(1_024), "{trust:?}");
}

#[test]
fn a_trusted_list_needs_its_pinned_signer_and_no_older_sequence_number() {
    let (root, provider) = (Party::root("root"), Party::root("provider"));
    let (operator, sibling) = (root.leaf("operator"), root.leaf("operator"));
    let bare = lote(&[&[provider.service("PID/Issuance")]]);
    let read = |token: &str, pinned: &TrustAnchors, sequence_min| {
        TrustedList::read(token.as_bytes(), pinned, sequence_min)
    };

    for payload in [json!({ "LoTE": bare }), bare] {
        let token = operator.signer().jwt("JWT", &payload).unwrap();
        for token in [operator.without_chain(token.as_bytes()), token] {
            let list = read(&token, &operator.anchors(), 7).unwrap();
            let times = (list.issued_s(), list.next_update_s());
            assert_eq!((list.sequence(), times), (7, (BEGIN_S, NOW_S + DAY_S)));
            assert_eq!(list.anchors(Role::Issuer), [&provider.chain[0][..]]);

            let older = TrustError::Older { found: 7, held: 8 };
            assert_eq!(read(&token, &operator.anchors(), 8).unwrap_err(), older);
            for other in [sibling.anchors(), root.anchors(), TrustAnchors::default()] {
                assert_eq!(read(&token, &other, 0).unwrap_err(), TrustError::UnknownSigner);
            }
        }
    }
}

#[test]
fn only_the_descriptive_headers_of_jades_may_be_critical() {
    let operator = Party::root("operator");
    let sign = |critical: Value| {
        let header = json!({ "crit": critical, "sigT": "2026-01-01T00:00:00Z", "sigPl": {}, "sigD": {}, "b64": false });
        crypto::jws::sign(&mut rand::rng(), &operator.signer().key, &header, &lote(&[])).unwrap()
    };
    let read = |critical| TrustedList::read(sign(critical).as_bytes(), &operator.anchors(), 0);

    assert_eq!(read(json!(["sigT", "sigPl"])).unwrap().sequence(), 7);
    for critical in
        [json!(["sigT", "sigD"]), json!(["b64"]), json!(["srCms"]), json!([]), json!("sigT")]
    {
        assert!(read(critical).unwrap_err().to_string().contains("crit"));
    }
    let status = credentials::status::List::read(sign(json!(["sigD"])).as_bytes(), 99);
    assert!(status.unwrap_err().contains("crit"));
}

#[test]
fn other_documents_are_no_trusted_lists() {
    let operator = Party::root("operator");
    let error = |token: &str| {
        TrustedList::read(token.as_bytes(), &operator.anchors(), 0).unwrap_err().to_string()
    };
    let encode = |value: Value| crypto::jws::encode(value.to_string());
    let signed_with = |name| format!("{}.{}.AA", encode(json!({ "alg": name })), encode(lote(&[])));

    assert!(
        error("\u{feff}<?xml version=\"1.0\"?><TrustServiceStatusList/>")
            .contains("XML trusted lists")
    );
    assert!(error(&lote(&[]).to_string()).contains("without a signature"));
    assert!(error(&operator.status_list(&[0])).contains("LoTESequenceNumber is missing"));
    assert!(error(&signed_with("none")).contains("\"none\" is not supported"));
    assert!(error(&signed_with("ES256K")).contains("\"ES256K\" is not supported"));
    assert!(error(&"e".repeat(9 << 20)).contains("more than"));
}

#[test]
fn a_trusted_list_ends_with_its_scheme_or_its_signer() {
    let operator = Party::root("root").certify("operator", short);
    for (next_update, expected_s) in
        [(json!("2030-01-01T00:00:00Z"), NOW_S + DAY_S + 1), (Value::Null, 0)]
    {
        let mut payload = lote(&[]);
        payload["ListAndSchemeInformation"]["NextUpdate"] = next_update;
        let token = operator.signer().jwt("JWT", &payload).unwrap();

        let list = TrustedList::read(token.as_bytes(), &operator.anchors(), 0).unwrap();

        assert_eq!(list.next_update_s(), expected_s);
    }
}

#[test]
fn type_and_status_of_a_service_give_its_roles() {
    const ALL: [Role; 3] = [Role::Issuer, Role::StatusSigner, Role::Verifier];
    let (operator, provider) = (Party::root("operator"), Party::root("provider"));
    let leaf = provider.leaf("leaf");
    for (kind, status, expected) in [
        ("PID/Issuance", None, ISSUING),
        ("mDL/Issuance", None, ISSUING),
        ("PID/Revocation", None, &[Role::StatusSigner]),
        ("PubEAA/Issuance", Some("notified"), ISSUING),
        ("PubEAA/Issuance", Some("withdrawn"), &[]),
        ("PubEAA/Issuance", None, &[]),
        ("PID/Issuance", Some("other"), &[]),
        ("WRPAC/Issuance", None, &[Role::Verifier]),
        ("RegistrarsAndRegistersListSolution/Issuance", None, &[Role::Verifier]),
        ("RegistrarsAndRegistersListSolution/Revocation", None, &[]),
        ("Register", None, &[]),
        ("WalletSolution/Issuance", None, &[]),
    ] {
        let mut service = provider.service(kind);
        if let Some(status) = status {
            service["ServiceStatus"] =
                format!("http://uri.etsi.org/19602/PubEAAProvidersList/SvcStatus/{status}").into();
        }
        let list = operator.trusted_list(&[&[service]]);
        assert_eq!(list.omitted().len(), usize::from(expected.is_empty()));
        let roles = |allowed: &[Role], now_s| {
            let mut trust = Trust::default();
            trust.add_list("list", Some((&list, NOW_S)), &scope(allowed));
            Vec::from_iter(
                ALL.into_iter().filter(|role| trust.check(&leaf.chain, *role, VCT, now_s).is_ok()),
            )
        };

        assert_eq!(roles(&ALL, NOW_S), expected, "{kind} {status:?}");
        assert_eq!((roles(&[], NOW_S), roles(&ALL, NOW_S + DAY_S)), (vec![], vec![]));
    }
}
