//! Retries of operations that must succeed once the cluster has healed.

use super::Context;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Time limit of each operation and condition in a cluster without faults.
pub(super) const PATIENCE: Duration = Duration::from_secs(40);
/// Delay before an operation is repeated.
const AGAIN: Duration = Duration::from_millis(500);

/// Limits the attempts of a client. Its time begins when the cluster has healed.
#[derive(Default)]
pub(super) struct Patience(Option<Instant>);

impl Patience {
    pub(super) fn has_ended(&mut self, context: &Context) -> bool {
        context.healed.is_cancelled()
            && self.0.get_or_insert_with(Instant::now).elapsed() > PATIENCE
    }

    /// Waits before the next attempt. Returns `None`, and records why, if there is none.
    pub(super) async fn wait(&mut self, context: &Context, key: &str, op: &str) -> Option<()> {
        if self.has_ended(context) {
            let reason = format!("`{op}` does not succeed in a healed cluster");
            context.client().invoke("give-up", key, op).fail(reason);
            return None;
        }
        sleep(AGAIN).await;
        Some(())
    }
}
