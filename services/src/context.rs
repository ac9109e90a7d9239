//! The parts of a node that all services share, and the way to the node that can answer for a group.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::available_parallelism;
use std::time::Duration;

use crypto::Session;
use kms::Keyring;
use raft::{Node, OperationId, ReadError};
use store::command::{SystemCommand, SystemReply};
use store::rows::Register;
use store::{Caller, Reader};
use tokio::sync::Semaphore;
use types::{
    ClusterId, GroupId, NodeId, NodeInfo, RegisterId, Rejection, RequestId, Role, WalletId,
};

use crate::clock::Clock;
use crate::error::{NOT_A_DATA_NODE, Result, ServiceError};
use crate::metrics::Metrics;

pub(crate) mod members;
pub(crate) mod peers;

/// Registers in one read of a search.
const PAGE: usize = 1024;
/// Requests that may wait for the disk at once. At 0.5 ms for a read, they make 64,000 reads a second.
const READERS: usize = 32;

/// The state that all services share.
pub struct Context {
    /// The Raft groups of this node.
    pub node: Node,
    /// The server keys of the node. May be locked.
    pub(crate) keyring: Arc<Keyring>,
    /// The cluster's name in certificates.
    pub trust_domain: String,
    pub(crate) clock: Clock,
    /// The metrics of requests and services.
    pub metrics: Metrics,
    /// Limits CPU-bound work to the number of processors.
    processors: Arc<Semaphore>,
    readers: Arc<Semaphore>,
    awaits_restore: AtomicBool,
}

impl Context {
    pub(crate) fn new(
        node: Node,
        keyring: Arc<Keyring>,
        trust_domain: String,
        clock: Clock,
        metrics: Metrics,
        awaits_restore: bool,
    ) -> Self {
        let keys = keyring.clone();
        node.limit_fitness(move || match keys.is_locked() {
            true if keys.has_other_key() => raft::Fitness::Refuses,
            true => raft::Fitness::Impaired,
            false => raft::Fitness::Fit,
        });
        let processors = Semaphore::new(available_parallelism().map_or(1, usize::from));
        Self {
            node,
            keyring,
            trust_domain,
            clock,
            metrics,
            processors: Arc::new(processors),
            readers: Arc::new(Semaphore::new(READERS)),
            awaits_restore: awaits_restore.into(),
        }
    }

    /// Whether the settings announce a restore that has not begun. It closes all wallet groups before group 1.
    pub fn awaits_restore(&self) -> bool {
        if !self.awaits_restore.load(Ordering::Relaxed) {
            return false;
        }
        let restore = self.node.replica(GroupId::PUBLIC).map(|reader| reader.restore());
        let has_begun = matches!(restore, Ok(Ok(Some(_))));
        self.awaits_restore.fetch_and(!has_begun, Ordering::Relaxed) && !has_begun
    }

    /// Refuses a write for which the group has no room. Clients do not learn the sizes of the disks.
    pub(crate) fn check_room(&self, group: GroupId) -> Result<()> {
        self.node.check_write(group).map_err(|_| ServiceError::DiskFull)
    }

    /// The id of this node; `None` outside a cluster.
    pub fn own_id(&self) -> Option<NodeId> {
        self.node.identity().assignment.map(|place| place.node)
    }

    pub(crate) fn cluster(&self) -> Result<ClusterId> {
        Ok(self.node.identity().assignment.ok_or(ServiceError::NoCluster)?.cluster)
    }

    /// The nodes in service that serve wallets.
    pub(crate) fn data_nodes(&self) -> Vec<NodeInfo> {
        self.node
            .nodes()
            .into_iter()
            .filter(|node| node.state.counts() && node.role == Role::Data)
            .collect()
    }

    pub(crate) fn check_group(&self, group: GroupId) -> Result<()> {
        let node = &self.node;
        if node.identity().assignment.is_none() {
            Err(ServiceError::NoCluster)
        } else if !node.groups().contains(&group) {
            Err(ServiceError::NoSuchGroup(group))
        } else {
            Ok(())
        }
    }

    /// As [`Context::check_group`], but a group that is too new for this node is a reason to try again.
    pub(crate) async fn confirm_group(&self, group: GroupId) -> Result<()> {
        match self.check_group(group) {
            Err(ServiceError::NoSuchGroup(_)) if self.wallet_groups().await?.contains(&group) => {
                Err(ServiceError::Unavailable("this node is starting the group"))
            }
            checked => checked,
        }
    }

    /// Every wallet group that was published before the call.
    pub(crate) async fn wallet_groups(&self) -> Result<Vec<GroupId>> {
        let groups = self.node.current_groups().await.map_err(|_| ReadError::Unavailable)?;
        Ok(groups.into_iter().filter(|group| group.holds_wallets()).collect())
    }

    /// Whether the cluster has so many wallet groups, and plans no more. Later groups then take their limits and their
    /// lowest epoch from the present state of group 1.
    pub(crate) async fn has_only_wallet_groups(&self, count: usize) -> Result<bool> {
        let system = self.read(GroupId::SYSTEM).await?;
        Ok(system.groups()?.plan.is_none()
            && system.cluster()?.is_some_and(|cluster| cluster.wallet_groups as usize == count))
    }

    /// Fails on a node that serves no wallets: a witness, a locked node, or one that does not know the cluster
    /// yet.
    pub(crate) fn check_serving(&self) -> Result<()> {
        if self.node.config().role == Role::Witness {
            Err(NOT_A_DATA_NODE)
        } else if self.keyring.is_locked() {
            Err(ServiceError::Locked)
        } else if self.node.identity().assignment.is_none() {
            Err(ServiceError::NoCluster)
        } else if !self.node.knows_cluster() {
            Err(ServiceError::Unavailable("this node is starting"))
        } else {
            Ok(())
        }
    }

    /// The group that stores a wallet, if this node serves wallets.
    pub fn group_of(&self, wallet: &WalletId) -> Result<GroupId> {
        self.check_serving()?;
        self.node.group_of(wallet).ok_or(ServiceError::Region(wallet.region()))
    }

    /// The group of a wallet, if this node leads it.
    pub(crate) async fn led_group(&self, wallet: &WalletId) -> Result<GroupId> {
        let group = self.group_of(wallet)?;
        if !self.node.is_leader(group) {
            return Err(ServiceError::NotLeader(self.node.find_leader(group).await.map(Box::new)));
        }
        Ok(group)
    }

    /// The node that answers for a group, or `None` if this node has a replica.
    pub async fn route(&self, group: GroupId) -> Result<Option<NodeInfo>> {
        if !self.node.is_remote(group) {
            return Ok(None);
        }
        Ok(Some(self.node.find_leader(group).await.ok_or(ReadError::Unavailable)?))
    }

    /// As [`Context::group_of`], for a wallet that the session may read.
    pub(crate) fn readable_group(&self, session: &Session, wallet: &WalletId) -> Result<GroupId> {
        if session.wallet != *wallet {
            return Err(ServiceError::OtherWallet);
        }
        self.group_of(wallet)
    }

    /// The state of a group, including everything acknowledged before the call.
    pub(crate) async fn read(&self, group: GroupId) -> Result<Reader> {
        reject_if_restoring(self.node.read(group).await?)
    }

    /// The state of a group, including everything acknowledged until `max_age` ago.
    pub(crate) async fn read_recent(&self, group: GroupId, max_age: Duration) -> Result<Reader> {
        reject_if_restoring(self.node.read_recent(group, max_age).await?)
    }

    /// The page of permanent registers after `last`, which moves to its end. Empty after the last page.
    pub(crate) async fn registers_after(
        &self,
        last: &mut Option<RegisterId>,
    ) -> Result<Vec<Register>> {
        let reader = self.node.replica(GroupId::PUBLIC)?;
        let after = *last;
        let page = self.read_many_rows(move || Ok(reader.registers_after(after, PAGE)?)).await?;
        *last = page.last().map(|register| register.id).or(after);
        Ok(page)
    }

    /// Submits a command that has no second effect when it is repeated, and so needs no request id.
    pub(crate) async fn submit_repeatable(
        &self,
        group: GroupId,
        command: SystemCommand,
    ) -> Result<SystemReply> {
        let operation = OperationId { caller: Caller::named("register"), request: RequestId::ZERO };
        Ok(self.node.submit(group, operation, command).await??)
    }

    /// Reads some rows of a wallet. A request that waits for the disk takes a thread, so this limits their number.
    pub(crate) async fn read_rows<T>(&self, read: impl FnOnce() -> Result<T>) -> Result<T> {
        let _reader = self.readers.acquire().await;
        read()
    }

    /// As [`Context::read_rows`], for so many rows that they would delay connections even from memory.
    pub(crate) async fn read_many_rows<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        run_on_pool(&self.readers, read).await
    }

    /// Runs CPU-bound work on the blocking pool, so that it does not delay connections.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        run_on_pool(&self.processors, work).await
    }
}

async fn run_on_pool<T: Send + 'static>(
    limit: &Arc<Semaphore>,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let permit = limit.clone().acquire_owned().await;
    let thread = tokio::task::spawn_blocking(move || {
        // The work goes on if its caller gives up.
        let _permit = permit;
        work()
    });
    thread.await.unwrap_or_else(|error| Err(ServiceError::broken("blocking work", &error)))
}

/// Checks that a state may answer for a wallet. Nodes learn of a slot's move later than its groups.
pub(crate) fn check_owner(reader: &Reader, wallet: &WalletId) -> Result<()> {
    if reader.owns(wallet)? { Ok(()) } else { Err(Rejection::WrongGroup.into()) }
}

fn reject_if_restoring(reader: Reader) -> Result<Reader> {
    if reader.restoring()? { Err(ServiceError::Restoring) } else { Ok(reader) }
}

#[tokio::test]
async fn abandoned_work_counts_against_its_limit_until_it_ends() {
    let (limit, (release, held)) = (Arc::new(Semaphore::new(1)), std::sync::mpsc::channel());

    futures::FutureExt::now_or_never(run_on_pool(&limit, move || Ok(held.recv())));

    assert_eq!(limit.available_permits(), 0);
    release.send(()).unwrap();
    assert!(limit.acquire().await.is_ok());
}
