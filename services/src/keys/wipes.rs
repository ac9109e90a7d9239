//! Machines that left the cluster with a key file.
//!
//! Such a file opens its own and all later epochs, and the cluster can no longer overwrite it. So no epoch with a key
//! file counts as destroyed until the machine is back in service, or two people have attested its wipe.

use kms::{Epoch, Epochs};
use serde_json::json;
use store::formats::RECOVERABLE_LEVEL;
use types::NodeInfo;

use super::Keys;
use crate::error::{Result, ServiceError};
use crate::event::event;

impl Keys {
    /// Why the machines that these nodes have left behind keep an epoch from being destroyed.
    pub(crate) fn unwiped(&self, epoch: &Epoch, nodes: &[NodeInfo]) -> Option<String> {
        let (_, epochs) = self.cx.keyring.epochs();
        let node =
            unwiped(&epochs, nodes).next().filter(|_| self.cx.keyring.may_have_key_file(epoch))?;
        Some(format!(
            "node {name} is {} and may still have its key file; wipe the machine, then two people run \
             `holdfast admin keys destroy --wiped {name}`",
            node.state,
            name = node.name
        ))
    }

    /// Records that the fenced and removed nodes of this name have no key file any more.
    pub(crate) async fn attest_wipe(&self, actor: &str, name: &str) -> Result<()> {
        self.cx.node.require_level(RECOVERABLE_LEVEL).await?;
        self.commit_key(true).await?;
        let mut nodes = self.cx.node.nodes();
        nodes.retain(|node| node.name == name);
        if nodes.is_empty() {
            return Err(ServiceError::NoSuchNode(name.to_owned()));
        }
        nodes.retain(|node| !node.state.counts());
        if nodes.is_empty() {
            return Err(ServiceError::Refused(format!(
                "node {name} is in service, and destroys its keys itself; if it is lost, remove it first"
            )));
        }
        let (_, epochs) = self.read_epochs().await?;
        nodes.retain(|node| !epochs.is_wiped(&node.incarnation));
        let current = epochs.current().ok_or(ServiceError::Locked)?.name.epoch;
        let ids = Vec::from_iter(nodes.iter().map(|node| node.id.0));
        let text = event(actor, "NodeWiped", &json!({ "name": name, "nodes": ids }));
        self.change_epoch(current, text, |epoch| {
            nodes.iter().for_each(|node| {
                if !epoch.wiped.contains(&node.incarnation) {
                    epoch.wiped.push(node.incarnation);
                }
            });
        })
        .await
    }
}

/// A machine that is back under another id, with its name and address, answers for its key file itself.
fn unwiped<'a>(epochs: &'a Epochs, nodes: &'a [NodeInfo]) -> impl Iterator<Item = &'a NodeInfo> {
    nodes.iter().filter(move |node| {
        let is_same = |other: &NodeInfo| (&other.name, &other.peer) == (&node.name, &node.peer);
        !epochs.is_wiped(&node.incarnation)
            && !nodes.iter().any(|other| other.state.counts() && is_same(other))
    })
}
