//! G4: no user data, and no key that opens it, is on a server: not in a file, a log, a trace or a snapshot, and not in
//! the data that the database compresses.

use crate::custody::provider::{AUDIENCE, Provider, admin_as, call, complete, steal};
use crate::custody::token::{MODULE, PIN, Token};
use crate::custody::{admin, await_epochs, secret_file, text};
use base64::{Engine as _, prelude::BASE64_STANDARD, prelude::BASE64_URL_SAFE_NO_PAD};
use client::{Account, Login, Record};
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, fs, ops::ControlFlow, path::Path};
use store::{
    Column,
    engine::{Direction, EngineView, rocks::RocksEngine},
};
use tests::{ClusterPlan, Writers, collector::Collector};

/// A secret, with its name.
type Secret = (&'static str, Vec<u8>);

/// Names of the secrets that are in some bytes.
fn find<'a>(bytes: &'a [u8], secrets: &'a [Secret]) -> impl Iterator<Item = &'static str> + 'a {
    let is_there = |(_, secret): &&Secret| memchr::memmem::find(bytes, secret).is_some();
    secrets.iter().filter(is_there).map(|(name, _)| *name)
}

/// The secrets that are in the files of a directory, byte for byte.
fn find_in_files(directory: &Path, secrets: &[Secret]) -> BTreeSet<&'static str> {
    let files =
        testkit::files_below(directory).unwrap().into_iter().map(|file| fs::read(file).unwrap());
    files.flat_map(|bytes| find(&bytes, secrets).collect::<Vec<_>>()).collect()
}

/// The secrets that are in the keys and values of a database, after decompression.
fn find_in_database(database: &Path, secrets: &[Secret]) -> BTreeSet<&'static str> {
    let engine = RocksEngine::open(database, Default::default()).unwrap();
    let mut found = BTreeSet::new();
    for column in Column::ALL {
        let mut rows = 0_u64;
        let mut look = |key: &[u8], value: &[u8]| {
            rows += 1;
            found.extend(find(key, secrets).chain(find(value, secrets)));
            ControlFlow::Continue(())
        };
        engine.scan(column, &[], &[0xff; 64], Direction::Forward, &mut look).unwrap();
        assert!(rows > 0, "column {column} is read");
    }
    found
}

/// A value in every form in which a program might print it.
fn printed(name: &'static str, bytes: &[u8]) -> [Secret; 5] {
    let base64 = BASE64_STANDARD.encode(bytes);
    [
        (name, bytes.to_vec()),
        (name, hex::encode(bytes).into_bytes()),
        (name, base64.trim_end_matches('=').into()),
        (name, BASE64_URL_SAFE_NO_PAD.encode(bytes).into_bytes()),
        (name, format!("{bytes:?}").trim_matches(['[', ']']).into()),
    ]
}

/// Plants a body, a name, a field, a device name and a recovery code in a wallet. Searches for them and for keys on
/// every node, in every log and in every trace that is sent. A control that is in clear text by design must be found.
#[tokio::test(flavor = "multi_thread")]
async fn no_planted_secret_is_on_any_node() {
    let collector = Collector::start().await;
    let mut cluster = ClusterPlan::of(3)
        .setting("raft.snapshot_entries", 100)
        .setting("log.filter", "debug")
        .setting("telemetry.endpoint", collector.endpoint())
        .setting("telemetry.sample_ratio", 1.0)
        .start()
        .await;
    let (mut wallet, code) = cluster.create_wallet("planted-device-7c1f").await;
    let body = b"planted-body-0123456789abcdef";
    let mut record = Record::new("opaque", "planted-name-55aa01", body.repeat(8));
    record.fields.insert("planted-field-9e".into(), "planted-value-e9".into());
    wallet.put(record).unwrap();
    wallet.push().await.unwrap();
    let session = wallet.session().await.unwrap();
    cluster.add_device(&code, "planted-device-8d2e").await.pull().await.unwrap();
    let writers = Writers::start(&cluster, 2, 300).await;
    writers.await_pushes(300).await;
    writers.stop().await;

    let mut secrets: Vec<Secret> = vec![
        ("body", body.to_vec()),
        ("name", b"planted-name-55aa01".to_vec()),
        ("field", b"planted-field-9e".to_vec()),
        ("value", b"planted-value-e9".to_vec()),
        ("first device", b"planted-device-7c1f".to_vec()),
        ("second device", b"planted-device-8d2e".to_vec()),
        ("recovery code", code.reveal().as_str().into()),
    ];
    // Every part of the file, so that the key itself is among them.
    let epoch_key = fs::read(cluster.key_file(0)).unwrap();
    secrets.extend(epoch_key.windows(32).step_by(32).map(|part| ("epoch key", part.to_vec())));
    // Wallet ids are on disk, but in no log and no trace. Session tokens are in none of them.
    let wallet_id = printed("wallet id", wallet.id().as_bytes());
    let token = printed("token", session.token.as_bytes());
    let unlogged = [&secrets[..], &wallet_id, &token].concat();

    cluster.stop().await;
    let none = BTreeSet::new();
    for (node, described) in cluster.nodes().iter().enumerate() {
        let (name, database) = (&described.plan.name, cluster.database(node));
        assert_eq!(find_in_files(&cluster.data(node), &secrets), none, "files of {name}");
        assert_eq!(find_in_database(&database, &secrets), none, "database of {name}");
        assert_eq!(find_in_database(&database, &wallet_id[..1]), BTreeSet::from(["wallet id"]));
        let log = fs::read(described.log()).unwrap();
        assert_eq!(find(&log, &unlogged).collect::<Vec<_>>(), [""; 0], "log of {name}");
    }
    let sent = collector.bytes();
    assert_eq!(find(&sent, &unlogged).collect::<Vec<_>>(), [""; 0], "traces");
    for span in ["Wallets/Push", "Wallets/Pull", "Recovery/Open", "raft.append"] {
        assert!(memchr::memmem::find(&sent, span.as_bytes()).is_some(), "no span of {span}");
    }
    // The nodes' files may be compressed, so a separate file proves the search in files.
    let control = cluster.scratch().join("control");
    fs::create_dir(&control).unwrap();
    fs::write(control.join("file"), [&b"before"[..], body, b"after"].concat()).unwrap();
    assert_eq!(find_in_files(&control, &secrets), BTreeSet::from(["body"]));
}

mod system {
    use super::*;

    /// Attack 60. Plants the secrets of staff, owners and the HSM, and provokes errors with them.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    #[allow(deprecated, reason = "covers the calls of released programs")]
    async fn no_pin_token_or_subject_is_in_logs_metrics_traces_errors_or_on_disk() {
        let collector = Collector::start().await;
        let Some((token, plan)) = Token::create(ClusterPlan::of(3).with_metrics()).await else {
            return;
        };
        let export = plan.scratch().join("export");
        let plan = token
            .seal(plan, Path::new(MODULE))
            .setting("log.filter", "debug")
            .setting("audit.export_to", text(&export))
            .setting("audit.export_s", 1);
        let plan = plan
            .setting("telemetry.endpoint", collector.endpoint())
            .setting("telemetry.sample_ratio", 1.0)
            .setting("registration.mode", "oidc");
        let Some((provider, mut cluster)) = Provider::start(plan).await else { return };
        await_epochs(&cluster, &["current"]).await;

        let owner = provider.log_in("holdfast-wallet", AUDIENCE, "planted-owner", true).await;
        let (owner_token, account) =
            (owner.token.clone(), Account::new(&cluster.settings(), owner).unwrap());
        let invitation = account.registration_token().await.unwrap();
        let options = client::CreateOptions {
            registration_token: invitation.clone(),
            ..client::CreateOptions::new("phone", client::Protection::FileMode)
        };
        let mut code = String::new();
        let created =
            client::Wallet::create(client::Storage::Memory, cluster.settings(), options, |codes| {
                code = codes.recovery.as_ref().unwrap().reveal().as_str().into()
            });
        let mut phone = created.await.unwrap();
        phone
            .ownership()
            .bind(&client::RecoveryCode::parse(&code).unwrap(), &account)
            .await
            .unwrap();
        admin(&cluster, "roles grant ada operator").await.succeeded();
        complete(&cluster, "admin login --browser --mfa", "ada").await.succeeded();
        let staff =
            Login::from_file(&node::files::read_secret(&cluster.scratch().join("ada")).unwrap())
                .unwrap();

        let thief = steal(&staff);
        let refusal = call(&cluster, "/holdfast.admin.v1.Admin/Status", &thief).await.unwrap_err();
        let mut texts = format!("{refusal:?}");
        secret_file(cluster.scratch(), "typed", "planted-passphrase");
        for arguments in [
            "unlock --passphrase-file typed",
            "unlock --share-file typed",
            "keys rotate",
            "status",
            "report --to report.tar.gz",
        ] {
            texts += &format!("{:?}", admin_as(&cluster, "ada", arguments).await);
        }
        account.erase(phone.id()).await.unwrap();
        let exported =
            async || find_in_files(&export, &[("event", b"RotateKeys".to_vec())]).first().copied();
        tests::until("the export has the rotation", exported).await;

        let subject = hex::encode(Sha256::digest("holdfast-walletplanted-owner"));
        let signature = |token: &str| token.rsplit('.').next().unwrap().to_owned();
        let planted = [
            ("pin", PIN.to_owned()),
            ("subject", subject),
            ("person", "planted-owner".into()),
            ("invitation", invitation),
            ("code", code),
        ];
        let tokens = [
            ("owner's token", signature(&owner_token)),
            ("staff's token", signature(&staff.token)),
            ("passphrase", "planted-passphrase".into()),
        ];
        let claims = BASE64_URL_SAFE_NO_PAD.decode(owner_token.split('.').nth(1).unwrap()).unwrap();
        assert!(
            String::from_utf8(claims).unwrap().contains(&planted[1].1),
            "the subject is pairwise"
        );
        let secrets = Vec::from_iter(
            planted.iter().chain(&tokens).flat_map(|(name, text)| printed(name, text.as_bytes())),
        );
        for node in 0..3 {
            texts += &cluster.metrics(node).await.unwrap();
        }
        cluster.stop().await;
        let unlogged = [&secrets[..], &printed("wallet id", phone.id().as_bytes())].concat();
        for node in 0..3 {
            texts += &cluster.log(node);
            assert_eq!(find_in_files(&cluster.data(node), &secrets), BTreeSet::new());
            assert_eq!(find_in_database(&cluster.database(node), &secrets), BTreeSet::new());
        }
        assert_eq!(find_in_files(&export, &unlogged), BTreeSet::new());
        let sent = [texts.into_bytes(), collector.bytes()].concat();
        assert_eq!(find(&sent, &unlogged).collect::<Vec<_>>(), [""; 0]);
    }
}
