//! The cost of a long log of presentations.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use client::store::{MemoryStore, RowChange, Store, StoreError};
use client::{Client, CreateOptions, Protection, Storage};

use super::*;

/// Counts the rows that a wallet gets, and their bytes. A presentation decrypts no other records.
#[derive(Default)]
struct Counting {
    store: MemoryStore,
    rows: AtomicUsize,
    bytes: AtomicUsize,
}

impl Store for Counting {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let row = self.store.get(table, key)?;
        self.rows.fetch_add(usize::from(["base", "work"].contains(&table)), Relaxed);
        self.bytes.fetch_add(row.as_ref().map_or(0, Vec::len), Relaxed);
        Ok(row)
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        self.store.scan(table, prefix, visit)
    }

    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError> {
        self.store.write(changes, is_durable)
    }
}

/// An export with so many full pages. Each issue has served seven presentations.
fn export_of_log(pages: usize, password: &client::Password) -> Vec<u8> {
    let mut parts = Vec::new();
    for number in 0..pages {
        let name = format!("holdfast/presentations/old phone/{number}");
        let mut page = Record::new("holdfast/presentations", name, []);
        for at in number * 100..(number + 1) * 100 {
            let mut entry: Value = include_str!("../log-1.json").parse().unwrap();
            entry["credentials"][0]["copy"] = json!([format!("{:024x}", at / 7), at % 7]);
            page.fields.insert(format!("{at:016x}-{at:024x}"), entry.to_string());
        }
        parts.extend([page.encode().to_vec(), Vec::new()].map(types::Secret::new));
    }
    crypto::export::encrypt(&mut rand::rng(), &password.text(), types::WalletId::ZERO, &parts)
        .unwrap()
}

/// The reads of records in one presentation, and the bytes of all its reads.
async fn cost(world: &World, pages: usize, is_pushed: bool) -> [usize; 2] {
    let client = Client::from_settings(&world.cluster.settings()).unwrap();
    let (store, options) =
        (Arc::<Counting>::default(), CreateOptions::new("phone", Protection::FileMode));
    let new = client.new_wallet(Storage::Custom(store.clone()), options).await.unwrap();
    let wallet = new.create().await.unwrap();
    let password = client::Password::generate(&mut rand::rng());
    let file = export_of_log(pages, &password);
    wallet.import_wallet(&file, password.reveal().as_str()).await.unwrap();
    let phone = Device { holder: wallet.holder(HolderOptions::default()).unwrap(), wallet };
    phone.receive(world, OfferOptions::default()).await;
    if is_pushed {
        phone.wallet.push().await.unwrap();
    }
    // The first presentation builds the index.
    phone.present(world).await;
    let take = || [&store.rows, &store.bytes].map(|count| count.swap(0, Relaxed));
    take();

    assert_eq!(phone.present(world).await.0, CopyUse::Unused);

    let cost = take();
    assert_eq!(phone.wallet.transactions().unwrap().len(), pages * 100 + 2);
    cost
}

#[tokio::test(flavor = "multi_thread")]
async fn a_presentation_reads_no_more_records_after_ten_years_of_daily_entries() {
    let world = World::start().await;
    for is_pushed in [true, false] {
        let [records, bytes] = cost(&world, 1, is_pushed).await;
        let [later_records, later_bytes] = cost(&world, 37, is_pushed).await;

        assert_eq!(later_records, records);
        // Only the index grows, to 32 KiB, and a presentation gets it ten times. The pages have 2.4 MB.
        assert!(later_bytes < bytes + (320 << 10), "{bytes} bytes became {later_bytes}");
    }
}
