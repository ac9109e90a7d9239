//! The archive of a test cluster, restores from it, and the key epochs that backups need.

use crate::{ClusterPlan, Finished, TestCluster, admin, text, two_operators, until};
use serde_json::Value;
use std::path::PathBuf;
use types::WalletId;

const ARCHIVE: &str = "archive";

impl ClusterPlan {
    /// Sends scheduled backups to [`TestCluster::archive`].
    pub fn with_archive(self) -> Self {
        let archive = self.scratch().join(ARCHIVE);
        self.setting("backup.to", text(&archive))
    }

    /// Starts the cluster with the epoch key of another one, whose backups it can then restore.
    pub async fn start_with_key_of(self, lost: &TestCluster) -> TestCluster {
        let (nodes, groups) =
            (Vec::from_iter(0..self.options.nodes.len()), self.options.wallet_groups);
        let mut target = self.create();
        for node in &nodes {
            std::fs::copy(lost.key_file(0), target.key_file(*node)).unwrap();
        }
        target.form(&nodes, groups).await;
        target
    }
}

impl TestCluster {
    /// Starts a new cluster of one node with the epoch key of another cluster, and waits until it is idle.
    pub async fn start_for_restore(lost: &TestCluster, wallet_groups: u32) -> TestCluster {
        let target = ClusterPlan::of(1).wallet_groups(wallet_groups).start_with_key_of(lost).await;
        target.await_newest_level().await;
        target
    }

    /// The directory that the methods below use.
    pub fn archive(&self) -> PathBuf {
        self.scratch().join(ARCHIVE)
    }

    pub async fn back_up(&self) -> Value {
        self.run_admin(&["backup", "--to", text(&self.archive())]).await.succeeded()
    }

    pub async fn write_journal(&self) -> Value {
        self.run_admin(&["journal", "--to", text(&self.archive())]).await.succeeded()
    }

    /// Runs `admin backup verify`.
    pub async fn drill(&self) -> Finished {
        self.run_admin(&["backup", "verify", "--from", text(&self.archive())]).await
    }

    /// Runs `admin restore` on the archive of another cluster. The options are separated by blanks.
    pub async fn restore(&self, lost: &TestCluster, options: &str) -> Finished {
        let (from, ca) = (lost.archive(), lost.ca());
        admin(self, &format!("restore --from {} --backup-ca {} {options}", text(&from), text(&ca)))
            .await
    }

    /// The same with the journal in that archive.
    pub async fn restore_with_journal(&self, lost: &TestCluster, options: &str) -> Finished {
        self.restore(lost, &format!("--journal {} {options}", text(&lost.archive()))).await
    }

    /// The arguments of `admin` that write a wallet from the newest backup to [`TestCluster::extract_file`].
    pub fn extract_arguments(&self, wallet: WalletId) -> String {
        let paths = [self.archive(), self.ca(), self.extract_file()];
        let [from, ca, out] = paths.each_ref().map(|path| text(path));
        format!(
            "backup extract {wallet} --from {from} --backup-ca {ca} --out {out} --reason ticket-7"
        )
    }

    pub fn extract_file(&self) -> PathBuf {
        self.scratch().join("wallet.extract")
    }

    /// Lets two operators extract a wallet from the newest backup of `source`.
    pub async fn extract(&self, source: &TestCluster, wallet: WalletId) -> Vec<u8> {
        two_operators(self, &source.extract_arguments(wallet)).await.succeeded();
        let file = std::fs::read(source.extract_file()).unwrap();
        std::fs::remove_file(source.extract_file()).unwrap();
        file
    }

    /// Waits until no key is wrapped under the epoch before the current one.
    pub async fn await_rewrap(&self) {
        until("the rewrap has ended", async || {
            let epochs = self.status(0).await?.keys?.epochs;
            (epochs.iter().rev().nth(1)?.state == "unused").then_some(())
        })
        .await;
    }

    /// Requests a scheduled backup, and waits until this node reports that no task is left.
    pub async fn back_up_now(&self, node: usize) {
        admin(self, "backup now").await.succeeded();
        self.await_status(node, "no task is left", |status| {
            !status.backup_requested && status.backup_task.is_none()
        })
        .await;
    }
}
