//! Commands of operators, run as processes.

use crate::{TestCluster, binary};
use ops::cluster::admin::OperatorFiles;
use serde_json::Value;
use std::{path::Path, process::Command};
use types::{Slot, WalletId};

#[derive(Debug)]
pub struct Finished {
    pub code: i32,
    pub out: String,
    pub err: String,
}

impl Finished {
    /// Asserts success. Returns the last JSON value of the output.
    #[track_caller]
    pub fn succeeded(self) -> Value {
        assert_eq!(self.code, 0, "{self:?}");
        let mut lines = self.out.lines().rev();
        lines.find_map(|line| serde_json::from_str(line).ok()).unwrap_or_default()
    }

    /// Asserts that the command ended with this code and reason.
    #[track_caller]
    pub fn failed(self, code: i32, reason: &str) {
        assert!(self.code == code && self.err.contains(reason), "{code}, {reason:?}: {self:?}");
    }
}

/// A path as an argument or a setting.
pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

pub async fn run(command: Command) -> Finished {
    let mut command = tokio::process::Command::from(command);
    let output = command.kill_on_drop(true).output().await.unwrap();
    Finished {
        code: output.status.code().unwrap_or(-1),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Runs `holdfast admin`. The arguments are separated by blanks.
pub async fn admin(cluster: &TestCluster, arguments: &str) -> Finished {
    cluster.run_admin(&Vec::from_iter(arguments.split_whitespace())).await
}

/// Runs a command as the first operator and then as a second one.
pub async fn two_operators(cluster: &TestCluster, arguments: &str) -> Finished {
    admin(cluster, arguments).await.failed(1, "a second person");
    let name = format!("second-{}", rand::random::<u32>());
    let second = ops::cluster::operator(cluster.dir(), &name).unwrap();
    run(cluster.admin_command(&second, &Vec::from_iter(arguments.split_whitespace()))).await
}

impl TestCluster {
    /// The group that has a wallet's slot.
    pub async fn owner(&self, wallet: WalletId) -> u32 {
        let (listed, slot) =
            (self.run_admin(&["slots"]).await.succeeded(), Slot::of(&wallet).get().into());
        let mut groups = listed["groups"].as_array().unwrap().iter();
        let owner = groups.find(|group| group["slots"].as_array().unwrap().contains(&slot));
        owner.unwrap()["group"].as_u64().unwrap() as u32
    }

    /// Moves a wallet's slot to the other one of two wallet groups.
    pub async fn move_wallet(&self, wallet: WalletId) {
        self.move_wallet_to(wallet, self.owner(wallet).await ^ 1).await;
    }

    /// Waits until a group has at least so many slots.
    pub async fn await_slots(&self, group: u32, count: usize) {
        crate::until(&format!("group {group} has {count} slots"), async || {
            let listed: Value = serde_json::from_str(&admin(self, "slots").await.out).ok()?;
            let slots = listed["groups"][(group - crate::GROUP) as usize]["slots"].as_array()?;
            (slots.len() >= count).then_some(())
        })
        .await;
    }

    /// Adds wallet groups without slots. A whole resize would take minutes, so this begins one and takes it back.
    pub async fn add_empty_groups(&self, from: u32, to: u32) {
        admin(self, &format!("resize-groups {to}")).await.succeeded();
        self.await_slots(crate::GROUP + to - 1, 1).await;
        admin(self, &format!("resize-groups {from} --wait")).await.succeeded();
    }

    pub async fn move_wallet_to(&self, wallet: WalletId, to: u32) {
        admin(self, &format!("move-slots {} --to {to}", Slot::of(&wallet))).await.succeeded();
        assert_eq!(self.owner(wallet).await, to);
    }

    /// Actor and action of the events in a group's audit log, as this node serves it. `None` while it is unavailable.
    pub async fn events(&self, node: usize, group: u32) -> Option<Vec<String>> {
        let (mut command, operator) = (Command::new(binary()), self.operator());
        command.args(["--json", "audit", "list", "--group", &group.to_string()]);
        command.args(["--from", &format!("{}/audit", self.endpoints()[node])]);
        command.arg("--ca").arg(&operator.ca).arg("--cert").arg(&operator.cert);
        command.arg("--key").arg(&operator.key);
        let listed = run(command).await;
        assert!([0, 3].contains(&listed.code), "{listed:?}");
        let describe = |line: &str| {
            let leaf: Value = serde_json::from_str(line).unwrap();
            let event: Value = serde_json::from_str(leaf["text"].as_str()?).ok()?;
            Some(format!("{}: {}", event["actor"].as_str()?, event["action"].as_str()?))
        };
        (listed.code == 0).then(|| listed.out.lines().filter_map(describe).collect())
    }

    /// Runs `holdfast --json admin` with all endpoints, as the first operator.
    pub async fn run_admin(&self, arguments: &[&str]) -> Finished {
        run(self.operator_command(arguments)).await
    }

    /// Runs `holdfast admin` as this operator. The arguments are separated by blanks.
    pub async fn run_as(&self, operator: &OperatorFiles, arguments: &str) -> Finished {
        run(self.admin_command(operator, &Vec::from_iter(arguments.split_whitespace()))).await
    }

    /// The command that [`TestCluster::run_admin`] runs.
    pub fn operator_command(&self, arguments: &[&str]) -> Command {
        self.admin_command(&self.operator(), arguments)
    }

    /// `holdfast --json admin` with all endpoints, as this operator.
    pub fn admin_command(&self, operator: &OperatorFiles, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(["--json", "admin", "--endpoints", &self.endpoints().join(",")]);
        command.arg("--ca").arg(&operator.ca).arg("--cert").arg(&operator.cert);
        command.arg("--key").arg(&operator.key).args(arguments);
        command
    }
}
