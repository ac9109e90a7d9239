use rand::SeedableRng;
use rand::rngs::StdRng;

use super::*;

#[test]
fn keys_and_local_values_open_in_their_own_context_only() {
    let mut rng = StdRng::seed_from_u64(1);
    let [keys, other] = [(); 2].map(|()| DeviceKeys::generate(&mut rng));
    let passphrase = Secret::new(b"correct horse battery staple".to_vec());
    let encrypted = keys.encrypt(&mut rng, &passphrase, Argon2Cost::FLOOR);
    let opened = DeviceKeys::open(&passphrase, &keys.member.id(), &encrypted).unwrap();
    assert_eq!(opened.to_plain().expose(), keys.to_plain().expose());
    let wrong = Secret::new(b"correct horse battery stable".to_vec());
    for (passphrase, device) in [(&passphrase, &other), (&wrong, &keys)] {
        let refused = DeviceKeys::open(passphrase, &device.member.id(), &encrypted).map(drop);
        assert_eq!(refused, Err(CryptoError::DoesNotOpen));
    }

    let (wallet, id) = (WalletId::from_bytes([1; 32]), RecordId::from_bytes([2; 16]));
    let encrypted = keys.local.encrypt(&mut rng, &wallet, &id, 1, b"value").unwrap();
    assert_eq!(keys.local.open(&wallet, &id, 1, &encrypted).unwrap().expose(), b"value");
    for refused in [
        keys.local.open(&wallet, &id, 2, &encrypted),
        keys.local.open(&wallet, &RecordId::ZERO, 1, &encrypted),
        keys.local.open(&WalletId::ZERO, &id, 1, &encrypted),
        other.local.open(&wallet, &id, 1, &encrypted),
    ] {
        assert_eq!(refused.map(drop), Err(CryptoError::DoesNotOpen));
    }
}
