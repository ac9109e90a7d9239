//! Files that violate ISO/IEC 18013-5 but have a valid issuer signature.

use super::*;

fn bytes(content: &[u8]) -> Cbor {
    Cbor::Bytes(content.to_vec())
}

#[test]
fn invalid_signatures_algorithms_and_certificates_are_refused() {
    let forge = MdocForge::default;
    let unsupported = |what, found: &str| Problem::Unsupported { what, found: found.to_owned() };
    let critical = (2.into(), Cbor::Array(vec![33.into()]));
    for (forge, problem) in [
        (MdocForge { sign_with: [9; 32], ..forge() }, Problem::BadSignature),
        (MdocForge { algorithm: Some(-47), ..forge() }, unsupported("alg", "-47")),
        (MdocForge { algorithm: Some(-8), ..forge() }, Problem::BadSignature),
        (MdocForge { algorithm: Some(5), ..forge() }, unsupported("alg", "5")),
        (MdocForge { algorithm: None, ..forge() }, Problem::Missing("the protected header alg")),
        (MdocForge { protected: vec![critical], ..forge() }, unsupported("crit", "in issuerAuth")),
        (MdocForge { certificate: None, ..forge() }, Problem::Missing("the header x5chain")),
        (MdocForge { certificate: Some(vec![0x30, 0]), ..forge() }, Problem::NotACertificate),
    ] {
        let file = forge.issue();
        let refused = refusal(&file);
        let signature = file.len() - 64;
        assert!(refused.problem != Problem::BadSignature || refused.at == signature);
        assert_eq!(refused.problem, problem);
        let of_certificate = problem == Problem::NotACertificate;
        assert_eq!(refused.part == Part::Certificate, of_certificate, "{refused}");
    }
}

#[test]
fn a_certificate_chain_begins_with_the_signers_certificate() {
    let leaf = Cbor::Bytes(forge::certificate(&forge::issuer_key()));
    let read = |chain: Vec<Cbor>| {
        let unprotected = vec![(33.into(), Cbor::Array(chain))];
        let forge = MdocForge { certificate: None, unprotected, ..MdocForge::default() };
        Mdoc::read(&forge.issue()).map_err(|refused| refused.problem)
    };
    assert!(read(vec![leaf.clone(), bytes(&[1, 2, 3])]).is_ok());
    assert_eq!(read(vec![]).unwrap_err(), Problem::Missing("the header x5chain"));
    let wrong = Problem::Wrong { what: "a certificate of x5chain", expected: "a byte string" };
    assert_eq!(read(vec![leaf, Cbor::Null]).unwrap_err(), wrong);
}

#[test]
fn missing_and_unsupported_members_of_the_mso_are_refused() {
    let replace = |member: &'static str, value: Option<Cbor>| {
        let refused =
            refusal(&MdocForge { mso: vec![(member, value)], ..MdocForge::default() }.issue());
        assert_eq!(refused.part, Part::Mso);
        refused.problem
    };
    let members = ["version", "digestAlgorithm", "valueDigests", "docType", "validityInfo"];
    for member in members {
        assert_eq!(replace(member, None), Problem::Missing(member));
    }
    for (what, value) in [("digestAlgorithm", "MD5"), ("version", "2.0")] {
        let unsupported = Problem::Unsupported { what, found: format!("{value:?}") };
        assert_eq!(replace(what, Some(value.into())), unsupported);
    }
    let date = |text: &str| Cbor::Tag(0, Box::new(text.into()));
    let from = || ("validFrom".into(), date("2020-01-01T00:00:00Z"));
    let validity = |members| replace("validityInfo", Some(Cbor::Map(members)));
    assert_eq!(validity(vec![from()]), Problem::Missing("validUntil"));
    for wrong in [date("tomorrow"), "2020-01-01T00:00:00Z".into(), date("0000-13-01T00:00:00Z")] {
        let problem = validity(vec![from(), ("validUntil".into(), wrong)]);
        assert!(matches!(problem, Problem::Wrong { what: "validUntil", .. }), "{problem}");
    }
}

#[test]
fn items_with_missing_foreign_or_repeated_digests_are_refused() {
    let deep = (0..40).fold(Cbor::Null, |value, _| Cbor::Array(vec![value]));
    let long = "n".repeat(257);
    for (id, name, value, unsigned_items, problem) in [
        (7, "given_name", Cbor::Null, 1, Problem::DigestMissing(7)),
        (0, "given_name", Cbor::Null, 1, Problem::DigestDiffers(0)),
        (0, "family_name", "Doe".into(), 0, Problem::Repeated("its digest id")),
        (2, "family_name", "Roe".into(), 0, Problem::Repeated("its element")),
        (2, "deep", deep, 0, Problem::TooDeep(32)),
        (2, &long, Cbor::Null, 0, Problem::TooLarge(256)),
    ] {
        let mut forge = MdocForge { unsigned_items, ..MdocForge::default() };
        forge.items.push((id, name.to_owned(), value));
        let refused = refusal(&forge.issue());
        assert_eq!(refused.problem, problem);
        assert_eq!(refused.part, Part::Item { space: "\"org.example\"".into(), number: 3 });
    }
    let mut forge = MdocForge::default();
    forge.items.push((2, "n".repeat(256), Cbor::Null));
    assert!(Mdoc::read(&forge.issue()).is_ok());
}

#[test]
fn the_outer_map_has_two_known_members_of_the_right_type() {
    let file = MdocForge::default().issue();
    let Cbor::Map(members) = ciborium::from_reader::<Cbor, _>(&file[..]).unwrap() else { panic!() };
    let problem = |members: Vec<(Cbor, Cbor)>| refusal(&cbor(&Cbor::Map(members))).problem;
    let with = |extra: (Cbor, Cbor)| problem([members.clone(), vec![extra]].concat());
    assert_eq!(with(members[0].clone()), Problem::Repeated("a member"));
    assert_eq!(with(members[1].clone()), Problem::Repeated("a member"));
    let unknown = with(("nameSpacez".into(), Cbor::Null));
    assert!(matches!(unknown, Problem::Unsupported { what: "the member", .. }));
    assert_eq!(problem(vec![members[0].clone()]), Problem::Missing("issuerAuth"));

    assert!(matches!(refusal(&[0x80]).problem, Problem::Wrong { what: "IssuerSigned", .. }));
    let (empty, headers) = (bytes(&[]), Cbor::Map(vec![]));
    let short = vec![bytes(&[0xa1, 1, 0x26]), headers.clone(), empty.clone(), bytes(&[0; 63])];
    for (auth, wrong) in [
        (Cbor::Null, "issuerAuth"),
        (Cbor::Array(vec![empty.clone(), headers, empty]), "issuerAuth"),
        (Cbor::Array(short), "the signature"),
    ] {
        let problem = problem(vec![("issuerAuth".into(), auth)]);
        assert!(matches!(problem, Problem::Wrong { what, .. } if what == wrong), "{problem}");
    }
}

#[test]
fn a_message_names_the_item_and_the_offset_and_shows_no_value() {
    let mut file = MdocForge::default().issue();
    let start = items(&file)[0].start;
    let at = file.windows(3).position(|text| text == b"Doe").unwrap();
    file[at] = b'R';
    let message = format!(
        "item 1 of \"org.example\", at byte {start}: digest 0 differs from the one the issuer signed: \
         altered, or of another credential"
    );
    assert_eq!(refusal(&file).to_string(), message);
}

#[test]
fn endlessly_nested_headers_are_skipped() {
    // Nested counter signatures (label 7), each in the protected header of the previous one.
    let mut protected = Vec::new();
    for _ in 0..6000 {
        let len = (protected.len() as u32).to_be_bytes();
        protected = [&[0xa1, 7, 0x83, 0x5a][..], &len, &protected, &[0xa0, 0x41, 0]].concat();
    }
    let signature = vec![Cbor::Bytes(protected), Cbor::Map(vec![]), bytes(&[0])];
    let unprotected = vec![(7.into(), Cbor::Array(signature))];
    assert!(Mdoc::read(&MdocForge { unprotected, ..MdocForge::default() }.issue()).is_ok());
}
