//! Status lists, as a wallet and an edge read them.

use ciborium::{Value as Cbor, cbor};
use credentials::Format;
use credentials::status::{Check, INFLATED_MAX, List, Status, TrustAnchors};
use crypto::jws;
use serde_json::{Value, json};

use super::fixtures::{DAY_S, NOW_S, Party, URI, item};

/// The compressed entries of a JWT.
fn compressed(token: &str) -> Vec<u8> {
    let payload = jws::decode(token.split('.').nth(1).unwrap()).unwrap();
    let payload: Value = serde_json::from_slice(&payload).unwrap();
    jws::decode(payload["status_list"]["lst"].as_str().unwrap()).unwrap()
}

fn cwt(party: &Party, statuses: &[u8]) -> Vec<u8> {
    let encode = |value: Result<Cbor, _>| {
        let mut bytes = Vec::new();
        ciborium::into_writer(&value.unwrap(), &mut bytes).unwrap();
        bytes
    };
    let list = Cbor::Bytes(compressed(&party.status_list(statuses)));
    let payload = Cbor::Bytes(encode(cbor!({
        2 => URI, 6 => NOW_S - 10, 4 => NOW_S + DAY_S, 65_534 => 60,
        65_533 => { "bits" => 4, "lst" => list },
    })));
    let (protected, none) = (Cbor::Bytes(encode(cbor!({ 1 => -7 }))), Cbor::Bytes(Vec::new()));
    let signed = encode(cbor!(["Signature1", protected, none, payload]));
    let signature = Cbor::Bytes(party.signer().key.sign(&mut rand::rng(), &signed).unwrap().into());
    let certificate = Cbor::Bytes(party.chain[0].clone());
    encode(cbor!([protected, { 33 => certificate }, payload, signature]))
}

#[test]
fn a_list_is_read_once_for_many_credentials() {
    let root = Party::root("root");
    let (issuer, signer) = (root.leaf("issuer"), root.leaf("lists"));
    let statuses = [0, 1, 2, 3, 15, 4];
    let items = Vec::from_iter((0..7).map(|at| item(&issuer.issue(Format::SdJwtVc, Some(at)))));

    for token in [signer.status_list(&statuses).into_bytes(), cwt(&signer, &statuses)] {
        let list = items[0].read_list(&token).unwrap();

        assert_eq!((list.subject(), list.chain()), (URI, &signer.chain[..]));
        let times = [list.issued_s(), list.expires_s(), list.ttl_s()];
        assert_eq!(times, [NOW_S - 10, NOW_S + DAY_S, 60].map(Some));
        let look_up = |at: usize| items[at].look_up_in(&list, &root.anchors(), NOW_S);
        for (at, status) in
            [Status::Valid, Status::Revoked, Status::Suspended].into_iter().enumerate()
        {
            assert_eq!(look_up(at), Ok(Check::new(status)));
            assert_eq!(items[at].look_up(&token, &root.anchors(), NOW_S), look_up(at));
        }
        for check in [3, 4].map(|at| look_up(at).unwrap()) {
            assert!(check.is_outdated && check.status == Status::Unknown);
            assert!(check.note.unwrap().contains("renew it"));
        }
        assert!(look_up(5).unwrap_err().contains("the status 4"));
        assert!(look_up(6).unwrap_err().contains("no entry"));
        assert!(items[0].look_up_in(&list, &root.anchors(), NOW_S + DAY_S).is_err());
    }
}

#[test]
fn a_remembered_tie_serves_no_other_issuer_and_no_other_anchors() {
    let root = Party::root("root");
    let own = item(&root.leaf("issuer").issue(Format::Mdoc, Some(0)));
    let foreign = item(&Party::root("other").leaf("issuer").issue(Format::Mdoc, Some(0)));
    let list = own.read_list(root.leaf("lists").status_list(&[3]).as_bytes()).unwrap();

    for (item, anchors) in [(&foreign, root.anchors()), (&own, TrustAnchors::default())] {
        assert!(own.look_up_in(&list, &root.anchors(), NOW_S).unwrap().is_outdated);
        let error = item.look_up_in(&list, &anchors, NOW_S).unwrap_err();
        assert!(error.contains("an unverified list says changed"), "{error}");
    }
}

#[test]
fn a_list_without_a_key_counts_for_the_issuer_that_signed_it() {
    let root = Party::root("root");
    let (issuer, other) = (root.leaf("issuer"), root.leaf("other"));
    let token = issuer.without_chain(issuer.status_list(&[1]).as_bytes());
    let list = List::read(token.as_bytes(), INFLATED_MAX).unwrap();
    let look_up = |party: &Party| {
        let found =
            item(&party.issue(Format::SdJwtVc, Some(0))).look_up_in(&list, &root.anchors(), NOW_S);
        found.ok().map(|check| check.status)
    };

    assert_eq!([&other, &issuer, &other].map(look_up), [None, Some(Status::Revoked), None]);
}

#[test]
fn an_expiry_that_is_no_number_has_passed() {
    let signer = Party::root("root").leaf("lists");
    let entries = jws::encode(compressed(&signer.status_list(&[0])));
    let claims = json!({ "sub": URI, "exp": "1", "status_list": { "bits": 4, "lst": entries } });
    let token = signer.signer().jwt("statuslist+jwt", &claims).unwrap();
    assert_eq!(List::read(token.as_bytes(), 9).unwrap().expires_s(), Some(0));
}

#[test]
fn damaged_and_oversized_lists_are_refused() {
    let signer = Party::root("root").leaf("lists");
    let token = signer.status_list(&[0; 2_000]);
    let error = |token: &str, limit| List::read(token.as_bytes(), limit).unwrap_err();
    let with = |bits: u8, list: &[u8]| {
        let claims =
            json!({ "sub": URI, "status_list": { "bits": bits, "lst": jws::encode(list) } });
        signer.signer().jwt("statuslist+jwt", &claims).unwrap()
    };
    let (whole, other) = (compressed(&token), signer.status_list(&[1]));
    let forged = [token.rsplit_once('.').unwrap().0, other.rsplit_once('.').unwrap().1].join(".");

    let list = List::read(token.as_bytes(), 1_000).unwrap();
    assert_eq!([1_999, 2_000, u64::MAX].map(|index| list.entry(index)), [Some(0), None, None]);
    assert!(error(&token, 999).contains("more than 999 bytes after decompression"));
    assert!(error(&with(3, &whole), 1_000).contains("bits"));
    assert!(error(&with(4, b"plain"), 1_000).contains("zlib"));
    assert!(error(&with(4, &whole[..whole.len() - 6]), 1_000).contains("zlib"));
    assert!(error(&forged, 1_000).contains("signature does not match"));
}

#[test]
fn a_check_that_an_earlier_version_stored_is_read() {
    let stored = r#"{"status":"valid","time_s":null,"note":null}"#;
    assert_eq!(serde_json::from_str::<Check>(stored).unwrap(), Check::new(Status::Valid));
}
