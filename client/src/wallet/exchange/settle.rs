//! The one way to settle a commit whose outcome is unknown.
//!
//! A pull shows the head with the commit's number, if there is one. Otherwise the commit could still arrive, so an
//! empty commit takes that number. The outcome is final in both cases.

use sync::draft::{Chain, RecordChanges};
use types::FollowRefused;

use super::Exchange;
use super::outcome::Doubt;
use super::policy::Policy;
use super::retry::Proposal;
use crate::error::{Result, Usage, Violation};

impl Exchange {
    /// Returns whether a commit has taken effect. If it has not, it never will.
    pub(crate) async fn settle(&mut self, doubt: &Doubt, policy: Policy) -> Result<bool> {
        if doubt.wallet != self.wallet() {
            return Err(Usage::Invalid("the transaction belongs to another wallet").into());
        }
        self.propose(&mut Settlement { doubt: *doubt, policy }).await
    }
}

struct Settlement {
    doubt: Doubt,
    policy: Policy,
}

impl Proposal for Settlement {
    type Done = bool;

    async fn attempt(&mut self, exchange: &mut Exchange) -> Result<Option<bool>> {
        let Self { doubt, policy } = *self;
        // A caller that wants no merge must not get the commits of other devices.
        if policy != Policy::Immediate {
            exchange.pull().await?;
        }
        exchange.prepare_commit().await?;

        let found = exchange.records.seq();
        let held = doubt.seq - 1;
        if found > held {
            return Ok(Some(exchange.past_head(doubt.seq).await? == doubt.head));
        } else if found < held {
            return Err(Violation::from(FollowRefused::Rollback { found, held }).into());
        }

        let mut chain = Chain::of(exchange.known()?);
        exchange.current_key(&mut chain)?;
        let empty = exchange.sign(chain, RecordChanges::default())?;
        match exchange.send(empty, policy).await {
            Err(conflict) if doubt.is_named_by(&conflict) => exchange.pull().await.map(|_| None),
            outcome => Ok(outcome?.into_accepted()?.then_some(false)),
        }
    }
}
