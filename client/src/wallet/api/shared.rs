//! The handle of a wallet, which many tasks use at once.
//!
//! Each call gets its own view of the wallet and runs in [steps](crate::wallet::exchange::steps), so it excludes no other call while it
//! waits. Two queues only save requests: reads share a pull, and commits of records go one after the other, because the
//! cluster accepts one for each head.

use std::collections::HashMap;
use std::fmt;
use std::pin::pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch::{Receiver, Sender};
use tokio::sync::{Mutex as Queue, MutexGuard as Turn};
use types::{MemberId, WalletId};

use crate::deadline::Deadline;
use crate::error::{ClientError, Result, Usage};
use crate::local::Local;
use crate::place::waiting::when_free_blocking;
use crate::progress::Progress;
use crate::runtime::{Instant, timeout};
use crate::span::{self, traced};
use crate::wallet::core::Core;
use crate::wallet::exchange::connection::Connection;
use crate::wallet::exchange::push::PushReport;
use crate::wallet::exchange::quota::PartialPush;
use crate::wallet::exchange::steps::Steps;
use crate::wallet::heal::automatic::AutomaticHealing;
use crate::wallet::lifecycle::saved::{self, SavedState};
use crate::wallet::records::store::PullReport;

mod attempts;
mod extract;
mod group;
pub(crate) mod methods;
mod open;
mod outcome;
mod transact;
mod transaction;
mod watch;

pub(crate) use group::{Target, Written};
pub use methods::Batch;
pub use outcome::TransactionError;
pub use transaction::Transaction;
pub use watch::{Event, Watch};

const CLOSED: Usage = Usage::Invalid("the wallet is closed: open it again");
const EARLIER_CALL: &str = "an earlier call of this wallet is still in progress";

/// An open wallet. Clones are cheap, and all use the same state and the connections of one [`crate::Client`].
///
/// Methods that are not `async` send no request. Local changes are in the storage when their call returns, and
/// [`push`](Self::push) sends them. Every call can fail with [`crate::LocalError`] if the storage does.
///
/// While it is idle or waits for the network, other processes can use its directory. If one of them holds it, a call
/// waits for five seconds at most, and one that is not `async` blocks its thread meanwhile.
#[derive(Clone)]
pub struct SharedWallet(Arc<Shared>);

struct Shared {
    id: WalletId,
    device: MemberId,
    /// Locked only to take a view. `None` after [`SharedWallet::close`].
    core: Mutex<Option<Core>>,
    connection: Arc<Connection>,
    healing: Arc<AutomaticHealing>,
    /// Has a receiver for each call in progress.
    is_closed: Sender<bool>,
    commits: Queue<()>,
    writers: group::Writers,
    /// News of the task that serves all watches. Each runtime has its own, because another one may be idle.
    feeds: Mutex<HashMap<crate::runtime::Id, Weak<watch::Feed>>>,
    /// Whether that task gives stray files new records. A watch with reports leaves that to a call that can tell the user.
    refiles: Arc<AtomicBool>,
}

/// A call in progress.
struct Call {
    steps: Steps,
    local: Local,
    is_closed: Receiver<bool>,
}

impl Call {
    /// Runs `work` in steps, and waits until the storage has its changes.
    fn run<T, E: From<ClientError>>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, E>> {
        let work = self.steps.drive(work);
        async move {
            let result = work.await;
            let flushed = self.local.flush().await.map_err(ClientError::from);
            result.and_then(|value| flushed.map(|()| value).map_err(E::from))
        }
    }
}

impl SharedWallet {
    pub(crate) fn new(mut core: Core) -> Self {
        let exchange = &mut core.exchange;
        exchange.records.forget_head();
        exchange.steps.run(|| exchange.place.set_on_demand(true));
        Self(Arc::new(Shared {
            id: exchange.wallet(),
            device: exchange.device(),
            connection: exchange.connection.clone(),
            healing: core.healing.clone(),
            core: Mutex::new(Some(core)),
            is_closed: Sender::new(false),
            commits: Queue::new(()),
            writers: group::Writers::default(),
            feeds: Mutex::default(),
            refiles: Arc::default(),
        }))
    }

    /// The wallet's id.
    pub fn id(&self) -> WalletId {
        self.0.id
    }

    /// This device's member id.
    pub fn device(&self) -> MemberId {
        self.0.device
    }

    /// Sends all local changes, in several commits if necessary, and merges them with those of other devices.
    ///
    /// # Errors
    /// [`crate::Unavailable`] at the deadline: accepted commits stay, and the next push sends the rest, with one
    /// effect. [`crate::Refusal::Cluster`] with `quota_full` and the amount to delete if the wallet would exceed a
    /// limit. Otherwise like [`pull`](Self::pull).
    pub async fn push(&self) -> Result<PushReport> {
        let push = self.call_in_turn(async |core| {
            core.refile()?;
            core.push().await
        });
        traced("push", push, ClientError::code).await
    }

    /// Like [`push`](Self::push), but a failure reports which changes were sent and which were not.
    pub async fn push_or_explain(&self) -> Result<PushReport, Box<PartialPush>> {
        let push = async {
            let pushed = self.call_in_turn(async |core| Ok(core.push_or_explain().await)).await;
            pushed.unwrap_or_else(|error| Err(self.explain_unsent(error)))
        };
        traced("push", push, |failed| failed.error.code()).await
    }

    fn explain_unsent(&self, error: ClientError) -> Box<PartialPush> {
        let report = PushReport::default();
        let explained = self.inspect_core(|core| {
            Ok::<_, ClientError>(core.exchange.partial_push(report.clone(), error.duplicate()))
        });
        let (report, unsent) =
            explained.map_or((report, Vec::new()), |push| (push.report, push.unsent));
        Box::new(PartialPush { report, unsent, over: None, error })
    }

    /// Like [`push`](Self::push), but never merges: it fails with the code `conflict` if the cluster has a newer head
    /// than the local copy. The refused commit has no effect, now or later.
    pub async fn push_unmerged(&self) -> Result<PushReport> {
        let push = self.call_in_turn(async |core| core.push_unmerged().await);
        traced("push", push, ClientError::code).await
    }

    /// Like [`push`](Self::push), for the records with these names only.
    #[cfg(feature = "credentials")]
    pub(crate) async fn push_only(&self, names: Vec<String>) -> Result<()> {
        use crate::wallet::exchange::{policy::Policy, push::Push};

        let mut push = Push::new(Policy::Merging, Some(names));
        self.call_in_turn(async move |core| core.send(&mut push).await).await
    }

    /// Fetches the changes of other devices, and verifies them before storing them. Also finishes the download of a
    /// device whose pairing or recovery was interrupted.
    ///
    /// Fails with [`ClientError::Integrity`] if the data is invalid, [`crate::Unavailable`] if no node answers in time,
    /// or [`crate::Refusal::NotActive`] if this device was revoked.
    pub async fn pull(&self) -> Result<PullReport> {
        Ok(self.pull_then(Core::refile).await?.0)
    }

    /// Like [`pull`](Self::pull), and also returns the device-bound files that got new records.
    #[cfg(feature = "credentials")]
    pub async fn pull_and_refile(&self) -> Result<(PullReport, Vec<crate::credential::Refiled>)> {
        self.pull_then(|core| core.credentials().refile_kept()).await
    }

    async fn pull_then<T>(&self, then: fn(&Core) -> Result<T>) -> Result<(PullReport, T)> {
        let (call, mut core) = self.begin()?;
        let pull = call.run(async {
            let report = core.pull().await?;
            Ok((report, then(&core)?))
        });
        traced("pull", self.deadline().scope(pull), ClientError::code).await
    }

    /// Makes sure that this handle has the head of a state that another replica has saved, and pulls if it is behind.
    /// Also takes over a newer protection, so that [`SharedWallet::save`] does not return to the old one.
    ///
    /// Fails with [`ClientError::Integrity`] if the cluster's history lacks that head, and with [`Usage::Invalid`] for
    /// the state of another device; otherwise like [`pull`](Self::pull).
    pub async fn require(&self, saved: &SavedState) -> Result<()> {
        let call = self.call(async |core| saved::require(core, saved).await);
        traced("require", call, ClientError::code).await
    }

    /// Waits until a [`Store`](crate::store::Store) that writes asynchronously has all changes.
    pub async fn flush(&self) -> Result<()> {
        let (call, _) = self.begin()?;
        Ok(call.local.flush().await?)
    }

    /// Ends all watches, waits for the calls in progress, wipes the keys and closes the storage. All later calls of all
    /// clones fail. Changes that were not pushed stay in the storage.
    ///
    /// Fails if the store cannot write them, or if a call lasts beyond the overall deadline. Call it again then. A wallet
    /// in memory that has a saved state would lose such changes, so it stays open until they are pushed or discarded.
    pub async fn close(&self) -> Result<()> {
        // A refusal must not end the watches. A push in progress may still send the changes.
        if self.check_can_close().is_err() {
            drop(self.await_turn(&self.deadline()).await?);
            self.check_can_close()?;
        }
        self.0.is_closed.send_replace(true);
        if self.0.is_closed.receiver_count() > 0 {
            self.wait_for_others(&self.deadline(), self.0.is_closed.closed()).await?;
        }
        let open = self.0.core.lock().as_ref().map(Core::view);
        if let Some(Core { exchange, .. }) = open {
            exchange
                .records
                .check_can_close()
                .inspect_err(|_| self.0.is_closed.send_modify(|it| *it = false))?;
            exchange.steps.drive(exchange.records.local.flush()).await?;
            exchange.place.release();
        }
        *self.0.core.lock() = None;
        self.0.connection.set_session(None);
        Ok(())
    }

    /// Fails if the wallet has changes that would end with it.
    pub(crate) fn check_can_close(&self) -> Result<()> {
        self.begin().map_or(Ok(()), |(_, core)| core.records().check_can_close())
    }

    pub(crate) fn has_other_handles(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    pub(crate) fn is_closed(&self) -> bool {
        *self.0.is_closed.borrow()
    }

    /// The deadline of a call that begins now.
    pub(crate) fn deadline(&self) -> Deadline {
        self.0.connection.client.borrow().deadline()
    }

    /// Begins a call. Its view has no head until it resumes.
    fn begin(&self) -> Result<(Call, Core)> {
        let is_closed = self.0.is_closed.subscribe();
        let view = self.0.core.lock().as_ref().map(Core::view);
        let mut core = view.filter(|_| !self.is_closed()).ok_or(CLOSED)?;
        core.exchange.client = self.0.connection.client.borrow().clone();

        let steps = core.exchange.steps.clone();
        let local = core.records().local.clone();
        Ok((Call { steps, local, is_closed }, core))
    }

    /// Runs one step on this thread.
    pub(crate) fn inspect_core<T, E: From<ClientError>>(
        &self,
        step: impl FnOnce(&mut Core) -> Result<T, E>,
    ) -> Result<T, E> {
        self.in_step(|core| {
            core.check_finished()?;
            step(core)
        })
    }

    /// Like [`SharedWallet::inspect_core`], also on a device that lacks the wallet.
    fn in_step<T, E: From<ClientError>>(
        &self,
        step: impl FnOnce(&mut Core) -> Result<T, E>,
    ) -> Result<T, E> {
        let (call, mut core) = self.begin()?;
        let _hold = core.exchange.place.hold();
        when_free_blocking(|| core.exchange.place.take_back())?;
        call.steps.run(|| {
            core.exchange.records.reload()?;
            step(&mut core)
        })
    }

    /// Runs one step, and waits until the storage has its changes.
    pub(crate) async fn edit<T, E: From<ClientError>>(
        &self,
        step: impl FnOnce(&Core) -> Result<T, E>,
    ) -> Result<T, E> {
        let (call, mut core) = self.begin()?;
        call.run(async {
            core.exchange.resume().await?;
            core.check_finished()?;
            step(&core)
        })
        .await
    }

    /// Runs `work` in steps, within one deadline.
    pub(crate) async fn call<T, E: From<ClientError>>(
        &self,
        work: impl AsyncFnOnce(&mut Core) -> Result<T, E>,
    ) -> Result<T, E> {
        self.deadline().scope(self.call_unbounded(work)).await
    }

    /// Runs `work` in steps. Each request has its own deadline.
    pub(crate) async fn call_unbounded<T, E: From<ClientError>>(
        &self,
        work: impl AsyncFnOnce(&mut Core) -> Result<T, E>,
    ) -> Result<T, E> {
        let (call, mut core) = self.begin()?;
        call.run(async {
            core.resume_online().await?;
            work(&mut core).await
        })
        .await
    }

    async fn call_in_turn<T>(&self, work: impl AsyncFnOnce(&mut Core) -> Result<T>) -> Result<T> {
        let deadline = self.deadline();
        let _turn = self.await_turn(&deadline).await?;
        deadline.scope(self.call_unbounded(work)).await
    }

    /// Waits for earlier commits of records. Changes of members never wait, and go first.
    pub(crate) async fn await_turn(&self, deadline: &Deadline) -> Result<Turn<'_, ()>> {
        let turn = async {
            let turn = self.0.commits.lock().await;
            self.0.connection.member_changes.closed().await;
            turn
        };
        let since = Instant::now();
        let turn = self.wait_for_others(deadline, turn).await;
        span::note_wait(since);
        turn
    }

    /// Waits for other calls of this wallet. Their progress counts for this call too.
    async fn wait_for_others<T>(
        &self,
        deadline: &Deadline,
        ended: impl Future<Output = T>,
    ) -> Result<T> {
        const INTERVAL: Duration = Duration::from_secs(1);
        let mut ended = pin!(ended);
        let waiting = deadline.scope(async {
            loop {
                match timeout(INTERVAL, ended.as_mut()).await {
                    Some(value) => return value,
                    None if self.moved_within(INTERVAL).is_empty() => {}
                    None => Deadline::note_progress(),
                }
            }
        });
        deadline.wait(EARLIER_CALL, waiting).await
    }

    /// The long uploads and downloads of this wallet. Ask a few times a second to show them.
    pub fn progress(&self) -> Vec<Progress> {
        self.moved_within(Duration::MAX)
    }

    fn moved_within(&self, time: Duration) -> Vec<Progress> {
        self.0.connection.moved_within(self.id(), time).collect()
    }
}

impl fmt::Debug for SharedWallet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SharedWallet({})", self.id())
    }
}

#[cfg(test)]
mod tests;
