//! The SDK inside back ends and apps, on real clusters.

mod both_clusters;
mod errors;
mod failover;
mod keys;
mod origins;
mod packages;
mod public_certificate;
mod readers;
mod released;
mod replicas;
mod secret_files;
mod spans;
mod system;
mod watches;

use client::{
    Client, CreateOptions, Protection, Record, RecoveryCode, Secret32, SharedWallet, Storage,
};
use tests::TestCluster;

/// A client with its own connections, as each replica has.
fn connect(cluster: &TestCluster) -> Client {
    Client::from_settings(&cluster.settings()).unwrap()
}

fn data_key() -> Protection {
    Protection::Key(Secret32::new(&[7; 32]))
}

async fn create(
    client: &Client,
    storage: Storage,
    protection: Protection,
) -> (SharedWallet, RecoveryCode) {
    let new = client.new_wallet(storage, CreateOptions::new("service", protection)).await.unwrap();
    let code = new.codes().unwrap().recovery.as_ref().unwrap().reveal();
    (new.create().await.unwrap(), RecoveryCode::parse(code.as_str()).unwrap())
}

async fn write(wallet: &SharedWallet, name: &str, body: &str) {
    wallet.transact(|tx| tx.put(Record::new("opaque", name, body))).await.unwrap();
}

async fn read(wallet: &SharedWallet, name: &str) -> String {
    let record = wallet.transact(|tx| tx.get(name)).await.unwrap().unwrap();
    String::from_utf8(record.body.to_vec()).unwrap()
}
