//! The device of one wallet: the SDK with its local copy in memory.

use crate::workload::random_bytes;
use anyhow::{Context, ensure};
use client::{
    Client, CreateOptions, Protection, Record, Settings, SharedWallet, Storage, Summary,
    store::{MemoryStore, RowChange, Store},
};
use std::{ops::Range, sync::Arc};

pub(super) struct Device {
    store: MemoryStore,
    /// `None` after [`Device::connect_and_push`], because a store serves one open wallet at a time.
    wallet: Option<SharedWallet>,
    /// The head before the last push. A pull that starts there returns the records of that push.
    pub(super) previous_head: Summary,
    /// The local copy before the last push of [`Device::create`].
    first_copy: Vec<RowChange>,
    /// Size of a record, in bytes.
    size: usize,
}

impl Device {
    /// Creates a wallet, and pushes its records. A recovery code would only lengthen that.
    pub(super) async fn create(
        client: Client,
        records: usize,
        size: usize,
    ) -> anyhow::Result<Device> {
        let store = MemoryStore::default();
        let options = CreateOptions {
            recovery_code: false,
            ..CreateOptions::new("bench", Protection::FileMode)
        };
        let wallet = client.new_wallet(storage(&store), options).await?.create().await?;
        if records > 1 {
            push(&wallet, 1..records, size).await?;
        }
        let previous_head = wallet.summary()?;
        let first_copy = store.rows();
        push(&wallet, 0..1, size).await?;
        Ok(Device { store, wallet: Some(wallet), previous_head, first_copy, size })
    }

    pub(super) async fn reopen(&mut self, client: &Client) -> anyhow::Result<()> {
        if self.wallet.is_none() {
            self.wallet = Some(open(client, &self.store).await?);
        }
        Ok(())
    }

    pub(super) fn head(&self) -> anyhow::Result<Summary> {
        Ok(self.wallet()?.summary()?)
    }

    pub(super) async fn push(&mut self, records: Range<usize>) -> anyhow::Result<()> {
        self.previous_head = self.head()?;
        push(self.wallet()?, records, self.size).await
    }

    pub(super) async fn pull(&self) -> anyhow::Result<()> {
        Ok(self.wallet()?.pull().await.map(drop)?)
    }

    /// Pushes as an app that has just started: with a new `Client`, which knows only the settings and the local copy.
    pub(super) async fn connect_and_push(
        &mut self,
        settings: &Settings,
        records: Range<usize>,
    ) -> anyhow::Result<()> {
        self.wallet = None;
        let wallet = open(&Client::from_settings(settings)?, &self.store).await?;
        self.previous_head = wallet.summary()?;
        push(&wallet, records, self.size).await
    }

    /// Pulls, verifies and decrypts a record as an app that has just started. It has no TLS ticket, so it makes a full
    /// handshake, like the clients of the peers.
    pub(super) async fn connect_and_pull(&self, settings: &Settings) -> anyhow::Result<()> {
        let store = MemoryStore::default();
        store.write(self.first_copy.clone(), false).map_err(anyhow::Error::from_boxed)?;
        let wallet = open(&Client::from_settings(settings)?, &store).await?;
        let records = wallet.pull().await?.changed.len();
        ensure!(records == 1, "a pull returned {records} records instead of one");
        Ok(())
    }

    fn wallet(&self) -> anyhow::Result<&SharedWallet> {
        self.wallet.as_ref().context("the wallet is closed")
    }
}

fn storage(store: &MemoryStore) -> Storage {
    Storage::Custom(Arc::new(store.clone()))
}

async fn open(client: &Client, store: &MemoryStore) -> anyhow::Result<SharedWallet> {
    Ok(client.open(storage(store), &Protection::FileMode).await?)
}

async fn push(wallet: &SharedWallet, records: Range<usize>, size: usize) -> anyhow::Result<()> {
    for number in records {
        wallet.put(Record::new("opaque", format!("changing-{number}"), random_bytes(size))).await?;
    }
    Ok(wallet.push().await.map(drop)?)
}
