//! Refusals of input that is wrong, too large or too frequent.

use super::*;
use testkit::wait::within;

#[tokio::test]
async fn wrong_input_is_refused_with_its_code() {
    let business = Business::new();
    let (running, api) = business.start(IDENTITY).await;
    let query = asking(&["given_name"]);
    let mut other_format = query.clone();
    other_format["credentials"][0]["format"] = "ldp_vc".into();
    let nested = format!(r#"{{"dcql_query":{}{}}}"#, "[".repeat(5_000), "]".repeat(5_000));

    for (body, expected, part) in [
        ("{".to_owned(), "400 invalid_request", "line 1"),
        (nested, "400 invalid_request", "recursion"),
        (json!({"dcql": query}).to_string(), "400 invalid_request", "dcql_query"),
        (json!({"dcql_query": {}}).to_string(), "400 invalid_query", "credentials"),
        (json!({"dcql_query": other_format}).to_string(), "400 invalid_query", "ldp_vc"),
        (
            json!({"dcql_query": query, "redirect_uri": "javascript:alert(1)"}).to_string(),
            "400 invalid_request",
            "redirect_uri",
        ),
        (" ".repeat(16_385), "413 too_large", "16384"),
    ] {
        let reply = send(api.call(Method::POST, "/v1/verifications").body(body)).await;
        assert!(reply.1["message"].as_str().unwrap().contains(part), "{}", reply.1);
        assert_eq!(gist(reply), expected);
    }
    assert!(has_metric(&running, r#"refusals_total{code="invalid_query"} 2"#));
    assert!(has_metric(&running, "sessions 0"));
    assert_eq!(gist(api.result(&api.ask().await, "wait=soon").await), "400 invalid_request");
    assert_eq!(gist(api.post("/v2/verify", &json!({})).await), "404 not_found");
}

#[tokio::test]
async fn an_unknown_member_of_a_query_is_refused_by_name() {
    let business = Business::new();
    let (_running, api) = business.start(IDENTITY).await;
    let query = asking(&["given_name"]);

    for (place, name, value) in [
        ("", "credential_set", json!([])),
        ("/credentials/0", "trusted_authority", json!([])),
        ("/credentials/0/meta", "vct_value", json!("a")),
        ("/credentials/0/claims/0", "value", json!([true])),
        ("/credentials/0/claims/0", "values", json!(null)),
    ] {
        let mut query = query.clone();
        query.pointer_mut(place).unwrap()[name] = value;
        let stateless = json!({"dcql_query": query, "vp_token": {}, "nonce": "a-nonce-of-the-caller", "audience": "a"});
        for (path, body) in
            [("/v1/verifications", json!({"dcql_query": query})), ("/v1/verify", stateless)]
        {
            let reply = api.post(path, &body).await;
            assert!(
                reply.1["message"].to_string().contains(&format!("{place}/{name}")),
                "{}",
                reply.1
            );
            assert_eq!(gist(reply), "400 invalid_query");
        }
    }
}

#[tokio::test]
async fn a_response_that_is_too_large_is_refused_unread_and_leaves_the_session_open() {
    let business = Business::new();
    let (_running, api) = business.start(&format!("{IDENTITY}limits.body_bytes = 8000")).await;
    let created = api.ask().await;
    let uri = api.open(&created).await.response_uri;
    let chunks = (0..9).map(|_| Ok::<_, std::io::Error>(vec![b'a'; 1_000]));
    let without_length = reqwest::Body::wrap_stream(futures::stream::iter(chunks));

    let mut announcing = TcpStream::connect(&api.url["http://".len()..]).await.unwrap();
    let path = &uri[api.url.len()..];
    let head = format!("POST {path} HTTP/1.1\r\nhost: a\r\ncontent-length: 8001\r\n\r\n");
    announcing.write_all(head.as_bytes()).await.unwrap();
    let mut status = [0; 12];
    announcing.read_exact(&mut status).await.unwrap();

    assert_eq!(&status, b"HTTP/1.1 413");
    assert_eq!(gist(send(api.http.post(uri).body(without_length)).await), "413 too_large");
    assert_eq!(gist(api.post("/v1/verify", &json!("a".repeat(8_000))).await), "413 too_large");
    api.present(&business.wallet(), &created).await;
    assert_eq!(gist(api.result(&created, "").await), "200 ok");
}

#[tokio::test]
async fn each_caller_has_its_own_number_of_sessions() {
    let business = Business::new();
    let (_running, api) = business.start(&format!("{IDENTITY}limits.sessions = 1")).await;
    let created = api.ask().await;

    let second = api.post("/v1/verifications", &json!({"dcql_query": asking_both()})).await;

    assert_eq!(gist(second), "429 too_many_sessions");
    Api { token: BANK, ..api.clone() }.ask().await;
    api.present(&business.wallet(), &created).await;
    api.result(&created, "").await;
    api.ask().await;
}

#[tokio::test]
async fn each_caller_has_its_own_rate() {
    let business = Business::new();
    let (_running, api) = business.start("limits.requests_per_s = 1").await;
    let (bank, unknown) = (Api { token: BANK, ..api.clone() }, json!({"id": "unknown"}));

    within(PATIENCE, "the limit applies", async || {
        gist(api.result(&unknown, "").await) == "429 rate_limited"
    })
    .await;

    assert_eq!(gist(bank.result(&unknown, "").await), "404 not_found");
    within(PATIENCE, "the limit ends", async || {
        gist(api.result(&unknown, "").await) == "404 not_found"
    })
    .await;
}

#[tokio::test]
async fn clients_of_a_local_proxy_share_no_limit_of_their_address() {
    let business = Business::new();
    let (_running, api) =
        business.start(&format!("{IDENTITY}limits.connections_per_address = 1")).await;
    let created = api.ask().await;

    let waiting = api.begin_wait(&created).await;
    api.present(&business.wallet(), &created).await;

    assert!(read_all(waiting).await.contains("Erika"));
}

#[tokio::test]
async fn results_above_their_bytes_refuse_more_of_that_caller_until_it_fetches_them() {
    let business = Business::new();
    let (_running, api) = business.start("limits.result_bytes = 4000").await;
    let wallet = Wallet::of(&business.issuer, json!({ "given_name": "a".repeat(4_000) }), None);
    let (first, second) = (api.ask().await, api.ask().await);
    api.present(&wallet, &first).await;

    let body = json!({ "dcql_query": asking(&["given_name"]) });
    assert_eq!(gist(api.post("/v1/verifications", &body).await), "429 too_many_results");
    assert_eq!(gist(api.present(&wallet, &second).await), "429 too_many_results");
    Api { token: BANK, ..api.clone() }.ask().await;

    assert_eq!(gist(api.result(&first, "").await), "200 ok");
    api.present(&wallet, &second).await;
    assert_eq!(gist(api.result(&second, "").await), "200 ok");
}
