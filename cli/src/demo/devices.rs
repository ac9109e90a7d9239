//! Adds devices with the recovery code alone, revokes the first one, and compares what they hold.

use super::{
    cluster::{Demo, passphrase},
    stage::Shown,
};
use crate::failure::Failure;
use client::{
    Class, ClientError, Keep, Record, RecoverOptions, Recovery, RecoveryCode, RecoveryReport,
    Settings, SharedWallet, credential::Format,
};
use serde_json::json;
use std::time::Duration;

/// Deadline for all replicas to have the same state.
const EQUAL_WITHIN: Duration = Duration::from_secs(60);

impl Demo {
    /// Recovers the wallet on a new device with only the recovery code.
    pub(super) async fn recover_on_device_two(
        &self,
        code: &RecoveryCode,
    ) -> Result<Shown<SharedWallet>, Failure> {
        let (two, report) = self.recover("two", code, Keep::All).await?;
        let (records, bytes) = (self.expected.len(), self.compare(&two)?);
        let text = format!(
            "device two has all {records} records from the recovery code alone: {bytes} bytes, every one compared"
        );
        let facts = json!({
            "records": records, "bytes": bytes, "changes": report.changes, "freshness": "unproven",
        });
        Ok(Shown::new(two, text, facts))
    }

    pub(super) async fn recover(
        &self,
        device: &str,
        code: &RecoveryCode,
        keep: Keep,
    ) -> Result<(SharedWallet, RecoveryReport), Failure> {
        let recovery = Recovery::by_code(self.device(device), self.settings.clone(), code)?;
        Ok(recovery.open(recover_options(&format!("device {device}"), keep)).await?)
    }

    /// Revokes device one from device two. All running nodes refuse device one from then on.
    pub(super) async fn revoke_device_one(
        &self,
        one: &SharedWallet,
        two: &SharedWallet,
    ) -> Result<Shown<()>, Failure> {
        two.revoke(one.device()).await?;
        let body = b"too late".to_vec();
        one.put(Record::new(Format::Opaque.kind(), "from-device-one", body)).await?;
        let mut lines = Vec::new();
        for n in self.cluster.running() {
            lines.push(self.refused_by(n, one).await?);
        }
        let text =
            "device one is revoked: its push and its pull are refused by every node that runs";
        let facts = json!({ "revoked": one.device().to_string(), "refusals": lines });
        Ok(Shown::new((), text, facts).with(lines))
    }

    /// Checks that the node that was down during the revocation refuses device one, too.
    pub(super) async fn ask_restarted_node(
        &self,
        restarted: usize,
        one: &SharedWallet,
    ) -> Result<Shown<()>, Failure> {
        let line = self.refused_by(restarted, one).await?;
        let text = "the node that was down when device one was revoked refuses it as well";
        Ok(Shown::new((), text, json!({ "refusal": line })).with(vec![line]))
    }

    /// Tries a push and a pull at a single node. The node must refuse both.
    pub(super) async fn refused_by(
        &self,
        n: usize,
        device: &SharedWallet,
    ) -> Result<String, Failure> {
        let node = &self.cluster.nodes()[n];
        let (name, endpoints) = (&node.plan.name, vec![node.endpoint.clone()]);
        device.reconnect(Settings { endpoints, ca_pem: self.settings.ca_pem.clone() })?;
        let push = refusal(name, "push", device.push().await.map(drop))?;
        let pull = refusal(name, "pull", device.pull().await.map(drop))?;
        device.reconnect(self.settings.clone())?;
        Ok(match push == pull {
            true => format!("{name}, asked to push and to pull: {push}"),
            false => format!("{name}, asked to push: {push}; asked to pull: {pull}"),
        })
    }

    /// Checks that all acknowledged data is present: in the wallet of device two, and in a wallet recovered with the
    /// recovery code.
    pub(super) async fn compare_again(
        &self,
        two: &SharedWallet,
        code: &RecoveryCode,
    ) -> Result<Shown<()>, Failure> {
        if !two.pull().await?.unchanged {
            return Err(Failure::integrity("device two finds another head than it left"));
        }
        let (records, bytes) = (self.expected.len(), self.compare(two)?);
        self.compare(&self.recover("three", code, Keep::All).await?.0)?;
        self.cluster.wait_equal(EQUAL_WITHIN).await?;
        let text = format!(
            "nothing was lost: {bytes} bytes in {records} records are the same on device two and, from the \
             recovery code, on a third device"
        );
        Ok(Shown::new((), text, json!({ "records": records, "bytes": bytes })))
    }
}

pub(super) fn recover_options(name: &str, keep: Keep) -> RecoverOptions {
    RecoverOptions { device_name: name.into(), protection: passphrase(), keep, wallet: None }
}

/// Expects a refusal: success and unavailability are errors.
fn refusal(node: &str, action: &str, outcome: Result<(), ClientError>) -> Result<String, Failure> {
    match outcome {
        Err(error) if error.class() == Class::Refused => Ok(error.to_string()),
        Err(error) => {
            Err(Failure::from(error).context(format!("{action} of a revoked device at {node}")))
        }
        Ok(()) => {
            Err(Failure::integrity(format!("{node} accepted a {action} of a revoked device")))
        }
    }
}
