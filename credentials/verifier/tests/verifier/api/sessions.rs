//! The life of a verification: link, response, result.

use std::sync::{Arc, Mutex};

use base64::prelude::{BASE64_STANDARD, Engine};
use futures::future::join_all;
use qrcode::render::svg;
use qrcode::{EcLevel, QrCode};
use testkit::wait::within;
use tracing::subscriber::NoSubscriber;
use tracing_subscriber::util::SubscriberInitExt;

use super::*;

#[tokio::test]
async fn a_waiting_caller_gets_the_requested_claims_once_in_every_mode() {
    let business = Business::new();
    for (identity, prefix) in [(IDENTITY, "x509_hash:"), ("", "redirect_uri:")] {
        let (running, api) = business.start(identity).await;
        for mode in [None, Some("direct_post")] {
            let created =
                api.create(json!({"dcql_query": asking_both(), "response_mode": mode})).await;
            let request = api.open(&created).await;
            assert!(request.client_id.starts_with(prefix));
            assert_eq!(request.encryption.is_some(), mode.is_none());
            assert_eq!(gist(api.result(&created, "").await), "202 pending");

            let answer = business.wallet().answer(&request);
            let ((status, result), taken) =
                tokio::join!(api.result(&created, "wait=60"), api.respond(&request, &answer));

            assert_eq!(taken, (200, json!({})));
            assert_eq!((status, &result["result"]), (200, &json!("valid")), "{result}");
            let claims = |id: &str| {
                let mut all = result["credentials"].as_array().unwrap().iter();
                all.find(|one| one["query_id"] == id).unwrap()["claims"].clone()
            };
            assert_eq!(claims("pid"), json!({"given_name": "Erika"}));
            assert_eq!(claims("mdoc"), json!({DOC_TYPE: {"family_name": "Mustermann"}}));
            assert_eq!(gist(api.result(&created, "").await), "404 not_found");
        }
        assert!(has_metric(&running, r#"results_total{result="valid",reason="ok"} 2"#));
        assert!(has_metric(&running, "sessions 0"));
    }
}

#[tokio::test]
async fn each_verification_has_its_own_nonce_key_and_qr_code() {
    let business = Business::new();
    let (_running, api) = business.start(IDENTITY).await;
    let began_s = now_s();

    let created = api.ask().await;
    let (one, other) = (api.open(&created).await, api.open(&api.ask().await).await);

    assert_ne!(one.nonce, other.nonce);
    assert_ne!(one.encryption.unwrap().key, other.encryption.unwrap().key);
    assert!((began_s..=now_s()).contains(&(created["expires_at"].as_u64().unwrap() - 300)));
    let image = created["qr_code"].as_str().unwrap().strip_prefix("data:image/svg+xml;base64,");
    let code = QrCode::with_error_correction_level(created["link"].as_str().unwrap(), EcLevel::L);
    let expected = code.unwrap().render::<svg::Color<'_>>().module_dimensions(4, 4).build();
    assert_eq!(BASE64_STANDARD.decode(image.unwrap()).unwrap(), expected.as_bytes());
}

#[tokio::test]
async fn only_the_creator_gets_the_result_and_only_by_its_id() {
    let business = Business::new();
    let (_running, api) = business.start(IDENTITY).await;
    let created = api.ask().await;
    let request = api.open(&created).await;
    api.respond(&request, &business.wallet().answer(&request)).await;
    let with_token = |token| Api { token, ..api.clone() };

    let seen_by_wallet = format!("{} {request:?}", created["link"]);
    assert!(!seen_by_wallet.contains(created["id"].as_str().unwrap()));
    let handle = json!({"id": request.response_uri.rsplit('/').next()});
    assert_eq!(gist(api.result(&handle, "").await), "404 not_found");
    assert_eq!(gist(with_token(BANK).result(&created, "").await), "404 not_found");
    for token in ["", &SHOP[1..], "token-of-the-shop-0124"] {
        assert_eq!(gist(with_token(token).result(&created, "").await), "401 unauthenticated");
    }
    assert_eq!(send(api.call(Method::HEAD, &result_path(&created))).await.0, 405);

    assert_eq!(gist(api.result(&created, "").await), "200 ok");
}

#[tokio::test(flavor = "multi_thread")]
async fn of_simultaneous_responses_and_fetches_one_succeeds() {
    let business = Business::new();
    let (running, api) = business.start(IDENTITY).await;
    let created = api.ask().await;
    let request = api.open(&created).await;
    let answer = business.wallet().answer(&request);

    let responses = join_all((0..8).map(|_| api.respond(&request, &answer)));
    let mut responses = Vec::from_iter(responses.await.into_iter().map(gist));
    let fetches = join_all((0..8).map(|_| api.result(&created, "wait=60")));
    let mut fetches = Vec::from_iter(fetches.await.into_iter().map(gist));

    responses.sort();
    fetches.sort();
    assert_eq!(responses, [&["200"][..], &["409 already_answered"; 7]].concat());
    assert_eq!(fetches, [&["200 ok"][..], &["404 not_found"; 7]].concat());
    assert!(has_metric(&running, r#"results_total{result="valid",reason="ok"} 1"#));
}

#[tokio::test]
async fn a_caller_that_hangs_up_gets_the_result_later() {
    let business = Business::new();
    let (_running, api) = business.start(IDENTITY).await;
    let created = api.ask().await;

    api.hang_up(&created).await;
    api.present(&business.wallet(), &created).await;

    assert_eq!(gist(api.result(&created, "").await), "200 ok");
}

#[tokio::test]
async fn with_a_redirect_the_result_needs_the_response_code() {
    let business = Business::new();
    let (_running, api) = business.start(IDENTITY).await;
    let page = "https://shop.example/done?cart=7#top";
    let created =
        api.create(json!({"dcql_query": asking(&["given_name"]), "redirect_uri": page})).await;

    let (_, taken) = api.present(&business.wallet(), &created).await;

    let redirect = taken["redirect_uri"].as_str().unwrap();
    let code = redirect.strip_prefix("https://shop.example/done?cart=7&").unwrap();
    for wrong in ["", "response_code=", "response_code=AAAAAAAAAAAAAAAAAAAAAA"] {
        assert_eq!(gist(api.result(&created, wrong).await), "403 wrong_response_code");
    }
    assert_eq!(gist(api.result(&created, code.strip_suffix("#top").unwrap()).await), "200 ok");
}

#[tokio::test]
async fn refusals_and_wrong_responses_of_wallets_are_results() {
    let business = Business::new();
    let (_running, api) = business.start(IDENTITY).await;
    let error = |code: &str| Answer::Error { code: code.into(), description: None };
    let (wallet, stranger) = (business.wallet(), Business::new().wallet());
    let replayed = wallet.answer(&api.open(&api.ask().await).await);

    type Change<'a> = &'a dyn Fn(&mut Request) -> Answer;
    let cases: [(Change<'_>, &str, &str); 7] = [
        (&|_| error("access_denied"), "200", "declined"),
        (&|_| replayed.clone(), "200", "wrong_nonce"),
        (&|request| stranger.answer(request), "200", "issuer_untrusted"),
        (
            &|request| {
                (request.encryption, request.state) = (None, None);
                error("invalid_request")
            },
            "200",
            "wallet_error",
        ),
        (
            &|request| {
                request.state = Some("other".into());
                wallet.answer(request)
            },
            "400 invalid_request",
            "malformed",
        ),
        (
            &|request| {
                request.encryption = None;
                wallet.answer(request)
            },
            "400 invalid_request",
            "malformed",
        ),
        (
            &|request| {
                request.encryption.as_mut().unwrap().key = *wallet.key.public();
                wallet.answer(request)
            },
            "400 invalid_request",
            "malformed",
        ),
    ];
    for (change, told, reason) in cases {
        let created = api.ask().await;
        let mut request = api.open(&created).await;
        let answer = change(&mut request);

        assert_eq!(gist(api.respond(&request, &answer).await), told);

        assert_eq!(gist(api.respond(&request, &answer).await), "409 already_answered");
        let (_, result) = api.result(&created, "").await;
        assert_eq!([&result["result"], &result["reason"]], ["invalid", reason], "{result}");
        assert_eq!(result["credentials"], json!([]));
    }
}

#[tokio::test]
async fn sessions_expire_and_results_that_are_not_fetched_are_deleted() {
    let business = Business::new();
    let (brief, api) = business.start(&format!("{IDENTITY}limits.result_s = 1")).await;
    let answered = api.ask().await;
    assert_eq!(api.present(&business.wallet(), &answered).await.0, 200);
    let (_hasty, hasty) = business.start("limits.session_s = 1").await;
    let unanswered = hasty.ask().await;

    assert_eq!(gist(hasty.result(&unanswered, "wait=60").await), "200 session_expired");
    within(PATIENCE, "the session expires", async || has_metric(&brief, "sessions 0")).await;

    assert_eq!(gist(hasty.present(&business.wallet(), &unanswered).await), "404 not_found");
    assert_eq!(gist(api.result(&answered, "").await), "404 not_found");
}

#[tokio::test]
async fn stopping_answers_waiting_callers() {
    let business = Business::new();
    let (running, api) = business.start(IDENTITY).await;
    let waiting = api.begin_wait(&api.ask().await).await;

    running.stop().await;

    assert!(read_all(waiting).await.starts_with("HTTP/1.1 202"));
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// The verifier's tasks run on this test's thread, so its subscriber gets all their events.
#[tokio::test]
async fn claims_and_tokens_reach_no_log_metric_or_file() {
    const PLANTED: &str = "Zebulon-Quixote";
    let log = Log::default();
    let writer = log.clone();
    // With one subscriber only, `tracing` lets the threads of other tests turn events off for good.
    let _second = tracing::Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_env_filter("trace");
    let _guard = subscriber.with_writer(move || writer.clone()).finish().set_default();
    let business = Business::new();
    let (origin, _server) =
        issuer::Issuer::start(0, &business.authority, Default::default()).await.unwrap();
    origin.offer(Default::default());
    let (running, api) =
        business.start(&format!("{IDENTITY}origins = [{{ url = '{}' }}]", origin.url())).await;
    let claims = json!({"given_name": PLANTED, "family_name": PLANTED});
    let wallet = Wallet::of(origin.signer(), claims, Some((origin.status_list_uri(), 0)));

    let mut sent = Vec::new();
    for mode in ["direct_post.jwt", "direct_post"] {
        let created = api.create(json!({"dcql_query": asking_both(), "response_mode": mode})).await;
        let request = api.open(&created).await;
        let answer = wallet.answer(&request);
        api.respond(&request, &answer).await;
        let (_, result) = api.result(&created, "").await;
        assert!(result.to_string().contains(PLANTED), "{result}");
        assert_eq!(result["lists"][0]["uri"], origin.status_list_uri());
        let Answer::Presentations(token) = answer else { unreachable!() };
        sent.extend(token["pid"][0].split('~').skip(1).map(String::from));
        sent.extend([token["mdoc"][0][100..160].into(), created["id"].as_str().unwrap().into()]);
        for token in [json!(token), json!({"pid": [PLANTED]}), json!(PLANTED)] {
            let call = json!({"dcql_query": asking_both(), "vp_token": token, "nonce": "n", "audience": "a", "session_transcript": ""});
            assert_ne!(gist(api.post("/v1/verify", &call).await), "200 ok");
        }
    }
    let request = api.open(&api.ask().await).await;
    api.respond(&request, &Answer::Error { code: PLANTED.into(), description: None }).await;
    let mut kept = running.metrics().prometheus().unwrap();
    running.stop().await;

    kept += &String::from_utf8_lossy(&log.0.lock().unwrap());
    assert!(kept.contains("verification ended") && kept.contains("request refused"));
    let cache = fs::read_dir(business.dir.path().join("cache")).unwrap();
    let files = Vec::from_iter(cache.filter_map(|file| fs::read(file.unwrap().path()).ok()));
    assert!(!files.is_empty());
    kept += &String::from_utf8_lossy(&files.concat());
    for secret in sent.iter().map(String::as_str).chain([PLANTED, SHOP]) {
        assert!(!kept.contains(secret), "{secret} was kept");
    }
}

#[tokio::test]
async fn a_request_has_the_registration_certificate_or_the_entries_of_its_caller() {
    let business = Business::new();
    let certificate = business.issuer.jwt("rc-wrp+jwt", &json!({})).unwrap();
    business.write("registration.jwt", format!("\u{feff}{certificate}\r\n"));
    let (_running, api) =
        business.start(&IDENTITY.replace(" }", ", registration = 'registration.jwt' }")).await;
    let (default, own) = (
        json!([{ "format": "registration_cert", "data": certificate }]),
        json!([{ "format": "other", "data": {} }]),
    );

    for (given, expected) in [(Value::Null, default), (own.clone(), own), (json!([]), Value::Null)]
    {
        let created =
            api.create(json!({ "dcql_query": asking(&["a"]), "verifier_info": given })).await;

        let link = Link::parse(created["link"].as_str().unwrap()).unwrap();
        let signed =
            net::outbound::send(api.http.get(link.request_uri().unwrap())).await.unwrap().body;
        let claims = crypto::jws::json(signed.split(|byte| *byte == b'.').nth(1).unwrap());
        assert_eq!(claims.unwrap().unwrap()["verifier_info"], expected);
    }
}

#[tokio::test]
async fn a_query_that_no_trusted_issuer_can_answer_is_refused() {
    let business = Business::new();
    let mut settings = business.settings("").unwrap();
    settings.anchors[0].types = vec![VCT.into()];
    let running = Verifier::new(settings).unwrap().start().await.unwrap();
    let (api, mut query) = (business.api(running.url()), asking_both());

    let (status, refusal) = api.post("/v1/verifications", &json!({ "dcql_query": query })).await;

    assert!(status == 400 && refusal["message"].as_str().unwrap().contains(DOC_TYPE), "{refusal}");
    query["credential_sets"] = json!([{ "options": [["mdoc"], ["pid"]] }]);
    api.create(json!({ "dcql_query": query })).await;
}
