//! Credentials, status lists and Migration Objects of programs that share no code with Holdfast.

use client::credential::{
    Checked, Item, Problem,
    status::{Status, TrustAnchors},
};
use client::{AccessError, Wallet};
use ops::cluster::files::write_secret;
use serde_json::{Value, json};
use std::{collections::BTreeSet, fs, path::Path, process::Stdio};
use tests::{ClusterPlan, TestCluster, tools::interop};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

/// The issuer's process, and its origin.
async fn start_issuer(directory: &Path) -> Option<(Child, String)> {
    let mut issuer = Command::from(interop("issuer.py")?);
    let mut issuer =
        issuer.arg(directory).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let origin =
        BufReader::new(issuer.stdout.take().unwrap()).lines().next_line().await.unwrap().unwrap();
    Some((issuer, origin))
}

fn import(wallet: &mut Wallet, file: &Path) {
    let name = file.file_name().unwrap().to_str().unwrap();
    let items = Item::read_all(name, &fs::read(file).unwrap());
    if name.starts_with("forged") {
        return assert_eq!(items.err().unwrap().problem, Problem::BadSignature);
    }
    let item = items.unwrap().remove(0);
    assert_ne!(item.details().unwrap().checked, Checked::NoKey, "{name}");
    wallet.credentials_mut().add(item.filing(|_| false)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn the_status_comes_through_the_cache_and_is_verified() {
    let directory = tempfile::tempdir().unwrap();
    let Some((_issuer, origin)) = start_issuer(directory.path()).await else { return };
    let mut cluster = ClusterPlan::of(1).setting("status.issuers", vec![origin]).start().await;
    let (mut wallet, _) = cluster.create_wallet("phone").await;
    let anchors = TrustAnchors::parse(&fs::read(directory.path().join("anchor")).unwrap()).unwrap();
    fs::remove_file(directory.path().join("anchor")).unwrap();
    for file in testkit::files_below(directory.path()).unwrap() {
        import(&mut wallet, &file);
    }
    let check = |wallet: &Wallet, name: &str| {
        wallet.credentials().status(&wallet.get(name).unwrap()).unwrap().unwrap()
    };
    assert_eq!(check(&wallet, "valid ES256 0").status, Status::Unknown);

    for _ in 0..2 {
        wallet.credentials_mut().refresh_status().await.unwrap();
    }

    for name in crate::devices::names(&wallet) {
        let check = check(&wallet, &name);
        assert!(name.starts_with(&check.status.to_string()), "{name}: {check:?}");
        let is_unknown = check.status == Status::Unknown;
        assert!(if is_unknown { check.note.is_some() } else { check.time_s.is_some() });
    }
    let requests = fs::read_to_string(directory.path().join("requests")).unwrap();
    let requests: Vec<_> = requests.lines().filter(|line| !line.starts_with("/moved")).collect();
    assert_eq!((requests.len(), BTreeSet::from_iter(&requests).len()), (16, 16), "{requests:?}");
    assert!(requests.iter().all(|request| request.ends_with(" accept host")), "{requests:?}");

    let note = |wallet: &Wallet, name| check(wallet, name).note.unwrap();
    assert!(note(&wallet, "unknown web page").contains("no status list, but a web page"));
    assert!(note(&wallet, "unknown until revoked").contains("an unverified list says revoked"));

    wallet.credentials_mut().set_trust_anchors(&anchors).unwrap();
    wallet.credentials_mut().refresh_status().await.unwrap();
    for name in crate::devices::names(&wallet) {
        let status = check(&wallet, &name).status.to_string();
        assert!(name.trim_start_matches("unknown until ").starts_with(&status), "{name}: {status}");
    }
    // A list that cannot be verified any more does not leave its last value.
    wallet.credentials_mut().set_trust_anchors(&TrustAnchors::default()).unwrap();
    wallet.credentials_mut().refresh_status().await.unwrap();
    assert_eq!(check(&wallet, "unknown until valid").status, Status::Unknown);

    // The issuer revokes, and then the cluster serves the older list again.
    let revoke = directory.path().join("revoke");
    for change in [|file| fs::write(file, ""), fs::remove_file] {
        change(&revoke).unwrap();
        cluster.restart_node(0).await;
        wallet.credentials_mut().refresh_status().await.unwrap();
        assert_eq!(check(&wallet, "valid ES256 0").status, Status::Revoked);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn a_migration_object_stays_current_and_moves_between_wallet_apps() {
    let directory = tempfile::tempdir().unwrap();
    let Some(_issuer) = start_issuer(directory.path()).await else { return };
    let (cluster, file) = (TestCluster::start(1).await, directory.path().join("object.jwe"));
    let (mut phone, code) = cluster.create_wallet("phone").await;
    let (_, password) = phone.transfer().migration_object().unwrap();
    phone.transfer_mut().keep_migration_file(Some((&file, &password))).unwrap();
    let mut tablet = cluster.add_device(&code, "tablet").await;
    ["valid ES256 0", "valid ES256 0 mdoc"]
        .iter()
        .for_each(|name| import(&mut tablet, &directory.path().join(name)));
    tablet.push().await.unwrap();
    phone.pull().await.unwrap();

    let mut other = interop("other_wallet.py").unwrap();
    let output = other.arg(&file).arg(password.reveal().as_str()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let read: Value = serde_json::from_slice(&output.stdout).unwrap();
    let token = phone.get("valid ES256 0").unwrap().body;
    assert_eq!(
        json!([read["alg"], read["enc"], read["p2c"]]),
        json!(["PBES2-HS256+A128KW", "A128GCM", 600_000])
    );
    assert_eq!(
        read["nonDeviceBoundCredentials"],
        json!([{"format": "dc+sd-jwt", "credential": str::from_utf8(&token).unwrap()}])
    );
    let info = &read["listOfCredentials"][0];
    assert_eq!(info["format"], "mso_mdoc");
    // TS10, section 3.19.1.
    assert_eq!(info["issuerName"], json!({ "lang": "und", "content": "Issuer" }));
    assert_eq!(info["issuerIdentifier"][0]["identifier"], "Issuer");
    let ((mut empty, _), theirs) = (cluster.create_wallet("new").await, fs::read(file).unwrap());
    assert!(matches!(
        phone.transfer_mut().import(&theirs, "their own"),
        Err(AccessError::NotEmpty)
    ));
    assert!(matches!(empty.transfer_mut().import(&theirs, "wrong"), Err(AccessError::Import(_))));
    let imported = empty.transfer_mut().import(&theirs, "their own").unwrap();
    assert_eq!(empty.get(&imported.restored[0]).unwrap().body, token);
    assert_eq!(empty.get(&imported.reissue[0]).unwrap().fields["type"], "test");
    assert_eq!(empty.transfer().transaction_log().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-system"]
async fn the_command_line_takes_trust_anchors_and_keeps_them() {
    let directory = tempfile::tempdir().unwrap();
    let Some((_issuer, origin)) = start_issuer(directory.path()).await else { return };
    let cluster = ClusterPlan::of(1).setting("status.issuers", vec![origin]).start().await;
    let wallet = async |arguments: &[&str]| {
        let mut command = std::process::Command::new(tests::binary());
        command.current_dir(directory.path()).env("HOME", cluster.scratch());
        command.args(["--json", "wallet", "--endpoints", &cluster.endpoints()[0], "--ca"]);
        command.arg(cluster.ca()).args(["--passphrase-file", "passphrase"]).args(arguments);
        tests::run(command).await
    };
    let status = async |arguments: &[&str]| wallet(arguments).await.succeeded().to_string();
    let files = testkit::files_below(directory.path()).unwrap();
    let file = files.iter().find(|file| file.to_str().unwrap().contains("unknown until revoked"));
    write_secret(&directory.path().join("passphrase"), b"of this device").unwrap();
    wallet(&["create"]).await.succeeded();
    wallet(&["import", file.unwrap().to_str().unwrap()]).await.succeeded();

    let is_revoked = |list: String| list.contains(r#""status":"revoked""#);
    assert!(!is_revoked(status(&["status"]).await));
    assert!(is_revoked(status(&["status", "--trust-anchors", "anchor"]).await));
    assert!(is_revoked(status(&["status"]).await));
}
