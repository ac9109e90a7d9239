//! Signal handling of a node process.
//!
//! The first SIGTERM or SIGINT drains the node, a second one ends it at once. A node that is still starting has
//! nothing to drain and ends at the first. SIGHUP reloads the certificates.
//!
//! Install the handlers before doing anything else: by default, each of these signals ends the process.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use signal_hook::low_level;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

/// Exit code 128 + SIGTERM, as shells report a process that was ended by this signal.
const TERMINATED: u8 = 128 + 15;

/// Signals received since [`Signals::catch`].
pub struct Signals {
    /// Cancelled when the node is to drain.
    pub drain: CancellationToken,
    /// SIGHUP. A signal that arrives before the first `recv` is kept.
    pub reload: Signal,
    started: Arc<AtomicBool>,
}

impl Signals {
    /// Installs the signal handlers.
    ///
    /// # Errors
    /// The operating system refuses to install a handler.
    pub fn catch() -> io::Result<Signals> {
        let reload = signal(SignalKind::hangup())?;
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let (drain, started) = (CancellationToken::new(), Arc::new(AtomicBool::new(false)));
        let (first, has_started) = (drain.clone(), started.clone());
        tokio::spawn(async move {
            let mut next = async || {
                tokio::select! {
                    _ = terminate.recv() => "SIGTERM",
                    _ = interrupt.recv() => "SIGINT",
                }
            };
            let signal = next().await;
            if !has_started.load(Ordering::Acquire) {
                info!(signal, "ended while starting: there is nothing to drain");
                exit(0);
            }
            info!(signal, "draining; a second signal ends this process at once");
            first.cancel();
            let signal = next().await;
            warn!(signal, "second signal: ending at once");
            exit(TERMINATED);
        });
        Ok(Signals { drain, reload, started })
    }

    /// Marks the node as started: from now on, the first signal drains it.
    pub fn started(&self) {
        self.started.store(true, Ordering::Release);
    }
}

/// Ends this process when its parent process ends.
///
/// Standard input is a pipe to which the parent writes nothing. Its end-of-file also reports a parent that was
/// killed.
pub fn end_with_parent() {
    // A blocking read of standard input on the async runtime would keep the runtime from shutting down.
    std::thread::spawn(|| {
        // The result does not matter: after an error, the parent cannot be watched any more.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        warn!("the parent process has ended: ending at once");
        exit(TERMINATED);
    });
}

/// Ends the process of a node without static destructors. Threads may still use the engine or close it, and RocksDB
/// would abort them.
pub fn exit(code: u8) -> ! {
    low_level::exit(code.into())
}
