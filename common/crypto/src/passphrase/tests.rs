use super::*;

/// Parameters of the format at the minimum cost. OpenSSL computed the expected value.
#[test]
fn argon2id_as_the_format_uses_it() {
    let front = PassphraseFront { salt: [7; 16], cost: Argon2Cost::FLOOR };
    let key = argon2id(&front, b"correct horse battery staple");
    let expected = "0b167e20ffb8a31f75eb3e471872ba0a5747d56ec494db5becb07108141bff24";
    assert_eq!(hex::encode(key.expose()), expected);
}

#[test]
fn a_key_file_with_a_cost_out_of_bounds_is_refused_before_the_derivation() {
    for (cost, rule) in [
        ([65_535, 3, 4], "memory must be 65536 to 1048576 KiB"),
        ([u32::MAX, 3, 4], "memory must be 65536 to 1048576 KiB"),
        ([65_536, 2, 4], "passes must be 3 to 16"),
        ([65_536, 17, 4], "passes must be 3 to 16"),
        ([65_536, 3, 1], "lanes must be 4"),
    ] {
        let file = [&[7; 16][..], cost.map(u32::to_be_bytes).as_flattened()].concat();

        let opened = crate::EpochKey::from_encrypted_file(&Secret::new(b"any".to_vec()), &file);

        let Err(CryptoError::Format(error)) = opened else { panic!("{cost:?} is parsed") };
        assert!(error.to_string().contains(rule), "{error}");
    }
}
