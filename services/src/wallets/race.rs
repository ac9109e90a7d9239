//! The race for a wallet's next head: notes the losers, and makes others wait for their [turns](super::turns).

use std::sync::Arc;
use std::time::{Duration, Instant};

use crypto::Session;
use proto::peer::task_request::Task;
use tokio::time::{sleep, timeout};
use types::{CheckedCommit, Commit, GroupId, MemberId, Right, WalletId};

use super::contender::Contender;
use super::turns::CallId;
use super::{Wallets, write_queue};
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
    /// Lets a pull that announces a commit wait in the [queue](super::write_queue) at the leader of its wallet.
    pub async fn await_slot(&self, session: &Session, wait_ms: u64) -> Result<()> {
        let wallet = session.wallet;
        let reader = self.cx.node.replica(self.cx.group_of(&wallet)?)?;
        let members = self.cx.read_rows(move || Ok(reader.membership(wallet)?)).await?;
        if !members.is_some_and(|members| members.allows(&session.member, Right::ChangeRecords)) {
            return Ok(());
        }

        let patience = Duration::from_millis(wait_ms).min(write_queue::WAIT_MAX);
        let wait_ms = patience.as_millis() as u32;
        let slot = self.cx.at_wallet(
            wallet,
            "",
            Task::AwaitSlot(wait_ms),
            self.await_slot_here(wallet, wait_ms),
        );
        // The pull goes on without a slot if the leader is silent, or has an earlier version.
        let _ = timeout(patience, slot).await;
        Ok(())
    }

    pub(crate) async fn await_slot_here(&self, wallet: WalletId, wait_ms: u32) -> Result<()> {
        self.write_queues.await_slot(wallet, Duration::from_millis(wait_ms.into())).await;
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
