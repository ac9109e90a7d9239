//! Merges a record part by part: each field, its sharing, and its content, which is kind, policy and body.

use std::collections::BTreeSet;

use ciborium::Value;

use super::{Conflict, PARTS, Record, text};
use crate::{cbor, sharing::Sharing};

const CONTENT: &str = "content";
const FIELD: &str = "fields/";

impl Record {
    /// Applies the changes from `before` to `mine`. Returns the parts that have changed differently here, and stay.
    pub(crate) fn merge_parts(&mut self, before: &Self, mine: &Self) -> Vec<String> {
        let names = [&*self, before, mine].into_iter().flat_map(|record| record.fields.keys());
        let parts: BTreeSet<String> =
            names.map(|name| format!("{FIELD}{name}")).chain([CONTENT.into()]).collect();
        let clashes = |theirs: &Self, part: &str| {
            ![(before, mine), (before, theirs), (mine, theirs)]
                .iter()
                .any(|(one, other)| one.agrees(other, part))
        };
        // The fields of a credential describe its content, so those of two credentials must not mix.
        let is_inseparable =
            clashes(self, CONTENT) && !(self.policy.is_empty() && mine.policy.is_empty());
        let mut clashing = Vec::new();
        for part in parts {
            if clashes(self, &part) || (is_inseparable && !self.agrees(mine, &part)) {
                clashing.push(part);
            } else if !mine.agrees(before, &part) {
                self.take_part(mine, &part);
            }
        }
        self.merge_sharing(&before.sharing, &mine.sharing);
        clashing
    }

    /// Applies the changes of policy and marks from `before` to `mine`.
    pub(crate) fn merge_sharing(&mut self, before: &Sharing, mine: &Sharing) {
        if mine.policy != before.policy {
            self.sharing.policy = mine.policy;
        }
        self.sharing.devices = &(&self.sharing.devices - &(&before.devices - &mine.devices))
            | &(&mine.devices - &before.devices);
    }

    fn agrees(&self, other: &Self, part: &str) -> bool {
        match part.strip_prefix(FIELD) {
            Some(name) => self.fields.get(name) == other.fields.get(name),
            None => {
                (&self.kind, &self.name, &self.policy, &self.body, &self.unknown)
                    == (&other.kind, &other.name, &other.policy, &other.body, &other.unknown)
            }
        }
    }

    fn take_part(&mut self, from: &Self, part: &str) {
        if let Some(name) = part.strip_prefix(FIELD) {
            self.fields.remove(name);
            self.fields.extend(from.fields.get(name).map(|value| (name.to_owned(), value.clone())));
        } else {
            Self {
                kind: self.kind,
                name: self.name,
                policy: self.policy,
                body: self.body,
                unknown: self.unknown,
                ..
            } = from.clone();
        }
    }
}

impl Conflict {
    pub(crate) fn about(self, parts: Vec<String>) -> Self {
        let parts = (text(PARTS), Value::Array(parts.into_iter().map(Value::Text).collect()));
        Self { value: cbor::sorted(Value::Map([self.entries(), &[parts]].concat())), ..self }
    }

    /// Names of the fields on which the devices disagree.
    pub fn fields(&self) -> impl Iterator<Item = &str> {
        self.parts().into_iter().flatten().filter_map(|part| part.strip_prefix(FIELD))
    }

    /// The record after the user has chosen this value. Parts on which the devices agree stay as in `present`.
    pub fn applied_to(&self, present: &Record) -> Option<Record> {
        let (value, mut settled) = (self.record()?, present.clone());
        let Some(parts) = self.parts() else {
            return Some(Record { sharing: settled.sharing, ..value });
        };
        parts.for_each(|part| settled.take_part(&value, part));
        Some(settled)
    }

    fn parts(&self) -> Option<impl Iterator<Item = &str>> {
        Some(self.origin(PARTS)?.as_array()?.iter().filter_map(Value::as_text))
    }
}
