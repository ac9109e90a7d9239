//! The exchange with the cluster: pulls, commits and watches.

use parking_lot::Mutex;
use sync::draft::Envelopes;

use crate::client::commit::Attempts;

pub(super) mod ancestry;
pub(super) mod commit;
pub(super) mod connection;
pub(super) mod head;
pub(super) mod pull;
mod push;
pub(super) mod quota;
mod sent;
pub(super) mod submit;
pub(super) mod watch;
pub(super) mod whole;

/// The state of one view that only this topic uses.
#[derive(Default)]
pub(super) struct State {
    /// The limit for which the cluster refused the last commit, if it named one.
    exceeded_quota: Option<proto::v1::QuotaDetail>,
    /// The records of the last commit and their upload, until a commit is accepted.
    envelopes: Mutex<Envelopes>,
    attempts: Attempts,
}
