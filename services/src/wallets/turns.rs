//! Turns: the leader keeps a wallet's head still for a member that has lost the race for it.
//!
//! Every commit must follow the exact head, so a near writer would always beat a distant one. Clients need not know of
//! turns. The loser pulls and pushes again, and the others see a slow push or `busy`.
//!
//! * A remedy that loses once holds back all commits of lower [`Precedence`]. Such turns run side by side, so no remedy
//!   waits for the turn of a thief.
//! * A member whose write loses twice in a row holds back the writes of the others. Such members stand in line.
//!
//! No device can stop a wallet with turns that it does not use. Each of its turns is followed by a rest of the same
//! length. If the revocations of several devices overlap, one other commit passes in each [`REMEDY_TURN`].
//!
//! Turns are in the leader's memory, by its monotonic clock. After a change of leader, the loser loses once more.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;
use types::{MemberId, MemberState, Membership, WalletId};

use super::contender::{Contender, Precedence};

const REMEDY_TURN: Duration = Duration::from_secs(5);
/// A writer gets twice the time between its last two attempts, within these bounds.
const WRITE_TURN_MIN: Duration = Duration::from_secs(1);
const WRITE_TURN_MAX: Duration = Duration::from_secs(4);
/// Contested wallets that a node remembers.
const WALLETS_MAX: NonZeroUsize = NonZeroUsize::new(1 << 14).unwrap();

pub(super) struct Turns(Mutex<LruCache<WalletId, Contest>>);

#[derive(Default)]
struct Contest {
    /// Remedies that have their turn or rest from it, with the start of that turn.
    remedies: Vec<(Contender, Instant)>,
    /// Since when the revocations of devices have held back all other commits.
    closed_since: Option<Instant>,
    /// Writers whose last attempt has lost, in the order of their first loss.
    line: Vec<Loser>,
    /// The present or last turn of a writer.
    write: Option<WriteTurn>,
}

struct Loser {
    member: MemberId,
    lost_at: Instant,
    /// The length of the turn that it waits for; `None` after its first loss.
    needs: Option<Duration>,
}

#[derive(Clone, Copy)]
struct WriteTurn {
    member: MemberId,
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
        contest.remedies.retain(|(remedy, _)| {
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

impl Contest {
    fn admit(&mut self, contender: Contender, now: Instant) -> bool {
        let Contender { member, precedence, .. } = contender;
        let is_of_other = |turn: WriteTurn| turn.member != member && now < turn.since + turn.length;
        if precedence == Precedence::Write && self.write.is_some_and(is_of_other) {
            return false;
        }
        let others = self.running(now).filter(|remedy| remedy.member != member);
        let barrier = others.map(|remedy| remedy.yields_to).min();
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

    fn running(&self, now: Instant) -> impl Iterator<Item = &Contender> {
        let running = self.remedies.iter().filter(move |(_, since)| now < *since + REMEDY_TURN);
        running.map(|(remedy, _)| remedy)
    }

    fn note_loss(&mut self, loser: Contender, now: Instant) {
        if loser.precedence == Precedence::Write || !self.claim_remedy_turn(loser, now) {
            self.stand_in_line(loser.member, now);
        }
    }

    /// Returns false while the member rests.
    fn claim_remedy_turn(&mut self, loser: Contender, now: Instant) -> bool {
        self.remedies.retain(|(_, since)| now < *since + 2 * REMEDY_TURN);
        if self.remedies.is_empty() {
            self.closed_since = None;
        }
        let earlier = self.remedies.iter().position(|(remedy, _)| remedy.member == loser.member);
        let since = match (earlier.map(|at| self.remedies.swap_remove(at)), loser.precedence) {
            (Some((_, since)), Precedence::Revocation(_)) => since,
            _ => now,
        };
        self.remedies.push((loser, since));
        now < since + REMEDY_TURN
    }

    /// A turn begins with a loss of its member, who then has all of it for the next attempt.
    fn stand_in_line(&mut self, member: MemberId, now: Instant) {
        self.line.retain(|loser| now < loser.lost_at + WRITE_TURN_MAX + WRITE_TURN_MIN);
        let Some(at) = self.line.iter().position(|loser| loser.member == member) else {
            self.line.push(Loser { member, lost_at: now, needs: None });
            return;
        };
        let length = (2 * (now - self.line[at].lost_at)).clamp(WRITE_TURN_MIN, WRITE_TURN_MAX);
        self.line[at] = Loser { member, lost_at: now, needs: Some(length) };
        let is_waiting =
            |loser: &Loser| loser.needs.is_some_and(|needs| now < loser.lost_at + needs);
        let has_rested = self.write.is_none_or(|turn| now >= turn.since + 2 * turn.length);
        if has_rested && !self.line[..at].iter().any(is_waiting) {
            self.line.remove(at);
            self.write = Some(WriteTurn { member, since: now, length });
        }
    }

    fn end_writes(&mut self, is_done: impl Fn(MemberId) -> bool, now: Instant) {
        self.line.retain(|loser| !is_done(loser.member));
        if let Some(turn) = self.write.as_mut().filter(|turn| is_done(turn.member)) {
            turn.length = turn.length.min(now - turn.since);
        }
    }
}

#[cfg(test)]
mod tests;
