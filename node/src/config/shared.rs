//! The settings that must be equal on all nodes of a cluster.

use super::Config;
use std::{
    collections::BTreeMap,
    path::{Component, Path, PathBuf},
};
use toml::{Table, Value};
use types::tagged;

const SEALS: [&str; 2] = ["epoch_key", "second_key"];
const TABLES: [&str; 8] =
    ["rotation", "oidc", "audit", "registration", "raft", "repair", "status", "backup"];
/// Settings that name a file of one machine.
pub const FILE_SETTINGS: [&str; 4] = ["file", "module", "ca", "token_file"];

/// The shared settings that a valid configuration file names, by dotted key and as written.
pub(super) fn written(text: &str) -> BTreeMap<String, Value> {
    let file = text.parse().unwrap_or_default();
    entries(&file, &SEALS).chain(entries(&file, &TABLES)).collect()
}

fn entries<'a>(file: &'a Table, tables: &'a [&str]) -> impl Iterator<Item = (String, Value)> {
    tables.iter().flat_map(|table| {
        let settings = file.get(*table).and_then(Value::as_table).into_iter().flatten();
        settings.map(move |(key, value)| (format!("{table}.{key}"), value.clone()))
    })
}

impl Config {
    /// Whether the operator has chosen a schedule of key epochs, or none.
    pub(crate) fn chooses_rotation(&self) -> bool {
        self.shared.keys().any(|key| key.starts_with("rotation."))
    }

    /// The hash of each value that nodes compare. Machines may reach the same seal in different ways, so only its
    /// name counts.
    pub(crate) fn shared_digests(&self) -> BTreeMap<String, [u8; 32]> {
        let mut settings = self.settings.clone();
        for archive in [
            &mut settings.backup.to,
            &mut settings.backup.journal_to,
            &mut settings.audit.export_to,
        ] {
            *archive = without_detours(archive);
        }
        for archive in &mut settings.audit.earlier_exports {
            *archive = without_detours(archive);
        }
        let all = Table::try_from(&settings).unwrap_or_default();
        let is_file =
            |key: &str| FILE_SETTINGS.iter().any(|file| key.ends_with(&format!(".{file}")));
        let mut values =
            BTreeMap::from_iter(entries(&all, &TABLES).filter(|(key, _)| !is_file(key)));
        // Peers of all releases compare this setting under its former name.
        if let Some(cosigners) = values.remove("audit.cosigners") {
            values.insert("audit.witnesses".into(), cosigners);
        }
        if !self.chooses_rotation() {
            values.insert("rotation.every_s".into(), "not chosen".into());
        }
        let second = settings.second_key.as_ref().map_or("", |seal| seal.seal_name());
        values.insert("epoch_key.name".into(), settings.epoch_key.seal_name().into());
        values.insert("second_key.name".into(), second.into());
        values.into_iter().map(|(key, value)| (key, digest(value.to_string().as_bytes()))).collect()
    }
}

pub(crate) fn digest(value: &[u8]) -> [u8; 32] {
    tagged("holdfast/1 setting", &[value])
}

/// Nodes on one machine reach the same directory through their own.
fn without_detours(archive: &str) -> String {
    let mut path = PathBuf::new();
    for part in Path::new(archive).components() {
        if part != Component::ParentDir || !path.pop() {
            path.push(part);
        }
    }
    path.display().to_string()
}
