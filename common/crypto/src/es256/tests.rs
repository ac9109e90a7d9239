use proptest::prelude::*;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::*;

/// RFC 6979, A.2.5: the signature of "sample" has a high `s`.
const PUBLIC: &str = "0460fed4ba255a9d31c961eb74c6356d68c049b8923b61fa6ce669622e60f29fb6\
                      7903fe1008b8bc99a41ae9e95628bc64f2f1b20c2d7e9f5177a3c294d4462299";
const SAMPLE: &str = "efd48b2aacb6a8fd1140dd9cd45e81d69d2c877b56aaf991c34d0ea84eaf3716\
                      f7cb1c942d657c41d436c7a1b6e29f65f3e900dbb9aff4064dc4ab2f843acda8";

fn sample() -> (PublicKey, Signature) {
    let public = PublicKey::parse(&hex::decode(PUBLIC).unwrap()).unwrap();
    (public, hex::decode(SAMPLE).unwrap().try_into().unwrap())
}

#[test]
fn a_high_s_is_foreign_only_and_lowering_it_makes_it_ours() {
    let (public, high) = sample();
    assert_eq!(verify_foreign(&public, b"sample", &high), Ok(()));
    assert_eq!(verify_own(&public, b"sample", &high), Err(CryptoError::BadSignature));
    let low = lowered(high);
    assert_ne!(low, high);
    assert_eq!(verify_own(&public, b"sample", &low), Ok(()));
    assert_eq!(verify_foreign(&public, b"sample", &low), Ok(()));
    assert_eq!(lowered(low), low);
}

/// `s` and `n − s` add up to `n`, so they change places at the middle of the range.
#[test]
fn the_middle_of_the_range() {
    let mut half = [1; 64];
    half[32..].copy_from_slice(&HALF_ORDER);
    assert!(is_low(&half));
    let mut above = half;
    above[63] += 1;
    assert!(!is_low(&above));
    assert_eq!(lowered(above), half);
    let mut order = half;
    order[32..].copy_from_slice(&ORDER);
    assert_eq!(lowered(order)[32..], [0; 32]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn own_signatures_verify(seed in any::<u64>(), message: Vec<u8>) {
        let mut rng = StdRng::seed_from_u64(seed);
        let key = SoftwareKey::generate(&mut rng);
        let signature = key.sign(&mut rng, &message).unwrap();
        prop_assert_eq!(verify_own(key.public(), &message, &signature), Ok(()));
        let other = SoftwareKey::generate(&mut rng);
        let refused = verify_own(other.public(), &message, &signature);
        prop_assert_eq!(refused, Err(CryptoError::BadSignature));
    }
}

#[test]
fn signatures_of_keystores_are_converted_from_der_and_lowered() {
    let mut low = [0; 64];
    (low[0], low[31], low[63]) = (0x80, 1, 5);
    let high = other_form(low);
    let der = |r: &[u8], s: &[u8]| {
        let integers = [&[2, r.len() as u8], r, &[2, s.len() as u8], s].concat();
        [&[0x30, integers.len() as u8], &integers[..]].concat()
    };
    let (r, high_s) = ([&[0], &low[..32]].concat(), [&[0], &high[32..]].concat());
    for form in [low.to_vec(), high.to_vec(), der(&r, &[5]), der(&r, &high_s)] {
        assert_eq!(normalize(&form), Some(low));
    }
    let whole = der(&r, &high_s);
    for length in (0..whole.len()).filter(|length| *length != 64) {
        assert_eq!(normalize(&whole[..length]), None);
    }
    assert_eq!(normalize(&der(&[1; 33], &[5])), None);
    assert!(is_on_curve(&crate::LocalKey::anchor()));
}
