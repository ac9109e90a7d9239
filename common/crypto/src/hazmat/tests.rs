//! Tests of both back ends, with published vectors and against each other.

mod jwe;
mod schemes;
mod wycheproof;

use proptest::prelude::*;
use proptest::sample::Index;
use rand::rngs::StdRng;
use rand::{CryptoRng, SeedableRng};

use super::{NONCE_LEN, POINT_LEN, SIGNATURE_LEN, aws, rustcrypto};
use crate::secret::Secret32;

type Encrypt = fn(&[u8; 32], &[u8; NONCE_LEN], &[u8], &[u8]) -> Vec<u8>;
type Open = fn(&[u8; 32], &[u8; NONCE_LEN], &[u8], &[u8]) -> Option<Vec<u8>>;
type Sign = fn(&[u8; 32], &mut dyn CryptoRng, &[u8]) -> Option<[u8; SIGNATURE_LEN]>;

/// The functions of a back end, so that one test can run on both.
struct Backend {
    name: &'static str,
    hmac: fn(&[u8], &[&[u8]]) -> Secret32,
    expand: fn(&[u8; 32], &[&[u8]], &mut [u8]),
    encrypt: Encrypt,
    open: Open,
    on_curve: fn(&[u8; POINT_LEN]) -> bool,
    verify: fn(&[u8; POINT_LEN], &[u8], &[u8; SIGNATURE_LEN]) -> bool,
    sign: Sign,
    /// Public key as computed by the signing code and by the key agreement code.
    publics: fn(&[u8; 32]) -> [Option<[u8; POINT_LEN]>; 2],
    agree: fn(&[u8; 32], &[u8; POINT_LEN]) -> Option<[u8; 32]>,
    scalar_of_pkcs8: fn(&[u8]) -> Option<Secret32>,
}

macro_rules! backend {
    ($module:ident) => {
        Backend {
            name: stringify!($module),
            hmac: $module::hmac,
            expand: $module::expand,
            encrypt: |key, nonce, aad, text| {
                let mut encrypted = text.to_vec();
                let tag = $module::encrypt_gcm(key, nonce, aad, &mut encrypted);
                [encrypted, tag.to_vec()].concat()
            },
            open: |key, nonce, aad, encrypted| {
                $module::open_gcm(key, nonce, aad, encrypted).map(|text| text.expose().to_vec())
            },
            on_curve: $module::on_curve,
            verify: $module::verify,
            sign: |scalar, rng, message| {
                $module::SigningKey::from_scalar(scalar)?.sign(rng, message)
            },
            publics: |scalar| {
                let signing = $module::SigningKey::from_scalar(scalar).map(|key| key.public());
                [signing, $module::AgreementKey::from_scalar(scalar).map(|key| key.public())]
            },
            agree: |scalar, peer| {
                Some(*$module::AgreementKey::from_scalar(scalar)?.agree(peer)?.expose())
            },
            scalar_of_pkcs8: $module::scalar_of_pkcs8,
        }
    };
}

const BACKENDS: [Backend; 2] = [backend!(aws), backend!(rustcrypto)];

fn array<const N: usize>(text: &str) -> [u8; N] {
    hex::decode(text).unwrap().try_into().unwrap()
}

/// Order of the P-256 group, the upper bound of private scalars.
const ORDER: &str = "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551";
/// A P-256 key in PKCS #8 as OpenSSL writes it.
const PKCS8: &str = "308187020100301306072a8648ce3d020106082a8648ce3d030107046d306b020101042083766663d387de06b5b0454038e806ac4e444773753702e4a21f477118e8fbffa14403420004129fd1bb53c29669e034d84b480cde2bd39f85f3cf7d13d15a5d4eaad7dca9e62fcbbb6c90a6e3e85823404bb79f44cc51d362c18c5c5701f07de7031ff98bce";
const SCALAR: &str = "83766663d387de06b5b0454038e806ac4e444773753702e4a21f477118e8fbff";
/// A P-384 key.
const OTHER_CURVE: &str = "3081b6020100301006072a8648ce3d020106052b8104002204819e30819b020101043052398431f2d72f6e85e84b95457521a573bc0b0f9e58e6a2bc8ec9d9d83b0eb12f52b4328dfa4eb71d1c26dc449ff4b2a16403620004a5d10f304f48056430c46949a3adddbf05b6b3baee8524ef3725fadb81ca6b563f1a53403740e4abcc8d71c6cd860231e2b1d36ac9d7c5602432a9decda2f006fb8b9ead8d3e7a957b97d412187c93a6ee597724f1564c3c3b91e1bcfeea39c6";

/// Private scalars at both ends of the range and beyond, and a point with every first byte: only 04 is valid.
#[test]
fn both_accept_the_same_keys_and_points() {
    let order: [u8; 32] = array(ORDER);
    let (mut below, mut above, mut one) = (order, order, [0; 32]);
    below[31] -= 1;
    above[31] += 1;
    one[31] = 1;
    for Backend { name, publics, on_curve, agree, .. } in BACKENDS {
        assert!([one, below].iter().all(|scalar| publics(scalar)[0].is_some()), "{name}");
        for scalar in [[0; 32], order, above, [0xff; 32]] {
            assert_eq!(publics(&scalar), [None, None], "{name}");
        }
        let mut point = publics(&one)[0].unwrap();
        for first in 0..=u8::MAX {
            point[0] = first;
            assert_eq!(on_curve(&point), first == 4, "{name} {first}");
            assert_eq!(agree(&below, &point).is_some(), first == 4, "{name} {first}");
        }
    }
}

#[test]
fn both_read_the_same_key_files() {
    let pkcs8 = hex::decode(PKCS8).unwrap();
    for Backend { name, scalar_of_pkcs8, publics, .. } in BACKENDS {
        let scalar = scalar_of_pkcs8(&pkcs8).unwrap();
        assert_eq!(*scalar.expose(), array(SCALAR), "{name}");
        let [signing, agreement] = publics(scalar.expose());
        assert!(signing == agreement && pkcs8.ends_with(&signing.unwrap()), "{name}");
        // The public key in the file must match the private key.
        let mut other = pkcs8.clone();
        other[40] ^= 1;
        assert!(scalar_of_pkcs8(&other).is_none(), "{name}");
        assert!(scalar_of_pkcs8(&hex::decode(OTHER_CURVE).unwrap()).is_none(), "{name}");
        assert!((0..pkcs8.len()).all(|end| scalar_of_pkcs8(&pkcs8[..end]).is_none()), "{name}");
    }
}

/// Up to two changed bytes: close enough to valid input to pass the first check.
fn flips() -> impl Strategy<Value = Vec<(Index, u8)>> {
    prop::collection::vec((any::<Index>(), 1..=u8::MAX), 0..3)
}

fn flip(bytes: &mut [u8], flips: &[(Index, u8)]) {
    for (at, mask) in flips {
        bytes[at.index(bytes.len())] ^= mask;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// Both back ends accept the signatures of either. For a damaged one they agree, and accept it only if
    /// nothing was changed after all.
    #[test]
    fn signatures(
        seed in any::<u64>(), message in prop::collection::vec(any::<u8>(), 0..200),
        in_signature in flips(), in_public in flips(),
    ) {
        let mut rng = StdRng::seed_from_u64(seed);
        let scalar = *Secret32::random(&mut rng).expose();
        for maker in BACKENDS {
            let Some(original) = (maker.sign)(&scalar, &mut rng, &message) else { continue };
            let key = (maker.publics)(&scalar)[0].unwrap();
            let (mut signature, mut public) = (original, key);
            flip(&mut signature, &in_signature);
            flip(&mut public, &in_public);
            let on_curve = (maker.on_curve)(&public);
            for other in BACKENDS {
                prop_assert_eq!((other.publics)(&scalar), [Some(key), Some(key)]);
                let accepted = (other.verify)(&public, &message, &signature);
                prop_assert_eq!(accepted, signature == original && public == key);
                prop_assert_eq!((other.on_curve)(&public), on_curve);
            }
        }
    }

    /// Both sides of a key agreement compute the same secret on both back ends. Both refuse a damaged point.
    #[test]
    fn agreement(seed in any::<u64>(), in_public in flips()) {
        let mut rng = StdRng::seed_from_u64(seed);
        let [mine, theirs] = [(); 2].map(|()| *Secret32::random(&mut rng).expose());
        let [one, other] = BACKENDS;
        if let [Some(my_public), Some(mut their_public)] =
            [mine, theirs].map(|scalar| (one.publics)(&scalar)[1])
        {
            let shared = (one.agree)(&mine, &their_public);
            prop_assert!(shared.is_some());
            prop_assert_eq!(shared, (other.agree)(&theirs, &my_public));
            flip(&mut their_public, &in_public);
            let damaged = (one.agree)(&mine, &their_public);
            prop_assert_eq!(damaged, (other.agree)(&mine, &their_public));
        }
    }

    /// Both back ends produce the same ciphertext and open it. Both refuse it if any part is damaged or cut.
    #[test]
    fn encryption(
        mut key in any::<[u8; 32]>(), mut nonce in any::<[u8; 12]>(),
        mut aad in prop::collection::vec(any::<u8>(), 1..100),
        text in prop::collection::vec(any::<u8>(), 0..3000), part in 0..4, damage in flips(),
    ) {
        let [one, other] = BACKENDS;
        let mut encrypted = (one.encrypt)(&key, &nonce, &aad, &text);
        prop_assert_eq!(&encrypted, &(other.encrypt)(&key, &nonce, &aad, &text));
        let before = (key, nonce, aad.clone(), encrypted.clone());
        match part {
            0 => flip(&mut key, &damage),
            1 => flip(&mut nonce, &damage),
            2 => flip(&mut aad, &damage),
            _ => flip(&mut encrypted, &damage),
        }
        let expected = (before == (key, nonce, aad.clone(), encrypted.clone())).then_some(text);
        for Backend { open, .. } in BACKENDS {
            prop_assert_eq!(&open(&key, &nonce, &aad, &encrypted), &expected);
            prop_assert_eq!(open(&key, &nonce, &aad, &encrypted[..encrypted.len().min(20) - 1]), None);
        }
    }
}
