//! Lets concurrent reads share a pull.
//!
//! A read accepts only a pull that began after it, because an earlier one may lack a commit that is confirmed by now.
//! Failures are not shared: if a pull fails, is dropped or stalls, one of the waiting reads makes the next.

use std::time::Duration;

use tokio::sync::watch;

use crate::deadline::Deadline;
use crate::error::Result;
use crate::runtime::timeout;

#[derive(Default)]
pub(super) struct Pulls(watch::Sender<State>);

#[derive(Default)]
struct State {
    /// Numbers of the last pull that has begun, and of the last one that has succeeded.
    begun: u64,
    done: u64,
    /// When the last pull counts as stalled. `None` once it has ended.
    stalls: Option<Deadline>,
}

/// The duty to make a pull.
pub(super) struct Pull<'a> {
    pulls: &'a Pulls,
    number: u64,
}

impl Pulls {
    /// Returns `None` once another read has pulled for this one. Others wait for the returned pull with this
    /// `patience`, and beyond it while `is_downloading`.
    pub(super) async fn join(
        &self,
        patience: Duration,
        is_downloading: impl Fn() -> bool,
    ) -> Result<Option<Pull<'_>>> {
        let mut changes = self.0.subscribe();
        let earlier = changes.borrow().begun;
        loop {
            let (mut pull, mut wait) = (None, Duration::ZERO);
            // The beginning of a pull wakes no read.
            self.0.send_if_modified(|state| {
                if state.done <= earlier {
                    wait = state.stalls.as_ref().map_or(Duration::ZERO, Deadline::left);
                    if wait.is_zero() && state.stalls.is_some() && is_downloading() {
                        Deadline::note_progress();
                        wait = patience;
                    } else if wait.is_zero() {
                        (state.begun, state.stalls) =
                            (state.begun + 1, Some(Deadline::detached(patience)));
                        pull = Some(Pull { pulls: self, number: state.begun });
                    }
                }
                false
            });
            if wait.is_zero() {
                return Ok(pull);
            }
            let changed = timeout(wait, changes.changed());
            Deadline::after(Duration::MAX)
                .wait("an earlier pull of this wallet has no answer yet", changed)
                .await?;
        }
    }
}

impl Pull<'_> {
    pub(super) fn succeed(self) {
        self.pulls.0.send_modify(|state| state.done = state.done.max(self.number));
    }
}

impl Drop for Pull<'_> {
    fn drop(&mut self) {
        self.pulls.0.send_modify(|state| {
            if state.begun == self.number {
                state.stalls = None;
            }
        });
    }
}
