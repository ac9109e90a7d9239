//! Connection settings of a wallet, how the profile stores them, and the session for reading.

use crypto::{MemberKeys, Secret32, es256::SoftwareKey};
use futures::future::BoxFuture;
use proto::v1;
use sync::{random::rng, verify::Received};

use super::Wallet;
use crate::client::{Deadlines, route::Route};
use crate::error::{ClientError, Refusal, Result};
use crate::fetch::first::open_and_pull;
use crate::keys::Signer;
use crate::session::{Session, export::ExportedSession};
use crate::settings::Settings;

/// Note that the cluster has called the wallet erased.
pub(super) const ERASED_NOTE: &str = "erased";
/// Note with the [`Route`].
const ROUTE_NOTE: &str = "route";

impl Wallet {
    /// Replaces the endpoints and the CA, and stores them in the profile. Fails with [`crate::Usage`] if the settings
    /// are invalid. Nothing changes then.
    pub fn reconnect(&mut self, settings: Settings) -> Result<()> {
        let client = self.client.rebuild(&settings).build()?;
        self.place.write_settings(&settings)?;
        (self.settings, self.client, self.session) = (settings, client, None);
        self.unsaved_since = None;
        Ok(())
    }

    /// Uses other endpoints and another CA from now on. The profile stores them once they have reached the cluster of
    /// this wallet: after a successful pull or push, when the wallet is dropped. Fails with [`crate::Usage`] if the
    /// settings are invalid. Nothing changes then.
    pub fn try_settings(&mut self, settings: Settings) -> Result<()> {
        self.client = self.client.rebuild(&settings).build()?;
        self.unsaved_since = Some(self.known()?.head.hash());
        (self.settings, self.session) = (settings, None);
        Ok(())
    }

    /// Stores the new settings if they have reached the cluster of this wallet.
    pub(super) fn save_settings_if_reached(&mut self) -> Result<()> {
        let Some(before) = self.unsaved_since else { return Ok(()) };
        let reached = self.session.is_some() || self.known()?.head.hash() != before;
        if reached {
            self.place.write_settings(&self.settings)?;
            self.unsaved_since = None;
        }
        Ok(())
    }

    /// Sets the deadlines of all further calls. The profile does not store them. Another limit for connecting needs
    /// connections of its own. Fails with [`crate::Usage`] if the
    /// settings of this wallet are invalid.
    pub fn set_deadlines(&mut self, deadlines: Deadlines) -> Result<()> {
        self.client = match deadlines.connect == self.client.deadlines.connect {
            true => self.client.with_deadlines(deadlines),
            false => self.client.rebuild(&self.settings).deadlines(deadlines).build()?,
        };
        Ok(())
    }

    /// The current connection settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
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
    pub(super) fn reader(&self) -> &Signer {
        self.code.as_ref().unwrap_or(&self.member)
    }

    /// Takes the current session, or opens a new one. The caller puts it back if a node accepted it.
    pub(super) async fn take_session(&mut self) -> Result<Session> {
        if let Some(session) = self.session.take().filter(Session::is_fresh) {
            return Ok(session);
        }
        let key = SoftwareKey::generate(&mut rng());
        self.open_session(key).await
    }

    async fn open_session(&mut self, key: SoftwareKey) -> Result<Session> {
        self.load_route();
        let wallet = self.local.wallet();
        let opened = self.client.open_session(self.reader(), wallet, key).await;
        let session = opened.map_err(|error| self.explain_refusal(error))?;
        self.note_session(&session)?;
        Ok(session)
    }

    /// Opens a session with this pull, if one is needed. Returns `None` if the caller still has to pull.
    pub(super) async fn open_in_pull(
        &mut self,
        request: &v1::PullRequest,
    ) -> Result<Option<Received>> {
        self.load_route();
        let has_session = self.session.as_ref().is_some_and(Session::is_fresh);
        let is_code = self.reader().member().locator().is_some();
        if has_session || is_code || !self.client.opens_in_pull() {
            return Ok(None);
        }
        let opened =
            Box::pin(open_and_pull(&self.client, self.reader(), self.id(), request.clone())).await;
        let (session, received) = opened.map_err(|error| self.explain_refusal(error))?;
        self.note_session(&session)?;
        self.session = Some(session);
        Ok(received)
    }

    pub(super) fn load_route(&self) {
        self.client.start_on(|| self.stored_route().unwrap_or_default());
    }

    /// Writes only if the route has changed. A route is a hint, so a failed write is no error.
    pub(super) fn store_route(&self) {
        let route = self.client.route(&self.id());
        if self.stored_route().is_some_and(|stored| stored != route) {
            let _ = self.local.set_note(ROUTE_NOTE, &route);
        }
    }

    /// `None` if the local copy cannot be read now.
    fn stored_route(&self) -> Option<Route> {
        if self.place.is_released() {
            return None;
        }
        self.local.note(ROUTE_NOTE).ok().map(Option::unwrap_or_default)
    }

    fn note_session(&self, session: &Session) -> Result<()> {
        // A watch that shares the wallet stores this when it takes the wallet back.
        if !self.place.is_released() {
            self.local.set_refused(false)?;
            self.note_data_centres(&session.data_centres)?;
        }
        Ok(())
    }

    /// Replaces the cluster's deliberately vague refusal with its cause, which a member of this wallet knows. If this
    /// device was revoked, stores that until a session opens again.
    pub(super) fn explain_refusal(&mut self, error: ClientError) -> ClientError {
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
            self.session = None;
            // The refusal matters more than a failed write. The next refusal is stored again.
            let _ = self.local.set_refused(true);
        }
        if matches!(error, ClientError::Refused(Refusal::Erased)) {
            let _ = self.local.set_note(ERASED_NOTE, &true);
        }
        error
    }
}

impl Drop for Wallet {
    fn drop(&mut self) {
        // A failed write only means that the caller must pass the settings again next time.
        let _ = self.save_settings_if_reached();
    }
}
