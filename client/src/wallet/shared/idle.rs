//! Releases the directory of a shared wallet between calls. iOS ends a suspended app that holds a file lock.
//!
//! Opening the local copy verifies the whole file, so the directory stays open for a moment after a call. A thread
//! releases it, because the caller's runtime may not run while the app is idle.

use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use super::CLOSED;
use crate::error::Result;
use crate::place::Place;
use crate::runtime::{Instant, sleep};

/// The directory is released between one and two such periods after the last call.
const LINGER: Duration = Duration::from_millis(100);
/// How long a call waits for another holder of the directory.
const PATIENCE: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(10);

pub(super) struct Idle(Mutex<State>);

struct State {
    /// `None` once the wallet is closed.
    place: Option<Place>,
    calls: usize,
    /// Whether a call has ended since the thread last looked.
    was_used: bool,
    has_thread: bool,
}

/// Keeps the directory open.
pub(crate) struct Hold<'a>(&'a Arc<Idle>);

impl Idle {
    pub(super) fn new(place: Place) -> Arc<Self> {
        let state = State { place: Some(place), calls: 1, was_used: false, has_thread: false };
        let idle = Arc::new(Self(state.into()));
        drop(Hold(&idle));
        idle
    }

    /// Fails at once if another process holds the directory.
    pub(super) fn hold(self: &Arc<Self>) -> Result<Hold<'_>> {
        let mut state = self.0.lock();
        state.place.as_ref().ok_or(CLOSED)?.take_back()?;
        state.calls += 1;
        Ok(Hold(self))
    }

    pub(super) fn hold_blocking(self: &Arc<Self>) -> Result<Hold<'_>> {
        when_free_blocking(|| self.hold())
    }

    pub(super) fn close(&self) {
        self.0.lock().place.take().inspect(Place::release);
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        let mut state = self.0.0.lock();
        (state.calls, state.was_used) = (state.calls - 1, true);
        let Some(place) = state.place.as_ref().filter(|place| place.is_directory()) else { return };
        if state.calls == 0 && !state.has_thread {
            let idle = Arc::downgrade(self.0);
            match thread::Builder::new().spawn(move || release_when_idle(&idle)) {
                Ok(_) => state.has_thread = true,
                Err(_) => place.release(),
            }
        }
    }
}

fn release_when_idle(idle: &Weak<Idle>) {
    while let Some(idle) = idle.upgrade() {
        let mut state = idle.0.lock();
        if !std::mem::take(&mut state.was_used) {
            // The end of a call in progress starts another thread.
            state.place.as_ref().filter(|_| state.calls == 0).inspect(|place| place.release());
            state.has_thread = false;
            return;
        }
        drop(state);
        drop(idle);
        thread::sleep(LINGER);
    }
}

/// Repeats `open` for a few seconds while another handle holds the directory.
pub(super) async fn when_free<T>(mut open: impl FnMut() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        match open() {
            Err(error) if error.is_busy() && started.elapsed() < PATIENCE => {}
            opened => return opened,
        }
        sleep(POLL).await;
    }
}

/// Like [`when_free`], and blocks the thread.
pub(super) fn when_free_blocking<T>(mut open: impl FnMut() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        match open() {
            Err(error) if error.is_busy() && started.elapsed() < PATIENCE => thread::sleep(POLL),
            opened => return opened,
        }
    }
}
