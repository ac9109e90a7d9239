//! Short ways from the wallet of a test to its layers.

use sync::draft::{Chain, RecordChanges};

use super::*;
use crate::local::Local;
use crate::wallet::exchange::policy::Policy;

impl Wallet {
    pub(crate) fn open_in(env: Env, protection: &Protection) -> Result<Self> {
        let core = lifecycle::open::open(env, protection)?;
        core.check_finished()?;
        Ok(Self::new(core))
    }

    pub(crate) fn local(&self) -> &Local {
        &self.core.records().local
    }

    pub(crate) fn known(&self) -> Result<&Known> {
        self.core.exchange.known().map(|known| &**known)
    }

    pub(crate) fn replaced(&self) -> Result<Vec<Replaced>> {
        history::undo::replaced(self.core.records())
    }

    pub(crate) fn replaced_value(&self, number: u64) -> Result<Record> {
        history::undo::replaced_value(self.core.records(), number)
    }

    /// Sends a commit that has no local changes.
    pub(crate) async fn commit_directly(
        &mut self,
        build: impl Fn(&Known) -> Result<(Chain, RecordChanges)>,
    ) -> Result<()> {
        let sign = |exchange: &mut exchange::Exchange| {
            let (chain, changes) = build(exchange.known()?)?;
            exchange.sign(chain, changes).map(Some)
        };
        self.core.exchange.commit(Policy::Merging, sign).await.map(drop)
    }
}
