use ciborium::Value as Cbor;
use testkit::forge::{self, MdocForge, cbor};

use super::*;
use crate::encoding::to_base64url;
use crate::{Binding, Format};

mod refused;
mod vectors;

fn refusal(file: &[u8]) -> CredentialError {
    Mdoc::read(file).unwrap_err()
}

/// The ranges of the items in the first name space.
fn items(file: &[u8]) -> Vec<Range<usize>> {
    let mut cursor = Cursor::new(file, 0..file.len(), Part::IssuerSigned);
    let outer = cursor.members("IssuerSigned").unwrap();
    name_spaces(outer.find(NAME_SPACES)).unwrap().remove(0).1
}

#[test]
fn a_valid_mdoc_is_read_in_every_encoding() {
    let expected = [("family_name", "Doe".to_owned()), ("portrait", "(3 bytes)".to_owned())];
    for forge in [
        MdocForge::default(),
        MdocForge { tagged: true, indefinite: true, ..MdocForge::default() },
        // The bytes are hashed as they stand, also with a length in a longer form than necessary.
        MdocForge { long_lengths: true, ..MdocForge::default() },
    ] {
        let mdoc = Mdoc::read(&forge.issue()).unwrap();
        let details = mdoc.details();
        assert_eq!(details.credential_type, "org.example.1");
        assert_eq!(details.issuer.as_deref(), Some("Forge"));
        assert_eq!(details.valid_until.unwrap().to_string(), "2030-01-01T00:00:00Z");
        let claims = details.claims.iter().map(|claim| (&*claim.name, claim.value.to_string()));
        assert_eq!(claims.collect::<Vec<_>>(), expected);
        assert!(matches!(details.binding, Binding::Key(_)));
        assert_eq!(details.withheld, 0);
    }
    let mdoc = Mdoc::read(&MdocForge { name_spaces: false, ..MdocForge::default() }.issue());
    let mdoc = mdoc.unwrap();
    assert_eq!((mdoc.details().claims.len(), mdoc.details().withheld), (0, 2));
}

#[test]
fn base64url_is_read_like_the_bytes_it_encodes() {
    let file = MdocForge::default().issue();
    let text = format!("{}\n", to_base64url(&file));
    assert_eq!(Format::detect(text.as_bytes()), Format::Mdoc);
    let read = Mdoc::read(text.as_bytes()).unwrap();
    assert_eq!(read.details(), Mdoc::read(&file).unwrap().details());
    // The offset of an invalid character refers to the text; that of an invalid byte to the character that encodes
    // it.
    let refused = refusal(text.replacen(&text[100..101], "!", 1).as_bytes());
    assert!(matches!(refused.problem, Problem::NotBase64 { found: b'!', .. }), "{refused}");
    let mut damaged = file.clone();
    damaged[file.len() - 10] ^= 1;
    let (in_cbor, in_text) = (refusal(&damaged), refusal(to_base64url(&damaged).as_bytes()));
    assert_eq!((in_text.at, &in_text.problem), (in_cbor.at * 4 / 3, &in_cbor.problem));
}

#[test]
fn signed_deviations_from_the_standard_are_noted() {
    let forge =
        MdocForge { bare: true, mso: vec![("deviceKeyInfo", None)], ..MdocForge::default() };
    let Mdoc(read) = Mdoc::read(&forge.issue()).unwrap();
    assert_eq!((read.notes.len(), read.details.binding), (2, Binding::None));
    assert_eq!(
        refusal(&MdocForge { sign_with: [8; 32], ..forge }.issue()).problem,
        Problem::BadSignature
    );
}
