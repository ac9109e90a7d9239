//! Limits on concurrent requests per wallet, member or address. Keys without permits use no memory.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::{RETRY_AFTER_MIN_MS, Result, ServiceError};

/// A limited number of permits per key.
pub(crate) struct KeyedPool<K: Eq + Hash> {
    what: &'static str,
    limit: usize,
    taken: Arc<Mutex<HashMap<K, usize>>>,
}

/// Released on drop.
pub(crate) struct KeyedPermit<K: Eq + Hash> {
    taken: Arc<Mutex<HashMap<K, usize>>>,
    key: K,
}

impl<K: Eq + Hash + Clone> KeyedPool<K> {
    pub(crate) fn new(what: &'static str, limit: usize) -> Self {
        Self { what, limit, taken: Arc::default() }
    }

    /// Takes one permit of a key.
    pub(crate) fn take(&self, key: K) -> Result<KeyedPermit<K>> {
        let mut taken = self.taken.lock();
        let count = taken.get(&key).copied().unwrap_or(0);
        if count >= self.limit {
            let Self { what, limit, .. } = *self;
            return Err(ServiceError::Busy { what, limit, wait_ms: RETRY_AFTER_MIN_MS });
        }
        taken.insert(key.clone(), count + 1);
        Ok(KeyedPermit { taken: Arc::clone(&self.taken), key })
    }
}

impl<K: Eq + Hash> Drop for KeyedPermit<K> {
    fn drop(&mut self) {
        let mut taken = self.taken.lock();
        if let Some(count) = taken.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                taken.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn each_key_has_its_own_permits_and_unused_keys_are_dropped() {
        let pool = KeyedPool::new("watches", 2);
        let first = pool.take('a').ok().unwrap();
        let second = pool.take('a').ok().unwrap();
        let error = pool.take('a').err().unwrap();
        assert!(matches!(error, ServiceError::Busy { what: "watches", limit: 2, .. }));
        let other = pool.take('b').ok().unwrap();
        drop(first);
        let third = pool.take('a').ok().unwrap();
        drop((second, other, third));
        assert!(pool.taken.lock().is_empty());
        let closed = KeyedPool::new("watches", 0);
        assert!(closed.take('a').is_err());
        assert!(closed.taken.lock().is_empty());
    }
}
