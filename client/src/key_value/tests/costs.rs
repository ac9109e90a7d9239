//! The work of a watch, and the size of a local copy, do not grow with a wallet or its past.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::*;
use crate::store::{MemoryStore, RowChange, Store, StoreError};
use crate::{CreateOptions, Record, Storage};

#[derive(Default)]
struct CountingStore {
    rows: MemoryStore,
    reads: AtomicUsize,
}

impl Store for CountingStore {
    fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.reads.fetch_add(1, Relaxed);
        self.rows.get(table, key)
    }

    fn scan(
        &self,
        table: &str,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StoreError> {
        self.rows.scan(table, prefix, &mut |key, value| {
            self.reads.fetch_add(1, Relaxed);
            visit(key, value);
        })
    }

    fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError> {
        self.rows.write(changes, is_durable)
    }
}

async fn counted() -> (Arc<CountingStore>, KeyValue) {
    let store = Arc::<CountingStore>::default();
    let options = CreateOptions::new("service", Protection::FileMode);
    let new = Cluster::new().client().new_wallet(Storage::Custom(store.clone()), options).await;
    (store, new.unwrap().create().await.unwrap().key_value())
}

/// Writes a thousand names that no other round has, and deletes them unless they `stay`.
async fn churn(entries: &KeyValue, round: usize, stay: bool) {
    let names = Vec::from_iter((0..1000).map(|number| format!("p/{round}/{number}")));
    let put = |tx: &Transaction| {
        names.iter().try_for_each(|name| tx.put(Record::new("opaque", name, [])))
    };
    let delete = |tx: &Transaction| names.iter().try_for_each(|name| tx.delete(name).map(drop));
    entries.wallet.update(put).await.unwrap();
    if !stay {
        entries.wallet.update(delete).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn watches_read_few_rows_for_a_deletion_in_a_large_wallet_with_a_long_past() {
    let (store, entries) = counted().await;
    churn(&entries, 0, true).await;
    churn(&entries, 1, false).await;
    let mut of_entries = entries.watch("p/");
    let mut of_wallet = entries.wallet.watch();
    while of_entries.next().await.unwrap().unwrap() != KeyValueEvent::Online {}
    assert_eq!(of_wallet.next().await.unwrap().unwrap(), Event::Online);
    let reads = store.reads.load(Relaxed);

    entries.delete("p/0/7").await.unwrap();

    assert_eq!(of_entries.next().await.unwrap().unwrap(), KeyValueEvent::Deleted("p/0/7".into()));
    assert!(
        matches!(of_wallet.next().await.unwrap().unwrap(), Event::Changed { deleted, .. } if deleted == ["p/0/7"])
    );
    let reads = store.reads.load(Relaxed) - reads;
    assert!(reads < 200, "{reads} rows");
}

#[tokio::test(start_paused = true)]
async fn after_ten_thousand_deletions_further_names_leave_no_rows() {
    let (store, entries) = counted().await;
    let mut counts = Vec::new();
    for round in 0..12 {
        churn(&entries, round, false).await;
        entries.wallet.purge(None).await.unwrap();
        counts.push(store.rows.rows().iter().filter(|row| row.table != "heads").count());
    }

    assert_eq!(counts[10], counts[11], "{counts:?}");
}
