use proptest::prelude::*;

use super::*;
use crate::fake::Fake;
use crate::wallet::tests::{create, push, two_devices};
use crate::{CreateOptions, Secret32, Storage};

fn key(byte: u8) -> Protection {
    Protection::Key(Secret32::new(&[byte; 32]))
}

fn fields() -> impl Strategy<Value = Fields> {
    (0..3_u32, any::<u64>(), any::<[u8; 32]>(), 0..3_usize).prop_map(
        |(protections, seq, head, scope)| Fields {
            wallet: WalletId::from_bytes([7; 32]),
            device: MemberId::from_bytes([8; 16]),
            protections,
            seq,
            head: HeadHash::from_bytes(head),
            scope: SCOPES[scope],
            binding: None,
        },
    )
}

proptest! {
    #[test]
    fn states_parse_again_sort_by_age_and_show_damage(one in fields(), other in fields(), at in 0..106_usize) {
        let [first, second] = [one, other].map(|fields| SavedState::new(fields, b"key file", None));
        let parsed = SavedState::parse(first.as_bytes()).unwrap();
        let again = SavedState::new(parsed.fields, parsed.keys(), None);
        prop_assert_eq!(again.as_bytes(), first.as_bytes());
        if (one.protections, one.seq) < (other.protections, other.seq) {
            prop_assert!(first.as_bytes() < second.as_bytes());
        }
        let mut damaged = first.as_bytes().to_vec();
        damaged[at] ^= 1;
        prop_assert!(SavedState::parse(&damaged).is_err() && SavedState::parse(&damaged[..at]).is_err());
    }
}

#[test]
fn a_frozen_state_opens() {
    let bytes = hex::decode(include_str!("../../../../tests/formats/v001_saved_state.hex").trim());
    let saved = SavedState::parse(&bytes.unwrap()).unwrap();
    assert_eq!((saved.seq(), saved.fields.protections, saved.fields.scope), (2, 1, Scope::Synced));
    Keys::open(saved.keys(), &key(1), Path::new("")).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_rollback_or_fork_behind_a_saved_state_is_detected() {
    let (fake, mut wallet, _) = create().await;
    let (backup, old) = (fake.wallets(), wallet.save().unwrap());
    push(&mut wallet, "licence", "lost").await;
    let (client, saved, plain) = (fake.client(), wallet.save().unwrap(), Protection::FileMode);
    fake.replace(backup);

    assert_eq!(client.load(&saved, &plain).await.unwrap_err().code(), "rollback");
    let stale = client.load(&old, &plain).await.unwrap();
    assert_eq!(stale.require(&saved).await.unwrap_err().code(), "rollback");
    stale.transact(|tx| tx.put(crate::Record::new("opaque", "other", ""))).await.unwrap();
    assert_eq!(stale.require(&saved).await.unwrap_err().code(), "fork");
    assert_eq!(client.load(&saved, &plain).await.unwrap_err().code(), "fork");
    assert_eq!(client.load(&saved.without_head(), &plain).await.unwrap().list().unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn a_stale_replica_never_saves_a_greater_state_with_the_old_key() {
    let client = Fake::default().client();
    let new =
        client.new_wallet(Storage::Memory, CreateOptions::new("service", key(1))).await.unwrap();
    let first = new.save().unwrap();
    assert_eq!(client.load(&first, &key(1)).await.unwrap_err().code(), "member_inactive");
    let wallet = new.create().await.unwrap();
    let stale = client.load(&first, &key(1)).await.unwrap();

    wallet.offline(|wallet| wallet.set_protection(&key(2))).unwrap();
    let rotated = wallet.save().unwrap();
    stale.transact(|tx| tx.put(crate::Record::new("opaque", "later", ""))).await.unwrap();
    assert!(stale.save().unwrap().as_bytes() < rotated.as_bytes());
    stale.require(&rotated).await.unwrap();
    let newest = stale.save().unwrap();

    assert!(
        newest.as_bytes() > rotated.as_bytes() && newest.as_bytes().len() <= SavedState::LEN_MAX
    );
    client.load(&newest, &key(2)).await.unwrap();
    // Another change at the same time loses against the stored one.
    let stored = newest.with_protection(&key(2), &key(3)).unwrap();
    stale.offline(|wallet| wallet.set_protection(&key(4))).unwrap();
    stale.require(&stored).await.unwrap();
    client.load(&stale.save().unwrap(), &key(3)).await.unwrap();
    for wrong in [key(1), Protection::FileMode] {
        assert_eq!(client.load(&newest, &wrong).await.unwrap_err().code(), "usage");
    }
}

#[tokio::test(start_paused = true)]
async fn a_handle_refuses_the_state_of_another_device() {
    let (_, phone, tablet) = two_devices().await;
    let refused = phone.into_shared().require(&tablet.save().unwrap()).await;
    assert_eq!(refused.unwrap_err().code(), "usage");
}

#[test]
fn a_frozen_state_migrates_to_the_frozen_bound_one() {
    let [old, frozen] = [
        include_str!("../../../../tests/formats/v001_saved_state.hex"),
        include_str!("../../../../tests/formats/v002_saved_state.hex"),
    ]
    .map(|text| SavedState::parse(&hex::decode(text.trim()).unwrap()).unwrap());
    for state in [&old, &frozen] {
        assert_eq!(state.bind(&key(1), b"alice").unwrap().as_bytes(), frozen.as_bytes());
    }
    assert!(frozen.as_bytes() > old.as_bytes() && frozen.bind(&key(1), b"mallory").is_err());
}

async fn wallet_of(client: &crate::Client, user: &[u8]) -> (crate::SharedWallet, SavedState) {
    let options = CreateOptions::new("service", key(1));
    let new = client.new_wallet(Storage::Memory, options).await.unwrap();
    let saved = new.save_for(user).unwrap();
    (new.create().await.unwrap(), saved)
}

#[tokio::test(start_paused = true)]
async fn a_writer_of_the_database_cannot_copy_alter_or_downgrade_a_bound_state() {
    let fake = Fake::default();
    let client = fake.client();
    let (wallet, saved) = wallet_of(&client, b"alice").await;
    assert_eq!(client.load_for(&saved, &key(1), b"mallory").await.unwrap_err().code(), "usage");
    assert_eq!(client.load(&saved, &key(1)).await.unwrap_err().code(), "usage");
    assert!(wallet.save_for(b"mallory").is_err());

    let content = &saved.as_bytes()[..saved.as_bytes().len() - 4];
    let altered = (0..content.len()).filter_map(|at| {
        let mut bytes = content.to_vec();
        bytes[at] ^= 1;
        bytes.extend(checksum(&bytes));
        SavedState::parse(&bytes).ok()
    });
    let stripped = SavedState::new(Fields { binding: None, ..saved.fields }, saved.keys(), None);
    for forged in altered.chain([stripped]) {
        assert!(client.load_for(&forged, &key(1), b"alice").await.is_err());
        assert_eq!(wallet.require(&forged).await.unwrap_err().code(), "usage");
    }
    assert_eq!(fake.calls("Devices/Challenge"), 0);
    assert_eq!(wallet.save().unwrap().as_bytes(), saved.as_bytes());
}

#[tokio::test(start_paused = true)]
async fn a_binding_survives_a_new_protection_and_a_restore() {
    let fake = Fake::default();
    let client = fake.client();
    let (wallet, _) = wallet_of(&client, b"alice").await;
    let backup = fake.wallets();
    wallet.transact(|tx| tx.put(crate::Record::new("opaque", "lost", ""))).await.unwrap();
    wallet
        .require(&wallet.save().unwrap().with_protection(&key(1), &key(2)).unwrap())
        .await
        .unwrap();
    let saved = wallet.save().unwrap();
    fake.replace(backup);

    assert_eq!(client.load_for(&saved, &key(2), b"alice").await.unwrap_err().code(), "rollback");
    let stored = SavedState::parse(saved.forget_head(&key(2)).unwrap().as_bytes()).unwrap();
    for state in [stored, saved.without_head()] {
        let loaded = client.load_for(&state, &key(2), b"alice").await.unwrap();
        assert!(loaded.save().unwrap().is_bound());
    }
}
