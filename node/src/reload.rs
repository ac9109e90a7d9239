//! Reloads renewed certificates without a restart.
//!
//! The node checks the files every [`INTERVAL`], and at once on SIGHUP. It loads all files or none: if it reads them
//! between the writes of certificate and key, the old pair stays in use until the files change again.
//!
//! The node logs a warning about certificates that expire soon, at start and once a day.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use tokio::signal::unix::Signal;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::expiry::{Holder, warning};
use crate::metrics::ProgramMetrics;
use crate::settings::Tls;
use crate::tls::Certificates;

/// Interval between two checks of the files.
const INTERVAL: Duration = Duration::from_secs(10);
/// Interval between two expiry warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Reloads the certificates until `ended` is cancelled. `known` is the stamp of the files from before they were
/// first read, `reload` receives SIGHUP.
pub(crate) async fn monitor(
    certificates: Certificates,
    files: Tls,
    mut known: Stamp,
    mut reload: Signal,
    metrics: ProgramMetrics,
    ended: CancellationToken,
) {
    metrics.set_expiry(certificates.peer.certificates());
    let mut warned: Option<Instant> = None;
    loop {
        if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            warn_of_expiry(&certificates);
            warned = Some(Instant::now());
        }
        let at_once = tokio::select! {
            () = ended.cancelled() => return,
            _ = reload.recv() => true,
            () = tokio::time::sleep(INTERVAL) => false,
        };
        let found = Stamp::of(&files);
        if found == known && !at_once {
            continue;
        }
        known = found;
        match certificates.reload(&files) {
            Ok(()) => {
                metrics.set_expiry(certificates.peer.certificates());
                warned = None;
                info!(certificate = %files.cert.display(), "certificates reloaded");
            }
            Err(error) => warn!(%error, "changed certificates refused; the old ones stay in use"),
        }
    }
}

/// Logs a warning for each certificate in use that expires soon.
fn warn_of_expiry(certificates: &Certificates) {
    let (own, ends) = (certificates.peer.own(), certificates.peer.certificates());
    for (holder, ends_s) in [
        (Holder::Node(&own.name), ends.node_ends_s),
        (Holder::Authority, ends.authority_ends_s),
        (Holder::Cross(Some(&own.name)), ends.cross_ends_s),
    ] {
        if let Some(warning) = warning(holder, ends_s, "DIR") {
            warn!("{warning}; DIR is the directory that `holdfast cluster new` wrote");
        }
    }
    if let Some(warning) = warning(Holder::Public(&own.name), ends.public_ends_s, "") {
        warn!("{warning}");
    }
}

/// Inode, modification time and length of each file. Detects a rewrite to the same length within one second.
#[derive(PartialEq, Eq)]
pub(crate) struct Stamp([Option<(u64, i64, i64, u64)>; 5]);

impl Stamp {
    pub(crate) fn of(files: &Tls) -> Stamp {
        let of = |found: Metadata| (found.ino(), found.mtime(), found.mtime_nsec(), found.len());
        let Tls { ca, cert, key, public_cert, public_cert_key } = files;
        Stamp(
            [ca, cert, key, public_cert, public_cert_key].map(|file| file.metadata().ok().map(of)),
        )
    }
}
