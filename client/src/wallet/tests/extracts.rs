//! An extract brings back only what the wallet once had, and replaces nothing.

use crypto::extract::encrypt_part;
use sync::random::rng;
use types::{Head, MemberSignature, SignedHead};

use super::{create, push, record, second};
use crate::fake::Fake;
use crate::naming::PAGES;
use crate::wallet::Wallet;
use crate::{Class, Scope, Sharing, SyncPolicy};

fn back_up(fake: &Fake, wallet: &Wallet) -> (SignedHead, Vec<Vec<u8>>) {
    let state = fake.wallet(&wallet.id());
    (*state.heads.last().unwrap(), state.bodies.into_values().map(|(_, body)| body).collect())
}

fn extract(wallet: &Wallet, head: &SignedHead, envelopes: &[Vec<u8>]) -> Vec<u8> {
    let members = wallet.known().unwrap().membership.grantees().map(|state| &state.member);
    encrypt_part(&mut rng(), &Vec::from_iter(members), head, envelopes).unwrap()
}

#[tokio::test(start_paused = true)]
async fn an_extract_that_is_no_complete_earlier_state_changes_nothing() {
    let (fake, mut phone, _) = create().await;
    push(&mut phone, "card", "first").await;
    let (_, older) = back_up(&fake, &phone);
    push(&mut phone, "card", "second").await;
    let (head, envelopes) = back_up(&fake, &phone);
    push(&mut phone, "card", "third").await;
    let signed = |head| crypto::sign_head(&mut rng(), &phone.core.exchange.member, &head).unwrap();
    let unsigned = MemberSignature { signature: [1; 64], ..*head.signature() };
    let good = extract(&phone, &head, &envelopes);
    let mut flipped = good.clone();
    *flipped.last_mut().unwrap() ^= 1;
    let forged = [
        extract(&phone, &head, &older),
        extract(&phone, &head, &envelopes[1..]),
        extract(&phone, &signed(Head { time_s: 1, ..*head.head() }), &envelopes),
        extract(&phone, &signed(Head { seq: u64::MAX, ..*head.head() }), &envelopes),
        extract(&phone, &SignedHead::new(head.head(), unsigned).unwrap(), &envelopes),
        good.repeat(2),
    ];
    let damaged = [Vec::new(), flipped, good[..good.len() - 1].to_vec(), good.repeat(257)];
    let card = ["card".to_owned()];

    for (class, files) in [(Class::Integrity, &forged[..]), (Class::Usage, &damaged[..])] {
        for (number, file) in files.iter().enumerate() {
            let error =
                crate::wallet::history::extract::restore(&mut phone.core.exchange, file, &card)
                    .await
                    .unwrap_err();
            assert_eq!(error.class(), class, "{number}: {error}");
        }
    }

    assert_eq!(phone.summary().unwrap().changes, 0);
    assert_eq!(
        crate::wallet::history::extract::restore(&mut phone.core.exchange, &good, &card)
            .await
            .unwrap(),
        ["card (restored)"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_stale_device_loses_neither_newer_values_nor_its_unsent_ones() {
    let (fake, mut phone, code) = create().await;
    push(&mut phone, "card", "old").await;
    let (head, envelopes) = back_up(&fake, &phone);
    let mut tablet = second(&fake, &code).await;
    push(&mut tablet, "card", "newer").await;
    phone.put(record("card (restored)", "unsent")).unwrap();
    let (file, card) = (extract(&tablet, &head, &envelopes), ["card".to_owned()]);

    let restored = crate::wallet::history::extract::restore(&mut phone.core.exchange, &file, &card)
        .await
        .unwrap();

    for (name, value) in [("card", "newer"), ("card (restored)", "unsent"), (&restored[0], "old")] {
        assert_eq!(phone.get(name).unwrap(), record(name, value));
    }
    assert!(
        crate::wallet::history::extract::restore(&mut phone.core.exchange, &file, &card)
            .await
            .unwrap()
            .is_empty()
    );
}

#[tokio::test(start_paused = true)]
async fn log_pages_never_return_and_device_only_records_only_after_the_loss_of_their_device() {
    let (fake, mut phone, code) = create().await;
    let page = format!("{PAGES}/{}/0", phone.device());
    let sharing = |policy| Sharing { policy, ..Sharing::default() };
    phone.core.records().put_any(record(&page, "[]")).unwrap();
    phone.put(record("archive", "unchanged")).unwrap();
    phone.share("archive", sharing(SyncPolicy::BackupOnly)).unwrap();
    push(&mut phone, "diary", "private").await;
    let (head, envelopes) = back_up(&fake, &phone);
    phone.core.records().delete(phone.info(&page).unwrap()).unwrap();
    phone.share("diary", sharing(SyncPolicy::DeviceOnly)).unwrap();
    phone.push().await.unwrap();
    let mut tablet = second(&fake, &code).await;
    tablet.set_scope(Scope::Synced).await.unwrap();
    let file = extract(&tablet, &head, &envelopes);
    let tablet = tablet.into_shared();

    let listing = tablet.list_extract(&file).await.unwrap();

    assert!(listing.deleted.is_empty() && listing.overwritten.is_empty(), "{listing:?}");
    assert_eq!(tablet.restore_extract(&file, &[page]).await.unwrap_err().code(), "no_such_record");
    tablet.revoke(phone.device()).await.unwrap();
    assert_eq!(tablet.list_extract(&file).await.unwrap().deleted, ["diary"]);
}
