//! Memory limits for nodes, as containers have them. They cover the cached pages of a node's files.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use jepsen::inject::limits::Limit;
use ops::cluster::Cluster;

/// One for each node, or none.
pub(super) struct MemoryLimits(Vec<Limit>);

impl MemoryLimits {
    pub(super) fn new(mib: Option<u64>) -> anyhow::Result<Self> {
        let limits = [mib; 3].into_iter().flatten().map(Limit::empty_with_memory);
        Ok(Self(limits.collect::<Result<_, _>>()?))
    }

    /// Each node enters its group before it starts, so its default sizes follow the limit.
    pub(super) fn install(&self, cluster: &mut Cluster, program: &Path) -> anyhow::Result<()> {
        for (node, limit) in self.0.iter().enumerate() {
            let script = cluster.nodes()[node].dir.join("holdfast");
            let text = format!(
                "#!/bin/sh -e\necho $$ >'{}'\nexec '{}' \"$@\"\n",
                limit.processes_file().display(),
                program.display()
            );
            fs::write(&script, text)?;
            fs::set_permissions(&script, Permissions::from_mode(0o755))?;
            cluster.install(node, script)?;
        }
        Ok(())
    }
}
