//! G4, G7, G8, G10, G11: backups and their journal, in directories and buckets, and data of released versions.

mod bars;
mod bucket;
mod certificates;
mod damage;
mod drills;
mod extracts;
mod guards;
mod keys;
mod layers;
mod parts;
mod recoverable;
mod released;
mod rescue;
mod restore;
mod room;
mod servers;
mod sharing;
mod slots;
mod tampering;

use client::{Record, Wallet};
use crypto::RecoveryCode;
use jepsen::inject::clock::Clock;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::{collections::BTreeMap, path::Path};
use tests::{TestCluster, admin, text, two_operators};

/// Rotates, and waits until nothing is wrapped under the epoch before.
async fn rotate(cluster: &TestCluster) {
    admin(cluster, "keys rotate").await.succeeded();
    cluster.await_rewrap().await;
}

/// Creates a clock that a test can turn. Calls [`testkit::skip`] if libfaketime is missing.
fn create_clock(dir: &Path) -> Option<Clock> {
    testkit::available(Clock::right(dir.join("clock")))
}

/// Bodies of all records, without those that devices keep about themselves.
fn bodies(wallet: &Wallet) -> BTreeMap<String, Vec<u8>> {
    let records = wallet.list().unwrap().into_iter().map(|info| info.record.unwrap());
    records
        .filter(|record| !record.name.starts_with("holdfast/"))
        .map(|record| (record.name, record.body.to_vec()))
        .collect()
}

/// Creates a wallet with this many records of 200,000 bytes.
async fn create_large_wallet(cluster: &TestCluster, records: u64) -> (Wallet, RecoveryCode) {
    let (mut wallet, code) = cluster.create_wallet("phone").await;
    let mut rng = StdRng::seed_from_u64(7);
    for number in 0..records {
        let mut body = vec![0; 200_000];
        rng.fill_bytes(&mut body);
        wallet.put(Record::new("opaque", format!("photo {number}"), body)).unwrap();
        if number % 12 == 11 {
            wallet.push().await.unwrap();
        }
    }
    wallet.push().await.unwrap();
    (wallet, code)
}
