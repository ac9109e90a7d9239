//! CRLs in the cache.

use issuer::Signer;
use rcgen::{CertificateParams, CrlDistributionPoint, KeyPair, date_time_ymd};
use serde_json::json;
use testkit::wait::within;

use super::support::*;
use crate::trust::fixtures::{Party, authority, p256};

const REVOKED: u64 = 200;

/// An authority whose CRL is at another origin than its status lists.
struct Scene {
    root: Party,
    lists: Origin,
    crls: Origin,
}

fn lasting(params: &mut CertificateParams) {
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2099, 1, 1));
}

fn root(key: KeyPair) -> Party {
    Party::new("root", None, key, |params| {
        authority(params);
        lasting(params);
    })
}

impl Scene {
    async fn new() -> Self {
        let root = root(p256());
        let scene = Self { root, lists: Origin::start().await, crls: Origin::start().await };
        for (name, serial) in [("sound", 1), ("stolen", REVOKED)] {
            let list = scene.signer(serial).status_list(
                &scene.lists.uri(name),
                &[0],
                0..now_s() + 600,
                300,
            );
            scene.lists.set(name, Reply::Token(list.unwrap()));
        }
        scene
    }

    fn signer(&self, serial: u64) -> Signer {
        self.certify(serial).signer()
    }

    fn certify(&self, serial: u64) -> Party {
        self.root.certify("signer", |params| {
            lasting(params);
            params.serial_number = Some(serial.into());
            let uris = vec!["ldap:///root".into(), self.crls.uri("crl"), self.crls.uri("mirror")];
            params.crl_distribution_points = vec![CrlDistributionPoint { uris }];
        })
    }

    fn publish(&self, name: &str, by: &Party, serials: &[u64]) {
        let crl = by.certified.crl(serials, now_s() - 10..now_s() + 600);
        self.crls.set(name, Reply::Token(crl.pem().unwrap()));
    }

    fn site(&self, settings: &str) -> Site {
        let site = self.lists.site(&format!("crl_origins = ['{}']\n{settings}", self.crls.url));
        site.write("anchor.pem", self.root.certified.pem());
        site
    }

    /// The reasons for the credentials of a sound and of a revoked signer.
    async fn reasons(&self, edge: &Edge) -> [String; 2] {
        let [sound, revoked] =
            [1, REVOKED].map(|it| credential(&self.signer(it), &self.lists.uri("sound")));
        [edge.reason(&sound).await, edge.reason(&revoked).await]
    }
}

#[tokio::test]
async fn a_revoked_signer_stays_refused_after_wrong_answers_and_a_restart() {
    let (scene, now_s) = (Scene::new().await, now_s());
    let site = scene.site("cache.refresh_s = 1");
    let crl = scene.root.certified.crl(&[REVOKED], now_s - 10..now_s + 600);
    scene.crls.set("crl", Reply::Bytes(crl.der().to_vec()));
    let edge = site.start().await;

    assert_eq!(scene.reasons(&edge).await, ["ok", "signer_revoked"]);
    let of_stolen_list = credential(&scene.signer(1), &scene.lists.uri("stolen"));
    assert_eq!(edge.reason(&of_stolen_list).await, "status_list_untrusted");
    let empty = |by: &Party, issued_s| by.certified.crl(&[], issued_s..now_s + 600).pem().unwrap();
    for (answer, outcome) in [
        ("<html>".into(), "invalid"),
        (empty(&scene.root, now_s - 20), "older"),
        (empty(&Party::root("root"), now_s), "invalid"),
        (empty(&scene.root, now_s - 10), "older"),
    ] {
        let before = edge.fetches(outcome);
        scene.crls.set("crl", Reply::Token(answer));
        within(PATIENCE, outcome, async || edge.fetches(outcome) > before).await;
        assert_eq!(scene.reasons(&edge).await, ["ok", "signer_revoked"]);
    }
    edge.running.stop().await;
    scene.crls.set("crl", Reply::Down);
    assert_eq!(scene.reasons(&site.start().await).await, ["ok", "signer_revoked"]);
}

#[tokio::test]
async fn a_missing_or_stale_crl_gives_unknown_unless_the_settings_do_without_it() {
    let scene = Scene::new().await;
    let mut site = scene.site("");
    let mut edge = site.start().await;
    assert_eq!(scene.reasons(&edge).await, ["crl_missing"; 2]);

    let stale = scene.root.certified.crl(&[REVOKED], now_s() - 20..now_s() - 10);
    scene.crls.set("crl", Reply::Token(stale.pem().unwrap()));
    site.reload(&mut edge).await;
    assert_eq!(scene.reasons(&edge).await, ["crl_stale", "signer_revoked"]);

    let (settings, revoked) =
        (site.settings.clone(), credential(&scene.signer(REVOKED), &scene.lists.uri("sound")));
    for (from, to, unchecked) in [
        ("types =", "waive = ['crl'], types =", json!([])),
        (
            "crl_origins",
            "# crl_origins",
            json!([scene.crls.uri("crl"), scene.crls.uri("mirror"), "ldap:///root"]),
        ),
    ] {
        site.settings = settings.replace(from, to);
        site.reload(&mut edge).await;
        let verdict = edge.verdict(&revoked).await;
        assert_eq!((&verdict["reason"], &verdict["unchecked_crls"]), (&json!("ok"), &unchecked));
    }
}

#[tokio::test]
async fn a_revocation_at_a_mirror_counts_also_after_a_renewal_of_the_root_in_an_outage() {
    let scene = Scene::new().await;
    let site = scene.site("");
    scene.publish("crl", &scene.root, &[]);
    scene.publish("mirror", &scene.root, &[REVOKED]);
    let mut edge = site.start().await;
    assert_eq!(scene.reasons(&edge).await, ["ok", "signer_revoked"]);

    scene.crls.set("mirror", Reply::Down);
    let renewed = root(KeyPair::try_from(&scene.root.certified.key()).unwrap());
    site.write("anchor.pem", renewed.certified.pem());
    site.reload(&mut edge).await;

    assert_eq!(scene.reasons(&edge).await, ["ok", "signer_revoked"]);
}

#[tokio::test]
async fn the_new_key_of_a_root_signs_its_crl_only_if_both_have_one_owner() {
    let (scene, successor) = (Scene::new().await, root(p256()));
    let mut site = scene.site("");
    site.write("anchor.pem", &[scene.root.certified.pem(), successor.certified.pem()].concat());
    scene.publish("crl", &successor, &[REVOKED]);
    let mut edge = site.start().await;
    assert_eq!(scene.reasons(&edge).await, ["crl_missing"; 2]);

    site.settings = site.settings.replace("types =", "owner = 'office', types =");
    site.reload(&mut edge).await;

    assert_eq!(scene.reasons(&edge).await, ["ok", "signer_revoked"]);
}

#[tokio::test]
async fn the_crl_of_a_pinned_signer_is_named_as_unchecked() {
    let scene = Scene::new().await;
    let (site, party, uri) = (scene.site(""), scene.certify(1), scene.lists.uri("own"));
    site.write("anchor.pem", party.certified.pem());
    let signer = party.signer();
    scene
        .lists
        .set("own", Reply::Token(signer.status_list(&uri, &[0], 0..now_s() + 600, 300).unwrap()));

    let verdict = site.start().await.verdict(&credential(&signer, &uri)).await;

    assert_eq!(
        (&verdict["reason"], &verdict["unchecked_crls"][0]),
        (&json!("ok"), &json!(scene.crls.uri("crl")))
    );
}

#[tokio::test]
async fn neither_a_pin_nor_a_joined_crl_nor_a_new_key_hides_a_revocation() {
    let (scene, successor, now_s) = (Scene::new().await, root(p256()), now_s());
    let (mut site, stolen) = (scene.site("cache.refresh_s = 1"), scene.certify(REVOKED));
    site.settings = site.settings.replace("types =", "owner = 'office', types =");
    site.write(
        "anchor.pem",
        &[&scene.root, &successor, &stolen].map(|it| it.certified.pem()).concat(),
    );
    let crl = |by: &Party, serials: &[u64], age_s: u64| {
        by.certified.crl(serials, now_s - age_s..now_s + 600).pem().unwrap()
    };
    let credential = credential(&stolen.signer(), &scene.lists.uri("sound"));
    let mut edge = site.start().await;
    assert_eq!(edge.reason(&credential).await, "crl_missing");

    scene
        .crls
        .set("crl", Reply::Token(crl(&scene.root, &[], 30) + &crl(&scene.root, &[REVOKED], 20)));
    site.reload(&mut edge).await;
    assert_eq!(edge.reason(&credential).await, "signer_revoked");
    scene.crls.set("crl", Reply::Token(crl(&successor, &[], 10)));
    within(PATIENCE, "the refusal of the CRL", async || edge.fetches("older") > 0).await;

    assert_eq!(edge.reason(&credential).await, "signer_revoked");
}
