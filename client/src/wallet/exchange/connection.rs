//! The connection of a wallet to its cluster: the client, its settings in the profile, the session and receipts.

use crypto::{MemberKeys, Secret32, es256::SoftwareKey};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message;
use proto::v1;
use sync::random::rng;
use sync::verify::Received;
use tokio::sync::watch;
use types::prefer::Prefer;

use crate::client::{Client, Deadlines, Reply, route::Route};
use crate::error::{ClientError, Refusal, Result};
use crate::fetch::first::open_and_pull;
use crate::keys::Signer;
use crate::place::waiting::when_free;
use crate::session::{Session, export::ExportedSession};
use crate::settings::Settings;
use crate::wallet::Wallet;

/// Note that the cluster has called the wallet erased.
pub(in crate::wallet) const ERASED_NOTE: &str = "erased";
/// Note with the [`Route`].
const ROUTE_NOTE: &str = "route";

/// All views of a wallet share this. It has no records and no keys of the wallet.
pub(in crate::wallet) struct Connection {
    /// A running watch follows each replacement.
    pub(in crate::wallet) client: watch::Sender<Client>,
    session: Mutex<Option<Session>>,
    /// Settings that the profile stores once they have reached the cluster.
    unsaved: Mutex<Option<Settings>>,
    /// Receipts that the caller has not taken yet; `None` if none are requested.
    pub(super) receipts: Mutex<Option<Vec<String>>>,
    /// Has a receiver for each change of members that is being sent. Further commits of records wait for those.
    pub(in crate::wallet) member_changes: watch::Sender<()>,
}

impl Connection {
    pub(in crate::wallet) fn new(client: Client) -> Self {
        let (session, unsaved, receipts, member_changes) = Default::default();
        Self { client: watch::Sender::new(client), session, unsaved, receipts, member_changes }
    }

    pub(in crate::wallet) fn request_receipts(&self) {
        self.receipts.lock().get_or_insert_default();
    }

    pub(in crate::wallet) fn take_receipts(&self) -> Vec<String> {
        self.receipts.lock().as_mut().map(std::mem::take).unwrap_or_default()
    }

    fn session(&self) -> Option<Session> {
        self.session.lock().clone().filter(Session::is_fresh)
    }

    pub(in crate::wallet) fn set_session(&self, session: Option<Session>) {
        *self.session.lock() = session;
    }
}

impl Wallet {
    /// Replaces the endpoints and the CA, and stores them in the profile. Fails with [`crate::Usage`] if the settings
    /// are invalid. Nothing changes then.
    pub fn reconnect(&mut self, settings: Settings) -> Result<()> {
        let client = self.client.rebuild(&settings).build()?;
        self.place.write_settings(&settings)?;
        *self.connection.unsaved.lock() = None;
        self.connection.set_session(None);
        self.set_client(client);
        Ok(())
    }

    /// Uses other endpoints and another CA from now on. The profile stores them once they have reached the cluster of
    /// this wallet. Fails with [`crate::Usage`] if the settings are invalid. Nothing changes then.
    pub fn try_settings(&mut self, settings: Settings) -> Result<()> {
        let client = self.client.rebuild(&settings).build()?;
        *self.connection.unsaved.lock() = Some(client.settings().clone());
        self.connection.set_session(None);
        self.set_client(client);
        Ok(())
    }

    /// Whether the settings are new, and have not reached the cluster yet.
    pub(super) fn has_untried_settings(&self) -> bool {
        self.connection.unsaved.lock().is_some()
    }

    fn set_client(&mut self, client: Client) {
        self.connection.client.send_replace(client.clone());
        self.client = client;
    }

    /// Sets the deadlines of all further calls. The profile does not store them. Another limit for connecting needs
    /// connections of its own. Fails with [`crate::Usage`] if the
    /// settings of this wallet are invalid.
    pub fn set_deadlines(&mut self, deadlines: Deadlines) -> Result<()> {
        let client = match deadlines.connect == self.client.deadlines.connect {
            true => self.client.with_deadlines(deadlines),
            false => self.client.rebuild(self.settings()).deadlines(deadlines).build()?,
        };
        self.set_client(client);
        Ok(())
    }

    /// The current connection settings.
    pub fn settings(&self) -> &Settings {
        self.client.settings()
    }

    /// Opens a session for other tools, such as curl. It contains the token and its key. Fails like [`Wallet::pull`].
    pub fn session(&mut self) -> BoxFuture<'_, Result<ExportedSession>> {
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
    pub(in crate::wallet) fn reader(&self) -> &Signer {
        self.code.as_ref().unwrap_or(&self.member)
    }

    /// Returns the current session, or opens a new one. It stays until a node refuses it.
    pub(in crate::wallet) async fn take_session(&mut self) -> Result<Session> {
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
    pub(in crate::wallet) async fn in_session<T>(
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

    pub(in crate::wallet) async fn ask<R: Reply + Message + Default + 'static>(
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
        let wallet = self.local.wallet();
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
            self.id(),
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
        let route = self.client.route(&self.id());
        if self.stored_route().is_some_and(|stored| stored != route) {
            let _ = self.local.set_note(ROUTE_NOTE, &route);
        }
    }

    /// `None` if the local copy cannot be read now.
    fn stored_route(&self) -> Option<Route> {
        self.local.note(ROUTE_NOTE).ok().map(Option::unwrap_or_default)
    }

    async fn note_session(&self, session: &Session) -> Result<()> {
        self.note_answer().await;
        self.local.set_refused(false)?;
        self.note_data_centres(&session.data_centres)
    }

    /// Replaces the cluster's deliberately vague refusal with its cause, which a member of this wallet knows. If this
    /// device was revoked, stores that until a session opens again.
    pub(in crate::wallet) fn explain_refusal(&mut self, error: ClientError) -> ClientError {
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
            let _ =
                if is_revoked { self.local.set_revoked() } else { self.local.set_refused(true) };
        }
        if matches!(error, ClientError::Refused(Refusal::Erased)) {
            let _ = self.local.set_note(ERASED_NOTE, &true);
            let _ = self.purge(None);
        }
        error
    }
}
