//! The commands of an owner whose records another device has replaced with unreadable ones.

use crate::lifecycle::processes::{Profile, private_file};
use jepsen::workload::sign_unreadable_records;
use serde_json::json;
use tests::{TestCluster, push_record, run, text};

#[tokio::test(flavor = "multi_thread")]
async fn the_owner_finds_the_signer_revokes_it_and_reverts_or_deletes_its_records() {
    let cluster = TestCluster::start(1).await;
    let (mut phone, code) = cluster.create_wallet("phone").await;
    push_record(&mut phone, "licence", "B").await;
    push_record(&mut phone, "ticket", "one way").await;
    let ids = ["licence", "ticket"].map(|name| phone.info(name).unwrap().id);
    private_file(cluster.scratch(), "code", code.reveal().as_str());
    let laptop = async |arguments: &str| {
        let arguments = Vec::from_iter(arguments.split(' '));
        let mut command = Profile(cluster.scratch().join("laptop")).command(&arguments);
        command.current_dir(cluster.scratch());
        run(command).await
    };
    let reach = format!("--endpoints {} --ca {}", cluster.endpoints()[0], text(&cluster.ca()));
    laptop(&format!("add-device --no-passphrase --code-file code {reach}")).await.succeeded();

    let signer = sign_unreadable_records(cluster.settings(), &code, &ids).await.unwrap();

    let pulled = laptop("pull").await;
    assert!(pulled.code == 0 && pulled.err.contains("set aside: 2"), "{pulled:?}");
    let listed = laptop("--json unreadable").await.succeeded();
    for place in 0..2 {
        assert_eq!(listed["unreadable"][place]["signer"]["id"], signer.to_string(), "{listed}");
    }
    assert!(laptop("unreadable").await.out.contains("formerly licence: signed by "));

    laptop(&format!("revoke {signer}")).await.succeeded();
    laptop(&format!("unreadable --revert {}", ids[0])).await.succeeded();
    laptop(&format!("unreadable --delete {}", ids[1])).await.succeeded();
    laptop("push").await.succeeded();

    assert_eq!(laptop("--json unreadable").await.succeeded()["unreadable"], json!([]));
    laptop(&format!("unreadable --revert {}", ids[1])).await.failed(1, "no earlier value");
    phone.pull().await.unwrap();
    assert_eq!(*phone.get("licence").unwrap().body, b"B");
    assert_eq!(phone.list().unwrap().len(), 1);
}
