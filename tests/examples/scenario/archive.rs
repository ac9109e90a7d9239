//! Writes an archive for `tests/released`.
//!
//! It has six nodes that lack groups, and a wallet that uses everything that the program can do.

use client::{Keep, Storage, Wallet};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::{fs, path::PathBuf, process::Command};
use store::formats::{
    AUDIT_LEVEL, CONTROL_LEVEL, EXPIRY_LEVEL, MOVE_LEVEL, READER_LEVEL, REGISTER_LEVEL,
    SCHEDULE_LEVEL, VOLUME_LEVEL,
};
use tests::{
    ClusterPlan, admin, eventually, push_record, recover_options, set_passphrase, two_operators,
};

#[tokio::main]
#[allow(deprecated, reason = "covers the calls of released programs")]
pub(crate) async fn run(program: PathBuf, archive: String) {
    let mut plan = ClusterPlan::in_dcs(&["a", "b", "c", "a", "b", "c"]).wallet_groups(2);
    let dir = plan.scratch().to_owned();
    (plan.options.dir, plan.options.program) = (dir.join("D"), program.clone());
    // Older programs have no such setting.
    let help =
        |command: &[&str]| Command::new(&program).args(command).arg("--help").output().unwrap();
    if String::from_utf8_lossy(&help(&["admin", "backup"]).stdout).contains("schedule") {
        plan = plan.setting("backup.to", "../../scheduled");
    }
    // A schedule would change the keys of an old archive while a test reads it.
    if help(&["audit"]).status.success() {
        plan = plan.setting("rotation.every_s", 0);
    }
    let can_grow = help(&["admin", "resize-groups"]).status.success();
    if can_grow {
        plan = plan.fixed_groups(2);
    }
    let mut cluster = plan.start().await;
    for node in 0..6 {
        cluster.await_log(node, "replica deleted").await;
    }
    let (mut first, code) = cluster.create_wallet("first").await;
    // Large enough for a blob file.
    let licence = "to drive ".repeat(300);
    push_record(&mut first, "licence", licence.as_str()).await;
    if cluster.status(0).await.unwrap().format_level >= MOVE_LEVEL.into() {
        cluster.move_wallet(first.id()).await;
    }
    if can_grow {
        cluster.add_empty_groups(2, 3).await;
        cluster.move_wallet_to(first.id(), 4).await;
    }
    let mut expected = json!({ "recovery_code": code.reveal().as_str() });
    if cluster.status(0).await.unwrap().format_level >= REGISTER_LEVEL.into() {
        let words = client::propose_passphrase();
        let handle = set_passphrase(&mut first, &code, &words).await;
        expected["passphrase"] = json!([handle.reveal().as_str(), *words]);
        let (export, password) = first.transfer_mut().export().await.unwrap();
        expected["export"] = json!([hex::encode(export), password.reveal().as_str()]);
    }
    for name in ["phone", "tablet"] {
        let options = recover_options(name, Keep::All);
        Wallet::recover(Storage::Directory(dir.join(name)), cluster.settings(), &code, options)
            .await
            .unwrap();
    }
    if cluster.status(0).await.unwrap().format_level >= AUDIT_LEVEL.into() {
        let role = ["roles", "grant", "ada", "auditor", "--issuer", "https://id.example"];
        let role = cluster.run_admin(&role).await.succeeded();
        let (mut erased, code) = cluster.create_wallet("erased").await;
        erased.ownership().erase(&code).await.unwrap();
        let certificate =
            client::erasure_certificate(&cluster.settings(), erased.id()).await.unwrap();
        cluster.run_admin(&["keys", "rotate"]).await.succeeded();
        cluster.await_rewrap().await;
        let action = first.audit().history().await.unwrap()[0].id.clone();
        expected["custody"] = json!({ "role": role, "erased": erased.id().to_string(), "certificate": certificate, "action": action });
    }
    if cluster.status(0).await.unwrap().format_level >= CONTROL_LEVEL.into() {
        admin(&cluster, "bar leaver").await.succeeded();
        expected["bars"] = admin(&cluster, "bars").await.succeeded();
    }
    if cluster.status(0).await.unwrap().format_level >= EXPIRY_LEVEL.into() {
        for count in 0..40 {
            push_record(&mut first, "licence", [count]).await;
        }
        let last = push_record(&mut first, "licence", licence.as_str()).await;
        two_operators(&cluster, "limits --history 1s").await.succeeded();
        eventually("the history has expired", async || {
            let history = first.audit().history().await.unwrap();
            history.iter().any(|action| action.actor == "cluster" && action.seq == last - 1)
        })
        .await;
        let limits = two_operators(&cluster, "limits --history 30d").await.succeeded();
        expected["history_s"] = limits["history_s"].clone();
    }
    if cluster.status(0).await.unwrap().format_level >= READER_LEVEL.into() {
        let reader = first.into_shared().add_reader("reader").await.unwrap();
        expected["reader"] = hex::encode(reader.as_bytes()).into();
    }
    // From level 11 on, the second backup has layers.
    for command in ["backup", "backup", "journal"] {
        admin(&cluster, &format!("{command} --to {}/backup", dir.display())).await.succeeded();
    }
    if cluster.status(0).await.unwrap().format_level >= VOLUME_LEVEL.into() {
        admin(&cluster, &format!("backup verify --from {}/backup", dir.display()))
            .await
            .succeeded();
    }
    if cluster.status(0).await.unwrap().format_level >= SCHEDULE_LEVEL.into() {
        let schedule = "backup schedule --every 36000d --keep 0 --drill-every 0";
        expected["schedule"] = admin(&cluster, schedule).await.succeeded();
        cluster.run_admin(&["backup", "now"]).await.succeeded();
        cluster.await_status(0, "the scheduled backup", |status| !status.backup_requested).await;
    }
    cluster.stop().await;
    expected["records"] = json!({ "licence": hex::encode(Sha256::digest(licence)) });

    fs::write(dir.join("expected.json"), expected.to_string()).unwrap();
    let mut tar = Command::new("tar");
    tar.args(["czf", &archive, "--exclude=node.log", "--exclude=LOG*", "-C"]).arg(&dir).arg(".");
    assert!(tar.status().unwrap().success());
}
