//! Waits for a call of the facade on the caller's thread, and converts its error.

use std::cell::RefCell;
use std::sync::Arc;

use tokio::sync::watch;

use crate::error::{CallbackError, SdkError};
use crate::platform::runtime;

pub(super) type Result<T, E = HoldfastError> = std::result::Result<T, E>;

/// An error, by how to react.
#[derive(Debug, thiserror::Error, uniffi::Error)]
#[uniffi(flat_error)]
pub(super) enum HoldfastError {
    /// A retry is refused again.
    #[error("{0}")]
    Refused(String),
    /// The call must change first.
    #[error("{0}")]
    Usage(String),
    /// Try again later. No data is lost.
    #[error("{0}")]
    Unavailable(String),
    /// The data is not what the wallet's devices signed.
    #[error("{0}")]
    Integrity(String),
}

impl From<SdkError> for HoldfastError {
    fn from(error: SdkError) -> Self {
        match error {
            SdkError::Refused { reason, .. } => Self::Refused(reason),
            SdkError::Usage { reason, .. } => Self::Usage(reason),
            SdkError::Unavailable { reason, .. } => Self::Unavailable(reason),
            SdkError::Integrity { reason, .. } => Self::Integrity(reason),
        }
    }
}

impl From<CallbackError> for HoldfastError {
    fn from(error: CallbackError) -> Self {
        SdkError::from(error).into()
    }
}

thread_local! {
    static INTERRUPTION: RefCell<Arc<Interruption>> = RefCell::default();
}

/// Ends the calls of `Wallet` on one thread from another. Python does that for Ctrl-C.
#[derive(Default, uniffi::Object)]
struct Interruption(watch::Sender<bool>);

#[uniffi::export]
impl Interruption {
    #[uniffi::constructor]
    fn new() -> Self {
        Self::default()
    }

    /// Applies to the further calls on this thread.
    fn attach(self: Arc<Self>) {
        INTERRUPTION.set(self);
    }

    fn interrupt(&self) {
        self.0.send_replace(true);
    }
}

pub(super) fn wait<T>(call: impl Future<Output = Result<T, SdkError>>) -> Result<T> {
    let mut interruption = INTERRUPTION.with_borrow(|interruption| interruption.0.subscribe());
    runtime().block_on(async {
        tokio::select! {
            biased;
            Ok(_) = interruption.wait_for(|is_interrupted| *is_interrupted) => {
                Err(HoldfastError::Unavailable("the call was interrupted".into()))
            }
            result = call => Ok(result?),
        }
    })
}
