#![allow(clippy::unwrap_used)]
//! Keyrings with key files. `tests/tests/custody` has the other providers, with real servers.

use std::path::Path;
use std::sync::atomic::AtomicUsize;

use crypto::shamir;
use rand::SeedableRng;
use rand::rngs::StdRng;
use types::{Argon2Cost, ClusterId, Secret};

use super::*;
use crate::UnlockError;

const WALLET: WalletId = WalletId::from_bytes([1; 32]);

/// A seal whose file, named like it, is written unless it exists.
fn seal(dir: &Path, name: &str) -> Seal {
    let path = dir.join(name);
    if !path.exists() {
        let key = EpochKey::generate(&mut StdRng::seed_from_u64(name.len() as u64), 1);
        std::fs::write(&path, key.to_file().expose()).unwrap();
    }
    Seal::new(name, KeyFile::open(&path, Protection::Plain).unwrap())
}

async fn load(keyring: &Keyring, epochs: &Epochs) {
    keyring.set_epochs(|| Some((1, Epochs::parse(&epochs.encode()).unwrap())));
    keyring.open_epochs().await.unwrap();
}

/// Epoch 1 of the first seal, and epoch 2 of all.
async fn rotate(keyring: &Keyring) -> Epochs {
    let first = keyring.first_epoch(ClusterId::ZERO, 1).await.unwrap().unwrap();
    let epochs =
        Epochs(vec![first, keyring.create_epoch(2, false, ClusterId::ZERO, 2).await.unwrap()]);
    load(keyring, &epochs).await;
    epochs
}

fn data_key() -> Arc<DataKey> {
    Arc::new(DataKey::generate(&mut rand::rng()))
}

#[tokio::test]
async fn each_seal_alone_opens_a_rewrapped_key_and_the_root_key_stays() {
    let (dir, key) = (tempfile::tempdir().unwrap(), data_key());
    let both = Keyring::new(vec![seal(dir.path(), "one"), seal(dir.path(), "other")]);
    let (old, blinded) =
        (both.wrap(WALLET, &key).await.unwrap(), both.root().unwrap().blind("issuer", "ada"));
    let epochs = rotate(&both).await;

    let new = both.rewrap(WALLET, &old).await.unwrap();

    assert!(
        !both.is_settled(&old) && both.is_settled(&new) && both.drill(WALLET, &new).await.is_ok()
    );
    for name in ["one", "other"] {
        let alone = Keyring::new(vec![seal(dir.path(), name)]);
        load(&alone, &epochs).await;
        assert_eq!(alone.open(WALLET, &new).await.unwrap().key().expose(), key.key().expose());
        assert!(alone.open(WalletId::from_bytes([2; 32]), &new).await.is_err());
        assert_eq!(alone.root().unwrap().blind("issuer", "ada"), blinded);

        let partial = alone.wrap(WALLET, &key).await.unwrap();
        assert!(!both.is_settled(&partial) && both.drill(WALLET, &partial).await.is_err());
        assert!(both.is_settled(&both.rewrap(WALLET, &partial).await.unwrap()));
    }
}

#[tokio::test]
async fn a_destroyed_epoch_opens_nothing_from_memory_or_from_the_file() {
    let (dir, key) = (tempfile::tempdir().unwrap(), data_key());
    let keyring = Keyring::new(vec![seal(dir.path(), "one")]);
    let old = keyring.wrap(WALLET, &key).await.unwrap();
    let before = rotate(&keyring).await;
    let (new, mut epochs) = (keyring.rewrap(WALLET, &old).await.unwrap(), before.clone());
    keyring.open(WALLET, &old).await.unwrap();

    epochs.0[0].begin_destruction();
    load(&keyring, &epochs).await;
    keyring.destroy_due().await.unwrap();

    assert_eq!(keyring.open(WALLET, &old).await.err(), Some(KeyError::UnknownEpoch(1)));
    assert!(keyring.service.of(1).is_err());
    let restored = Keyring::new(vec![seal(dir.path(), "one")]);
    assert!(restored.open(WALLET, &old).await.is_err());
    load(&restored, &before).await;
    assert!(
        restored.open(WALLET, &old).await.is_err() && restored.open(WALLET, &new).await.is_ok()
    );
}

#[tokio::test]
async fn the_epochs_of_another_key_lock_a_keyring_and_never_advance_its_file() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut epochs = rotate(&Keyring::new(vec![seal(dir.path(), "one")])).await;
    epochs.0[0].begin_destruction();
    let file = EpochKey::generate(&mut rand::rng(), 1).to_file();
    std::fs::write(other.path().join("one"), file.expose()).unwrap();
    let stranger = Keyring::new(vec![seal(other.path(), "one")]);

    stranger.set_epochs(|| Some((1, epochs)));

    assert!(
        stranger.open_epochs().await.is_err()
            && stranger.is_locked()
            && stranger.destroy_due().await.is_err()
    );
    assert_eq!(std::fs::read(other.path().join("one")).unwrap(), file.expose());
}

#[tokio::test]
async fn a_wrong_key_file_beside_a_right_seal_wraps_nothing() {
    let (dir, other, key) =
        (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap(), data_key());
    let right = Keyring::new(vec![seal(dir.path(), "one"), seal(dir.path(), "other")]);
    let epochs = rotate(&right).await;
    let file = EpochKey::generate(&mut StdRng::seed_from_u64(99), 1).to_file();
    std::fs::write(other.path().join("one"), file.expose()).unwrap();
    let mixed = Keyring::new(vec![seal(other.path(), "one"), seal(dir.path(), "other")]);
    load(&mixed, &epochs).await;

    let wrapped = mixed.wrap(WALLET, &key).await.unwrap();

    assert!(mixed.has_other_key() && !right.has_other_key());
    assert_eq!(mixed.health()[0].1, Some(ProviderError::OtherKey));
    assert!(!right.is_settled(&wrapped) && mixed.rewrap(WALLET, &wrapped).await.is_err());
    assert!(mixed.create_epoch(3, false, ClusterId::ZERO, 3).await.is_err());
    right.drill(WALLET, &right.rewrap(WALLET, &wrapped).await.unwrap()).await.unwrap();
}

#[test]
fn shares_open_a_file_in_any_order_and_wrong_ones_do_not() {
    let (dir, mut rng) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(1));
    let (path, secret) = (dir.path().join("key"), Secret32::random(&mut rng));
    let encrypted = EpochKey::generate(&mut rng, 1).to_encrypted_file(
        &mut rng,
        &Secret::new(secret.expose().to_vec()),
        Argon2Cost::FLOOR,
    );
    std::fs::write(&path, &encrypted).unwrap();
    let set = *encrypted.first_chunk().unwrap();
    let mut split = |set| {
        shamir::split(&mut rng, &secret, set, 3, 5)
            .iter()
            .map(shamir::Share::to_text)
            .collect::<Vec<_>>()
    };
    let (shares, of_another_split, foreign) = (split(set), split(set), split([0; 8]));
    let file = KeyFile::open(&path, Protection::Shares).unwrap();
    let add = |share: &Secret| file.add_share(share);

    assert_eq!([add(&shares[4]), add(&shares[4]), add(&shares[0])], [Ok(2), Ok(2), Ok(1)]);
    assert_eq!(add(&foreign[1]), Err(UnlockError::ForeignShare));
    assert_eq!(add(&Secret::new(b"hfshare1-AAAA".to_vec())), Err(UnlockError::NoShare));
    assert_eq!(add(&of_another_split[1]), Err(UnlockError::WrongShares));
    assert!(file.key().is_none());
    assert_eq!([add(&shares[3]), add(&shares[1]), add(&shares[2])], [Ok(2), Ok(1), Ok(0)]);

    file.advance(4).unwrap();
    let again = KeyFile::open(&path, Protection::Shares).unwrap();
    shares[..3].iter().for_each(|share| drop(again.add_share(share)));
    assert_eq!(again.key().unwrap().commitment(), file.key().unwrap().commitment());
    assert_eq!(again.key().unwrap().epoch(), 4);
}

#[tokio::test]
async fn a_destroyed_key_is_no_failure_of_its_seal_until_the_list_is_confirmed() {
    let dir = tempfile::tempdir().unwrap();
    let keyring = Keyring::new(vec![seal(dir.path(), "one")]);
    let old = rotate(&keyring).await;
    keyring.key_files().next().unwrap().advance(2).unwrap();
    let restarted = Keyring::new(vec![seal(dir.path(), "one")]);

    for is_doubted in [true, false] {
        restarted.doubt_epochs(is_doubted);
        load(&restarted, &old).await;
        assert_eq!(restarted.health().iter().all(|(_, error)| error.is_none()), is_doubted);
    }
}

/// Stands in for an HSM, and counts the keys that it unwraps.
struct CountingProvider(Arc<AtomicUsize>);

#[async_trait::async_trait]
impl KeyProvider for CountingProvider {
    async fn create(&self, _: &KeyName) -> Result<(), ProviderError> {
        Ok(())
    }

    async fn wrap(
        &self,
        _: &KeyName,
        _: WalletId,
        key: &Secret32,
    ) -> Result<Vec<u8>, ProviderError> {
        Ok(key.expose().to_vec())
    }

    async fn unwrap(
        &self,
        _: &KeyName,
        _: WalletId,
        wrapped: &[u8],
    ) -> Result<Secret32, ProviderError> {
        self.0.fetch_add(1, Ordering::Relaxed);
        tokio::task::yield_now().await;
        Ok(Secret32::new(wrapped.try_into().unwrap()))
    }

    async fn destroy(&self, _: &KeyName) -> Result<(), ProviderError> {
        Ok(())
    }
}

#[tokio::test]
async fn a_full_cache_sends_only_the_idle_wallet_back_to_the_hsm() {
    let dir = tempfile::tempdir().unwrap();
    let unwraps = Arc::new(AtomicUsize::new(0));
    let hsm = Seal::new("hsm", CountingProvider(unwraps.clone()));
    let keyring = Keyring::new(vec![hsm, seal(dir.path(), "file")]);
    rotate(&keyring).await;
    let create = async |number: usize| {
        let wallet = WalletId::from_bytes(types::hash::sha256([&number.to_be_bytes()[..]]));
        (wallet, keyring.wrap(wallet, &data_key()).await.unwrap())
    };
    let (active, active_key) = create(1).await;
    let (idle, idle_key) = create(2).await;
    unwraps.store(0, Ordering::Relaxed);

    for number in 3..=OPENED_MAX.get() + 1 {
        create(number).await;
        keyring.open(active, &active_key).await.unwrap();
    }

    assert_eq!(unwraps.load(Ordering::Relaxed), 0);
    keyring.open(idle, &idle_key).await.unwrap();
    assert_eq!(unwraps.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_key_is_not_cached_if_its_epoch_ends_while_the_hsm_unwraps_it() {
    let dir = tempfile::tempdir().unwrap();
    let hsm = Seal::new("hsm", CountingProvider(Arc::default()));
    let keyring = Keyring::new(vec![hsm, seal(dir.path(), "file")]);
    let mut epochs = rotate(&keyring).await;
    let wrapped = keyring.wrap(WALLET, &data_key()).await.unwrap();
    epochs.0.push(keyring.create_epoch(3, false, ClusterId::ZERO, 3).await.unwrap());
    load(&keyring, &epochs).await;
    epochs.0[..2].iter_mut().for_each(Epoch::begin_destruction);

    let (opened, ()) =
        tokio::join!(biased; keyring.open(WALLET, &wrapped), load(&keyring, &epochs));

    assert!(opened.is_ok());
    assert_eq!(keyring.open(WALLET, &wrapped).await.err(), Some(KeyError::UnknownEpoch(2)));
}
