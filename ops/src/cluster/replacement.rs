//! Writes the files of a cluster that replaces a lost one, so that its devices need no new settings.
//!
//! Devices check the authority and the host, which stay. Nodes also check the cluster's name in each certificate, which
//! is new. So the new cluster refuses the old nodes and operators, even those with the same name and address.

use super::{
    ClusterError,
    files::{self, PreparedNode},
    hosts::{Existing, certified_hosts, check_archive},
    plan::{self, NodePlan, PlanError},
};
use std::{collections::BTreeSet, path::Path};

/// Stands between the first name of a cluster and the random part.
const RESTORED: &str = "-restored-";

/// How the new cluster differs from the lost one.
pub struct Replacement<'a> {
    /// The directory of the lost cluster, with the CA key.
    pub lost: &'a Path,
    /// The nodes.
    pub nodes: &'a [NodePlan],
    /// Accept that the loss of one data centre can stop the cluster and lose acknowledged writes.
    pub allow_single_dc: bool,
    /// Archive of scheduled backups.
    pub backup_to: Option<&'a str>,
    /// Archive of the journal. Default: that of the backups.
    pub journal_to: Option<&'a str>,
}

/// Writes a cluster with the authority, hosts, keys, ports and shared settings of the lost one into a new directory.
/// It gets its own archives, only reads the lost cluster's exports of the audit log, and refuses clients until a restore.
/// Removes the directory if that fails.
///
/// # Errors
/// The plan is invalid, a file of the lost cluster is missing, or the directory exists.
pub fn prepare_replacement(
    dir: &Path,
    new: &Replacement<'_>,
) -> Result<Vec<PreparedNode>, ClusterError> {
    plan::check(new.nodes, new.allow_single_dc)?;
    let mut lost = Existing::load(new.lost)?;
    // Expired leaves exist only in the exports, and the certificate of an old erasure needs its leaf.
    let audit = &lost.nodes[0].settings.audit;
    let mut exports = audit.earlier_exports.clone();
    if !audit.export_to.is_empty() && !exports.contains(&audit.export_to) {
        exports.push(audit.export_to.clone());
    }

    let settings = &mut lost.nodes[0].shared;
    settings.remove("audit.export_to");
    if !exports.is_empty() {
        settings.insert("audit.earlier_exports".into(), exports.into());
    }
    settings.insert("listen.await_restore".into(), true.into());
    let former = ["backup.to", "backup.journal_to"].map(|key| settings.remove(key));
    let former =
        Vec::from_iter(former.iter().flatten().filter_map(|it| it.as_str()).map(Path::new));
    for (key, archive) in [("backup.to", new.backup_to), ("backup.journal_to", new.journal_to)] {
        let Some(archive) = archive else { continue };
        check_archive(archive)?;
        if former.contains(&Path::new(archive)) {
            let problem = "is an archive of the lost cluster, whose nodes may write there again";
            return Err(PlanError(format!("{archive} {problem}; name another one")).into());
        }
        settings.insert(key.into(), archive.into());
    }
    if new.backup_to.is_none() && !lost.nodes[0].settings.backup.to.is_empty() {
        let problem = "the lost cluster had backups; name a new archive with --backup-to";
        return Err(PlanError(problem.into()).into());
    }
    let mut hosts = BTreeSet::new();
    for node in &lost.nodes {
        hosts.extend(certified_hosts(new.lost, node)?);
    }
    lost.authority.set_cluster(new_name(lost.authority.cluster()));
    files::fill_dir(dir, || {
        files::write_authority(dir, &lost.authority, &Vec::from_iter(hosts))?;
        lost.write_nodes(dir, new.nodes, &[])
    })
}

/// Differs from the names of all earlier clusters, also from that of an abandoned attempt. Has at most 63 characters.
fn new_name(lost: &str) -> String {
    let first = lost.rsplit_once(RESTORED).map_or(lost, |(first, _)| first);
    format!("{first:.45}{RESTORED}{:08x}", rand::random::<u32>())
}
