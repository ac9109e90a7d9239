//! The undo of changes to received credentials.

use super::*;

impl Device {
    async fn undo_changes_of(&self, other: &Device) -> Vec<String> {
        let mut names = Vec::new();
        for value in self.wallet.changes_by(other.wallet.device(), 0).await.unwrap().replaced {
            names.push(self.wallet.undo(value.number).await.unwrap());
        }
        names
    }

    async fn destroy(&self, deletes: bool) {
        match deletes {
            true => self.wallet.delete("pid").await.unwrap(),
            false => self.wallet.put(Record::new("opaque", "pid", *b"junk")).await.unwrap(),
        }
        self.wallet.push().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_credential_sends_no_spent_token_and_no_copy_without_permission() {
    let world = World::start().await;
    for deletes in [true, false] {
        let (phone, code) = Device::with(&world, OfferOptions::default()).await;
        let thief = Device::add(&world, &code).await;
        thief.renews("pid").await;
        thief.destroy(deletes).await;
        phone.wallet.revoke(thief.wallet.device()).await.unwrap();

        assert_eq!(phone.undo_changes_of(&thief).await, ["pid"]);

        assert!(phone.undo_changes_of(&thief).await.is_empty());
        assert!(matches!(phone.holder.renew("pid").await, Ok(Update::NeedsLogin { .. })));
        assert_eq!(world.issuer.counters().reuses, 0);
        phone.has_no_copy(&world).await;
        phone.holder.offer_again("pid").await.unwrap();
        phone.receive(&world, OfferOptions::default()).await;
        assert_eq!(phone.present(&world).await.0, CopyUse::Unused);
        assert!(phone.undo_changes_of(&thief).await.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_credential_renews_with_the_token_of_its_sibling() {
    let world = World::start().await;
    let both =
        OfferOptions { formats: vec![Format::SdJwt, Format::Mdoc], ..OfferOptions::default() };
    let (phone, code) = Device::with(&world, both).await;
    let tablet = Device::add(&world, &code).await;
    tablet.renews("pid").await;
    tablet.destroy(true).await;

    assert_eq!(phone.undo_changes_of(&tablet).await, ["pid"]);

    assert_eq!(phone.holder.update().await.unwrap(), [renewed()]);
    assert_eq!(phone.present(&world).await.0, CopyUse::Unused);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_bound_credential_is_whole_after_an_undo() {
    let world = World::start().await;
    for deletes in [true, false] {
        let (wallet, code) = world.cluster.create_wallet("phone").await;
        let phone = Device::new(&world, wallet);
        let offer = phone.holder.offer(&world.offer()).await.unwrap();
        let bound = ReceiveOptions {
            name: Some("pid".into()),
            device_keys: true,
            ..ReceiveOptions::default()
        };
        phone
            .holder
            .receive(&offer, Access::PreAuthorized { transaction_code: None }, &bound)
            .await
            .unwrap();
        let thief = Device::add(&world, &code).await;
        thief.destroy(deletes).await;

        assert_eq!(phone.undo_changes_of(&thief).await, ["pid"]);

        assert!(phone.undo_changes_of(&thief).await.is_empty());
        assert_eq!(phone.present(&world).await.0, CopyUse::Unused);
        phone.renews("pid").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn routine_work_keeps_no_value_and_an_undo_costs_no_current_token() {
    let world = World::start().await;
    let (phone, _) = Device::with(&world, OfferOptions::default()).await;
    let undo_last =
        async || phone.wallet.undo(phone.wallet.replaced().unwrap()[0].number).await.unwrap();
    phone.renews("pid").await;
    world.issuer.suspend(ERIKA).await.unwrap();
    phone.holder.update().await.unwrap();
    world.issuer.revoke(ERIKA).await.unwrap();
    phone.receive(&world, OfferOptions::default()).await;
    assert_eq!(phone.wallet.replaced().unwrap(), []);

    phone.wallet.delete("pid").await.unwrap();
    undo_last().await;
    phone.renews("pid").await;

    let mut edited = phone.wallet.get("pid").unwrap();
    edited.fields.insert("colour".into(), "red".into());
    phone.wallet.put(edited).await.unwrap();
    phone.renews("pid").await;
    undo_last().await;
    assert!(!phone.wallet.get("pid").unwrap().fields.contains_key("colour"));
    phone.renews("pid").await;

    phone.destroy(true).await;
    phone.receive(&world, OfferOptions::default()).await;
    assert_eq!(undo_last().await, "pid (restored)");
    phone.renews("pid").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undo_on_a_stale_device_revives_no_token_that_another_has_spent() {
    let world = World::start().await;
    let (phone, code) = Device::with(&world, OfferOptions::default()).await;
    let tablet = Device::add(&world, &code).await;
    tablet.renews("pid").await;
    tablet.destroy(true).await;

    phone.wallet.delete("pid").await.unwrap();
    phone.wallet.undo(phone.wallet.replaced().unwrap()[0].number).await.unwrap();
    phone.wallet.push().await.unwrap();

    assert!(matches!(phone.holder.renew("pid").await, Ok(Update::NeedsLogin { .. })));
    assert_eq!(world.issuer.counters().reuses, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_from_a_backup_revives_no_used_copy_and_no_spent_token() {
    let world = World::start().await;
    world.cluster.await_newest_level().await;
    let (phone, _) = Device::with(&world, OfferOptions::default()).await;
    world.cluster.back_up().await;
    let file = world.cluster.extract(&world.cluster, phone.wallet.id()).await;
    let restore = async || phone.wallet.restore_extract(&file, &["pid".into()]).await.unwrap();
    phone.present(&world).await;
    phone.renews("pid").await;
    assert!(restore().await.is_empty(), "the wallet has the renewed credential");
    phone.destroy(true).await;

    assert_eq!(restore().await, ["pid"]);

    assert!(restore().await.is_empty());
    assert!(matches!(phone.holder.renew("pid").await, Ok(Update::NeedsLogin { .. })));
    assert_eq!(world.issuer.counters().reuses, 0);
    phone.has_no_copy(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_a_credential_that_a_thief_has_destroyed_is_revoked_once() {
    for deletes in [true, false] {
        let world = World::start().await;
        let (phone, code) = Device::with(&world, OfferOptions::default()).await;
        let thief = Device::add(&world, &code).await;
        thief.destroy(deletes).await;
        phone.wallet.revoke(thief.wallet.device()).await.unwrap();

        for _ in 0..2 {
            assert_eq!(phone.holder.update().await.unwrap(), []);
        }

        assert_eq!(world.issuer.counters().revocations, 1);
    }
}
