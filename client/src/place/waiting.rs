//! Waits for a directory that another handle or process holds.

use std::thread;
use std::time::Duration;

use crate::deadline::Deadline;
use crate::error::Result;
use crate::runtime::sleep;

const PATIENCE: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(10);

/// Repeats `open` for a few seconds while another handle holds the directory.
pub(crate) async fn when_free<T>(mut open: impl FnMut() -> Result<T>) -> Result<T> {
    let deadline = Deadline::after(PATIENCE);
    loop {
        match open() {
            Err(error) if error.is_busy() && !deadline.has_passed() => {}
            opened => return opened,
        }
        sleep(POLL).await;
    }
}

/// Like [`when_free`], and blocks the thread.
pub(crate) fn when_free_blocking<T>(mut open: impl FnMut() -> Result<T>) -> Result<T> {
    let deadline = Deadline::after(PATIENCE);
    loop {
        match open() {
            Err(error) if error.is_busy() && !deadline.has_passed() => thread::sleep(POLL),
            opened => return opened,
        }
    }
}
