//! Tests of the server's encryption layer: epoch keys, data keys, the keyring, session tokens.

use std::sync::Arc;

use rand::SeedableRng;
use rand::rngs::StdRng;
use types::{Argon2Cost, Ciphertext, LinkHash, MemberId, Secret, WalletId};

use super::*;
use crate::es256::SoftwareKey;
use crate::{CryptoError, Secret32, Session, SessionRefused};

const WALLET: WalletId = WalletId::from_bytes([1; 32]);
const NOW_S: u64 = 1_800_000_000;

fn rng() -> StdRng {
    StdRng::seed_from_u64(1)
}

fn unlocked(rng: &mut StdRng, epoch: u32) -> ServerKeyring {
    let keyring = ServerKeyring::locked();
    keyring.unlock(Arc::new(EpochKey::generate(rng, epoch)));
    keyring
}

#[test]
fn an_epoch_key_opens_with_every_spelling_of_its_passphrase_and_no_other() {
    let mut rng = rng();
    let key = EpochKey::generate(&mut rng, 3);
    let passphrase = Secret::new("schön".into());
    let file = key.to_encrypted_file(&mut rng, &passphrase, Argon2Cost::FLOOR);
    assert!(
        EpochKey::is_encrypted_file(&file) && !EpochKey::is_encrypted_file(key.to_file().expose())
    );
    for spelling in [passphrase, Secret::new("\u{feff}scho\u{308}n".into())] {
        let read = EpochKey::from_encrypted_file(&spelling, &file).unwrap();
        assert_eq!(read.to_file().expose(), key.to_file().expose());
    }
    let wrong = Secret::new("schon".into());
    let refused = EpochKey::from_encrypted_file(&wrong, &file).map(drop);
    assert_eq!(refused, Err(CryptoError::DoesNotOpen));
}

#[test]
fn a_key_gives_those_of_later_epochs_and_wraps_for_one_wallet_and_epoch() {
    let mut rng = rng();
    let (second, secret) = (EpochKey::generate(&mut rng, 2), Secret32::random(&mut rng));
    let (third, fifth) = (second.advance(3).unwrap(), second.advance(5).unwrap());
    let wrapped = fifth.wrap(&mut rng, &WALLET, &secret);

    assert!(third.advance(2).is_none());
    assert_eq!(
        third.advance(5).unwrap().open(&WALLET, &wrapped).unwrap().expose(),
        secret.expose()
    );
    assert!(
        third.open(&WALLET, &wrapped).is_err()
            && fifth.open(&WalletId::from_bytes([2; 32]), &wrapped).is_err()
    );
    assert!(
        EpochKey::new(5, Secret32::new(third.secret().expose())).open(&WALLET, &wrapped).is_err()
    );
}

#[test]
fn an_activity_opens_with_its_key_at_its_head_and_has_its_own_salt() {
    let mut rng = rng();
    let (key, other) = (DataKey::generate(&mut rng), DataKey::generate(&mut rng));
    let (encrypted, salt) = key.encrypt_activity(&mut rng, 7, b"content");

    assert_eq!(key.open_activity(7, &encrypted), Ok((b"content".to_vec(), salt)));
    assert!(
        key.open_activity(8, &encrypted).is_err() && other.open_activity(7, &encrypted).is_err()
    );
    assert!(key.open_activity(7, &Ciphertext::new([0; 15])).is_err());
    assert_ne!(key.encrypt_activity(&mut rng, 7, b"content").1, salt);
}

/// Restarts, restores and cloned machines repeat a random generator.
#[test]
fn a_repeated_random_generator_repeats_no_key_for_other_content() {
    let key = DataKey::generate(&mut rng());
    let nonce = |count: u32| {
        key.encrypt_activity(&mut rng(), 1, &count.to_be_bytes()).0.as_bytes()[..16].to_vec()
    };
    assert_eq!((0..100_000).map(nonce).collect::<std::collections::HashSet<_>>().len(), 100_000);
}

fn session() -> Session {
    Session {
        wallet: WALLET,
        member: MemberId::from_bytes([3; 16]),
        link: LinkHash::from_bytes([4; 32]),
        key: *SoftwareKey::generate(&mut rng()).public(),
        expires_s: NOW_S + 900,
    }
}

#[test]
fn a_token_is_checked_by_any_server_with_the_key() {
    let (one, same) = (unlocked(&mut rng(), 1), unlocked(&mut rng(), 1));
    let token = session().issue(&one).unwrap();
    assert_eq!(Session::check(&same, &token, NOW_S + 899), Ok(session()));
    let locked = ServerKeyring::locked();
    let stranger = unlocked(&mut StdRng::seed_from_u64(9), 1);
    for (keyring, now_s, refused) in [
        (&same, NOW_S + 900, SessionRefused::Expired),
        (&locked, NOW_S, SessionRefused::Keyring(KeyringError::Locked)),
        (&stranger, NOW_S, SessionRefused::Invalid),
        (&unlocked(&mut rng(), 2), NOW_S, SessionRefused::Invalid),
    ] {
        assert_eq!(Session::check(keyring, &token, now_s), Err(refused));
    }
    assert_eq!(session().issue(&locked).err(), Some(KeyringError::Locked));
}

#[test]
fn no_character_of_a_token_can_be_altered() {
    let keyring = unlocked(&mut rng(), 1);
    let token = session().issue(&keyring).unwrap();
    let altered = (0..token.len()).map(|at| {
        let other = if token.as_bytes()[at] == b'A' { "B" } else { "A" };
        [&token[..at], other, &token[at + 1..]].concat()
    });
    let damaged = ["", "A", &token[1..], &token[..token.len() - 1], &format!("{token}A")];
    for refused in altered.chain(damaged.map(str::to_owned)) {
        assert_eq!(
            Session::check(&keyring, &refused, NOW_S),
            Err(SessionRefused::Invalid),
            "{refused}"
        );
    }
}
