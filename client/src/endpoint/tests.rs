use super::*;

#[test]
fn invalid_endpoints_are_refused_with_the_reason() {
    for (url, shown) in [
        ("https://127.0.0.1:7000", "https://127.0.0.1:7000"),
        (" https://node.example:443/ ", "https://node.example:443"),
        ("https://[::1]:7000", "https://[::1]:7000"),
    ] {
        assert_eq!(Endpoint::parse(url).unwrap().to_string(), shown);
    }
    for (url, reason) in [
        ("", "https://"),
        ("http://a:1", "https://"),
        ("http://localhost:1", "https://"),
        ("https://a", "port is missing"),
        ("https://a:0", "port is not a number"),
        ("https://a:99999", "port is not a number"),
        ("https://a b:1", "host"),
        ("https://a:1/path", "path"),
        ("https://a/path", "path"),
        ("https://a:1?query", "path"),
        ("https://user@a:1", "user name"),
        ("https://:1", "host"),
    ] {
        let refused = Endpoint::parse(url).unwrap_err().to_string();
        assert!(refused.contains(reason), "{url}: {refused}");
    }
}
