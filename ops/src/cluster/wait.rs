//! Waits for conditions of a cluster. On timeout, the error names the condition and the last observed state.

use super::{Cluster, ClusterError};
use proto::admin::{Group, GroupsRequest, StatusReply, StatusRequest};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};
use types::{GroupId, Slot, WalletId};

/// Polling interval.
const POLL: Duration = Duration::from_millis(20);

impl Cluster {
    /// Waits until a node answers its operator.
    ///
    /// # Errors
    /// The process ends, or the node does not answer in time.
    pub async fn wait_answering(&mut self, n: usize, within: Duration) -> Result<(), ClusterError> {
        let since = Instant::now();
        loop {
            if let Some(process) = self.node(n)?.process() {
                process.check_running()?;
            }
            match self.status(n).await {
                Ok(_) => return Ok(()),
                Err(error) if since.elapsed() > within => {
                    let name = &self.nodes[n].plan.name;
                    return Err(timed_out(&format!("node {name} answers"), within, &error));
                }
                Err(_) => tokio::time::sleep(POLL).await,
            }
        }
    }

    /// Waits until all running nodes agree on one leader for every group.
    ///
    /// # Errors
    /// The condition was not met in time.
    pub async fn wait_settled(&self, within: Duration) -> Result<(), ClusterError> {
        let settled = || async {
            let mut views = BTreeSet::new();
            for n in self.running() {
                let status = self.status(n).await?;
                let leaders: Vec<_> =
                    status.groups.into_iter().map(|group| (group.id, group.leader)).collect();
                // Nodes that have not noticed a failure yet still report the old leader.
                let has_ended = |name: &str| self.find(name).is_some_and(|n| !self.is_running(n));
                let is_led = !leaders.is_empty()
                    && leaders.iter().all(|(_, name)| !name.is_empty() && !has_ended(name));
                views.insert((status.bootstrapped && is_led, leaders));
            }
            match views.iter().next() {
                Some((true, _)) if views.len() == 1 => Ok(()),
                _ => Err(ClusterError::Unavailable(format!("leaders by node: {views:?}"))),
            }
        };
        until("all nodes name one leader for every group", within, settled).await
    }

    /// Waits until the running replicas of every group have applied the same entries and have the same digest. Returns
    /// the digests by group.
    ///
    /// # Errors
    /// The condition was not met in time. It may never be met while clients write.
    pub async fn wait_equal(&self, within: Duration) -> Result<Vec<(u32, Vec<u8>)>, ClusterError> {
        let equal = || async {
            let mut states = BTreeMap::new();
            let unequal = |reason: String| Err(ClusterError::Unavailable(reason));
            for n in self.running() {
                let reply = self.admin(n).await?.groups(GroupsRequest { local: true }).await;
                let groups = reply.map_err(|status| self.refused(n, &status))?.into_inner().groups;
                let name = &self.nodes[n].plan.name;
                if groups.is_empty() {
                    return unequal(format!("node {name} runs no groups"));
                }
                for Group { id, replicas, digest, digest_index, .. } in groups {
                    let is_elsewhere = !replicas.is_empty()
                        && replicas.iter().all(|replica| replica.name != *name);
                    if is_elsewhere && digest.is_empty() {
                        continue;
                    }
                    let state = (digest_index, digest);
                    let first = states.entry(id).or_insert_with(|| state.clone());
                    if *first != state {
                        return unequal(format!(
                            "two replicas differ: group {id} at {} and {}",
                            first.0, state.0
                        ));
                    }
                }
            }
            if states.is_empty() {
                return unequal("no node runs".to_owned());
            }
            Ok(states.into_iter().map(|(group, (_, digest))| (group, digest)).collect())
        };
        until("all nodes have the same state", within, equal).await
    }

    /// Waits for a leader of the group that is running, and returns its name.
    ///
    /// # Errors
    /// No leader was known in time.
    pub async fn wait_leader(&self, group: u32, within: Duration) -> Result<String, ClusterError> {
        let led = || async {
            for n in self.running() {
                let groups = self.status(n).await?.groups;
                let leader = groups.into_iter().find(|known| known.id == group);
                // Nodes that have not noticed a failure yet still report the old leader.
                let is_running = |name: &str| self.find(name).is_some_and(|n| self.is_running(n));
                if let Some(leader) = leader.filter(|group| is_running(&group.leader)) {
                    return Ok(leader.leader);
                }
            }
            Err(ClusterError::Unavailable("no node names a running leader".into()))
        };
        until(&format!("group {group} has a leader"), within, led).await
    }

    /// Returns the cluster's status as seen by one node.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn status(&self, n: usize) -> Result<StatusReply, ClusterError> {
        let reply = self.admin(n).await?.status(StatusRequest { local: true }).await;
        Ok(reply.map_err(|status| self.refused(n, &status))?.into_inner())
    }

    /// Indices of the nodes that have a process.
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|n| self.is_running(*n)).collect()
    }

    fn is_running(&self, n: usize) -> bool {
        self.nodes.get(n).is_some_and(|node| node.process.is_some())
    }

    pub(super) fn refused(&self, n: usize, status: &tonic::Status) -> ClusterError {
        let node = self.nodes.get(n).map_or_else(String::new, |node| node.plan.name.clone());
        ClusterError::Refused { node, message: status.message().to_owned() }
    }
}

/// Returns the group of a wallet in a cluster whose slots were never moved. Bootstrap assigns each wallet group an equal,
/// contiguous share of the slots. 0 groups count as 1, although that group does not exist.
pub fn group_of(wallet: &WalletId, wallet_groups: u32) -> u32 {
    let slots_up_to = (u64::from(Slot::of(wallet).get()) + 1) * u64::from(wallet_groups.max(1));
    let before = (slots_up_to - 1) / u64::from(Slot::COUNT);
    // The quotient is smaller than the number of groups, so it fits.
    GroupId::FIRST_WALLET.0.saturating_add(u32::try_from(before).unwrap_or(u32::MAX))
}

/// Polls a condition until it holds. Nodes that do not answer do not end the wait.
async fn until<T, Checked: Future<Output = Result<T, ClusterError>>>(
    condition: &str,
    within: Duration,
    check: impl Fn() -> Checked,
) -> Result<T, ClusterError> {
    let since = Instant::now();
    loop {
        match check().await {
            Ok(found) => return Ok(found),
            Err(error) if since.elapsed() > within => {
                return Err(timed_out(condition, within, &error));
            }
            Err(_) => tokio::time::sleep(POLL).await,
        }
    }
}

fn timed_out(condition: &str, within: Duration, last: &ClusterError) -> ClusterError {
    let waited_s = within.as_secs();
    ClusterError::Unavailable(format!(
        "not true within {waited_s} s: {condition}; last seen: {last}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::LinkHash;

    #[test]
    fn slots_are_shared_equally_among_the_groups() {
        let wallets = [WalletId::ZERO, WalletId::from_bytes([0xff; WalletId::LEN])];
        for wallet in &wallets {
            for groups in [0, 1, 4, 4096] {
                assert!((2..=2 + groups.max(1)).contains(&group_of(wallet, groups)), "{groups}");
            }
            assert!(group_of(wallet, u32::MAX) >= 2);
        }
        let genesis =
            |n: u64| LinkHash::from_bytes([n.to_be_bytes(); 4].concat().try_into().unwrap());
        let wallet_in = |slot: u16| {
            let mut wallets = (0..).map(|n| WalletId::of_genesis(0, &genesis(n)));
            wallets.find(|wallet| Slot::of(wallet).get() == slot).unwrap()
        };
        let groups = [0, 1024, 2048, 3072].map(|slot| group_of(&wallet_in(slot), 4));
        assert_eq!(groups, [2, 3, 4, 5]);
    }
}
