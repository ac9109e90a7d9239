//! The holder on a replica, which has no disk and shares its device with other processes. Its results count only once
//! the cluster has them.

use std::time::Duration;

use super::handle::{Holder, Result};
use crate::Class;
use crate::deadline::Deadline;
use crate::runtime::{sleep, spawn};
use crate::wallet::CredentialStore;

/// How long a replica tries to store an issuer's answer.
const RESEND_FOR: Duration = Duration::from_secs(24 * 3600);
const RESEND_PAUSE: Duration = Duration::from_secs(1);

impl Holder {
    pub(super) async fn is_replica(&self) -> Result<bool> {
        self.locally(|wallet| Ok(wallet.records.is_replica()?)).await
    }

    /// Writes to the transaction log: on this device, or in the cluster if this is a replica. There `step` sees the
    /// entries of all replicas, and runs again if another one writes first. `names` are the records that it reads.
    pub(super) async fn write_log<T>(
        &self,
        names: Vec<String>,
        step: impl Fn(CredentialStore<'_>) -> Result<T>,
    ) -> Result<T> {
        if !self.is_replica().await? {
            return self.locally(step).await;
        }
        let write = async {
            // A transaction does not see changes that wait for a push.
            let unsent = [names, self.survey().await?.unsent_log].concat();
            self.push(unsent).await?;
            self.transact(step).await
        };
        self.wallet.deadline().scope(write).await
    }

    /// On a replica, repeats `send` in the background while the cluster is unavailable. The task keeps the wallet, so an
    /// issuer's answer survives if the service drops its handles. Closing the wallet ends it.
    pub(super) async fn resend<F: Future<Output = Result<()>> + Send + 'static>(
        &self,
        send: impl Fn(Holder) -> F + Send + 'static,
    ) {
        if !self.is_replica().await.unwrap_or(false) {
            return;
        }
        let (holder, deadline) = (self.clone(), Deadline::detached(RESEND_FOR));
        spawn(async move {
            loop {
                sleep(RESEND_PAUSE).await;
                let sending = send(holder.clone());
                let Err(error) = sending.await else { return };
                if error.class() != Class::Unavailable || deadline.has_passed() {
                    tracing::warn!(
                        code = error.code(),
                        "a credential is only in this replica's memory"
                    );
                    return;
                }
            }
        });
    }
}
