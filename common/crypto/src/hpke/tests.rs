//! Tests against the `hpke` crate, a second implementation of the same suite.

use hpke::aead::AesGcm256;
use hpke::kdf::HkdfSha256;
use hpke::kem::DhP256HkdfSha256;
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable};
use proptest::prelude::*;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::*;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// This module and the `hpke` crate open each other's messages and derive the same keys.
    #[test]
    fn the_hpke_crate_agrees(
        seed in any::<u64>(),
        has_psk in any::<bool>(),
        info in prop::collection::vec(any::<u8>(), 0..100),
        aad in prop::collection::vec(any::<u8>(), 0..100),
        text in prop::collection::vec(any::<u8>(), 0..100),
    ) {
        let mut rng = StdRng::seed_from_u64(seed);
        let ikm = Secret32::random(&mut rng);
        let (private, public) = DhP256HkdfSha256::derive_keypair(ikm.expose());
        let (_, ours) = derive_key_pair(&ikm);
        prop_assert_eq!(&public.to_bytes()[..], &ours.public()[..]);

        let key = Secret32::random(&mut rng);
        let psk = has_psk.then_some((&key, &b"id"[..]));
        let bundle = psk.map(|(key, id)| hpke::PskBundle::new(key.expose(), id).unwrap());
        let (enc, ct) = encrypt(psk, &mut rng, &ours.public(), &info, &aad, &text).unwrap();
        let theirs = <DhP256HkdfSha256 as Kem>::EncappedKey::from_bytes(&enc).unwrap();
        let opened = hpke::single_shot_open::<AesGcm256, HkdfSha256, DhP256HkdfSha256>(
            &bundle.map_or(OpModeR::Base, OpModeR::Psk), &private, &theirs, &info, &ct, &aad,
        );
        prop_assert_eq!(opened.unwrap(), text.clone());

        let (enc, ct) = hpke::single_shot_seal_with_rng::<AesGcm256, HkdfSha256, DhP256HkdfSha256>(
            &bundle.map_or(OpModeS::Base, OpModeS::Psk), &public, &info, &text, &aad, &mut rng,
        ).unwrap();
        let enc: [u8; POINT_LEN] = enc.to_bytes().as_slice().try_into().unwrap();
        let agree = |enc: &[u8; POINT_LEN]| ours.agree(enc).ok_or(CryptoError::DoesNotOpen);
        let opened = open(psk, agree, &ours.public(), &enc, &info, &aad, &ct).unwrap();
        prop_assert_eq!(opened.expose(), &text[..]);
    }
}

#[test]
fn a_recipient_off_the_curve_is_refused() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut point = [1; POINT_LEN];
    point[0] = 4;
    assert!(encrypt(None, &mut rng, &point, b"", b"", b"text").is_none());
}
