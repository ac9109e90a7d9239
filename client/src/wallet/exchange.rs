//! The second layer: one pull and one commit between the local copy and the cluster. It knows no topic.
//!
//! * [`pull`] fetches, verifies and stores the changes of other devices.
//! * [`signing`] builds one commit. [`commit`] sends it, and stores it once it is accepted.
//! * [`retry`] has the one loop that builds a commit again after a lost race, and [`settle`] the one way to settle an
//!   unknown outcome.
//! * [`push`], [`transaction`] and [`control`] build the commits for local changes, for an overlay, and for the changes
//!   of members that no other device may delay.
//!
//! It calls nothing above it. A caller takes its [`Events`], and decides whether to heal.

use std::sync::Arc;

use crypto::MemberKeys;
use parking_lot::Mutex;
use sync::draft::Envelopes;
use types::{MemberId, WalletId};

use super::records::Records;
use crate::client::Client;
use crate::client::commit::UploadState;
use crate::deadline::Deadline;
use crate::error::Result;
use crate::keys::Signer;
use crate::local::{Known, Local};
use crate::place::Place;
use crate::place::waiting::when_free;

pub(super) mod ancestry;
mod commit;
pub(super) mod connection;
pub(super) mod control;
pub(super) mod journal;
pub(super) mod keys;
pub(super) mod outcome;
pub(super) mod policy;
pub(super) mod pull;
mod pulls;
pub(super) mod push;
pub(super) mod quota;
pub(super) mod retry;
pub(super) mod revoked_ahead;
mod settle;
pub(super) mod signing;
pub(super) mod steps;
mod transaction;
pub(super) mod whole;

use connection::Connection;
use steps::Steps;

/// One call's view of the local copy and of the connection.
pub(crate) struct Exchange {
    pub(crate) records: Records,
    pub(crate) member: Signer,
    /// The recovery code, which reads the wallet until this device is a member.
    pub(crate) code: Option<Signer>,
    pub(crate) place: Place,
    pub(crate) steps: Steps,
    pub(crate) connection: Arc<Connection>,
    /// The client of the connection when the call began.
    pub(crate) client: Client,
    shared: Arc<Shared>,

    /// The records of the last commit, and their upload, until a commit is accepted.
    envelopes: Envelopes,
    upload_state: UploadState,
    /// The races that this call has lost since its last accepted commit.
    lost_races: u32,
    /// Whether this call commits in any case, so that its pulls may wait in the leader's queue of writers.
    pub(crate) will_commit: bool,
    events: Events,
}

/// The state that all views share, and that goes with the last one.
#[derive(Default)]
struct Shared {
    key: Mutex<Option<keys::CachedKey>>,
    /// The head of the last listing of devices, so that the revocation which follows downloads no link again.
    listed: Mutex<Option<control::Ahead>>,
}

/// What the exchange has learned about the cluster's history.
#[derive(Default)]
pub(crate) struct Events {
    /// The number of the known head, if the cluster lacks it.
    pub(crate) lost_seq: Option<u64>,
    /// The number of the last head that a pull has verified.
    pub(crate) pulled_seq: Option<u64>,
}

impl Exchange {
    pub(crate) fn new(local: Local, member: Signer, place: Place, client: Client) -> Self {
        Self {
            records: Records::new(local, member.id()),
            member,
            code: None,
            steps: Steps::new(place.clone()),
            place,
            connection: Arc::new(Connection::new(client.clone())),
            client,
            shared: Arc::default(),
            envelopes: Envelopes::default(),
            upload_state: UploadState::default(),
            lost_races: 0,
            will_commit: false,
            events: Events::default(),
        }
    }

    /// Returns another view, at the same head. Copies no data.
    pub(crate) fn view(&self) -> Self {
        Self {
            records: self.records.clone(),
            member: self.member.clone(),
            code: self.code.clone(),
            place: self.place.clone(),
            steps: self.steps.clone(),
            connection: self.connection.clone(),
            client: self.client.clone(),
            shared: self.shared.clone(),
            envelopes: Envelopes::default(),
            upload_state: UploadState::default(),
            lost_races: 0,
            will_commit: false,
            events: Events::default(),
        }
    }

    pub(crate) fn wallet(&self) -> WalletId {
        self.records.wallet()
    }

    pub(crate) fn device(&self) -> MemberId {
        self.records.device()
    }

    pub(crate) fn known(&self) -> Result<&Arc<Known>> {
        self.records.known()
    }

    pub(crate) fn take_events(&mut self) -> Events {
        std::mem::take(&mut self.events)
    }

    /// Takes over the head of the local copy after a wait, and returns whether it has moved. Waits without blocking the
    /// thread if another process holds the directory.
    pub(crate) async fn resume(&mut self) -> Result<bool> {
        when_free(|| self.place.take_back()).await?;
        self.records.reload()
    }

    /// Like [`Exchange::resume`], and waits as long as the other process needs, also beyond a deadline.
    pub(crate) async fn resume_patiently(&mut self) -> Result<()> {
        loop {
            match Deadline::detached(std::time::Duration::MAX).scope(self.resume()).await {
                Err(error) if error.is_busy() => {}
                resumed => return resumed.map(drop),
            }
        }
    }

    /// Like [`Records::batch`], for changes that may move the head.
    pub(crate) fn batch<T>(&mut self, change: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let result = self
            .records
            .batch(|records| change(&mut Self { records: records.clone(), ..self.view() }));
        self.records.reload()?;
        result
    }

    /// Runs long work on another thread.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        // A caller that takes no steps could meet the work of a future that it has dropped.
        if !self.steps.is_in_step() && self.records.known_if_any().is_some() {
            return work(self);
        }
        let mut view = self.view();
        let value = self.steps.clone().run_long(move || work(&mut view)).await?;
        self.resume().await?;
        Ok(value)
    }

    /// A number that grows whenever this or another process may have changed a record.
    fn edits(&self) -> u64 {
        self.records.local.edits() + self.place.takes()
    }
}
