//! The ways in which a released device writes and reads a record. This file compiles with its client and with ours.

use client::{
    Client, Event, Keep, Protection, Record, RecoverOptions, RecoveryCode, SharedWallet, Storage,
};
use futures::StreamExt;

pub(crate) const WRITES: [&str; 2] = ["push", "transact"];
pub(crate) const READS: [&str; 6] = ["get", "list", "tx.get", "tx.list", "load", "watch"];

pub(crate) struct Device {
    client: Client,
    pub(crate) wallet: SharedWallet,
}

impl Device {
    /// Joins the wallet of a recovery code, which changes the wallet key.
    pub(crate) async fn add(client: Client, storage: Storage, code: &RecoveryCode) -> Device {
        let (device_name, protection) = ("device".to_owned(), Protection::FileMode);
        let options = RecoverOptions { device_name, protection, keep: Keep::All, wallet: None };
        let (wallet, _) = client.recovery(storage, code).run(options).await.unwrap();
        Device { client, wallet: wallet.into_shared() }
    }

    /// Without a value, deletes the record.
    pub(crate) async fn write(&self, call: &str, name: &str, value: Option<&str>) {
        let wallet = &self.wallet;
        match (call, value.map(|value| Record::new("opaque", name, value))) {
            ("push", record) => {
                wallet.pull().await.unwrap();
                match record {
                    Some(record) => wallet.put(record).await.unwrap(),
                    None => wallet.delete(name).await.unwrap(),
                }
                wallet.push().await.unwrap();
            }
            ("stale", Some(record)) => {
                wallet.put(record).await.unwrap();
                wallet.push().await.unwrap();
            }
            ("transact", Some(record)) => {
                wallet.transact(|tx| tx.put(record.clone())).await.unwrap();
            }
            ("transact", None) => assert!(wallet.transact(|tx| tx.delete(name)).await.unwrap()),
            _ => panic!("no such write: {call}"),
        }
    }

    /// Reads the only record of the wallet, if there is one.
    pub(crate) async fn read(&self, call: &str, name: &str) -> Option<String> {
        let wallet = &self.wallet;
        let record = match call {
            "get" => {
                wallet.pull().await.unwrap();
                get(wallet, name)
            }
            "list" => {
                wallet.pull().await.unwrap();
                only(wallet.list().unwrap()).map(|info| info.record.unwrap())
            }
            "tx.get" => wallet.transact(|tx| tx.get(name)).await.unwrap(),
            "tx.list" => only(wallet.transact(|tx| tx.list()).await.unwrap()),
            "load" => {
                let saved = wallet.save().unwrap();
                get(&self.client.load(&saved, &Protection::FileMode).await.unwrap(), name)
            }
            "watch" => {
                let mut watch = wallet.watch();
                while !matches!(watch.next().await.unwrap().unwrap(), Event::Changed { .. }) {}
                get(wallet, name)
            }
            _ => panic!("no such read: {call}"),
        }?;
        assert!(record.name == name && record.conflicts.is_empty());
        Some(String::from_utf8(record.body.to_vec()).unwrap())
    }
}

fn get(wallet: &SharedWallet, name: &str) -> Option<Record> {
    wallet.get(name).inspect_err(|error| assert_eq!(error.code(), "no_such_record")).ok()
}

pub(crate) fn only<T>(mut listed: Vec<T>) -> Option<T> {
    assert!(listed.len() <= 1, "a listing has {} records", listed.len());
    listed.pop()
}
