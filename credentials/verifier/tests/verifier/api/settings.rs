//! Settings, TLS, and the port for metrics.

use super::*;

#[test]
fn an_error_names_its_setting_and_quotes_no_secret() {
    let business = Business::new();
    business.certify("other");
    business.write("short.token", "hunter2");
    business.write("open.token", SHOP);
    let open = business.dir.path().join("open.token");
    fs::set_permissions(open, fs::Permissions::from_mode(0o644)).unwrap();

    for (text, expected) in [
        ("\ntoken = 'hunter2'", "line 2, token: unknown field"),
        ("[limits]\nsessions = 'many'", "line 2, sessions: invalid type"),
        ("limits.session_s = 0", "limits.session_s: is 0; use 1 to 3600"),
        ("log.filter = 'a=b'", "log.filter: "),
        ("listen = '0.0.0.0:0'", "listen: is no loopback address, so it needs TLS"),
        ("behind_proxy = true\ncallers.a = 'shop.token'", "public_url: is missing"),
        ("public_url = 'http://shop.example'", "public_url: must be an https://"),
        ("callers.a = 'missing'", "callers.a: DIR/missing: cannot be read"),
        ("callers.a = 'short.token'", "callers.a: DIR/short.token: must hold one token"),
        ("callers.a = 'open.token'", "callers.a: DIR/open.token: mode 0644"),
        ("callers = { a = 'shop.token', b = 'shop.token' }", "callers.b: has the token of a"),
        ("tls = { cert = 'access.key', key = 'access.key' }", "tls.cert: DIR/access.key: holds no"),
        (
            "identity = { cert = 'access.pem', key = 'other.key' }",
            "identity.key: DIR/other.key: does not fit",
        ),
        ("peers.urls.a = 'http://a.example'", "peers.urls.a: must be an https://"),
        ("peers.urls.'a/b' = 'http://127.0.0.1:1'", "peers.urls.a/b: the name"),
        ("behind_proxy = true\npeers.urls.a_ = 'http://a.example'", "peers.urls: lacks this"),
    ] {
        let error = Settings::parse(text, business.dir.path()).and_then(Verifier::new).err();
        let error =
            error.unwrap().to_string().replace(business.dir.path().to_str().unwrap(), "DIR");
        assert!(error.starts_with(expected) && !error.contains("hunter2"), "{error}");
    }
}

#[tokio::test]
async fn tls_serves_a_whole_verification_and_takes_a_new_certificate() {
    let business = Business::new();
    business.certify("tls");
    let tls = "tls = { cert = 'tls.pem', key = 'tls.key' }";
    let (running, api) = business.start(&format!("{IDENTITY}{tls}")).await;
    let created = api.ask().await;
    api.present(&business.wallet(), &created).await;
    assert!(running.url().starts_with("https://"));

    let next = Business::new();
    business.write("tls.pem", fs::read(next.dir.path().join("access.pem")).unwrap());
    assert!(running.reload_tls().unwrap_err().to_string().starts_with("tls.key"));
    assert_eq!(gist(api.result(&created, "").await), "200 ok");
    business.write("tls.key", fs::read(next.dir.path().join("access.key")).unwrap());
    running.reload_tls().unwrap();

    assert_eq!(send(next.api(running.url()).call(Method::GET, "/livez")).await.0, 200);
}

#[tokio::test]
async fn metrics_are_on_their_own_port_only() {
    let business = Business::new();
    let (running, api) = business.start(&format!("{IDENTITY}metrics_listen = '127.0.0.1:0'")).await;
    let operator = business.api(running.metrics_url().unwrap());
    api.ask().await;

    let text = operator.call(Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();

    assert!(text.contains("holdfast_verifier_sessions 1\n"), "{text}");
    assert!(text.contains(r#"certificate_expiry_seconds{certificate="identity"} 40"#), "{text}");
    assert_eq!(send(operator.call(Method::GET, "/readyz")).await.0, 200);
    assert_eq!(send(operator.call(Method::POST, "/v1/verify")).await.0, 404);
    assert_eq!(gist(send(api.call(Method::GET, "/metrics")).await), "404 not_found");
}
