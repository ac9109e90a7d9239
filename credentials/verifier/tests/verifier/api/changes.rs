//! Reloads and drains, while users are in their wallets.

use futures::FutureExt;

use super::*;

#[tokio::test]
async fn a_reload_changes_identity_trust_and_tokens_and_keeps_open_verifications() {
    let (business, other) = (Business::new(), Business::new());
    let (mut running, old) = business.start(IDENTITY).await;
    let open = old.ask().await;
    let new = Api { token: "new-token-of-the-shop", ..old.clone() };
    let waiting = old.begin_wait(&open).await;
    business.certify("access");
    business.write("shop.token", new.token);
    business.write("anchor.pem", "half a file");
    assert!(running.reload(business.settings(IDENTITY).unwrap()).await.is_err());
    assert_eq!(gist(old.result(&open, "").await), "202 pending");
    business.write("anchor.pem", business.authority.pem() + &other.authority.pem());
    business.write("barred.pem", &business.issuer.certificate_pem);

    let settings = business.settings(&format!("{IDENTITY}barred = ['barred.pem']"));
    running.reload(settings.unwrap()).await.unwrap();

    let later = new.ask().await;
    assert_ne!(new.open(&later).await.client_id, new.open(&open).await.client_id);
    new.present(&other.wallet(), &open).await;
    new.present(&business.wallet(), &later).await;
    assert!(read_all(waiting).await.contains("unauthenticated"));
    assert_eq!(gist(old.result(&open, "").await), "401 unauthenticated");
    assert_eq!(gist(new.result(&open, "").await), "200 ok");
    assert_eq!(gist(new.result(&later, "").await), "200 signer_revoked");
}

#[tokio::test]
async fn a_drain_refuses_new_verifications_and_ends_with_the_last_delivery() {
    let business = Business::new();
    let (running, api) = business.start("limits.drain_s = 3600").await;
    let open = api.ask().await;

    let mut drain = Box::pin(running.drain());
    assert!(drain.as_mut().now_or_never().is_none());

    let body = json!({ "dcql_query": asking(&["given_name"]) });
    assert_eq!(gist(api.post("/v1/verifications", &body).await), "503 stopping");
    assert_eq!(gist(api.present(&business.wallet(), &open).await), "200");
    assert!(tokio::time::timeout(Duration::from_millis(200), &mut drain).await.is_err());
    assert_eq!(gist(api.result(&open, "").await), "200 ok");
    tokio::time::timeout(PATIENCE, drain).await.unwrap();
}

#[tokio::test]
async fn an_abandoned_verification_delays_the_end_only_for_the_time_of_the_drain() {
    let business = Business::new();
    let (running, api) = business.start("limits.drain_s = 1").await;
    api.ask().await;

    assert!(tokio::time::timeout(PATIENCE, running.drain()).await.is_ok());
}
