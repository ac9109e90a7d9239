use serde_json::{Value, json};
use testkit::forge::{HOLDER_JWK, MdocForge, bound_sd_jwt, header, issuer_key, sd_jwt};

use super::filing::{PORTABLE, REISSUE};
use super::*;

fn payload() -> Value {
    json!({
        "iss": "https://issuer.example", "vct": "urn:example:1", "exp": 1883000000,
        "family_name": "Doe",
    })
}

fn file(bytes: &[u8], holds_key: bool) -> Filing {
    Filing::new("it", bytes, &Credential::read(bytes).unwrap(), |_| holds_key)
}

/// Files that are stored as they are, because every device can use them.
#[test]
fn portable_files_are_stored_in_their_record() {
    let unbound = sd_jwt(&header(), &payload(), &[]).into_bytes();
    let (bound, mdoc) = (bound_sd_jwt(payload()), MdocForge::default().issue());
    for (bytes, holds_key, kind, policy) in [
        (&*unbound, false, "dc+sd-jwt", PORTABLE),
        (&bound, true, "dc+sd-jwt", PORTABLE),
        (&mdoc, true, "mso_mdoc", PORTABLE),
        (HOLDER_JWK.as_bytes(), false, "holder-key", PORTABLE),
        (b"anything", false, "opaque", ""),
    ] {
        let Filing { record, kept_here } = file(bytes, holds_key);
        assert_eq!((&*record.kind, &*record.policy), (kind, policy));
        assert_eq!((&**record.body, kept_here), (bytes, None));
    }
}

#[test]
fn a_record_describes_its_credential() {
    let bytes = bound_sd_jwt(payload());
    let key = HolderKey::read(HOLDER_JWK.as_bytes()).unwrap();
    let read = Credential::read(&bytes).unwrap();
    let filing = Filing::new("pid", &bytes, &read, |thumbprint| thumbprint == key.thumbprint());
    assert_eq!(filing.record.policy, PORTABLE);
    let fields = filing.record.fields.iter().map(|(name, value)| (&**name, &**value));
    let expected = [
        ("holder_key", "aISfTcr9M_Zd09AXGAAeFxnLbFY6lBa87UN515wm5d4"),
        ("issuer", "https://issuer.example"),
        ("signature", "not checked: no key"),
        ("type", "urn:example:1"),
        ("valid_until", "2029-09-01T23:33:20Z"),
    ];
    assert_eq!(fields.collect::<Vec<_>>(), expected);
    assert_eq!(file(HOLDER_JWK.as_bytes(), false).record.fields["holder_key"], expected[0].1);
}

#[test]
fn the_record_of_a_device_bound_credential_holds_only_a_pointer() {
    let sd_jwt_pointer = json!({
        "format": "dc+sd-jwt", "vct": "urn:example:1", "credential_issuer": "https://issuer.example",
    });
    let mdoc_pointer =
        json!({"format": "mso_mdoc", "doctype": "org.example.1", "credential_issuer": "Forge"});
    for (bytes, pointer) in
        [(bound_sd_jwt(payload()), sd_jwt_pointer), (MdocForge::default().issue(), mdoc_pointer)]
    {
        let filing = file(&bytes, false);
        assert_eq!(filing.record.policy, REISSUE);
        assert_eq!(serde_json::from_slice::<Value>(&filing.record.body).unwrap(), pointer);
        assert_eq!(filing.kept_here.unwrap(), bytes);
    }
    // A key that is named by reference only counts as a device's.
    let reference = json!({"vct": "urn:example:1", "cnf": {"kid": "did:example:1#key"}});
    let token = sd_jwt(&header(), &reference, &[]);
    assert_eq!(file(token.as_bytes(), true).record.policy, REISSUE);

    let read = Credential::read(&bound_sd_jwt(payload())).unwrap();
    let portability = Portability::of(read.format(), read.details().unwrap(), |_| false);
    let Portability::ReissueNeeded(mut pointer) = portability else { panic!("portable") };
    pointer.configuration = Some("pid-sd-jwt".to_owned());
    assert!(pointer.to_json().contains(r#""credential_configuration_id":"pid-sd-jwt""#));
}

#[test]
fn control_characters_of_a_credential_are_never_shown() {
    let payload = json!({"iss": "https://a.example/\u{1b}[2J", "vct": "urn:x\ny"});
    let token = sd_jwt(&header(), &payload, &[]);
    let fields = file(token.as_bytes(), false).record.fields;
    assert!(fields.values().all(|value| !value.chars().any(char::is_control)), "{fields:?}");
    let token = sd_jwt(&json!({"alg": "\u{1b}[2J", "typ": "dc+sd-jwt"}), &json!({}), &[]);
    let refused = SdJwtVc::read(token.as_bytes(), Some(&issuer_key())).unwrap_err().to_string();
    assert!(!refused.chars().any(char::is_control), "{refused}");
}

#[test]
fn each_item_of_a_list_becomes_a_record_with_a_numbered_name() {
    let token = sd_jwt(&header(), &payload(), &[]);
    let degree =
        json!({"type": ["VerifiableCredential", "Degree"], "issuer": "https://uni.example"});
    let list = json!({"credentials": [token, degree]}).to_string();
    let items = Item::read_all("card.txt", list.as_bytes()).unwrap();
    let records = items.iter().map(|item| item.filing(|_| false).record);
    let expected = [
        ("card.txt", "dc+sd-jwt", "urn:example:1", token),
        ("card (2).txt", "ldp_vc", "Degree", degree.to_string()),
    ];
    assert_eq!(items.len(), expected.len());
    for (record, (name, kind, credential_type, body)) in records.zip(expected) {
        assert_eq!(
            [&record.name, &record.kind, &record.fields["type"]],
            [name, kind, credential_type]
        );
        assert_eq!(*record.body, body.into_bytes());
    }
}
