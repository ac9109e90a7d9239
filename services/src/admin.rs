//! Cluster administration by operators.
//!
//! Group 0 records each operation under the operator's name and a request id, so a retry has no second effect. The
//! same log entry adds a leaf to the audit log. `raft` moves leaders and replicas; this module names operations and
//! nodes, and reports.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use raft::OperationId;
use rand::RngExt;
use store::Caller;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use types::RequestId;

use crate::archives::Archives;
use crate::auth::Authenticator;
use crate::auth::operator::Operator;
use crate::context::Context;
use crate::error::Result;
use crate::invitations::Invitations;
use crate::keys::Keys;
use crate::wallets::history::History;

mod access;
mod approvals;
mod background;
mod backup;
mod bars;
mod evidence;
mod extract;
mod forced_quorum;
mod keys;
mod nodes;
mod notes;
mod peers;
mod promises;
mod readiness;
pub(crate) mod record;
mod recoverable;
pub(crate) mod report;
mod retention;
mod row_order;
mod schedule;
mod slots;
mod support;
mod switches;
mod unlock;

use approvals::Approvals;
use row_order::RowOrder;

/// Concurrent exports per node. Each one pins the state and reads the whole group.
const EXPORTS: usize = 2;

/// Admin operations of one node.
pub struct AdminService {
    cx: Arc<Context>,
    keys: Arc<Keys>,
    archives: Arc<Archives>,
    auth: Arc<Authenticator>,
    invitations: Arc<Invitations>,
    history: Arc<History>,
    /// The hash of each setting that must be equal on all nodes, such as the schedule and the seals.
    shared_settings: BTreeMap<String, [u8; 32]>,
    /// Whether the node is about to leave. It still serves requests.
    is_leaving: AtomicBool,
    /// The last check of the groups that this node can read.
    last_check: Mutex<Option<readiness::Check>>,
    /// When the last leaf was added for a batch of requests, by caller and method.
    batches: Mutex<HashMap<(Caller, &'static str), Instant>>,
    /// One unlock at a time, because opening a key needs much memory.
    unlocking: Semaphore,
    exporting: Arc<Semaphore>,
    row_order: RowOrder,
    approvals: Approvals,
}

impl AdminService {
    pub(crate) fn new(
        cx: Arc<Context>,
        keys: Arc<Keys>,
        archives: Arc<Archives>,
        auth: Arc<Authenticator>,
        invitations: Arc<Invitations>,
        history: Arc<History>,
        shared_settings: BTreeMap<String, [u8; 32]>,
    ) -> Self {
        Self {
            cx,
            keys,
            archives,
            auth,
            invitations,
            history,
            shared_settings,
            is_leaving: AtomicBool::new(false),
            last_check: Mutex::default(),
            batches: Mutex::default(),
            unlocking: Semaphore::new(1),
            exporting: Arc::new(Semaphore::new(EXPORTS)),
            row_order: RowOrder::default(),
            approvals: Approvals::default(),
        }
    }

    /// Names an operation for the log. Without a request id, it gets a new one.
    pub(crate) fn operation(&self, operator: &Operator, request_id: &[u8]) -> Result<OperationId> {
        let request = self::request_id(request_id)?;
        tracing::info!(operator = operator.name, %request, "admin request");
        Ok(OperationId { caller: operator.caller, request })
    }
}

fn request_id(given: &[u8]) -> Result<RequestId> {
    Ok(if given.is_empty() {
        RequestId::from_bytes(kms::rng().random())
    } else {
        RequestId::parse(given)?
    })
}
