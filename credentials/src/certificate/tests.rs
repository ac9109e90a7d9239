use x509_parser::prelude::{Pem, X509Certificate};

use super::is_signed_by;

/// The common name of each self-signed certificate begins with the expected result.
#[test]
fn certificates_verify_exactly_as_in_x509_parser() {
    let file = include_bytes!("../../tests/vectors/authorities.pem");
    let blocks: Vec<Pem> = Pem::iter_from_buffer(file).map(Result::unwrap).collect();
    let all: Vec<X509Certificate<'_>> =
        blocks.iter().map(|pem| pem.parse_x509().unwrap()).collect();
    assert_eq!(all.len(), 19);

    for certificate in &all {
        let name = certificate.subject().to_string();
        assert_eq!(
            is_signed_by(certificate, certificate),
            name.starts_with("CN=accepted"),
            "{name}"
        );
        for issuer in &all {
            let expected = certificate.verify_signature(Some(issuer.public_key())).is_ok();
            assert_eq!(is_signed_by(certificate, issuer), expected, "{name}, {}", issuer.subject());
        }
    }
}
