//! Lets the histories of wallets and their audit leaves expire after the retention time.
//!
//! [`age`] tells which leaves are old. The leader of each wallet group then deletes those that are exported, and passes
//! through its wallets ten times in each retention time. It stores its slot after each step, so the next leader
//! continues there. Each step confirms the retention time first, so a longer one applies at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use store::Reader;
use store::command::{ExpiryStep, SystemCommand};
use store::rows::{AgeMark, ExpiryPassRow};
use tokio::time::sleep;
use types::{GroupId, Slot};

use crate::archives::Archives;
use crate::context::Context;
use crate::error::{Code, Result};
use crate::keys::Keys;
use crate::logs::AuditLog;

mod age;
mod wallet;

/// Passes in one retention time. Each opens the data keys of all wallets that have changed.
const PASSES: u64 = 10;
/// A step takes slots until they have so many wallets.
const STEP_WALLETS: usize = 128;
/// Wallets that are at the seals or in the log at once.
const AT_ONCE: usize = 4;
const TICK: Duration = Duration::from_secs(1);

/// The background work that bounds histories.
pub(crate) struct Expiry {
    cx: Arc<Context>,
    keys: Arc<Keys>,
    archives: Arc<Archives>,
    log: Arc<AuditLog>,
}

/// The two parts of a group's work. A failure of one does not hold up the other.
#[derive(Clone, Copy, Debug)]
enum Part {
    Histories,
    AuditLeaves,
}

impl Expiry {
    pub(crate) fn new(
        cx: Arc<Context>,
        keys: Arc<Keys>,
        archives: Arc<Archives>,
        log: Arc<AuditLog>,
    ) -> Self {
        Self { cx, keys, archives, log }
    }

    /// Never returns.
    pub(crate) async fn run(&self) {
        tokio::join!(self.measure_age(), self.work(Part::Histories), self.work(Part::AuditLeaves));
    }

    /// Takes steps in the groups that this node leads, in turns. A group without work, or with a failure, rests until
    /// the running time has advanced.
    async fn work(&self, part: Part) {
        let (mut rests_at, mut failures) = (BTreeMap::new(), BTreeMap::new());
        loop {
            let (node, mut has_worked) = (&self.cx.node, false);
            let running_ms = self.running_ms().unwrap_or_default();
            let may_work = running_ms > 0 && !node.is_paused() && self.cx.check_serving().is_ok();
            for group in node.wallet_groups() {
                if !may_work || !node.is_leader(group) || rests_at.get(&group) == Some(&running_ms)
                {
                    continue;
                }
                let stepped = self.step(part, group).await;
                if matches!(stepped, Ok(true)) {
                    has_worked = true;
                } else {
                    rests_at.insert(group, running_ms);
                }
                let last = failures.remove(&group);
                if let Err(error) = stepped {
                    if last != Some(error.code()) {
                        tracing::warn!(%group, ?part, %error, "the expiry waits");
                    }
                    failures.insert(group, error.code());
                }
            }
            failures.retain(|group, _| node.is_leader(*group) && self.is_on());
            if matches!(part, Part::AuditLeaves) {
                let is_unverified = failures.values().any(|code| *code == Code::Refused);
                self.cx.metrics.export_unverified.set(is_unverified.into());
            }
            if !has_worked {
                sleep(TICK).await;
            }
        }
    }

    fn is_on(&self) -> bool {
        let public = self.cx.node.replica(GroupId::PUBLIC);
        public.is_ok_and(|public| matches!(retention_ms(&public), Ok(Some(_))))
    }

    /// Returns whether it has done anything.
    async fn step(&self, part: Part, group: GroupId) -> Result<bool> {
        let Some(retention_ms) = retention_ms(&self.cx.read(GroupId::PUBLIC).await?)? else {
            return Ok(false);
        };
        let age = self.cx.node.replica(GroupId::SYSTEM)?.age()?;
        let Some(old) = age.mark_before(retention_ms) else { return Ok(false) };
        match part {
            Part::Histories => self.continue_pass(group, old, retention_ms / PASSES).await,
            Part::AuditLeaves => self.log.expire(group, old.leaves_of(group)).await,
        }
    }

    async fn continue_pass(&self, group: GroupId, old: &AgeMark, every_ms: u64) -> Result<bool> {
        let reader = self.cx.read(group).await?;
        let mut pass = match reader.expiry_pass()? {
            Some(pass) if pass.next_slot < Slot::COUNT => pass,
            Some(pass) if old.running_ms.abs_diff(pass.mark_ms) < every_ms => return Ok(false),
            _ => ExpiryPassRow { mark_ms: old.running_ms, next_slot: 0 },
        };
        let read = move || {
            let (owned, mut wallets) = (reader.slots()?, Vec::new());
            for slot in Slot::all().skip(pass.next_slot.into()) {
                if wallets.len() >= STEP_WALLETS {
                    break;
                }
                if owned.has(slot) {
                    wallets.extend(reader.unsettled_wallets(slot)?);
                }
                pass.next_slot += 1;
            }
            Ok((pass, wallets))
        };
        let (pass, wallets) = self.cx.read_many_rows(read).await?;
        let expire = |wallet| async move {
            match self.expire_wallet(group, wallet, old).await {
                // The next pass finds a wallet that has moved.
                Err(error) if matches!(error.code(), Code::WrongGroup | Code::Erased) => Ok(()),
                Err(error) if matches!(error.code(), Code::Internal | Code::Refused) => {
                    tracing::warn!(%group, %error, "the history of a wallet does not expire");
                    Ok(())
                }
                expired => expired,
            }
        };
        stream::iter(wallets).map(Ok).try_for_each_concurrent(AT_ONCE, expire).await?;
        self.cx.submit_repeatable(group, SystemCommand::Expiry(ExpiryStep::Pass(pass))).await?;
        Ok(true)
    }
}

/// The retention time in a state of group 1; `None` if nothing expires.
fn retention_ms(public: &Reader) -> Result<Option<u64>> {
    let seconds = public.retention_s()?.filter(|seconds| *seconds > 0);
    Ok(seconds.map(|seconds| seconds.saturating_mul(1000)))
}
