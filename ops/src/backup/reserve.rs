//! Keeps scheduled backups and drills from filling the disk of the node that runs them.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use node::config::Config;
use raft::MaintenanceConfig;

/// The reserve of a node's disk. Below it, the node refuses pushes.
#[derive(Clone)]
pub(super) struct Reserve {
    data: PathBuf,
    maintenance: MaintenanceConfig,
}

impl Reserve {
    pub(super) fn of(config: &Config) -> Reserve {
        Reserve { data: config.settings.data_dir.clone(), maintenance: config.maintenance() }
    }

    /// The bytes that may be written in a directory; `None` if it is not on the node's disk.
    pub(super) fn room(&self, dir: &Path) -> Option<u64> {
        let is_shared = self.data.metadata().ok()?.dev() == dir.metadata().ok()?.dev();
        let space = self.maintenance.measure(dir).ok().filter(|_| is_shared)?;
        Some(space.room_for_backups())
    }
}
