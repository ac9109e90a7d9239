//! Removes the kept values of records that a policy or a scope takes from this device.
//!
//! A record that becomes device-only is deleted for the others, so its device lists its id in its own record. A thief
//! can change policies too. The values therefore go only after the pull, unless that pull has led to a revocation.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sync::record::Record;
use types::{MemberKind, RecordId};

use super::Records;
use crate::error::Result;
use crate::local::{AtHead, Fresh, Known};

/// Field of a device's record: the ids of its last withdrawn records in hex, with spaces between them.
const FIELD: &str = "withdrawn";
const LISTED_MAX: usize = 1024;
/// Note with the [`Withdrawal`]s whose values are still kept.
const NOTE: &str = "withdrawals";

#[derive(Serialize, Deserialize)]
struct Withdrawal {
    /// Blinded, because this device must forget them.
    names: BTreeSet<String>,
    /// Number of the wallet's links before the pull.
    links: u32,
    /// `None` if the pull had several commits.
    signer: Option<[u8; 16]>,
}

fn listed(device: &Record) -> impl Iterator<Item = &str> {
    device.fields.get(FIELD).into_iter().flat_map(|list| list.split(' ')).take(LISTED_MAX)
}

impl Records {
    pub(super) fn announce_withdrawal(&self, id: &RecordId) -> Result<()> {
        let (mut device, id) = (self.device_record()?, id.to_string());
        let list =
            Vec::from_iter([id.as_str()].into_iter().chain(listed(&device)).take(LISTED_MAX))
                .join(" ");
        device.fields.insert(FIELD.to_owned(), list);
        self.put_any(device)
    }

    /// Notes the records that a pull takes from this device, before it is stored. Their `fresh` data is empty.
    pub(super) fn note_withdrawals(
        &self,
        after: &Known,
        fresh: &[Fresh],
        pulled: &BTreeMap<RecordId, AtHead>,
    ) -> Result<()> {
        let Some(before) = &self.known else { return Ok(()) };
        let stored = |id: &RecordId| self.local.at_head(id).ok().flatten()?.record;
        let (mut names, mut ids) = (BTreeSet::new(), BTreeSet::new());
        for Fresh { entry, data } in fresh {
            let Some(record) = pulled.get(&entry.id).and_then(|it| it.record.as_ref()) else {
                continue;
            };
            if data.is_empty() {
                // A later write, such as a new encryption, takes nothing more.
                if !self.local.is_omitted(&entry.id).unwrap_or(false) {
                    names.insert(record.name.clone());
                }
            } else if record.is_reserved() && record.fields.contains_key(FIELD) {
                let earlier = stored(&entry.id);
                let earlier = BTreeSet::from_iter(earlier.iter().flat_map(listed));
                ids.extend(
                    listed(record)
                        .filter(|id| !earlier.contains(id))
                        .flat_map(str::parse::<RecordId>),
                );
            }
        }
        if !ids.is_empty() {
            // The deletion comes with this pull, or has come with an earlier one.
            names.extend(ids.iter().filter_map(stored).map(|record| record.name));
            let removed = self.local.removed()?.into_iter().filter(|it| ids.contains(&it.id));
            names.extend(removed.filter_map(|it| it.name));
        }
        if names.is_empty() {
            return Ok(());
        }
        let head = after.head.head();
        let signer = (head.prev == before.head.hash()).then_some(*head.signer.as_bytes());
        let mut all = self.withdrawals()?;
        all.push(Withdrawal {
            names: names.iter().map(|name| self.local.blinded(name)).collect(),
            links: before.membership.links(),
            signer,
        });
        Ok(self.local.set_note(NOTE, &all)?)
    }

    /// The former ids of the records that active devices keep to themselves.
    pub(crate) fn withdrawn_by_active_devices(&self) -> Result<BTreeSet<RecordId>> {
        let mut ids = BTreeSet::new();
        for state in self.known()?.membership.active_members() {
            let device = self.find_record(&Record::of_device(&state.id, "").name)?;
            ids.extend(device.iter().flat_map(listed).flat_map(str::parse::<RecordId>));
        }
        Ok(ids)
    }

    fn withdrawals(&self) -> Result<Vec<Withdrawal>> {
        Ok(self.local.note(NOTE)?.unwrap_or_default())
    }

    /// Tells whether the kept values of a name must go.
    pub(super) fn is_withdrawn(&self) -> Result<impl Fn(&str) -> bool> {
        let members = self.known()?.membership.members();
        let may_be_theft = |Withdrawal { links, signer, .. }: &Withdrawal| {
            let mut devices =
                members.iter().filter(|state| state.member.kind() == MemberKind::Device);
            devices.any(|it| {
                it.revoked.is_some_and(|n| n >= *links)
                    && signer.is_none_or(|id| id == *it.id.as_bytes())
            })
        };
        let honest = self.withdrawals()?.into_iter().filter(|it| !may_be_theft(it));
        let names = BTreeSet::from_iter(honest.flat_map(|it| it.names));
        Ok(move |name: &str| names.contains(&self.local.blinded(name)))
    }

    pub(super) fn purge_withdrawn(&self) -> Result<()> {
        if !self.withdrawals()?.is_empty() {
            let is_withdrawn = self.is_withdrawn()?;
            self.local.purge_replaced(|_, label| is_withdrawn(&label.name))?;
            self.local.set_note(NOTE, &[(); 0])?;
        }
        Ok(())
    }

    /// Call it after a change of the scope. The values of deleted records go by the policy that they had.
    pub(crate) fn purge_outside_scope(&self) -> Result<()> {
        self.purge_withdrawn()?;
        let scope = self.scope()?;
        let is_outside = |number| {
            let kept = self.local.replaced_value(number).ok().flatten();
            kept.is_none_or(|(_, record)| !scope.covers(&self.device, &record))
        };
        self.local
            .purge_replaced(|number, label| self.get(&label.name).is_err() && is_outside(number))?;
        Ok(())
    }
}
