//! The example settings, the manual and the alerts fit the program.

use std::fs;
use std::path::Path;

use verifier::Settings;

use super::support::*;

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)).unwrap()
}

#[tokio::test]
async fn the_example_is_valid_and_shows_every_setting_and_default() {
    let (origin, example) = (Origin::start().await, read("deploy/verifier.example.toml"));
    let mut site = origin.site("");
    site.settings = example.replace("# ca", "ca").replace("# urls", "urls");
    for name in
        ["tls", "access", "peers-ca", "origins-ca", "issuer-ca", "scheme-operator", "stolen-signer"]
    {
        site.write(&format!("{name}.pem"), &origin.signer.certificate_pem);
        site.write(&format!("{name}.key"), str::from_utf8(origin.signer.key_pem.expose()).unwrap());
    }
    site.write("registration.jwt", &origin.token("", &[], 0));
    site.write("shop.token", "token-of-the-shop");

    // It is only checked. A start would fetch its lists.
    site.verifier("verifier-0").unwrap();

    let shown =
        serde_json::to_value(Settings::parse(&site.settings, Path::new("")).unwrap()).unwrap();
    assert!(!shown.to_string().contains("null"), "{shown}");
    for line in toml::to_string(&Settings::default()).unwrap().lines() {
        let is_number = line.ends_with(|last: char| last.is_ascii_digit());
        assert!(!is_number || example.contains(&format!("\n{line}\n")), "{line}");
    }
}

#[tokio::test]
async fn the_manual_has_every_metric_and_the_alerts_use_no_other() {
    const PREFIX: &str = "holdfast_verifier_";
    let verifier = Origin::start().await.site("").verifier("edge").unwrap();
    let names =
        Vec::from_iter(verifier.metrics().known().iter().map(|it| it.name().replace(PREFIX, "")));

    let manual = read("docs/metrics.md");
    for name in &names {
        assert!(manual.contains(&format!("\n| `{PREFIX}{name}` |")), "{name}");
    }
    for rest in read("deploy/monitoring/alerts.yml").split(PREFIX).skip(1) {
        let name = rest.split(['{', '[', ' ']).next().unwrap();
        assert!(names.iter().any(|known| known == name), "{name}");
    }
}
