use proptest::prelude::*;
use rand::SeedableRng;
use rand::rngs::StdRng;
use types::{Purpose, RecordId, WalletId};

use super::*;

fn rng() -> StdRng {
    StdRng::seed_from_u64(1)
}

/// Two or three values for each field, so that many pairs differ in one field only.
fn headers() -> Vec<EnvelopeHeader> {
    let mut headers = vec![];
    for purpose in Purpose::ALL {
        for [wallet, id, version, generation] in
            (0..36).map(|n| [n % 2, n / 2 % 2, n / 4 % 3, n / 12])
        {
            let id = RecordId::from_bytes([id; 16]);
            let (version, generation) = (version.into(), generation.into());
            let header = EnvelopeHeader::new(purpose, WalletId::from_bytes([wallet; 32]));
            headers.push(EnvelopeHeader { id, version, generation, ..header });
        }
    }
    headers
}

fn record() -> EnvelopeHeader {
    let header = EnvelopeHeader::new(Purpose::Record, WalletId::from_bytes([1; 32]));
    EnvelopeHeader { version: 1, generation: 1, ..header }
}

/// An envelope opens in its own context only. In any other it fails, both unchanged and with its header
/// rewritten.
#[test]
fn an_envelope_opens_in_no_other_context() {
    let key = Secret32::new(&[1; 32]);
    let mut contexts = 0;
    for own in headers() {
        let content = vec![7; if own.purpose == Purpose::History { 32 } else { 1024 }];
        let bytes = encrypt(&mut rng(), &key, &own, &content);
        if Envelope::parse(&bytes).is_err() {
            continue; // Not well-formed for its purpose.
        }
        contexts += 1;
        for asked in headers() {
            let opened = open(&key, &asked, &bytes);
            if own == asked {
                assert_eq!(opened.unwrap().expose(), content);
                continue;
            }
            assert_eq!(opened.map(drop), Err(CryptoError::DoesNotOpen), "{own:?} as {asked:?}");
            let moved = [&asked.encode()[..], &bytes[EnvelopeHeader::LEN..]].concat();
            assert!(open(&key, &asked, &moved).is_err(), "{own:?} moved to {asked:?}");
        }
    }
    assert!(contexts > 100, "only {contexts} contexts are well-formed");
}

/// A cloned machine repeats its random numbers. Even then a key and nonce repeat only for the same content in
/// the same context under the same key.
#[test]
fn a_cloned_random_source_repeats_only_identical_messages() {
    let salt = |key: u8, version: u64, content: u8| {
        let header = EnvelopeHeader { version, ..record() };
        let bytes = encrypt(&mut rng(), &Secret32::new(&[key; 32]), &header, &[content; 1024]);
        let other_key = open(&Secret32::new(&[9; 32]), &header, &bytes).map(drop);
        assert_eq!(other_key, Err(CryptoError::DoesNotOpen));
        bytes[68..100].to_vec()
    };
    let first = salt(1, 1, 7);
    assert_eq!(first, salt(1, 1, 7));
    for other in [salt(1, 1, 8), salt(1, 2, 7), salt(2, 1, 7)] {
        assert_ne!(first, other);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    /// Any change of any byte is refused.
    #[test]
    fn no_byte_can_be_altered(at in 0..1172_usize, mask in 1..=u8::MAX) {
        let key = Secret32::new(&[1; 32]);
        let mut bytes = encrypt(&mut rng(), &key, &record(), &[7; 1024]);
        prop_assert_eq!(bytes.len(), 1172);
        bytes[at] ^= mask;
        prop_assert!(open(&key, &record(), &bytes).is_err());
    }
}

/// After the header, a changed bit gives the same error in salt, commitment, ciphertext and tag.
#[test]
fn every_flipped_bit_gives_one_error_and_no_cut_envelope_opens() {
    let key = Secret32::new(&[1; 32]);
    let bytes = encrypt(&mut rng(), &key, &record(), &[7; 1024]);

    for bit in EnvelopeHeader::LEN * 8..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(
            open(&key, &record(), &flipped).map(drop),
            Err(CryptoError::DoesNotOpen),
            "{bit}"
        );
    }
    for length in 0..bytes.len() {
        assert!(open(&key, &record(), &bytes[..length]).is_err(), "{length} bytes");
    }
}

/// Bytes 4 to 6 are the format and the suite.
#[test]
fn no_other_format_or_suite_is_parsed() {
    let key = Secret32::new(&[1; 32]);
    let bytes = encrypt(&mut rng(), &key, &record(), &[7; 1024]);

    for (at, mask) in (4..7).flat_map(|at| (1..=u8::MAX).map(move |mask| (at, mask))) {
        let mut other = bytes.clone();
        other[at] ^= mask;
        assert!(
            matches!(open(&key, &record(), &other), Err(CryptoError::Format(_))),
            "{at} {mask}"
        );
    }
}
