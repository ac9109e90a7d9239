//! The connection of a wallet to its cluster: the client, its settings in the profile, the session and receipts.

use std::time::Duration;

use crypto::{MemberKeys, Secret32, es256::SoftwareKey};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message;
use proto::v1;
use sync::random::rng;
use sync::verify::Received;
use tokio::sync::watch;
use types::WalletId;
use types::prefer::Prefer;

use super::Exchange;
use super::pulls::Pulls;
use crate::client::{Client, Deadlines, Reply, route::Route};
use crate::clock;
use crate::error::{ClientError, Refusal, Result};
use crate::fetch::first::open_and_pull;
use crate::keys::Signer;
use crate::place::waiting::when_free;
use crate::progress::Progress;
use crate::session::{Session, export::ExportedSession};
use crate::settings::Settings;

/// Note that the cluster has called the wallet erased.
pub(crate) const ERASED_NOTE: &str = "erased";
/// Note with the [`Route`].
const ROUTE_NOTE: &str = "route";
/// Note with the data centres of the wallet, and the time at which the cluster named them.
pub(crate) const DATA_CENTRES_NOTE: &str = "data centres";

/// All views of a wallet share this. It has no records and no keys of the wallet.
pub(crate) struct Connection {
    /// A running watch follows each replacement.
    pub(crate) client: watch::Sender<Client>,
    session: Mutex<Option<Session>>,
    /// Settings that the profile stores once they have reached the cluster.
    unsaved: Mutex<Option<Settings>>,
    /// The last route that this process has found in the local copy, or has stored.
    route: Mutex<Option<Route>>,
    /// Receipts that the caller has not taken yet; `None` if none are requested.
    pub(super) receipts: Mutex<Option<Vec<String>>>,
    /// Has a receiver for each change of members that is being sent. Further commits of records wait for those.
    pub(crate) member_changes: watch::Sender<()>,
    pub(super) pulls: Pulls,
}

impl Connection {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client: watch::Sender::new(client),
            session: Mutex::default(),
            unsaved: Mutex::default(),
            route: Mutex::default(),
            receipts: Mutex::default(),
            member_changes: watch::Sender::default(),
            pulls: Pulls::default(),
        }
    }

    /// The long transfers of a wallet that have advanced within this time.
    pub(crate) fn moved_within(
        &self,
        wallet: WalletId,
        time: Duration,
    ) -> impl Iterator<Item = Progress> + use<> {
        let all = self.client.borrow().transfers().moved_within(time);
        all.into_iter().filter(move |progress| progress.wallet == wallet)
    }

    /// Makes the watches look at the local copy, although the cluster has no new head. They open a new stream for that.
    pub(super) fn wake_watches(&self) {
        self.client.send_modify(|_| {});
    }

    pub(crate) fn request_receipts(&self) {
        self.receipts.lock().get_or_insert_default();
    }

    pub(crate) fn take_receipts(&self) -> Vec<String> {
        self.receipts.lock().as_mut().map(std::mem::take).unwrap_or_default()
    }

    fn session(&self) -> Option<Session> {
        self.session.lock().clone().filter(Session::is_fresh)
    }

    pub(crate) fn set_session(&self, session: Option<Session>) {
        *self.session.lock() = session;
    }
}

impl Exchange {
    /// Replaces the endpoints and the CA, and stores them in the profile. Fails with [`crate::Usage`] if the settings
    /// are invalid. Nothing changes then.
    pub(crate) fn reconnect(&mut self, settings: Settings) -> Result<()> {
        let client = self.client.rebuild(&settings).build()?;
        self.place.write_settings(&settings)?;
        *self.connection.unsaved.lock() = None;
        self.connection.set_session(None);
        self.set_client(client);
        Ok(())
    }

    /// Uses other endpoints and another CA from now on. The profile stores them once they have reached the cluster of
    /// this wallet. Fails with [`crate::Usage`] if the settings are invalid. Nothing changes then.
    pub(crate) fn try_settings(&mut self, settings: Settings) -> Result<()> {
        let client = self.client.rebuild(&settings).build()?;
        *self.connection.unsaved.lock() = Some(client.settings().clone());
        self.connection.set_session(None);
        self.set_client(client);
        Ok(())
    }

    /// Whether the settings are new, and have not reached the cluster yet.
    pub(crate) fn has_untried_settings(&self) -> bool {
        self.connection.unsaved.lock().is_some()
    }

    fn set_client(&mut self, client: Client) {
        self.connection.client.send_replace(client.clone());
        self.client = client;
    }

    /// Sets the deadlines of all further calls. The profile does not store them. Another limit for connecting needs
    /// connections of its own. Fails with [`crate::Usage`] if the
    /// settings of this wallet are invalid.
    pub(crate) fn set_deadlines(&mut self, deadlines: Deadlines) -> Result<()> {
        let client = match deadlines.connect == self.client.deadlines.connect {
            true => self.client.with_deadlines(deadlines),
            false => self.client.rebuild(self.settings()).deadlines(deadlines).build()?,
        };
        self.set_client(client);
        Ok(())
    }

    /// The current connection settings.
    pub(crate) fn settings(&self) -> &Settings {
        self.client.settings()
    }

    /// Opens a session for other tools, such as curl. It contains the token and its key.
    pub(crate) fn session(&mut self) -> BoxFuture<'_, Result<ExportedSession>> {
        Box::pin(async move {
            let (key, scalar) = loop {
                let scalar = Secret32::random(&mut rng());
                // One in 2^32 random values is not a valid key.
                if let Ok(key) = SoftwareKey::from_bytes(Secret32::new(scalar.expose())) {
                    break (key, scalar);
                }
            };
            Ok(ExportedSession::new(&self.open_session(key).await?, scalar))
        })
    }

    /// The member that reads the wallet.
    pub(crate) fn reader(&self) -> &Signer {
        self.code.as_ref().unwrap_or(&self.member)
    }

    /// Returns the current session, or opens a new one. It stays until a node refuses it.
    pub(crate) async fn take_session(&mut self) -> Result<Session> {
        if let Some(session) = self.connection.session() {
            return Ok(session);
        }
        let key = SoftwareKey::generate(&mut rng());
        let session = self.open_session(key).await?;
        self.connection.set_session(Some(session.clone()));
        Ok(session)
    }

    /// Calls with the current session, and once more with a new one if the node refuses it. The destruction of a key
    /// epoch ends sessions early.
    pub(crate) async fn in_session<T>(
        &mut self,
        call: impl for<'a> Fn(&'a Client, &'a Session) -> BoxFuture<'a, Result<T>>,
    ) -> Result<T> {
        let mut may_retry = true;
        loop {
            let session = self.take_session().await?;
            match call(&self.client, &session).await {
                Err(error) if may_retry && error.is_unauthenticated() => {
                    self.connection.set_session(None);
                    may_retry = false;
                }
                outcome => return outcome,
            }
        }
    }

    /// Like [`Exchange::in_session`], and explains a refusal.
    pub(super) async fn read_in_session<T>(
        &mut self,
        read: impl for<'a> Fn(&'a Client, &'a Session) -> BoxFuture<'a, Result<T>>,
    ) -> Result<T> {
        self.in_session(read).await.map_err(|error| self.explain_refusal(error))
    }

    pub(crate) async fn ask<R: Reply + Message + Default + 'static>(
        &mut self,
        path: &'static str,
        request: impl Message + Clone + 'static,
    ) -> Result<R> {
        self.in_session(move |client, session| {
            Box::pin(client.ask(path, request.clone(), Some(session)))
        })
        .await
    }

    async fn open_session(&mut self, key: SoftwareKey) -> Result<Session> {
        self.load_route();
        let wallet = self.wallet();
        let opened = self.client.open_session(self.reader(), wallet, key).await;
        let session = opened.map_err(|error| self.explain_refusal(error))?;
        self.note_session(&session).await?;
        Ok(session)
    }

    /// Opens a session with this pull, if one is needed. Returns `None` if the caller still has to pull.
    pub(super) async fn open_in_pull(
        &mut self,
        request: &v1::PullRequest,
        prefer: Prefer,
    ) -> Result<Option<Received>> {
        self.load_route();
        let has_session = self.connection.session().is_some();
        let is_code = self.reader().member().locator().is_some();
        if has_session || is_code || !self.client.opens_in_pull() {
            return Ok(None);
        }
        let opened = Box::pin(open_and_pull(
            &self.client,
            self.reader(),
            self.wallet(),
            request.clone(),
            prefer,
        ))
        .await;
        let (session, received) = opened.map_err(|error| self.explain_refusal(error))?;
        self.note_session(&session).await?;
        self.connection.set_session(Some(session));
        Ok(received)
    }

    pub(super) fn load_route(&self) {
        self.client.start_on(|| self.stored_route().unwrap_or_default());
    }

    /// Takes the directory back after the cluster has answered, and stores new settings and a new route. Both only
    /// spare the next process some work, so a failure is no error.
    pub(super) async fn note_answer(&self) {
        if when_free(|| self.place.take_back()).await.is_err() {
            return;
        }
        let reached =
            self.connection.unsaved.lock().take_if(|unsaved| *unsaved == *self.settings());
        if let Some(settings) = reached {
            let _ = self.place.write_settings(&settings);
        }
        let route = self.client.route(&self.wallet());
        let is_new = self.connection.route.lock().replace(route.clone()).as_ref() != Some(&route);
        if is_new && self.stored_route().is_some_and(|stored| stored != route) {
            let _ = self.records.local.set_note(ROUTE_NOTE, &route);
        }
    }

    /// `None` if the local copy cannot be read now.
    fn stored_route(&self) -> Option<Route> {
        self.records.local.note(ROUTE_NOTE).ok().map(Option::unwrap_or_default)
    }

    async fn note_session(&self, session: &Session) -> Result<()> {
        self.note_answer().await;
        self.records.local.set_refused(false)?;

        let noted: Option<(Vec<String>, Option<u64>)> =
            self.records.local.note(DATA_CENTRES_NOTE)?;
        let is_new = noted.is_none_or(|(names, _)| names != session.data_centres);
        if is_new && !session.data_centres.is_empty() {
            self.note_data_centres(&session.data_centres)?;
        }
        Ok(())
    }

    pub(crate) fn note_data_centres(&self, names: &[String]) -> Result<()> {
        let time_s = (!names.is_empty()).then(clock::now_s);
        Ok(self.records.local.set_note(DATA_CENTRES_NOTE, &(names, time_s))?)
    }

    /// Replaces the cluster's deliberately vague refusal with its cause, which a member of this wallet knows. If this
    /// device was revoked, stores that until a session opens again.
    pub(crate) fn explain_refusal(&mut self, error: ClientError) -> ClientError {
        if matches!(error, ClientError::Refused(_)) {
            self.connection.set_session(None);
        }
        let is_revoked = error.refusal_code() == Some("member_inactive");
        let error = match error.refusal_code() {
            Some("denied" | "member_inactive") => Refusal::NotActive(self.reader().id()).into(),
            Some("erased") => Refusal::Erased.into(),
            Some("not_found") => error.with_advice(
                "if the operator has restored a backup, heal the wallet from this device",
            ),
            _ => error,
        };
        if matches!(&error, ClientError::Refused(Refusal::NotActive(id)) if *id == self.member.id())
        {
            // The refusal matters more than a failed write. The next refusal is stored again.
            let _ = if is_revoked {
                self.records.local.set_revoked()
            } else {
                self.records.local.set_refused(true)
            };
        }
        if matches!(error, ClientError::Refused(Refusal::Erased)) {
            let _ = self.records.local.set_note(ERASED_NOTE, &true);
            let _ = self.records.purge(None);
        }
        error
    }
}
