//! The example back end keeps its users apart, and erases those who have left.

use super::{code_of, expect, start, store, stored};
use crate::embedding::{connect, create};
use aws_lc_rs::encoding::{AsDer, Pkcs8V1Der, PublicKeyX509Der};
use aws_lc_rs::rsa::{KeySize, PrivateDecryptingKey};
use client::Storage;
use reqwest::Method;
use std::fs;
use tests::backend::{DATA_KEY, protection, send};

/// Writes a row as the example of 0.1.3 does.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_row_of_the_released_example_opens() {
    use aws_lc_rs::{aead, hmac};
    let Some((cluster, backend, [a, _])) = start().await else { return };
    let (wallet, code) = create(&connect(&cluster), Storage::Memory, protection(DATA_KEY)).await;
    let key = hmac::Key::new(hmac::HMAC_SHA256, &hex::decode(DATA_KEY).unwrap());
    let codes = aead::RandomizedNonceKey::new(
        &aead::AES_256_GCM,
        hmac::sign(&key, b"recovery codes").as_ref(),
    );
    let mut sealed = code.reveal().as_str().as_bytes().to_vec();
    let nonce =
        codes.unwrap().seal_in_place_append_tag(aead::Aad::from("ada"), &mut sealed).unwrap();
    sealed.extend(nonce.as_ref());
    let [id, state, sealed] = [
        &hmac::sign(&key, b"id").as_ref()[..8],
        wallet.save_for(b"ada").unwrap().as_bytes(),
        &sealed,
    ]
    .map(hex::encode);

    backend
        .database
        .sql(&format!(
            "INSERT INTO users VALUES ('ada', 7, true, '{id}', '\\x{state}', '\\x{sealed}')"
        ))
        .await;

    assert_eq!(expect(a.create("ada").await, 200).json()["recovery_code"], code.reveal().as_str());
    expect(a.put("ada", "k", "v").await, 204);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn after_the_migration_no_copy_of_a_state_opens_for_another_user() {
    let Some((cluster, mut backend, [a, b])) = start().await else { return };
    for user in ["ada", "eve"] {
        expect(a.create(user).await, 201);
    }
    let (wallet, _) = create(&connect(&cluster), Storage::Memory, protection(DATA_KEY)).await;
    let (unbound, of_eve) = (wallet.save().unwrap(), stored(&backend, "eve").await);
    store(&backend, "ada", &unbound).await;
    backend.allows_unbound = true;
    backend.restart(0).await;
    expect(a.put("ada", "k", "before").await, 204);
    expect(b.get("ada", "k").await, 500);

    store(&backend, "eve", &unbound).await;
    backend.run("bind-states").await.failed(1, "has the same wallet");
    store(&backend, "eve", &of_eve).await;
    backend.run("bind-states").await.succeeded();

    assert_eq!(expect(b.get("ada", "k").await, 200).body, "before");
    expect(a.put("ada", "k", "after").await, 204);
    assert_eq!(expect(b.get("ada", "k").await, 200).body, "after");
    // The wallet is open on that replica, and the copy has the same revision.
    let copy = "UPDATE users SET revision = (SELECT revision FROM users WHERE name = 'ada')";
    backend.database.sql(copy).await;
    for state in [stored(&backend, "ada").await, unbound] {
        store(&backend, "eve", &state).await;
        assert_eq!(expect(b.get("eve", "k").await, 500).json()["code"], "state");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn the_wallet_of_a_user_who_has_left_is_erased_also_after_its_code_was_deleted() {
    let Some((cluster, mut backend, [a, without_escrow])) = start().await else { return };
    cluster.await_newest_level().await;
    let key = PrivateDecryptingKey::generate(KeySize::Rsa2048).unwrap();
    let [private, public] = ["escrow.key", "escrow.pub"].map(|name| cluster.scratch().join(name));
    fs::write(&private, AsDer::<Pkcs8V1Der>::as_der(&key).unwrap().as_ref()).unwrap();
    let public_der = AsDer::<PublicKeyX509Der>::as_der(&key.public_key()).unwrap();
    fs::write(&public, public_der.as_ref()).unwrap();
    backend.escrow = Some(public);
    backend.restart(0).await;
    let erase = async |user: &str| {
        backend.run(&format!("erase {user} --escrow-key {}", private.display())).await
    };
    let code = code_of(&expect(a.create("by-owner").await, 201).json());
    for user in ["escrowed", "with-code", "staying"] {
        expect(a.create(user).await, 201);
        expect(a.put(user, "k", "v").await, 204);
    }
    expect(send(a.request(Method::DELETE, "escrowed/recovery-code")).await, 204);
    expect(send(without_escrow.request(Method::DELETE, "by-owner/recovery-code")).await, 204);

    backend.run("erase escrowed").await.failed(1, "give --escrow-key");
    erase("by-owner").await.failed(1, "the escrow lacks");
    // This also leaves the row as a command does that dies before its last step.
    cluster.add_device(&code, "phone").await.into_shared().erase(&code).await.unwrap();
    for user in ["escrowed", "with-code", "by-owner"] {
        let state = stored(&backend, user).await;

        let erased = erase(user).await;

        let certificate = connect(&cluster).erasure_certificate(state.wallet()).await.unwrap();
        assert_eq!(erased.out.lines().next(), certificate.lines().next(), "{erased:?}");
        erased.succeeded();
        assert_eq!(expect(a.get(user, "k").await, 404).json()["code"], "no_such_user");
    }
    assert_eq!(backend.database.sql("SELECT count(*) FROM escrow").await, "0");
    expect(a.get("staying", "k").await, 200);
    expect(a.create("escrowed").await, 201);
    assert_eq!(expect(a.get("escrowed", "k").await, 404).json()["code"], "no_such_record");
}
