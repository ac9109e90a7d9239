//! The address of a cluster.

use std::iter;
use std::sync::OnceLock;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Connection settings of a cluster. The profile stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The nodes, each as `https://HOST:PORT`.
    pub endpoints: Vec<String>,
    /// The cluster's CA certificates, in PEM. If this is empty, the client trusts the system's roots.
    pub ca_pem: String,
}

/// Settings that can change while they are borrowed. [`Client::settings`](crate::Client::settings) returns a reference,
/// so each distinct value stays until the client is dropped.
pub(crate) struct SettingsCell {
    first: Value,
    /// Position of the current value in the list.
    current: Mutex<usize>,
}

struct Value {
    settings: Settings,
    next: OnceLock<Box<Value>>,
}

impl SettingsCell {
    pub(crate) fn new(settings: Settings) -> Self {
        Self { first: Value { settings, next: OnceLock::new() }, current: Mutex::new(0) }
    }

    pub(crate) fn get(&self) -> &Settings {
        self.at(*self.current.lock())
    }

    /// Calls `apply` with the old settings, and stores the new ones. Concurrent changes take turns.
    pub(crate) fn set(&self, settings: &Settings, apply: impl FnOnce(&Settings)) {
        let mut current = self.current.lock();
        apply(self.at(*current));
        let new = || Box::new(Value { settings: settings.clone(), next: OnceLock::new() });
        let (mut value, mut position) = (&self.first, 0);
        while value.settings != *settings {
            value = value.next.get_or_init(new);
            position += 1;
        }
        *current = position;
    }

    fn at(&self, position: usize) -> &Settings {
        let mut values =
            iter::successors(Some(&self.first), |value| value.next.get().map(Box::as_ref));
        &values.nth(position).unwrap_or(&self.first).settings
    }
}

/// Without recursion, because the list can be long.
impl Drop for SettingsCell {
    fn drop(&mut self) {
        let mut next = self.first.next.take();
        while let Some(mut value) = next {
            next = value.next.take();
        }
    }
}
