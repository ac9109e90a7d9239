use rand::SeedableRng;
use rand::rngs::StdRng;

use super::*;

fn key() -> SoftwareKey {
    SoftwareKey::from_bytes(Secret32::new(&[7; 32])).unwrap()
}

fn encrypted(key: PublicKey, encryption: Encryption) -> Result<String, CryptoError> {
    let recipient = Recipient { key, key_id: Some("one".into()), encryption };
    encrypt(&mut StdRng::seed_from_u64(1), &recipient, b"Alice", b"", b"content")
}

/// Made with Python's `cryptography`, with `apu` and `apv`.
#[test]
fn both_ciphers_of_another_implementation_are_decrypted() {
    for jwe in [
        "eyJhbGciOiJFQ0RILUVTIiwiZW5jIjoiQTEyOEdDTSIsImFwdSI6IlFXeHBZMlUiLCJhcHYiOiJRbTlpIiwiZX\
         BrIjp7Imt0eSI6IkVDIiwiY3J2IjoiUC0yNTYiLCJ4IjoiUUpmUHlFRHZwS1lzZFN1TDhYN1BkRm1Db2NwVlpB\
         bDZtQWNlN0VyTlRqZyIsInkiOiJObHFyQm1qby1Zb2pzOEJWcGlNQUpFeHBzWnZJYVc1QS1iaWlXX0VvVVVNIn\
         19..AQEBAQEBAQEBAQEB.vCfFXKqeWg.yUMaGXAidCGb-Dt472prCw",
        "eyJhbGciOiJFQ0RILUVTIiwiZW5jIjoiQTI1NkdDTSIsImFwdSI6IlFXeHBZMlUiLCJhcHYiOiJRbTlpIiwiZX\
         BrIjp7Imt0eSI6IkVDIiwiY3J2IjoiUC0yNTYiLCJ4IjoiUUpmUHlFRHZwS1lzZFN1TDhYN1BkRm1Db2NwVlpB\
         bDZtQWNlN0VyTlRqZyIsInkiOiJObHFyQm1qby1Zb2pzOEJWcGlNQUpFeHBzWnZJYVc1QS1iaWlXX0VvVVVNIn\
         19..AQEBAQEBAQEBAQEB.y4YDp4F_3A.DdDbs_-4_sVqFQ1t4sO-lQ",
    ] {
        assert_eq!(decrypt(&key(), jwe).unwrap().expose(), b"content");
    }
}

#[test]
fn a_jwe_opens_only_unchanged_and_with_its_key() {
    let other = SoftwareKey::from_bytes(Secret32::new(&[8; 32])).unwrap();
    for encryption in Encryption::ALL {
        let jwe = encrypted(*key().public(), encryption).unwrap();
        assert_eq!(decrypt(&key(), &jwe).unwrap().expose(), b"content");
        assert_eq!(key_id(&jwe).as_deref(), Some("one"));
        assert_eq!(decrypt(&other, &jwe).err(), Some(DecryptError::DoesNotOpen));
        for at in 0..jwe.len() {
            let mut changed = jwe.clone();
            changed.replace_range(at..=at, if &jwe[at..=at] == "A" { "B" } else { "A" });
            assert!(decrypt(&key(), &changed).is_err(), "{at}");
        }
    }
}

#[test]
fn other_algorithms_and_points_off_the_curve_are_refused() {
    let no_point = PublicKey::parse(&[4; 65]).unwrap();
    assert!(matches!(encrypted(no_point, Encryption::A128Gcm), Err(CryptoError::BadKey(_))));
    let jwe = encrypted(*key().public(), Encryption::A128Gcm).unwrap();
    let (first, rest) = jwe.split_once('.').unwrap();
    for (name, value, error) in [
        ("alg", json!("ECDH-ES+A128KW"), DecryptError::Unsupported),
        ("enc", json!("A128CBC-HS256"), DecryptError::Unsupported),
        ("zip", json!("DEF"), DecryptError::Unsupported),
        ("crit", json!(["exp"]), DecryptError::Unsupported),
        ("apu", json!(1), DecryptError::Malformed),
        ("epk", jwk::encode(&no_point), DecryptError::DoesNotOpen),
    ] {
        let mut header = header(first).unwrap();
        header[name] = value;
        let changed = format!("{}.{rest}", jws::encode(header.to_string()));
        assert_eq!(decrypt(&key(), &changed).err(), Some(error), "{name}");
    }
}
