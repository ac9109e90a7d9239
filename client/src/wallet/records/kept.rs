//! The values that were replaced or deleted on this device, as far as the user may still get them back.

use std::collections::BTreeMap;

use crypto::typed;
use sync::record::Record;

use super::Records;
use crate::clock;
use crate::error::Result;
use crate::local::replaced::Label;

impl Records {
    /// The labels by their numbers, which grow.
    pub(crate) fn kept(&self) -> Result<BTreeMap<u64, Label>> {
        let is_available = self.is_available()?;
        let mut kept = self.local.replaced()?;
        kept.retain(|number, label| is_available(*number, label));
        Ok(kept)
    }

    pub(crate) fn kept_value(&self, number: u64) -> Result<Option<(Label, Record)>> {
        let is_available = self.is_available()?;
        Ok(self.local.replaced_value(number)?.filter(|(label, _)| is_available(number, label)))
    }

    /// Removes the kept values of one name, or all of them. Returns their number.
    pub(crate) fn purge(&self, name: Option<&str>) -> Result<usize> {
        let is_chosen = self.is_value_of(name)?;
        Ok(self.local.purge_replaced(|_, label| is_chosen(label))?)
    }

    /// Selects the values that have had this name, or whose record has it now. `None` selects all.
    pub(crate) fn is_value_of(&self, name: Option<&str>) -> Result<impl Fn(&Label) -> bool> {
        // A damaged record must not stop the purge of its earlier values.
        let present = name.and_then(|name| self.find(name).ok().flatten());
        let origin = present.map(|present| self.local.origin(&present.id)).transpose()?;
        let name = name.map(typed::composed);
        Ok(move |label: &Label| {
            name.as_ref().is_none_or(|name| *name == typed::composed(&label.name))
                || origin.is_some() && origin == label.origin()
        })
    }

    /// Removes the values that this device must no longer keep. `node_ms` is the cluster's time, or 0.
    pub(crate) fn purge_due(&self, node_ms: u64) -> Result<()> {
        self.purge_withdrawn()?;
        if node_ms > 0 {
            self.local.note_contact(clock::now_ms(), node_ms)?;
        }
        Ok(())
    }

    fn is_available(&self) -> Result<impl Fn(u64, &Label) -> bool> {
        let is_withdrawn = self.is_withdrawn()?;
        let last_expired = self.local.last_expired(clock::now_ms())?;
        Ok(move |number, label: &Label| number > last_expired && !is_withdrawn(&label.name))
    }
}
