//! Wallet attestations and attested keys, from an attester that stands for the hardware of one device.

use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use client::{Access, Attester, HolderOptions, KeyRequest, PublicKey, ReceiveOptions};
use crypto::es256::SoftwareKey;
use crypto::jwk;
use futures::future::{BoxFuture, FutureExt, ready};
use issuer::{Authority, Format, OfferOptions, Settings, Signer};
use serde_json::{Value, json};
use sync::random::rng;

use super::{assert_fails, assert_presents, assert_renewed, new_wallet, receive};
use crate::lifecycle::support::{World, log_in, query};

type Answer<T> = BoxFuture<'static, Result<T, String>>;

pub(super) struct Hardware {
    provider: Signer,
    /// The first is the key of the wallet attestation.
    keys: Mutex<Vec<SoftwareKey>>,
    signed: Mutex<Vec<Vec<u8>>>,
    confuses_keys: bool,
}

impl Hardware {
    pub(super) fn new(authority: &Authority, confuses_keys: bool) -> Arc<Self> {
        let provider = authority.certify("Specimen Wallet Provider", "wallet.example").unwrap();
        let keys = vec![SoftwareKey::generate(&mut rng())].into();
        Arc::new(Self { provider, keys, signed: Mutex::default(), confuses_keys })
    }

    pub(super) fn options(self: &Arc<Self>) -> HolderOptions {
        HolderOptions { attester: Some(self.clone()), ..HolderOptions::default() }
    }

    fn attest(&self, typ: &str, mut claims: Value) -> String {
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        (claims["iat"], claims["exp"]) = (now_s.into(), (now_s + 3600).into());
        self.provider.jwt(typ, &claims).unwrap()
    }
}

impl Attester for Hardware {
    fn attest_wallet(&self, _: &str) -> Answer<Option<String>> {
        let key = jwk::encode(self.keys.lock().unwrap()[0].public());
        let claims = json!({ "sub": "https://wallet.example", "cnf": { "jwk": key } });
        ready(Ok(Some(self.attest("oauth-client-attestation+jwt", claims)))).boxed()
    }

    /// Makes fewer keys than the issuer allows.
    fn attest_keys(&self, request: KeyRequest) -> Answer<String> {
        let new = Vec::from_iter((1..request.count).map(|_| SoftwareKey::generate(&mut rng())));
        let public = Vec::from_iter(new.iter().map(|key| jwk::encode(key.public())));
        self.keys.lock().unwrap().extend(new);
        let claims = json!({ "attested_keys": public, "nonce": request.nonce });
        ready(Ok(self.attest("key-attestation+jwt", claims))).boxed()
    }

    fn sign(&self, public: &PublicKey, message: &[u8]) -> Answer<Vec<u8>> {
        self.signed.lock().unwrap().push(message.to_vec());
        let keys = self.keys.lock().unwrap();
        let key = keys.iter().find(|key| self.confuses_keys || key.public() == public);
        let signature = key.map(|key| key.sign(&mut rng(), message).unwrap().to_vec());
        ready(signature.ok_or("this device has no such key".into())).boxed()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn attested_keys_bind_a_credential_to_its_device_and_another_starts_a_new_issuance() {
    let world = World::with(1, Settings { wallet_attestation: true, ..Settings::default() }).await;
    let (wallet, code) = world.cluster.create_wallet("phone").await;
    let (wallet, hardware) = (wallet.into_shared(), Hardware::new(&world.authority, false));
    let link = world.issuer.offer(OfferOptions { attested_keys: true, ..OfferOptions::default() });
    let plain = wallet.holder(HolderOptions::default()).unwrap();
    assert!(plain.offer(&link).await.unwrap().credentials[0].needs_attested_keys);
    assert_fails(receive(&plain, &link).await, "usage", "no attester");

    let phone = wallet.holder(hardware.options()).unwrap();
    let received = receive(&phone, &link).await.unwrap().remove(0);
    assert!(received.is_device_bound && received.copies == 9);
    assert_renewed(phone.renew(&received.name).await);
    hardware.signed.lock().unwrap().clear();
    assert_presents(&world, &phone, Format::SdJwt).await;
    assert_eq!(hardware.signed.lock().unwrap().len(), 1);

    let tablet = world.cluster.add_device(&code, "tablet").await.into_shared();
    let tablet = tablet.holder(Hardware::new(&world.authority, false).options()).unwrap();
    let verification = world.verifier.ask(&query(Format::SdJwt, &["given_name"])).await;
    assert_fails(tablet.request(&verification.link).await, "no_credential", "device");
    let (offer, options) =
        (tablet.offer_again(&received.name).await.unwrap(), ReceiveOptions::default());
    let authorization = &tablet.authorize(&offer, &options).await.unwrap();
    let redirect = &log_in(&authorization.url).await;
    let again = tablet.receive(&offer, Access::Login { authorization, redirect }, &options).await;

    assert!(again.unwrap()[0].is_device_bound);
    assert_presents(&world, &tablet, Format::SdJwt).await;
    assert_presents(&world, &phone, Format::SdJwt).await;
    assert_eq!(world.issuer.counters().refusals, [""; 0]);

    let confused = Hardware::new(&world.authority, true).options();
    let confused = new_wallet(&world.cluster).await.holder(confused).unwrap();
    let link = world.issuer.offer(OfferOptions { attested_keys: true, ..OfferOptions::default() });
    assert_fails(receive(&confused, &link).await, "attester_failed", "not by the key");
    assert_fails(receive(&plain, &world.offer()).await, "invalid_client", "refused");
}
