//! Tables with typed keys and values, on top of the bytes of a [`Store`].

use std::marker::PhantomData;
use std::sync::Arc;

use types::Secret;

use super::{FILE, LocalError, Result};
use crate::store::{RowChange, Store};

/// The type of a key or value. Numbers are little-endian.
pub(super) trait Column {
    type Value<'a>;

    fn encode(value: Self::Value<'_>) -> Vec<u8>;
    fn decode(bytes: &[u8]) -> Option<Self::Value<'_>>;
}

impl Column for &str {
    type Value<'a> = &'a str;

    fn encode(value: &str) -> Vec<u8> {
        value.into()
    }

    fn decode(bytes: &[u8]) -> Option<&str> {
        str::from_utf8(bytes).ok()
    }
}

impl Column for &[u8] {
    type Value<'a> = &'a [u8];

    fn encode(value: &[u8]) -> Vec<u8> {
        value.into()
    }

    fn decode(bytes: &[u8]) -> Option<&[u8]> {
        Some(bytes)
    }
}

impl<const N: usize> Column for &[u8; N] {
    type Value<'a> = &'a [u8; N];

    fn encode(value: &[u8; N]) -> Vec<u8> {
        value.into()
    }

    fn decode(bytes: &[u8]) -> Option<&[u8; N]> {
        bytes.try_into().ok()
    }
}

impl Column for u32 {
    type Value<'a> = u32;

    fn encode(value: u32) -> Vec<u8> {
        value.to_le_bytes().into()
    }

    fn decode(bytes: &[u8]) -> Option<u32> {
        bytes.try_into().ok().map(u32::from_le_bytes)
    }
}

impl Column for u64 {
    type Value<'a> = u64;

    fn encode(value: u64) -> Vec<u8> {
        value.to_le_bytes().into()
    }

    fn decode(bytes: &[u8]) -> Option<u64> {
        bytes.try_into().ok().map(u64::from_le_bytes)
    }
}

pub(super) struct Table<K, V> {
    pub(super) name: &'static str,
    columns: PhantomData<(K, V)>,
}

impl<K, V> Table<K, V> {
    pub(super) const fn new(name: &'static str) -> Self {
        Self { name, columns: PhantomData }
    }
}

/// The tables of a store.
#[derive(Clone)]
pub(super) struct Tables(pub(super) Arc<dyn Store>);

impl Tables {
    /// Reads a row with `read`. Returns `None` if there is no such row.
    pub(super) fn get<K: Column, V: Column, T>(
        &self,
        table: Table<K, V>,
        key: K::Value<'_>,
        read: impl FnOnce(V::Value<'_>) -> T,
    ) -> Result<Option<T>> {
        // The values of a wallet in memory are not encrypted.
        let row = self.0.get(table.name, &K::encode(key))?.map(Secret::new);
        row.map(|row| decode::<V>(row.expose()).map(read)).transpose()
    }

    /// Calls `visit` for every row whose key begins with `prefix`, in any order. `visit` must not use the store.
    pub(super) fn scan<K: Column, V: Column>(
        &self,
        table: Table<K, V>,
        prefix: &[u8],
        mut visit: impl FnMut(K::Value<'_>, V::Value<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut visited = Ok(());
        self.0.scan(table.name, prefix, &mut |key, value| {
            if visited.is_ok() {
                visited = decode::<K>(key).and_then(|key| visit(key, decode::<V>(value)?));
            }
        })?;
        visited
    }

    pub(super) fn count<K, V>(&self, table: Table<K, V>) -> Result<u64> {
        Ok(self.0.count(table.name)?)
    }
}

fn decode<C: Column>(bytes: &[u8]) -> Result<C::Value<'_>> {
    C::decode(bytes).ok_or(LocalError::Damaged(FILE))
}

/// Changes of one write.
#[derive(Default)]
pub(super) struct Batch(pub(super) Vec<RowChange>);

impl Batch {
    pub(super) fn insert<K: Column, V: Column>(
        &mut self,
        table: Table<K, V>,
        key: K::Value<'_>,
        value: V::Value<'_>,
    ) {
        let (key, value) = (K::encode(key), Some(V::encode(value)));
        self.0.push(RowChange { table: table.name.to_owned(), key, value });
    }

    pub(super) fn remove<K: Column, V>(&mut self, table: Table<K, V>, key: K::Value<'_>) {
        self.0.push(RowChange { table: table.name.to_owned(), key: K::encode(key), value: None });
    }
}
