//! Watches: a pull, and another one for each new head.
//!
//! A watch only shows data that its member may currently read. A guard runs beside the pulls and checks the member
//! in a fresh state. So a revocation, a lost majority or a locked node ends the watch within a second.
//!
//! Both read the state only after an entry that may concern their wallet, so an idle watch costs four timers a second.

use std::sync::Arc;
use std::time::Duration;

use crypto::Session;
use proto::v1::PullRequest;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep, timeout_at};
use types::{GroupId, Rejection};

use super::Wallets;
use super::pull::{Held, Pull, RECENT};
use crate::clock::ticks;
use crate::context::check_owner;
use crate::context::members::check_access;
use crate::error::{Result, ServiceError};

/// How often the guard checks the member, and the largest age of the state in which it does.
const GUARD: Duration = Duration::from_millis(250);
/// Time for which a pull continues while its member cannot be checked. It outlasts an election.
const PULL_UNCHECKED: Duration = Duration::from_secs(5);
/// Shortest time between two checks for a new head.
const REST: Duration = Duration::from_millis(20);

/// A watch in progress.
pub struct Watch {
    wallets: Arc<Wallets>,
    session: Session,
    group: GroupId,
    held: Held,
}

impl Wallets {
    /// Starts a watch. Its first pull shows the changes since the client's head, like any pull.
    pub async fn watch(
        self: &Arc<Self>,
        session: Session,
        request: &PullRequest,
    ) -> Result<(Watch, Pull)> {
        let pull = self.pull(&session, request).await?;
        let group = self.cx.group_of(&session.wallet)?;
        let held = pull.shown;
        Ok((Watch { wallets: Arc::clone(self), session, group, held }, pull))
    }

    /// Returns the reason within a second after the member may no longer read or this node cannot check it.
    pub async fn guard(&self, session: &Session) -> ServiceError {
        let mut ticks = ticks(GUARD);
        let (mut fresh_at, mut since_check) = (Instant::now(), None);
        loop {
            ticks.tick().await;
            let checked_at = Instant::now();
            let checked = self.check_session(session, &mut since_check);
            match timeout_at(fresh_at + RECENT, checked).await {
                Ok(Ok(())) => fresh_at = checked_at.checked_sub(GUARD).unwrap_or(checked_at),
                Ok(Err(error)) => return error,
                Err(_) => {
                    return ServiceError::Unavailable(
                        "no majority confirmed in time that the member may still read",
                    );
                }
            }
        }
    }

    /// As [`Wallets::guard`], for a pull. It shows nothing new, so it may outlast its session and an election.
    pub async fn guard_pull(&self, session: &Session) -> ServiceError {
        let session = Session { expires_s: u64::MAX, ..*session };
        let (mut due, mut since_check) = (Instant::now() + PULL_UNCHECKED, None);
        while Instant::now() < due {
            sleep(GUARD).await;
            match timeout_at(due, self.check_session(&session, &mut since_check)).await {
                Ok(Ok(())) => due = Instant::now() + PULL_UNCHECKED,
                Ok(Err(
                    ended @ ServiceError::Rejected(Rejection::MemberInactive | Rejection::Erased),
                )) => return ended,
                _ => since_check = None,
            }
        }
        ServiceError::Unavailable("no majority confirmed in time that the member may still read")
    }

    /// `since_check` tells whether the wallet has changed since the last call read its members.
    async fn check_session(
        &self,
        session: &Session,
        since_check: &mut Option<Receiver<()>>,
    ) -> Result<()> {
        if self.cx.clock.now_s() >= session.expires_s {
            return Err(ServiceError::Session("the session has expired"));
        }
        let group = self.cx.group_of(&session.wallet)?;
        self.cx.node.await_recent(group, GUARD).await?;
        let now = self.cx.node.changes(group, session.wallet);
        // A wallet that has moved to another group or replica has another channel.
        if let (Some(before), Some(now)) = (&since_check, &now)
            && before.same_channel(now)
            && matches!(before.has_changed(), Ok(false))
        {
            return Ok(());
        }
        *since_check = now;
        let reader = self.cx.read_recent(group, GUARD).await?;
        self.cx.read_rows(|| check_access(&reader, session.wallet, session.member)).await
    }
}

impl Watch {
    /// Waits for a new head, and starts the pull that shows it.
    pub async fn next(&mut self) -> Result<Pull> {
        const STOPPING: ServiceError = ServiceError::Unavailable("this node is stopping");
        let node = self.wallets.cx.node.clone();
        let mut changes = node.changes(self.group, self.held.wallet).ok_or(STOPPING)?;
        loop {
            changes.borrow_and_update();
            let reader = node.replica(self.group)?;
            check_owner(&reader, &self.held.wallet)?;
            let row = self.wallets.cx.read_rows(|| Ok(reader.wallet(self.held.wallet)?)).await?;
            if row.is_some_and(|row| row.head.hash() != self.held.head) {
                let pull = self.wallets.begin(reader, self.held, self.session.member).await?;
                // Otherwise this replica is behind the state in which the watch began, and will catch up.
                if pull.shown.seq > self.held.seq {
                    self.held = pull.shown;
                    return Ok(pull);
                }
            }
            sleep(REST).await;
            changes.changed().await.map_err(|_| STOPPING)?;
        }
    }

    /// Sequence number of the last head shown.
    pub fn seq(&self) -> u64 {
        self.held.seq
    }
}
