//! The conformance suite of stores: compares a store with a map, over many random writes and restarts.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{RowChange, Store, StoreError};

/// One name begins with another, and one has a space.
const TABLES: [&str; 3] = ["check", "check two", "other"];
/// Keys consist of few different bytes, so that they collide and share prefixes.
const KEY_BYTES: [u8; 4] = [0, b'%', b'a', 255];
const VALUE_MAX: usize = 10 << 20;
const ROUNDS: u32 = 60;

type Model = BTreeMap<(String, Vec<u8>), Vec<u8>>;

/// Checks that a store keeps the contract of [`Store`], and returns the first difference.
///
/// `open` opens the same storage each time, which is empty at first. The suite drops the store before it calls `open`
/// again. It cannot cut the power, so it does not prove that a write is atomic in a crash.
///
/// ```
/// use holdfast_client::store::{MemoryStore, check};
///
/// # tokio::runtime::Runtime::new().unwrap().block_on(async {
/// let rows = MemoryStore::default();
/// check(async || Ok(rows.clone())).await.unwrap();
/// # })
/// ```
pub async fn check<S: Store>(
    mut open: impl AsyncFnMut() -> Result<S, StoreError>,
) -> Result<(), StoreError> {
    let (mut store, mut model) = (open().await?, Model::new());
    let mut random = StdRng::seed_from_u64(1);
    compare(&store, &model, "at first")?;
    for round in 0..ROUNDS {
        let changes = match round {
            0 => vec![RowChange::new("check", &[255; 64], Some(&vec![7; VALUE_MAX]))],
            1 => vec![RowChange::new("check", &[255; 64], None)],
            _ => (0..random.random_range(0..12)).map(|_| random_change(&mut random)).collect(),
        };
        for RowChange { table, key, value } in changes.clone() {
            match value {
                Some(value) => model.insert((table, key), value),
                None => model.remove(&(table, key)),
            };
        }
        store.write(changes, round % 3 == 0)?;
        compare(&store, &model, &format!("after write {round}"))?;
        if round % 10 == 0 {
            store.write(Vec::new(), true)?;
            store.flush().await?;
            drop(store);
            store = open().await?;
            compare(&store, &model, &format!("after write {round}, a flush and a restart"))?;
        }
    }
    Ok(())
}

fn random_change(random: &mut StdRng) -> RowChange {
    let table = TABLES[random.random_range(0..TABLES.len())];
    let length = random.random_range(1..=3);
    let key: Vec<_> = (0..length).map(|_| KEY_BYTES[random.random_range(0..4)]).collect();
    let value: Vec<u8> = (0..random.random_range(0..4)).map(|_| random.random()).collect();
    RowChange::new(table, &key, random.random_bool(0.7).then_some(&value[..]))
}

fn compare(store: &dyn Store, model: &Model, when: &str) -> Result<(), StoreError> {
    let prefixes = KEY_BYTES.iter().flat_map(|first| [vec![*first], vec![*first, 255]]);
    let prefixes: Vec<_> = prefixes.chain([Vec::new()]).collect();
    for table in TABLES {
        let require = |holds: bool, call: String| match holds {
            true => Ok(()),
            false => Err(StoreError::from(format!("{call} of table {table:?} is wrong {when}"))),
        };
        let rows = model.iter().filter(|((name, _), _)| name == table);
        let rows: Vec<_> = rows.map(|((_, key), value)| (key.clone(), value.clone())).collect();
        require(store.count(table)? == rows.len() as u64, "count".to_owned())?;
        for prefix in &prefixes {
            let mut found = Vec::new();
            store.scan(table, prefix, &mut |key, value| {
                found.push((key.to_vec(), value.to_vec()));
            })?;
            found.sort_unstable();
            let expected = rows.iter().filter(|(key, _)| key.starts_with(prefix));
            require(found.iter().eq(expected), format!("scan with the prefix {prefix:?}"))?;
        }
        let absent = prefixes.iter().filter(|key| !key.is_empty());
        for key in rows.iter().map(|(key, _)| key).chain(absent) {
            let expected = model.get(&(table.to_owned(), key.clone()));
            require(store.get(table, key)?.as_ref() == expected, format!("get of {key:?}"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{DirectoryStore, MemoryStore};

    #[tokio::test]
    async fn memory_and_directory_conform() {
        let (rows, home) = (MemoryStore::default(), tempfile::tempdir().unwrap());
        check(async || Ok(rows.clone())).await.unwrap();
        check(async || Ok(DirectoryStore::open(home.path())?)).await.unwrap();
    }

    /// Takes an empty value for a removal, as some databases do.
    struct WithoutEmptyValues(MemoryStore);

    impl Store for WithoutEmptyValues {
        fn get(&self, table: &str, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
            Ok(self.0.get(table, key)?.filter(|value| !value.is_empty()))
        }

        fn scan(
            &self,
            table: &str,
            prefix: &[u8],
            visit: &mut dyn FnMut(&[u8], &[u8]),
        ) -> Result<(), StoreError> {
            self.0.scan(table, prefix, visit)
        }

        fn write(&self, changes: Vec<RowChange>, is_durable: bool) -> Result<(), StoreError> {
            self.0.write(changes, is_durable)
        }
    }

    #[tokio::test]
    async fn stores_that_forget_rows_fail() {
        let error = check(async || Ok(MemoryStore::default())).await.unwrap_err();
        assert!(error.to_string().ends_with("a flush and a restart"), "{error}");
        let rows = MemoryStore::default();
        let error = check(async || Ok(WithoutEmptyValues(rows.clone()))).await.unwrap_err();
        assert!(error.to_string().starts_with("get of"), "{error}");
    }
}
