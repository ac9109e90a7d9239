//! Errors of the SDK suit an app, which has no command line.

use crate::embedding::{connect, data_key};
use client::{Storage, Violation};
use tests::TestCluster;
use types::FollowRefused;

#[tokio::test(flavor = "multi_thread")]
async fn errors_with_advice_name_no_command_or_flag() {
    let cluster = TestCluster::start(1).await;
    let (mut wallet, _) = cluster.create_wallet("phone").await;
    let own = wallet.summary().unwrap().device;
    let missing = Storage::Directory(cluster.scratch().join("missing"));

    let messages = [
        connect(&cluster).open(missing, &data_key()).await.err().unwrap().to_string(),
        wallet.get("missing").err().unwrap().to_string(),
        wallet.members_mut().revoke(own).await.err().unwrap().to_string(),
        Violation::Follow(FollowRefused::Fork).to_string(),
    ];

    for message in messages {
        assert!(!message.contains('`') && !message.contains(" --"), "{message}");
    }
}
