//! OpenID4VCI through the holder of the SDK: each flow, attestations, hostile answers, and the default HTTP client.

mod attested;
mod faults;
mod hostile;
mod imitated;
mod network;
mod scene;
mod subjects;

use std::collections::BTreeSet;

use client::credential::Format::{Mdoc, SdJwtVc};
use client::{
    Access, Authorization, Class, Client, Holder, HolderError, HolderOptions, Protection,
    ReceiveOptions, Received, SharedWallet, Update,
};
use issuer::{DOC_TYPE, Flow, Format, OfferOptions, Settings, VCT};
use tests::TestCluster;

use crate::lifecycle::support::{ERIKA, Parties, World, log_in, query};

async fn new_wallet(cluster: &TestCluster) -> SharedWallet {
    cluster.create_wallet("phone").await.0.into_shared()
}

/// Receives an offer that needs no transaction code.
async fn receive(holder: &Holder, link: &str) -> Result<Vec<Received>, HolderError> {
    let (offer, options) = (holder.offer(link).await?, ReceiveOptions::default());
    if !offer.needs_login() {
        return holder
            .receive(&offer, Access::PreAuthorized { transaction_code: None }, &options)
            .await;
    }
    let authorization = &holder.authorize(&offer, &options).await?;
    let redirect = &log_in(&authorization.url).await;
    holder.receive(&offer, Access::Login { authorization, redirect }, &options).await
}

async fn assert_presents(parties: &Parties, holder: &Holder, format: Format) {
    let verification = parties.verifier.ask(&query(format, &["given_name"])).await;
    holder.present(holder.request(&verification.link).await.unwrap()).await.unwrap();
    let result = parties.verifier.result(&verification).await;
    assert_eq!(result["result"], "valid", "{result}");
}

#[track_caller]
fn assert_fails<T>(outcome: Result<T, HolderError>, code: &str, text: &str) {
    let Err(error) = outcome else { panic!("no error, where {code} with {text:?} is expected") };
    assert!(error.code() == code && error.to_string().contains(text), "{}: {error}", error.code());
}

#[track_caller]
fn assert_renewed(outcome: Result<Update, HolderError>) {
    assert!(matches!(outcome, Ok(Update::Renewed { .. })), "{outcome:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_code_gives_both_formats_after_a_wrong_transaction_code() {
    let settings = Settings { credential_identifiers: true, batch_size: 40, ..Settings::default() };
    let world = World::with(1, settings).await;
    let holder = new_wallet(&world.cluster).await.holder(HolderOptions::default()).unwrap();
    let link = world.issuer.offer(OfferOptions {
        formats: vec![Format::SdJwt, Format::Mdoc],
        transaction_code: Some("4711".into()),
        by_reference: true,
        ..OfferOptions::default()
    });

    let offer = holder.offer(&format!(" {link}\n")).await.unwrap();
    let offered = offer.credentials.iter().map(|it| (it.format, it.credential_type.as_str()));
    assert_eq!(Vec::from_iter(offered), [(SdJwtVc, VCT), (Mdoc, DOC_TYPE)]);
    assert_eq!(offer.credentials[0].name.as_deref(), Some("Specimen PID"));
    assert_eq!(offer.transaction_code.as_ref().unwrap().length, Some(4));
    let options = ReceiveOptions::default();
    let enter = |transaction_code| {
        holder.receive(&offer, Access::PreAuthorized { transaction_code }, &options)
    };
    assert_fails(enter(None).await, "usage", "transaction code");
    let wrong = enter(Some("4712")).await.unwrap_err();
    assert!(wrong.is_invalid_grant() && wrong.class() == Class::Refused, "{wrong}");
    let received = enter(Some("4711")).await.unwrap();

    assert_eq!(Vec::from_iter(received.iter().map(|it| it.copies)), [32, 32]);
    assert_eq!(BTreeSet::from_iter(received.iter().map(|it| &it.name)).len(), 2);
    assert_presents(&world, &holder, Format::SdJwt).await;
    assert_presents(&world, &holder, Format::Mdoc).await;
    assert_renewed(holder.renew(&received[1].name).await);
    assert_eq!(world.issuer.counters().refusals, ["invalid_grant: the transaction code is wrong"]);
    assert_fails(enter(Some("4711")).await, "invalid_grant", "used");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_survives_a_restart_and_takes_only_its_own_redirect() {
    let world = World::start().await;
    let wallet = new_wallet(&world.cluster).await;
    let (holder, options) =
        (wallet.holder(HolderOptions::default()).unwrap(), ReceiveOptions::default());
    let link = world.issuer.offer(OfferOptions { flow: Flow::Login, ..OfferOptions::default() });
    let offer = holder.offer(&link).await.unwrap();
    assert!(offer.needs_login());
    let begun = holder.authorize(&offer, &options).await.unwrap();
    assert!(!format!("{begun:?}").contains("request_uri"));
    let redirect = log_in(&begun.url).await;

    let authorization = Authorization::from_secret(&begun.to_secret()).unwrap();
    let holder = wallet.holder(HolderOptions::default()).unwrap();
    let finish = async |redirect: &str| {
        let access = Access::Login { authorization: &authorization, redirect };
        holder.receive(authorization.offer(), access, &options).await
    };
    for (wrong, code, text) in [
        (redirect.replace("state=", "state=x"), "invalid_message", "another login"),
        (redirect.replace("iss=", "iss=x"), "invalid_message", "iss"),
        (redirect.replace("iss=", "other="), "invalid_message", "iss"),
        (redirect.replace("code=", "code=x&code="), "invalid_message", "twice"),
        (redirect.replace("code=", "error=access_denied&x="), "access_denied", "refused"),
    ] {
        assert_fails(finish(&wrong).await, code, text);
    }
    let received = finish(&redirect).await.unwrap();

    assert_eq!((received.len(), received[0].copies), (1, 10));
    assert_eq!(world.issuer.counters().refusals, [""; 0]);
    assert_presents(&world, &holder, Format::SdJwt).await;
    let other = client::Secret::new(b"[2]".to_vec());
    assert_fails(Authorization::from_secret(&other), "usage", "version 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deferred_batch_is_collected_by_another_device() {
    let world = World::start().await;
    let (phone, code) = world.cluster.create_wallet("phone").await;
    let phone = phone.into_shared().holder(HolderOptions::default()).unwrap();
    let link = world.issuer.offer(OfferOptions { deferred: true, ..OfferOptions::default() });

    let received = receive(&phone, &link).await.unwrap().remove(0);
    assert!(received.is_deferred && received.copies == 0);
    assert!(matches!(phone.renew(&received.name).await, Ok(Update::Deferred { .. })));
    world.issuer.deliver(ERIKA).unwrap();
    let tablet = world.cluster.add_device(&code, "tablet").await.into_shared();
    let tablet = tablet.holder(HolderOptions::default()).unwrap();

    assert_renewed(tablet.renew(&received.name).await);
    assert_presents(&world, &tablet, Format::SdJwt).await;
    assert_eq!(world.issuer.counters().batches, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_spends_no_offer_and_gets_no_copies_but_its_revocation_exposes_them() {
    let world = World::with(1, Settings { batch_size: 4, ..Settings::default() }).await;
    world.cluster.await_newest_level().await;
    let (owner, link) = (new_wallet(&world.cluster).await, world.offer());
    let state = owner.add_reader("reports").await.unwrap();
    let client = Client::from_settings(&world.cluster.settings()).unwrap();
    let reader = client.load(&state, &Protection::FileMode).await.unwrap();
    let [holder, of_reader] =
        [&owner, &reader].map(|it| it.holder(HolderOptions::default()).unwrap());

    assert_fails(receive(&of_reader, &link).await, "usage", "is a reader");
    let name = receive(&holder, &link).await.unwrap().remove(0).name;

    // Without the user's permission, no copy is borrowed. The fourth one is the reserve.
    for _ in 0..3 {
        assert_presents(&world, &holder, Format::SdJwt).await;
    }
    let exposure = || owner.batch_info(&owner.get(&name).unwrap()).unwrap().unwrap().exposure;
    assert_eq!(exposure(), None);
    owner.revoke(reader.device()).await.unwrap();
    assert!(exposure().is_some());
}
