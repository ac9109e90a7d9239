use base64::{Engine, prelude::*};
use proptest::prelude::*;
use serde_json::json;
use testkit::forge::{HOLDER_JWK, MdocForge, cbor, digest, disclosure, header, sd_jwt};

use super::*;

fn token() -> String {
    let name = disclosure(&json!(["name", "Doe"]));
    sd_jwt(
        &header(),
        &json!({"vct": "urn:a", "_sd_alg": "SHA-256", "_sd": [digest(&name)]}),
        &[name],
    )
}

fn read_all(name: &str, file: &[u8]) -> Result<Vec<Item>> {
    Item::read_each(name, file)?.into_iter().collect()
}

fn read(file: impl AsRef<[u8]>) -> Vec<Item> {
    read_all("card.txt", file.as_ref()).unwrap()
}

fn wrapped(text: &str) -> String {
    text.as_bytes()
        .chunks(64)
        .map(|line| format!("  {}\r\n", str::from_utf8(line).unwrap()))
        .collect()
}

fn degree() -> Value {
    json!({"type": ["VerifiableCredential", "Degree"], "issuer": {"id": "https://uni.example"}, "expirationDate": "2030-01-01T00:00:00"})
}

/// A text as editors, chats and spreadsheets save it.
fn saved_forms(text: &str) -> Vec<Vec<u8>> {
    let texts = [
        text.to_owned(),
        format!("\u{feff}{text}\r\n"),
        format!("'{text}'"),
        format!("“{text}”\u{a0}"),
        format!("\"{}\";;\r\n;;\r\n", text.replace('"', "\"\"")),
        json!(text).to_string(),
        format!("Here it is:\n```text\n{text}\n```\n"),
    ];
    let encodings = |text: String| {
        let [little, big] = [u16::to_le_bytes, u16::to_be_bytes]
            .map(|bytes| format!("\u{feff}{text}").encode_utf16().flat_map(bytes).collect());
        [little, big, text.into_bytes()]
    };
    texts.into_iter().flat_map(encodings).collect()
}

#[test]
fn every_format_is_read_in_every_saved_form_and_stored_byte_for_byte() {
    let mdoc = MdocForge::default().issue();
    let document = [
        &[0xa2][..],
        &cbor(&"docType".into()),
        &cbor(&"org.example.1".into()),
        &cbor(&"issuerSigned".into()),
        &mdoc,
    ]
    .concat();
    let mut texts = vec![
        (token(), "dc+sd-jwt"),
        (wrapped(&token()), "dc+sd-jwt"),
        (format!("credential\n{}", token()), "dc+sd-jwt"),
    ];
    texts.extend([(degree().to_string(), "ldp_vc"), (HOLDER_JWK.into(), "holder-key")]);
    texts.push((format!("{:#}", degree()).replace(' ', "\u{a0}"), "ldp_vc"));
    for bytes in [&mdoc, &document] {
        assert_eq!(read(bytes)[0].token().unwrap(), to_base64url(&mdoc));
        for text in [
            hex::encode(bytes),
            hex::encode_upper(bytes),
            BASE64_STANDARD.encode(bytes),
            BASE64_URL_SAFE.encode(bytes),
            to_base64url(bytes),
        ] {
            texts.extend([(wrapped(&text), "mso_mdoc"), (text, "mso_mdoc")]);
        }
    }
    for (text, kind) in texts {
        for file in saved_forms(&text) {
            let item = &read(&file)[0];
            assert_eq!((item.kind(), item.bytes()), (kind, &*file), "{}", file.escape_ascii());
        }
    }
}

#[test]
fn each_credential_of_a_response_or_list_is_stored_by_itself() {
    let (one, two) = (token(), to_base64url(MdocForge::default().issue()));
    let batch = json!([{"credential": one}, {"credential": two}]);
    for (file, count) in [
        (json!({"credential": one, "c_nonce": "secret"}).to_string(), 1),
        (json!({"credentials": batch}).to_string(), 2),
        (json!({"credential_responses": batch}).to_string(), 2),
        (
            format!(
                "HTTP/1.1 200 OK\r\nA: b\r\n\r\n{}",
                wrapped(&json!({"credentials": [one, two]}).to_string())
            ),
            2,
        ),
        (format!("{one}\n{two}\n"), 2),
    ] {
        let items = read(&file);
        let found: Vec<_> = items.iter().map(Item::bytes).collect();
        assert_eq!(found, [one.as_bytes(), two.as_bytes()][..count], "{file}");
    }
}

#[test]
fn w3c_credentials_have_type_issuer_and_validity() {
    let secured = |payload| sd_jwt(&json!({"alg": "ES256"}), &payload, &[]);
    for (file, kind) in [
        (degree().to_string(), "ldp_vc"),
        (secured(degree()), "vc+sd-jwt"),
        (secured(degree()).replace('~', ""), "vc+jwt"),
        (secured(json!({"vc": degree()})).replace('~', ""), "jwt_vc_json"),
    ] {
        let item = &read(file)[0];
        let details = item.details().unwrap();
        assert_eq!(item.kind(), kind);
        assert_eq!(details.credential_type, "Degree");
        assert_eq!(details.issuer.as_deref(), Some("https://uni.example"));
        assert_eq!(details.valid_until.unwrap().to_string(), "2030-01-01T00:00:00Z");
        assert!(item.notes()[0].starts_with("the signature was not checked"));
    }
}

#[test]
fn notes_explain_opaque_files_and_departures() {
    for (file, note) in [
        ("\0\0\0\x01binary".to_owned(), "neither text nor an mdoc"),
        ("Dear Sir. See ~ below. ".repeat(20), "not a JWT"),
        (format!("{{\"keys\": [{HOLDER_JWK}]}}"), "its JSON is not a credential"),
        (json!({"transaction_id": "1"}).to_string(), "deferred"),
        (token().trim_end_matches('~').to_owned(), "the last '~' is missing"),
        (
            sd_jwt(&json!({"alg": "ES256", "typ": "example+sd-jwt"}), &json!({}), &[]),
            "vct is missing",
        ),
        (sd_jwt(&json!({"alg": "ES256K"}), &degree(), &[]), "\"ES256K\" is not supported"),
    ] {
        let notes = read(&file)[0].notes().join("; ");
        assert!(notes.contains(note), "{file}: {notes}");
    }
}

#[test]
fn damage_and_presentations_are_refused_in_every_saved_form() {
    let (token, mdoc) = (token(), hex::encode(MdocForge::default().issue()));
    for text in
        [&token[..token.len() - 5], &format!("{token}a.b.c"), &mdoc.replace("446f65", "526f65")]
    {
        for file in saved_forms(text) {
            assert!(read_all("card.txt", &file).is_err(), "{}", file.escape_ascii());
        }
    }
}

proptest! {
    #[test]
    fn any_text_gives_an_item_or_an_error(text in "(```|\"|“|”|\n|HTTP/|\\{|\\[|~|\\.|e30|ompuYW1lU3BhY2Vz|é|;){0,12}") {
        prop_assert!(read_all("file", text.as_bytes()).map_or(true, |items| !items.is_empty()));
    }
}
