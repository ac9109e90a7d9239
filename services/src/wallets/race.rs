//! The race for a wallet's next head: notes the losers, and makes others wait for their [turns](super::turns).

use std::sync::Arc;
use std::time::{Duration, Instant};

use crypto::Session;
use tokio::time::sleep;
use types::{CheckedCommit, Commit, GroupId, MemberId, Right, WalletId};

use super::Wallets;
use super::contender::Contender;
use super::turns::CallId;
use crate::admission::keyed::KeyedPermit;
use crate::admission::reserve::is_senior;
use crate::error::{Code, RETRY_AFTER_MIN_MS, Result, ServiceError};

/// Longest wait at the leader. A client with short deadlines takes half a second of silence for a frozen node, and then
/// avoids it for all its wallets.
const WAIT_MAX: Duration = Duration::from_millis(250);
const POLL: Duration = Duration::from_millis(10);
/// More links keep a processor busy for milliseconds.
const SHORT_CHAIN: usize = 16;

/// The error of a push that is held back.
pub(super) const NOT_ITS_TURN: ServiceError = ServiceError::TooFast {
    what: "a slower member has its turn: the pushes to this wallet",
    wait_ms: RETRY_AFTER_MIN_MS,
};

impl Wallets {
    /// Lets a pull that announces a commit wait in the [queue](super::write_queue) of its wallet. Only the leader has one.
    pub async fn await_slot(&self, session: &Session, patience: Duration) -> Result<()> {
        let group = self.cx.group_of(&session.wallet)?;
        if !self.cx.node.is_leader(group) {
            return Ok(());
        }
        let reader = self.cx.node.replica(group)?;
        let members = self.cx.read_rows(move || Ok(reader.membership(session.wallet)?)).await?;
        if members.is_some_and(|members| members.allows(&session.member, Right::ChangeRecords)) {
            self.write_queues.await_slot(session.wallet, patience).await;
        }
        Ok(())
    }

    /// Whether a valid commit may be proposed now.
    pub(super) fn has_turn(&self, commit: &Commit, contender: Contender, call: CallId) -> bool {
        self.call_turns.admit(commit, call)
            && self.turns.admit(commit.head.head().wallet, contender)
    }

    pub(super) async fn await_turn(
        &self,
        commit: &Commit,
        contender: Contender,
        call: CallId,
    ) -> Result<()> {
        let _permit = self.waiting.take(commit.head.head().wallet).map_err(|_| NOT_ITS_TURN)?;
        let began = Instant::now();
        while !self.has_turn(commit, contender, call) {
            if began.elapsed() > WAIT_MAX {
                return Err(NOT_ITS_TURN);
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Counts a failure as a loss if other commits have taken the head or the permits.
    pub(super) async fn note_failure(
        &self,
        group: GroupId,
        commit: &Arc<CheckedCommit>,
        call: CallId,
        error: &ServiceError,
    ) {
        let wallet = commit.head.head().wallet;
        let is_overtaken = error.code() == Code::Conflict;
        let is_crowded_out = matches!(error, ServiceError::Busy { .. } | ServiceError::Overloaded);
        if is_overtaken && commit.links.is_empty() {
            // Validation verifies the head's signature before it reports a conflict.
            self.turns.note_loss(wallet, Contender::of(None, commit));
            self.call_turns.note_loss(commit, call);
        } else if (is_overtaken || is_crowded_out)
            && let Ok(Some((loser, _))) = self.contender(group, commit).await
        {
            self.turns.note_loss(wallet, loser);
        }
    }

    /// Admits a commit to validation. Long chains of a thief would otherwise fill the queue of the processors.
    pub(super) async fn admit_chain(
        &self,
        group: GroupId,
        commit: &Arc<CheckedCommit>,
    ) -> Result<Option<KeyedPermit<(WalletId, Option<MemberId>)>>> {
        if commit.links.len() <= SHORT_CHAIN {
            return Ok(None);
        }
        let senior = self.contender(group, commit).await?.filter(|(_, is_senior)| *is_senior);
        let senior = senior.map(|(contender, _)| contender.member);
        self.long_chains.take((commit.head.head().wallet, senior)).map(Some)
    }

    /// The active member that has signed a commit, and whether it is senior.
    async fn contender(
        &self,
        group: GroupId,
        commit: &Arc<CheckedCommit>,
    ) -> Result<Option<(Contender, bool)>> {
        let is_light = commit.links.len() <= SHORT_CHAIN;
        let (reader, commit) = (self.cx.node.replica(group)?, Arc::clone(commit));
        let find = move || {
            let head = commit.head.head();
            let Some(members) = reader.membership(head.wallet)? else { return Ok(None) };
            // Every member can repeat a stored head.
            if reader
                .head_hash(head.wallet, head.seq)?
                .is_some_and(|stored| stored.hash == commit.head.hash())
            {
                return Ok(None);
            }
            let contender = Contender::authenticate(&members, &commit).ok();
            Ok(contender.map(|contender| (contender, is_senior(&members, contender.member))))
        };
        if is_light { find() } else { self.cx.run_blocking(find).await }
    }
}
