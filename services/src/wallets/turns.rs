//! Turns: the leader keeps a wallet's head still for a member that has lost the race for it.
//!
//! Every commit must follow the exact head, so a near writer would always beat a distant one. Clients need not know of
//! turns. The loser pulls and pushes again, and the others see a slow push or `busy`.
//!
//! * A remedy that loses once holds back all commits of lower [`Precedence`]. Such turns run side by side, so no remedy
//!   waits for the turn of a thief.
//! * A member whose writes keep losing holds back the writes of the others. Such members stand in line.
//! * The instances of a back end are one member. Their calls take such turns among themselves, in [`CallTurns`].
//!
//! Unused turns are ordinary: a replica is killed, or a transaction finds nothing left to do. So only a member that
//! has come back gets more than a [`SHORT_TURN`].
//!
//! No device can stop a wallet with turns that it does not use. A rest of the same length follows the turn of a writer,
//! and the long turn of a device's revocation. If the revocations of several devices overlap, one other commit passes
//! in each [`REMEDY_TURN`].
//!
//! Turns are in the leader's memory, by its monotonic clock. After a change of leader, the loser loses once more.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;
use types::{Commit, MemberId, MemberState, Membership, WalletId};

use super::contender::{Contender, Precedence};

/// About three attempts over a link of 300 ms.
const SHORT_TURN: Duration = Duration::from_secs(2);
/// For a remedy that has lost again.
const REMEDY_TURN: Duration = Duration::from_secs(5);
/// A writer gets twice the time between its last two attempts, within these bounds.
const WRITE_TURN_MIN: Duration = Duration::from_secs(1);
const WRITE_TURN_MAX: Duration = Duration::from_secs(4);
/// How long a writer loses before it gets a turn: less than one attempt over a link of 300 ms. Near writers mostly
/// win sooner, and turns would only slow them.
const STARVED_AFTER: Duration = Duration::from_millis(500);
/// Losses in a row before a writer gets more than a [`SHORT_TURN`]. Fewer slow ones may be separate calls.
const SLOW_LOSSES: u32 = 4;
/// Calls of one member that stand in line.
const CALLS_MAX: usize = 64;
/// Contested wallets that a node remembers.
const WALLETS_MAX: NonZeroUsize = NonZeroUsize::new(1 << 14).unwrap();

pub(super) struct Turns(Mutex<LruCache<WalletId, Contest>>);

#[derive(Default)]
struct Contest {
    /// Remedies that have their turn or rest from it.
    remedies: Vec<Turn>,
    /// Since when the revocations of devices have held back all other commits.
    closed_since: Option<Instant>,
    /// Writers whose last attempt has lost, in the order of their first loss.
    line: Vec<Loser>,
    /// The present or last turn of a writer.
    write: Option<Turn>,
}

struct Loser {
    member: MemberId,
    losses: u32,
    first_lost_at: Instant,
    lost_at: Instant,
    /// The length of the turn that it waits for; `None` until it has earned one.
    needs: Option<Duration>,
}

#[derive(Clone, Copy)]
struct Turn {
    holder: Contender,
    since: Instant,
    length: Duration,
}

impl Default for Turns {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(WALLETS_MAX)))
    }
}

impl Turns {
    /// Whether a valid commit may be proposed now.
    pub(super) fn admit(&self, wallet: WalletId, contender: Contender) -> bool {
        self.0
            .lock()
            .get_mut(&wallet)
            .is_none_or(|contest| contest.admit(contender, Instant::now()))
    }

    /// Notes that another commit came first.
    pub(super) fn note_loss(&self, wallet: WalletId, loser: Contender) {
        self.0.lock().get_or_insert_mut(wallet, Contest::default).note_loss(loser, Instant::now());
    }

    /// Ends the turn of a commit that has led to these members, and the turns of and against those that it has revoked.
    pub(super) fn note_win(&self, winner: Contender, members: &Membership) {
        let mut contests = self.0.lock();
        let Some(contest) = contests.get_mut(&members.wallet()) else { return };
        let is_active = |member| members.active(&member).is_some();
        contest.remedies.retain(|turn| {
            let remedy = turn.holder;
            let has_won = remedy.member == winner.member && winner.precedence < Precedence::Write;
            let has_target = match remedy.precedence {
                Precedence::Revocation(place) => {
                    members.members().get(place).is_some_and(MemberState::is_active)
                }
                _ => true,
            };
            !has_won && has_target && is_active(remedy.member)
        });
        contest.end_writes(|member| member == winner.member || !is_active(member), Instant::now());
    }
}

/// The id that a client gives a call once it has lost a race.
pub(super) type CallId = Option<u64>;

/// The turns among the calls of each member. A call takes the place of a member in its [`Contest`].
pub(super) struct CallTurns(Mutex<LruCache<(WalletId, MemberId), Contest>>);

impl Default for CallTurns {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(WALLETS_MAX)))
    }
}

impl CallTurns {
    /// Whether a valid commit may be proposed now. A change of members always may.
    pub(super) fn admit(&self, commit: &Commit, call: CallId) -> bool {
        let admit = |contest: &mut Contest| contest.admit(as_writer(call), Instant::now());
        !commit.links.is_empty() || self.0.lock().get_mut(&signer_of(commit)).is_none_or(admit)
    }

    pub(super) fn note_loss(&self, commit: &Commit, call: CallId) {
        if call.is_some() {
            let mut contests = self.0.lock();
            let contest = contests.get_or_insert_mut(signer_of(commit), Contest::default);
            contest.note_loss(as_writer(call), Instant::now());
            contest.line.truncate(CALLS_MAX);
        }
    }

    pub(super) fn note_win(&self, commit: &Commit, call: CallId) {
        if let Some(contest) = self.0.lock().get_mut(&signer_of(commit)) {
            contest.end_writes(|id| id == as_writer(call).member, Instant::now());
        }
    }
}

fn signer_of(commit: &Commit) -> (WalletId, MemberId) {
    (commit.head.head().wallet, commit.head.head().signer)
}

fn as_writer(call: CallId) -> Contender {
    let member = MemberId::from_bytes(u128::from(call.unwrap_or(0)).to_be_bytes());
    Contender { member, precedence: Precedence::Write, yields_to: Precedence::Write }
}

impl Contest {
    fn admit(&mut self, contender: Contender, now: Instant) -> bool {
        let Contender { member, precedence, .. } = contender;
        let is_of_other = |turn: &Turn| turn.holder.member != member && turn.is_running(now);
        if precedence == Precedence::Write && self.write.as_ref().is_some_and(is_of_other) {
            return false;
        }
        let others = self.remedies.iter().filter(|turn| is_of_other(turn));
        let barrier = others.map(|turn| turn.holder.yields_to).min();
        match barrier.filter(|barrier| *barrier < precedence) {
            None => true,
            Some(Precedence::Revocation(_)) => {
                let is_overdue = now >= *self.closed_since.get_or_insert(now) + REMEDY_TURN;
                if is_overdue {
                    self.closed_since = Some(now);
                }
                is_overdue
            }
            Some(_) => false,
        }
    }

    fn note_loss(&mut self, loser: Contender, now: Instant) {
        if loser.precedence == Precedence::Write || !self.claim_remedy_turn(loser, now) {
            self.stand_in_line(loser, now);
        }
    }

    /// Returns false while the member rests.
    fn claim_remedy_turn(&mut self, loser: Contender, now: Instant) -> bool {
        self.remedies.retain(|turn| now < turn.since + 2 * REMEDY_TURN);
        if self.remedies.is_empty() {
            self.closed_since = None;
        }
        let earlier = self.remedies.iter().position(|turn| turn.holder.member == loser.member);
        let is_device = matches!(loser.precedence, Precedence::Revocation(_));
        let (since, length) = match earlier.map(|at| self.remedies.swap_remove(at)) {
            None => (now, SHORT_TURN),
            Some(turn) if is_device && turn.length == REMEDY_TURN => (turn.since, REMEDY_TURN),
            Some(_) => (now, REMEDY_TURN),
        };
        let turn = Turn { holder: loser, since, length };
        self.remedies.push(turn);
        turn.is_running(now)
    }

    /// A turn begins with a loss of its member, who then has all of it for the next attempt.
    fn stand_in_line(&mut self, holder: Contender, now: Instant) {
        self.line.retain(|loser| now < loser.lost_at + WRITE_TURN_MAX + WRITE_TURN_MIN);
        let Some(at) = self.line.iter().position(|loser| loser.member == holder.member) else {
            self.line.push(Loser::new(holder.member, now));
            return;
        };
        self.line[at].lose_again(now);
        let Some(length) = self.line[at].needs else { return };
        let is_waiting =
            |loser: &Loser| loser.needs.is_some_and(|needs| now < loser.lost_at + needs);
        let has_rested = self.write.is_none_or(|turn| now >= turn.since + 2 * turn.length);
        if has_rested && !self.line[..at].iter().any(is_waiting) {
            self.line.remove(at);
            self.write = Some(Turn { holder, since: now, length });
        }
    }

    fn end_writes(&mut self, is_done: impl Fn(MemberId) -> bool, now: Instant) {
        self.line.retain(|loser| !is_done(loser.member));
        if let Some(turn) = self.write.as_mut().filter(|turn| is_done(turn.holder.member)) {
            turn.length = turn.length.min(now - turn.since);
        }
    }
}

impl Loser {
    fn new(member: MemberId, now: Instant) -> Self {
        Self { member, losses: 1, first_lost_at: now, lost_at: now, needs: None }
    }

    fn lose_again(&mut self, now: Instant) {
        let length = (2 * (now - self.lost_at)).clamp(WRITE_TURN_MIN, WRITE_TURN_MAX);
        self.losses = self.losses.saturating_add(1);
        self.lost_at = now;
        let is_starved = now >= self.first_lost_at + STARVED_AFTER;
        let is_persistent = length <= SHORT_TURN || self.losses >= SLOW_LOSSES;
        self.needs = (is_starved && is_persistent).then_some(length);
    }
}

impl Turn {
    fn is_running(&self, now: Instant) -> bool {
        now < self.since + self.length
    }
}

#[cfg(test)]
mod tests;
