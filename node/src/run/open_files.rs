//! Limit of open files. Connections count towards it, so they are bounded to leave enough files for the database: a
//! failed write ends the node.

use net::listener::ConnectionLimits;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{info, warn};

/// Files reserved for the database, the log and peer connections.
pub(crate) const RESERVED: usize = 512;

/// Raises the limit of open files to the maximum and bounds the number of connections by it.
pub(super) fn limit_connections(limits: ConnectionLimits) -> ConnectionLimits {
    ConnectionLimits { connections: allowed_connections(limits.connections), ..limits }
}

/// Raises the limit of open files, and returns how many of the configured connections it allows.
pub fn allowed_connections(configured: usize) -> usize {
    let mut files = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: files.maximum, ..files };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => files = raised,
        Err(error) => warn!(%error, "the limit of open files could not be raised"),
    }
    let files = files.current.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX);
    let connections = configured.min(connections_for(files));
    if connections < configured {
        info!(
            files,
            configured,
            connections,
            "fewer connections than limits.connections: too few open files are allowed"
        );
    }
    connections
}

/// Number of connections for this limit: all files except [`RESERVED`], but at least a quarter.
fn connections_for(files: usize) -> usize {
    files.saturating_sub(RESERVED).max(files / 4).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_files_for_the_database() {
        let connections = [0, 256, 600, 1_024, 1 << 20].map(connections_for);
        assert_eq!(connections, [1, 64, 150, 512, (1 << 20) - RESERVED]);
    }
}
