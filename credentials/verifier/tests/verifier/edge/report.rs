//! The report of `--check`.

use testkit::certificates::Subject;

use super::support::*;
use crate::trust::fixtures::{Party, lote};

#[tokio::test]
async fn a_check_names_all_trust_material_with_its_problems_and_writes_nothing() {
    let (origin, provider) = (Origin::start().await, Party::root("Provider"));
    let list = lote(&[&[provider.service("PID/Revocation"), provider.service("Register")]]);
    origin.set("trusted", Reply::Token(origin.signer.jwt("JWT", &list).unwrap()));
    let [trusted, down] = ["trusted", "down"].map(|name| {
        format!("{{ url = '{}', signer = 'signer.pem', types = ['pid'] }}", origin.uri(name))
    });
    let mut site = origin.site(&format!("trusted_lists = [{trusted}, {down}]"));
    let old = Subject::named("Old").years(2020..2021).self_signed();
    site.write("anchor.pem", &(origin.authority.pem() + old.pem()));
    site.write("signer.pem", &origin.signer.certificate_pem);

    let report = site.verifier("edge").unwrap().check().await;

    let text = String::from_iter(report.iter().map(|item| format!("{item}\n")));
    for part in [
        r#"anchors anchor.pem: Authority, roles ["issuer","status_signer"], types ["*"], expires 2099-01-01"#,
        "warning: it has expired; replace it in anchors.file",
        "trusted_lists.signer signer.pem: Issuer, expires 2099",
        r#"/trusted: Provider, roles ["status_signer"], types ["pid"], expires 2028"#,
        r#"SvcType/Register", which gives no role"#,
        "/down: trusted list\n    warning: the origin answered 503",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(report[0].problem.is_none() && !site.cache().exists());

    site.settings.insert_str(0, "barred = ['signer.pem']\n");
    let report = site.verifier("edge").unwrap().check().await;
    assert!(report.iter().all(|item| item.name != "Provider"), "a barred key has signed a list");
}
