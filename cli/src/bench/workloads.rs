//! The workloads: pushes, pulls, and recoveries of whole wallets.

use super::{
    BenchOptions,
    target::{Access, CLIENTS_AT_ONCE, Measured, Target, prepare},
};
use crate::failure::Failure;
use anyhow::Context;
use client::{
    Keep, Protection, Record, RecoverOptions, RecoveryCode, Settings, SharedWallet, Storage,
    credential::Format,
};
use rand::Rng;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};

/// Number of credentials in a wallet that is recovered.
const CREDENTIALS: usize = 100;
/// Number of wallets to recover, in addition to one per client.
const SPARE: usize = 15;
/// Number of records that are pushed together before the measurement.
const STORED_AT_ONCE: u32 = 1_000;

/// Records of a client's wallet.
#[derive(Clone, Copy)]
pub(super) struct Content {
    /// Bytes of each record.
    size: usize,
    /// Records that an operation changes or returns.
    pub(super) changing: u32,
    /// Further records.
    stored: u32,
}

impl Content {
    pub(super) fn of(options: &BenchOptions) -> Content {
        let BenchOptions { size, records, stored, .. } = options;
        Content { size: *size as usize, changing: *records, stored: *stored }
    }

    /// Creates the wallet of a client, with its stored records.
    pub(super) async fn wallet(self, access: Access, n: usize) -> Result<SharedWallet, Failure> {
        let (wallet, _) = access.create(n).await?;
        for number in 0..self.stored {
            wallet.put(record(&format!("stored-{number}"), self.size)).await?;
            if (number + 1).is_multiple_of(STORED_AT_ONCE) {
                wallet.push().await?;
            }
        }
        wallet.push().await?;
        Ok(wallet)
    }

    /// Changes the records of one operation and pushes them.
    pub(super) async fn push_changes(self, wallet: &SharedWallet) -> Result<(), Failure> {
        for number in 0..self.changing {
            wallet.put(record(&format!("changing-{number}"), self.size)).await?;
        }
        wallet.push().await?;
        Ok(())
    }
}

fn record(name: &str, size: usize) -> Record {
    let mut body = vec![0; size];
    rand::rng().fill_bytes(&mut body);
    Record::new(Format::Opaque.kind(), name, body)
}

/// Acknowledged pushes, newly encrypted, under a signed head.
pub(super) async fn push(target: &Target, options: &BenchOptions) -> Result<Measured, Failure> {
    let content = Content::of(options);
    let wallet = |n| content.wallet(target.access.clone(), n);
    let wallets = prepare(CLIENTS_AT_ONCE, options.clients as usize, wallet).await?;
    let push = move |wallet: SharedWallet| async move {
        content.push_changes(&wallet).await?;
        Ok(wallet)
    };
    target.measure(options, wallets, push).await
}

/// Linearizable pulls by a device that is up to date. Each pull checks the member at a new read index.
pub(super) async fn pull(target: &Target, options: &BenchOptions) -> Result<Measured, Failure> {
    let content = Content::of(options);
    let wallet = |n| {
        let access = target.access.clone();
        async move {
            let wallet = content.wallet(access, n).await?;
            content.push_changes(&wallet).await?;
            // Open the session now. It lasts a quarter of an hour.
            wallet.pull().await?;
            Ok(wallet)
        }
    };
    let wallets = prepare(CLIENTS_AT_ONCE, options.clients as usize, wallet).await?;
    let pull = |wallet: SharedWallet| async move {
        match wallet.pull().await?.unchanged {
            true => Ok(wallet),
            false => Err(Failure::integrity("a pull found an unknown head")),
        }
    };
    target.measure(options, wallets, pull).await
}

/// A wallet that can be recovered.
struct Lost {
    settings: Settings,
    code: RecoveryCode,
    size: usize,
}

/// Recovers a wallet of 100 credentials on a new device, with only the recovery code, and verifies it.
///
/// Each recovery revokes the previous device and so makes the wallet's link chain longer. Therefore the clients rotate
/// through more wallets than there are clients, which keeps all chains short.
pub(super) async fn recover(target: &Target, options: &BenchOptions) -> Result<Measured, Failure> {
    let (clients, size) = (options.clients as usize, options.size as usize);
    let wallets = prepare(CLIENTS_AT_ONCE, clients + SPARE, |n| {
        let access = target.access.clone();
        async move {
            let settings = access.settings.clone();
            let (wallet, code) = access.create(n).await?;
            for credential in 0..CREDENTIALS {
                wallet.put(record(&format!("credential-{credential:03}"), size)).await?;
            }
            wallet.push().await?;
            Ok(Lost { settings, code, size })
        }
    });
    let waiting = Arc::new(Mutex::new(VecDeque::from(wallets.await?)));
    let recover = |waiting: Arc<Mutex<VecDeque<Lost>>>| async move {
        let next = waiting.lock().unwrap_or_else(PoisonError::into_inner).pop_front();
        let lost = next.context("more clients than wallets").map_err(Failure::unavailable)?;
        lost.recover().await?;
        waiting.lock().unwrap_or_else(PoisonError::into_inner).push_back(lost);
        Ok(waiting)
    };
    target.measure(options, vec![waiting; clients], recover).await
}

impl Lost {
    async fn recover(&self) -> Result<(), Failure> {
        let options = RecoverOptions {
            device_name: "recovered".into(),
            protection: Protection::FileMode,
            keep: Keep::None,
            wallet: None,
        };
        let settings = self.settings.clone();
        let (wallet, _) =
            client::Recovery::by_code(Storage::Memory, settings, &self.code)?.open(options).await?;
        let records = wallet.list()?.into_iter().filter_map(|info| info.record);
        match records.filter(|record| record.body.len() == self.size).count() {
            CREDENTIALS => Ok(()),
            n => Err(Failure::integrity(format!("{n} of {CREDENTIALS} credentials came back"))),
        }
    }
}
