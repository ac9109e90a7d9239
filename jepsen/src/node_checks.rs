//! Checks the exits, logs and files of the nodes after a run.

use crate::{cluster::TestCluster, leak, nemesis::Plan, verdict::Verdict};
use std::fs;

/// Log text of a panic.
const PANIC: [&str; 1] = ["panicked at"];
/// Log texts about a repair, from the node itself and from its peers. A node that needs repair although no fault
/// damaged its files has lost data that it had acknowledged, or differs from its peers.
const REPAIRS: [&str; 7] = [
    "following the repair note",
    "repairing the damage",
    "in quarantine: this node neither votes nor acknowledges",
    "fetching the state of groups from peers",
    "fencing a node",
    "applying waits for the repair",
    "replica verified",
];
/// Maximum number of log lines in a verdict.
const LINES_MAX: usize = 10;

/// Checks all nodes, none of which may run any more. Returns the verdict of each check.
pub(crate) fn check_nodes(
    cluster: &TestCluster,
    plan: &Plan,
    secrets: &[String],
) -> Vec<(&'static str, Verdict)> {
    // The first node has its own address in its settings.
    let leaks = leak::search(cluster.cluster.dir(), secrets, &cluster.cluster.nodes()[0].peer);
    let mut verdicts = vec![
        ("ends", Verdict::of(cluster.unexpected_exits.clone())),
        ("panics", without(cluster, &PANIC)),
        ("leak", leaks),
    ];
    if plan.leaves_bytes_intact() {
        verdicts.push(("repairs", without(cluster, &REPAIRS)));
    }
    verdicts
}

/// Fails if a log has a line with one of these texts.
fn without(cluster: &TestCluster, texts: &[&str]) -> Verdict {
    if let Some(node) = (0..cluster.count()).find(|node| cluster.log_length(*node) == 0) {
        return Verdict::unknown(format!("{} has no log", cluster.name(node)));
    }
    // Also the logs of machines that came later, and of a restored cluster.
    let (dir, mut found) = (cluster.cluster.dir(), Vec::new());
    let files = match testkit::files_below(dir) {
        Ok(files) => files,
        Err(error) => return Verdict::unknown(format!("search {}: {error}", dir.display())),
    };
    for file in files.iter().filter(|file| file.ends_with("node.log")) {
        let log = String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned();
        let name = file.strip_prefix(dir).unwrap_or(file).display();
        let lines = log.lines().filter(|line| texts.iter().any(|text| line.contains(text)));
        found.extend(lines.map(|line| format!("{name}: {line}")));
    }
    found.truncate(LINES_MAX);
    Verdict::of(found)
}
