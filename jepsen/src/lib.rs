//! Chaos tests: a cluster of real processes, faults planned from a seed, clients that record their requests and
//! answers, and checkers that judge the records.
//!
//! A campaign makes one [`run`](mod@run) for each [`nemesis`]. A run starts a [`cluster`] on a [`net`], lets clients
//! execute the operations of each [`workload`], injects faults, and writes a [`history`]. The checkers in [`check`]
//! judge the history, and `node_checks` the nodes. `history.md` defines what counts as a failure.
//! [`serve`](mod@serve) injects the same faults for outside clients.

pub mod campaign;
pub mod check;
pub mod cluster;
pub mod existing;
pub mod faults;
pub mod history;
pub mod inject;
pub mod layout;
mod leak;
pub mod nemesis;
pub mod net;
mod node_checks;
mod observe;
pub mod operator;
pub mod options;
pub mod report;
pub mod result;
pub mod run;
pub mod serve;
pub mod setup;
pub mod stop;
pub mod verdict;
pub mod workload;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex, also after a panic of its last holder: a run goes on to its verdict.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
