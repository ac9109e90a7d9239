//! Pushes and pulls of wallets.
//!
//! A push is validated, encrypted and proposed. A pull reads a linearizable state and decrypts it. gRPC and HTTP
//! both call this module, so each rule exists once.

use std::sync::Arc;

use types::{MemberId, WalletId};

use crate::admission::keyed::KeyedPool;
use crate::admission::limits::RequestLimits;
use crate::context::Context;
use crate::invitations::Invitations;
use crate::keys::Keys;

mod contender;
mod head_budget;
mod head_cache;
mod heal;
pub(crate) mod history;
pub(crate) mod pull;
mod push;
mod race;
mod turns;
mod validate;
pub(crate) mod watch;
mod write_queue;

use head_budget::HeadBudget;
use head_cache::HeadCache;
use history::History;
use turns::Turns;
use write_queue::WriteQueues;

/// Pushes of one wallet that wait at the leader for the end of a turn. Further ones get `busy` at once.
const WAITING_MAX: usize = 16;

/// Writes and reads the wallets of the groups that this node holds.
pub struct Wallets {
    cx: Arc<Context>,
    keys: Arc<Keys>,
    invitations: Arc<Invitations>,
    history: Arc<History>,
    heads: HeadCache,
    budget: HeadBudget,
    /// Pushes being replicated.
    pushes: KeyedPool<WalletId>,
    turns: Turns,
    call_turns: turns::CallTurns,
    waiting: KeyedPool<WalletId>,
    write_queues: WriteQueues,
    /// Commits with many links that are being validated: one for each senior member, and one for all others.
    long_chains: KeyedPool<(WalletId, Option<MemberId>)>,
}

impl Wallets {
    pub(crate) fn new(
        cx: Arc<Context>,
        keys: Arc<Keys>,
        invitations: Arc<Invitations>,
        history: Arc<History>,
        limits: &RequestLimits,
    ) -> Self {
        Self {
            cx,
            keys,
            invitations,
            history,
            heads: HeadCache::default(),
            budget: HeadBudget::default(),
            pushes: KeyedPool::new("pushes of this wallet", limits.pushes_per_wallet),
            turns: Turns::default(),
            call_turns: turns::CallTurns::default(),
            waiting: KeyedPool::new("waiting pushes of this wallet", WAITING_MAX),
            write_queues: WriteQueues::default(),
            long_chains: KeyedPool::new("pushes with many links to this wallet", 1),
        }
    }
}
