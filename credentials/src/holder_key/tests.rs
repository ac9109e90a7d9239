use super::*;
use crate::{Credential, Format};
use testkit::forge::{HOLDER_JWK, holder_jwk};

#[test]
fn a_private_key_is_recognized_and_a_public_one_is_an_opaque_file() {
    assert_eq!(Format::detect(HOLDER_JWK.as_bytes()), Format::HolderKey);
    let key = HolderKey::read(HOLDER_JWK.as_bytes()).unwrap();
    assert_eq!(key.thumbprint().to_string(), "aISfTcr9M_Zd09AXGAAeFxnLbFY6lBa87UN515wm5d4");
    assert!(!format!("{key:?}").contains("5K5S"));
    assert_eq!(Format::detect(holder_jwk().to_string().as_bytes()), Format::Opaque);
}

#[test]
fn other_keys_and_damaged_ones_are_refused() {
    let replace = |from: &str, to: &str| {
        let damaged = HOLDER_JWK.replace(from, to);
        assert_eq!(Format::detect(damaged.as_bytes()), Format::HolderKey);
        Credential::read(damaged.as_bytes()).unwrap_err().problem
    };
    for (from, to) in [("5K5S", "5K5T"), ("TCAE", "TCAF"), ("ZxjiW", "ZxjiX"), ("TCAE", "")] {
        assert_eq!(replace(from, to), Problem::NotAKeyPair);
    }
    assert!(matches!(replace("\"P-256\"", "\"P-384\""), Problem::Unsupported { what: "crv", .. }));
    assert!(matches!(replace("\"EC\"", "\"OKP\""), Problem::Unsupported { what: "kty", .. }));
    assert_eq!(replace("\"x\"", "\"z\""), Problem::Missing("x"));
    assert_eq!(replace("5K5S", "!"), Problem::Wrong { what: "d", expected: "base64url" });
    assert!(matches!(replace("\"EC\",", "\"EC\""), Problem::NotJson { .. }));
}
