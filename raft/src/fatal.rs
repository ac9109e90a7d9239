//! The signal that ends a node: disk errors, entries that cannot be applied, damage.

use std::sync::Arc;

use store::{Damage, Fault};
use tokio::sync::watch;

/// Why a node ended by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// A disk error, or an entry that cannot be applied. The node restarts from the data on disk.
    Failed(String),
    /// Data on disk is damaged, or may be. The next start checks and repairs it.
    Damaged(Damage, String),
    /// The cluster fenced this node or assigned it a new identity. It restarts at once.
    Again(String),
}

impl End {
    /// The reason as text.
    pub fn reason(&self) -> &str {
        match self {
            End::Failed(reason) | End::Damaged(_, reason) | End::Again(reason) => reason,
        }
    }
}

/// Keeps the first reason. The process that runs the node waits for it and exits.
#[derive(Clone)]
pub(crate) struct FatalSignal(Arc<watch::Sender<Option<End>>>);

impl FatalSignal {
    pub(crate) fn new() -> Self {
        FatalSignal(Arc::new(watch::Sender::new(None)))
    }

    /// Ends the node because it failed.
    pub(crate) fn raise(&self, reason: String) {
        self.end(End::Failed(reason));
    }

    /// Ends the node because of a disk fault, which may be damage. A gap is being repaired already.
    pub(crate) fn end_by(&self, fault: &Fault, reason: String) {
        self.end(match fault.damage() {
            Some(damage) => End::Damaged(damage, reason),
            None if fault.is_gap() => return,
            None => End::Failed(reason),
        });
    }

    /// Ends the node. Later reasons are dropped: they are mostly consequences of the first.
    pub(crate) fn end(&self, end: End) {
        match &end {
            End::Again(reason) => tracing::warn!(reason, "restarting this node"),
            End::Failed(reason) | End::Damaged(_, reason) => {
                tracing::error!(reason, "stopping this node");
            }
        }
        self.0.send_if_modified(|kept| {
            let first = kept.is_none();
            if first {
                *kept = Some(end);
            }
            first
        });
    }

    /// The reason, if the signal was raised.
    pub(crate) fn raised(&self) -> Option<End> {
        self.0.borrow().clone()
    }

    /// Waits for the signal.
    pub(crate) async fn wait(&self) -> End {
        let mut reasons = self.0.subscribe();
        let raised = reasons.wait_for(Option::is_some).await.ok().and_then(|end| end.clone());
        match raised {
            Some(end) => end,
            // The sender lives as long as `self`.
            None => std::future::pending().await,
        }
    }
}
