//! Opens a sample of a backup's data keys. Equal rows prove nothing if their key is wrong or destroyed.

use std::path::Path;

use proto::admin::{OpenKeysRequest, WrappedDataKey};
use store::backup::KeyUse;

use super::error::{BackupError, Result};
use crate::cluster::nodes::Nodes;

/// Data keys in one request.
const BATCH: usize = 64;

/// The holder of the key that opens a backup.
#[derive(Clone, Copy)]
pub enum KeySource<'a> {
    /// The seals of a cluster's nodes.
    Cluster(&'a Nodes),
    /// A key file that is not encrypted.
    File(&'a Path),
}

/// The outcome for a sample.
#[derive(Default)]
pub(super) struct Opened {
    pub(super) opened: u64,
    tried: u64,
    failure: String,
}

impl Opened {
    /// The number of keys, if all of them have opened.
    pub(super) fn all(&self) -> Result<u64> {
        let Opened { opened, tried, failure } = self;
        if opened == tried {
            return Ok(*opened);
        }
        Err(BackupError::Keys(format!(
            "the data keys of {} of {tried} sample wallets do not open: {failure}. Use the key of the cluster that was \
             backed up; if an epoch is destroyed, use a newer backup, or the journal",
            tried.saturating_sub(*opened)
        )))
    }
}

pub(super) async fn open(keys: &KeyUse, source: KeySource<'_>) -> Result<Opened> {
    let samples = Vec::from_iter(keys.samples().map(|(wallet, wrapped)| WrappedDataKey {
        wallet: wallet.as_bytes().to_vec(),
        wrapped: wrapped.as_bytes().to_vec(),
    }));
    let epochs = keys.list.as_ref().map(|list| list.value.as_bytes().to_vec()).unwrap_or_default();
    let mut all = Opened { tried: samples.len() as u64, ..Opened::default() };
    for batch in samples.chunks(BATCH) {
        let request = OpenKeysRequest { epochs: epochs.clone(), keys: batch.to_vec() };
        let reply = match source {
            KeySource::Cluster(nodes) => {
                nodes
                    .ask_patiently(request, async |mut node, request| node.open_keys(request).await)
                    .await?
            }
            KeySource::File(file) => node::epoch_key::open_keys(file, &request).await?,
        };
        all.opened += u64::from(reply.opened);
        if all.failure.is_empty() {
            all.failure = reply.failure;
        }
    }
    Ok(all)
}
