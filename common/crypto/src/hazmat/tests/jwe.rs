//! The primitives of JWE on both back ends.

use proptest::collection::vec;
use proptest::prelude::*;

use super::{array, aws, flip, flips, rustcrypto};

/// RFC 7914, section 11, and RFC 3394, section 4.1.
#[test]
fn both_derive_and_wrap_keys_as_published() {
    for pbkdf2 in [aws::pbkdf2, rustcrypto::pbkdf2] {
        let key = pbkdf2(b"passwd", b"salt", 1.try_into().unwrap());
        assert_eq!(*key.expose(), array("55ac046e56e3089fec1691c22544b605"));
    }
    let wrapping = array("000102030405060708090a0b0c0d0e0f");
    let key = array("00112233445566778899aabbccddeeff");
    for wrap_key in [aws::wrap_key, rustcrypto::wrap_key] {
        let wrapped = wrap_key(&wrapping, &key);
        assert_eq!(wrapped, array("1fa68b0a8112b447aef34bd8fb5a7b829d3e862371d2cfe5"));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn both_derive_the_same_key(
        password in vec(any::<u8>(), 0..100), salt in vec(any::<u8>(), 0..100), iterations in 1..20u32,
    ) {
        let [one, other] = [aws::pbkdf2, rustcrypto::pbkdf2]
            .map(|pbkdf2| *pbkdf2(&password, &salt, iterations.try_into().unwrap()).expose());
        prop_assert_eq!(one, other);
    }

    #[test]
    fn both_unwrap_only_an_intact_key(
        wrapping in any::<[u8; 16]>(), key in any::<[u8; 16]>(), damage in flips(),
    ) {
        let original = aws::wrap_key(&wrapping, &key);
        prop_assert_eq!(original, rustcrypto::wrap_key(&wrapping, &key));
        let mut wrapped = original;
        flip(&mut wrapped, &damage);
        for unwrap_key in [aws::unwrap_key, rustcrypto::unwrap_key] {
            let found = unwrap_key(&wrapping, &wrapped).map(|key| *key.expose());
            prop_assert_eq!(found, (wrapped == original).then_some(key));
        }
    }

    #[test]
    fn both_open_only_an_intact_text(
        key in any::<[u8; 16]>(), nonce in any::<[u8; 12]>(), aad in vec(any::<u8>(), 0..100),
        text in vec(any::<u8>(), 0..300), damage in flips(),
    ) {
        let [original, mut encrypted] = [aws::encrypt_gcm_128, rustcrypto::encrypt_gcm_128].map(|encrypt| {
            let mut encrypted = text.clone();
            let tag = encrypt(&key, &nonce, &aad, &mut encrypted);
            [&encrypted[..], &tag].concat()
        });
        prop_assert_eq!(&original, &encrypted);
        flip(&mut encrypted, &damage);
        for open in [aws::open_gcm_128, rustcrypto::open_gcm_128] {
            let found = open(&key, &nonce, &aad, &encrypted).map(|text| text.expose().to_vec());
            prop_assert_eq!(found, (encrypted == original).then(|| text.clone()));
        }
    }
}
