//! Compares what the nodes say about their keys and settings.

use std::collections::BTreeMap;

use super::Report;

impl Report {
    pub(super) fn warnings(&self) -> Vec<String> {
        let others = [self.waiting_erasures(), self.ignored_pause(), self.slow_restore()];
        self.differing_settings().into_iter().chain(others.into_iter().flatten()).collect()
    }

    fn slow_restore(&self) -> Option<String> {
        let text = "a restore would take more than four hours; see HoldfastRestoreSlow in docs/runbooks.md";
        (self.restore_estimate_s > 4 * 3_600).then(|| text.to_owned())
    }

    fn ignored_pause(&self) -> Option<String> {
        let (id, _) = self
            .evidence
            .described
            .iter()
            .find(|(_, node)| self.is_paused && node.condition.is_none())?;
        let name = self.evidence.name(*id);
        Some(format!("node {name} runs an older program, which ignores the pause; upgrade it"))
    }

    /// One sentence for each way in which settings divide the nodes.
    fn differing_settings(&self) -> Vec<String> {
        let mut settings = BTreeMap::<&str, BTreeMap<&[u8], Vec<String>>>::new();
        for (id, node) in &self.evidence.described {
            for setting in &node.settings {
                let nodes = settings.entry(&setting.name).or_default().entry(&setting.digest);
                nodes.or_default().push(self.evidence.name(*id));
            }
        }
        let mut divisions = BTreeMap::<Vec<String>, Vec<&str>>::new();
        for (setting, values) in settings.into_iter().filter(|(_, values)| values.len() > 1) {
            let mut sides = Vec::from_iter(values.into_values().map(|nodes| nodes.join(", ")));
            sides.sort();
            divisions.entry(sides).or_default().push(setting);
        }
        let describe = |(sides, settings): (Vec<String>, Vec<&str>)| {
            format!(
                "{} must be equal on all nodes, but there is one value on {}; correct the settings, and restart",
                settings.join(", "),
                sides.join(" and another on ")
            )
        };
        divisions.into_iter().map(describe).collect()
    }

    fn waiting_erasures(&self) -> Option<String> {
        let erased = self.evidence.described.values().map(|node| node.erased_epoch).max()?;
        let oldest = self.keys.epochs.iter().find(|epoch| epoch.destroyed_ms == 0);
        (self.keys.every_s == 0 && erased >= oldest.map_or(1, |epoch| epoch.number)).then(|| {
            format!(
                "erasures wait for the destruction of key epoch {erased}, and there is no rotation schedule; set \
                 rotation.every_s on all nodes, or run `holdfast admin keys rotate` and `keys destroy`"
            )
        })
    }
}
