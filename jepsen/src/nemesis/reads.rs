//! Reads of one file that fail, for a moment or for ever. No byte of the file changes.

use super::{
    Reads,
    active::{Effects, NotInjected, Remove},
    damage::{choose_file, note_damage},
};
use crate::cluster::{ExitReason, TestCluster};
use rand::{RngExt, rngs::StdRng};
use testkit::stall::FOR_EVER;

/// The most reads that a passing fault lets fail.
const PASSING_READS_MAX: u32 = 3;
/// Log texts of a node that has taken a file for damaged.
const GIVES_UP: [&str; 2] = ["repairing the damage", "in quarantine"];

/// Restarts a node, so that its caches are cold, and lets the reads of a file with this ending fail.
pub(super) async fn fail(
    cluster: &mut TestCluster,
    node: usize,
    step: usize,
    reads: Reads,
    ending: &str,
    random: &mut StdRng,
) -> Result<Remove, NotInjected> {
    let failed_before = cluster.stall(node)?.failed_reads();
    cluster.shut_down(&[node], step).await?;
    let Some(file) = choose_file(cluster, node, ending, random) else {
        cluster.release(&[node], step)?;
        return Err(NotInjected::Unclear("there is no such file to read".to_owned()));
    };

    let failures = match reads {
        Reads::Passing => random.random_range(1..=PASSING_READS_MAX),
        Reads::Lasting => {
            note_damage(cluster, node, &file)?;
            FOR_EVER
        }
    };
    let log_before = cluster.log_length(node);
    cluster.stall(node)?.fail_reads_of(&file, failures);
    cluster.permit_exit(node, step, ExitReason::Damaged);
    cluster.release(&[node], step)?;

    Ok(Box::new(move |cluster| {
        let failed = cluster.stall(node)?.failed_reads() - failed_before;
        let mut effects = Effects::felt("failed_reads", failed);
        let log = cluster.log_after(node, log_before);
        if reads == Reads::Passing && GIVES_UP.iter().any(|text| log.contains(text)) {
            let name = cluster.name(node);
            effects.wrong.push(format!("{name} has given up the intact file {}", file.display()));
        }
        Ok(effects)
    }))
}
