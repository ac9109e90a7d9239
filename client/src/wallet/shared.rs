//! A wallet that many tasks use at once.
//!
//! Calls that need the cluster take turns. Offline calls do not wait for them: they run on a second view of the same
//! local copy, whenever the call in progress waits. So they see the state before or after each of its steps.

use std::cell::RefCell;
use std::fmt;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use parking_lot::ReentrantMutex;
use tokio::sync::{MappedMutexGuard, Mutex, MutexGuard, watch::Sender};
use types::{MemberId, WalletId};

use super::{Env, PullReport, PushReport, SavedState, Wallet};
use crate::client::Client;
use crate::error::{ClientError, Result, Unavailable, Usage};
use crate::keys::Protection;
use crate::local::RecordInfo;
use crate::place::{Place, Storage};
use crate::{Record, runtime};

mod idle;
mod transaction;
mod watch;

use idle::{Hold, Idle, when_free};
pub use transaction::{Doubt, Transaction, TransactionError};
pub use watch::{Event, Watch};

const CLOSED: Usage = Usage::Invalid("the wallet is closed: open it again");

/// An open wallet. Clones are cheap, and all use the same state and the connections of one [`Client`].
///
/// While no call is in progress, it holds no lock and no file, so that other processes can use its directory. If one
/// of them holds it, a call waits for five seconds at most, and one that is not `async` blocks its thread meanwhile.
#[derive(Clone)]
pub struct SharedWallet(Arc<Shared>);

/// The wallets are `None` after [`SharedWallet::close`].
struct Shared {
    id: WalletId,
    device: MemberId,
    client: Client,
    online: Mutex<Option<Wallet>>,
    /// The model of offline views, with the state that the last one knew. Its lock also covers each step of an online
    /// call.
    offline: ReentrantMutex<RefCell<Option<Wallet>>>,
    is_closed: Sender<bool>,
    idle: Arc<Idle>,
}

impl Client {
    /// Opens the wallet in a directory or a store, with this client's connections. Works offline.
    ///
    /// Fails like [`Wallet::open`], and with [`Usage::Invalid`] if the keys have another protection.
    pub async fn open(&self, storage: Storage, protection: &Protection) -> Result<SharedWallet> {
        let open = || {
            let place = Place::open(storage.clone(), false)?;
            Wallet::open_in(Env { place, ..Env::of(self) }, protection)
        };
        Ok(when_free(open).await?.into_shared())
    }

    /// Opens a wallet in memory as the device that saved this state, and fetches its records. Adds no device. Any
    /// number of processes can do that at once.
    ///
    /// Fails with [`crate::ClientError::Integrity`] if the cluster's history lacks the saved head, and with
    /// [`Usage::Invalid`] if the keys have another protection; otherwise like [`Wallet::pull`].
    pub async fn load(&self, saved: &SavedState, protection: &Protection) -> Result<SharedWallet> {
        Ok(Wallet::from_saved(Env::of(self), saved, protection).await?.into_shared())
    }
}

impl Wallet {
    /// Turns this wallet into a handle that tasks can share.
    pub fn into_shared(self) -> SharedWallet {
        SharedWallet(Arc::new(Shared {
            id: self.id(),
            device: self.device(),
            client: self.client.clone(),
            offline: ReentrantMutex::new(RefCell::new(Some(self.view()))),
            is_closed: Sender::new(false),
            idle: Idle::new(self.place.clone()),
            online: Mutex::new(Some(self)),
        }))
    }

    /// Loads the verified state again if another view or process has moved the head.
    fn reload(&mut self) -> Result<()> {
        if !self.known.as_ref().map_or(Ok(false), |known| self.local.is_at(&known.head))? {
            self.known = self.local.known()?;
        }
        Ok(())
    }

    /// Gives device-bound files the records that a merge has taken from them.
    fn refile(&mut self) -> Result<()> {
        #[cfg(feature = "credentials")]
        self.credentials_mut().refile_kept()?;
        Ok(())
    }
}

impl SharedWallet {
    /// The wallet's id.
    pub fn id(&self) -> WalletId {
        self.0.id
    }

    /// This device's member id.
    pub fn device(&self) -> MemberId {
        self.0.device
    }

    /// See [`Wallet::get`]. Reads the local copy, which may be behind the cluster; a transaction reads the latest head.
    pub fn get(&self, name: &str) -> Result<Record> {
        self.with_view(|wallet| wallet.get(name))
    }

    /// See [`Wallet::list`].
    pub fn list(&self) -> Result<Vec<RecordInfo>> {
        self.with_view(|wallet| wallet.list())
    }

    /// See [`Wallet::save`].
    pub fn save(&self) -> Result<SavedState> {
        self.offline(|wallet| wallet.save())
    }

    /// See [`Wallet::put`]. Waits for the storage, and not for the cluster.
    pub async fn put(&self, record: Record) -> Result<()> {
        let _hold = self.hold().await?;
        self.with_view(|wallet| wallet.put(record))?;
        self.flush().await
    }

    /// See [`Wallet::delete`]. Waits for the storage, and not for the cluster.
    pub async fn delete(&self, name: &str) -> Result<()> {
        let _hold = self.hold().await?;
        self.with_view(|wallet| wallet.delete(name))?;
        self.flush().await
    }

    /// Waits until a [`Store`](crate::store::Store) that writes asynchronously has all changes.
    pub async fn flush(&self) -> Result<()> {
        let local = self.view()?.local.clone();
        Ok(local.flush().await?)
    }

    /// See [`Wallet::push`]. It merges with the changes of other replicas and devices; a transaction never does.
    pub async fn push(&self) -> Result<PushReport> {
        self.online(async |wallet| {
            wallet.refile()?;
            wallet.push().await
        })
        .await
    }

    /// See [`Wallet::pull`].
    pub async fn pull(&self) -> Result<PullReport> {
        self.online(async |wallet| {
            let report = wallet.pull().await?;
            wallet.refile().map(|()| report)
        })
        .await
    }

    /// Makes sure that this handle has the head of a state that another replica has saved, and pulls if it is behind.
    /// Also takes over a newer protection, so that [`SharedWallet::save`] does not return to the old one.
    ///
    /// Fails with [`ClientError::Integrity`] if the cluster's history lacks that head, and with [`Usage::Invalid`] for the
    /// state of another device; otherwise like [`Wallet::pull`].
    pub async fn require(&self, saved: &SavedState) -> Result<()> {
        if self.offline(|wallet| wallet.has_reached(saved))? {
            return Ok(());
        }
        self.online(async |wallet| {
            wallet.refresh().await?;
            wallet.check_saved(saved)
        })
        .await
    }

    /// Calls any method of [`Wallet`] that works offline, also while a push is in progress.
    ///
    /// After a change, call [`SharedWallet::flush`] if the store writes asynchronously. Settings, deadlines and receipts
    /// belong to the connection, so use [`SharedWallet::online`] for them. `call` runs under this wallet's lock, so it must
    /// not use another shared wallet.
    pub fn offline<T, E: From<ClientError>>(
        &self,
        call: impl FnOnce(&mut Wallet) -> Result<T, E>,
    ) -> Result<T, E> {
        self.with_view(|wallet| {
            wallet.reload()?;
            call(wallet)
        })
    }

    /// Calls any method of [`Wallet`], after the calls that began earlier. Fails with [`Unavailable::NotDone`] if those
    /// last beyond the overall deadline. `call` must not use another shared wallet; a transaction may.
    ///
    /// ```no_run
    /// # async fn example(wallet: holdfast_client::SharedWallet) -> Result<(), holdfast_client::ClientError> {
    /// let devices = wallet.online(async |wallet| wallet.members_mut().pull().await).await?;
    /// # Ok(()) }
    /// ```
    pub async fn online<T, E: From<ClientError>>(
        &self,
        call: impl AsyncFnOnce(&mut Wallet) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut turn = self.take_turn().await?;
        let result = self.in_steps(call(&mut turn.wallet)).await;
        let flushed = turn.wallet.local.flush().await.map_err(ClientError::from);
        let value = result?;
        Ok(flushed.map(|()| value)?)
    }

    /// Ends all watches, waits for the call in progress, wipes the keys and closes the storage. All later calls of all
    /// clones fail. Changes that were not pushed stay in the storage.
    ///
    /// Fails if the store cannot write them, or if a call lasts beyond the overall deadline. Call it again then.
    pub async fn close(&self) -> Result<()> {
        self.0.is_closed.send_replace(true);
        let mut open = self.await_turn().await?;
        self.0.offline.lock().take();
        if let Some(wallet) = &*open {
            wallet.local.flush().await?;
        }
        self.0.idle.close();
        *open = None;
        Ok(())
    }

    /// Like [`Wallet::open`], and also waits for a shared wallet of this process, which keeps its directory for a moment
    /// after each call.
    #[cfg(feature = "directory")]
    pub fn open(dir: &std::path::Path, passphrase: Option<&crate::Secret>) -> Result<Self> {
        Ok(idle::when_free_blocking(|| Wallet::open(dir, passphrase))?.into_shared())
    }

    pub(crate) fn is_closed(&self) -> bool {
        *self.0.is_closed.borrow()
    }

    fn view(&self) -> Result<Wallet> {
        let model = self.0.offline.lock();
        let view = model.borrow().as_ref().map(Wallet::view);
        Ok(view.filter(|_| !self.is_closed()).ok_or(CLOSED)?)
    }

    /// Waits for the directory without blocking the thread.
    pub(crate) async fn hold(&self) -> Result<Hold<'_>> {
        when_free(|| self.0.idle.hold()).await
    }

    /// The view may have an old verified state or none, which records do not need.
    fn with_view<T, E: From<ClientError>>(
        &self,
        call: impl FnOnce(&mut Wallet) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut view = self.view()?;
        let _hold = self.0.idle.hold_blocking()?;
        let model = self.0.offline.lock();
        view.known = model.borrow_mut().as_mut().and_then(|model| model.known.take());
        let result = call(&mut view);
        if let Some(model) = &mut *model.borrow_mut() {
            model.known = view.known.take();
        }
        result
    }

    async fn await_turn(&self) -> Result<MutexGuard<'_, Option<Wallet>>> {
        if let Ok(turn) = self.0.online.try_lock() {
            return Ok(turn);
        }
        let limit = self.0.client.deadlines.overall;
        runtime::timeout(limit, self.0.online.lock()).await.ok_or_else(|| {
            let last = "an earlier call of this wallet is still in progress".to_owned();
            Unavailable::NotDone { seconds: limit.as_secs(), last }.into()
        })
    }

    async fn take_turn(&self) -> Result<Turn<'_>> {
        let turn = self.await_turn().await?;
        let wallet = MutexGuard::try_map(turn, |open| open.as_mut().filter(|_| !self.is_closed()));
        let mut wallet = wallet.map_err(|_| CLOSED)?;
        let hold = self.hold().await?;
        wallet.reload()?;
        Ok(Turn { wallet, _hold: hold })
    }

    /// Runs work of the current turn, and lets offline calls in only while it waits.
    async fn in_steps<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            let _step = self.0.offline.lock();
            work.as_mut().poll(context)
        })
        .await
    }
}

/// The right to move the head.
struct Turn<'a> {
    wallet: MappedMutexGuard<'a, Wallet>,
    _hold: Hold<'a>,
}

impl fmt::Debug for SharedWallet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SharedWallet({})", self.id())
    }
}

#[cfg(test)]
mod tests;
