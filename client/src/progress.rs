//! The progress of long uploads and downloads.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use types::WalletId;

use crate::deadline::PROGRESS_BYTES;
use crate::runtime::Instant;

/// The state of an upload or download that has moved at least 16 KiB, or is going to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The wallet whose records are on their way.
    pub wallet: WalletId,
    /// Whether this device sends them.
    pub is_upload: bool,
    /// The bytes that have arrived. The number falls if a retry must repeat some of them.
    pub bytes: u64,
    /// The bytes of the whole transfer. Unknown for a download.
    pub total_bytes: Option<u64>,
}

/// The long transfers of a client.
#[derive(Default)]
pub(crate) struct Transfers(Mutex<Vec<Weak<Mutex<State>>>>);

struct State {
    progress: Progress,
    /// When it last moved. `None` while it is too small to be listed.
    moved: Option<Instant>,
}

/// Counts the bytes of a transfer, which is listed until the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Meter {
    transfers: Arc<Transfers>,
    state: Arc<Mutex<State>>,
    /// The bytes of the transfer that precede the present request.
    pub(crate) earlier: usize,
}

impl Transfers {
    pub(crate) fn upload(self: &Arc<Self>, wallet: WalletId, total_bytes: usize) -> Meter {
        self.begin(Progress {
            wallet,
            is_upload: true,
            bytes: 0,
            total_bytes: Some(total_bytes as u64),
        })
    }

    pub(crate) fn download(self: &Arc<Self>, wallet: WalletId) -> Meter {
        self.begin(Progress { wallet, is_upload: false, bytes: 0, total_bytes: None })
    }

    fn begin(self: &Arc<Self>, progress: Progress) -> Meter {
        let state = Arc::new(Mutex::new(State { progress, moved: None }));
        Meter { transfers: self.clone(), state, earlier: 0 }
    }

    /// The transfers that have moved within this time.
    pub(crate) fn moved_within(&self, time: Duration) -> Vec<Progress> {
        let recent = |state: Arc<Mutex<State>>| {
            let state = state.lock();
            (state.moved?.elapsed() <= time).then_some(state.progress)
        };
        self.0.lock().iter().filter_map(Weak::upgrade).filter_map(recent).collect()
    }
}

impl Meter {
    /// Notes that so many bytes of the present request have arrived.
    pub(crate) fn set(&self, bytes: usize) {
        let mut state = self.state.lock();
        let bytes = (self.earlier + bytes) as u64;
        let size = state.progress.total_bytes.unwrap_or(bytes);
        state.progress.bytes = bytes.min(size);
        if size >= PROGRESS_BYTES as u64 && state.moved.replace(Instant::now()).is_none() {
            drop(state);
            let mut listed = self.transfers.0.lock();
            listed.retain(|other| other.strong_count() > 0);
            listed.push(Arc::downgrade(&self.state));
        }
    }
}
