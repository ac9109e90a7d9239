//! Damage to the files of one node or of several, and old images of a disk.
//!
//! The harness never undoes damage. Each fault leaves every row intact on some replica, and a majority with its log and
//! votes, so the cluster must heal by itself.

use super::{
    Rot,
    active::{Effects, NotInjected, Remove},
};
use crate::{
    cluster::{ExitReason, HEALS_WITHIN, HarnessError, TestCluster},
    inject::bytes::{self, Damage, DamagedTable},
};
use rand::{
    RngExt,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::sleep;

/// Place of the flipped bit in each of the three data centres, in thousandths of a table. Tables are sorted, so the
/// first and the last place have different rows, although the files of two nodes are not equal.
const PLACES: [usize; 3] = [0, 400, 750];
/// In a shorter table, the first and the last place may be in neighbouring blocks, of up to 16 KiB.
const TABLE_MIN_BYTES: usize = 64 << 10;
/// Time in which a node acknowledges writes that its image lacks.
const IMAGE_AGE: Duration = Duration::from_secs(2);

/// Damages a file whose name has this ending while the node is down.
pub(super) async fn corrupt(
    cluster: &mut TestCluster,
    node: usize,
    step: usize,
    damage: Damage,
    ending: &str,
    random: &mut StdRng,
) -> Result<Remove, NotInjected> {
    if [".sst", ".blob"].contains(&ending) {
        cluster.shut_down(&[node], step).await?;
    }
    cluster.take_down(&[node], step)?;
    let harmed = damage_any(cluster, node, damage, ending, random)?;
    restart_later(cluster, vec![node], step, harmed)
}

/// Stops all nodes, and damages the state of several.
pub(super) async fn rot(
    cluster: &mut TestCluster,
    nodes: Vec<usize>,
    step: usize,
    rot: Rot,
    random: &mut StdRng,
) -> Result<Remove, NotInjected> {
    let mut centres = {
        let dc = |node: &usize| &cluster.cluster.nodes()[*node].plan.dc;
        nodes.chunk_by(|one, other| dc(one) == dc(other)).collect::<Vec<_>>()
    };
    centres.shuffle(random);
    cluster.shut_down(&centres.concat(), step).await?;
    let mut tables = Vec::new();
    for (centre, place) in centres.iter().zip(PLACES) {
        for data in centre.iter().map(|node| cluster.data(*node)) {
            let largest = bytes::largest_state_table(&data).map_err(HarnessError::file(&data))?;
            tables.extend(largest.map(|(length, file)| (length, file, place)));
        }
    }
    if rot == Rot::Tables || tables.iter().any(|(length, ..)| *length < TABLE_MIN_BYTES) {
        tables.retain(|(.., place)| *place != PLACES[2]);
    }
    let mut harmed = 0;
    for (length, file, place) in tables {
        let damaged = match rot {
            Rot::Tables => bytes::damage(&file, Damage::Torn, random),
            _ => testkit::damage(&file, |bytes| bytes[length * place / 1_000] ^= 1),
        };
        harmed += damaged.map_err(HarnessError::file(&file))?;
        note_table(cluster, &file)?;
    }
    if rot == Rot::BlocksAndLog {
        // The two other data centres have every row between them.
        harmed += damage_any(cluster, centres[1][0], Damage::Cut, ".log", random)?;
    }
    restart_later(cluster, nodes, step, harmed)
}

/// Puts an earlier copy in the place of a node's directory: a new one, or that of its last such fault.
///
/// The node stays down while the fault lasts, so the others replicate every write that it has forgotten.
pub(super) async fn image(
    cluster: &mut TestCluster,
    node: usize,
    step: usize,
    random: &mut StdRng,
) -> Result<Remove, NotInjected> {
    let data = cluster.data(node);
    let image = data.with_extension("old");
    if !image.exists() || random.random() {
        cluster.take_down(&[node], step)?;
        replace_directory(&image, &data)?;
        cluster.release(&[node], step)?;
        cluster.wait_complete(HEALS_WITHIN).await?.map_err(NotInjected::Refused)?;
        sleep(IMAGE_AGE).await;
    }
    let killed = cluster.take_down(&[node], step)?;
    replace_directory(&data, &image)?;
    cluster.permit_exit(node, step, ExitReason::Damaged);
    Ok(Box::new(move |cluster| {
        cluster.release(&[node], step)?;
        Ok(Effects::felt("old_images", killed))
    }))
}

fn replace_directory(directory: &Path, with: &Path) -> Result<(), HarnessError> {
    if directory.exists() {
        fs::remove_dir_all(directory).map_err(HarnessError::file(directory))?;
    }
    testkit::copy_directory(with, directory);
    Ok(())
}

/// Damages one of a node's files with this ending. Returns the number of harmed bytes.
fn damage_any(
    cluster: &mut TestCluster,
    node: usize,
    damage: Damage,
    ending: &str,
    random: &mut StdRng,
) -> Result<usize, HarnessError> {
    let Some(file) = choose_file(cluster, node, ending, random) else { return Ok(0) };
    let harmed = bytes::damage(&file, damage, random).map_err(HarnessError::file(&file))?;
    note_damage(cluster, node, &file)?;
    Ok(harmed)
}

/// One of a node's files with this ending, unless all are empty.
pub(super) fn choose_file(
    cluster: &TestCluster,
    node: usize,
    ending: &str,
    random: &mut StdRng,
) -> Option<PathBuf> {
    let mut files = bytes::files_in_use(&cluster.data(node)).unwrap_or_default();
    files.retain(|file| {
        file.to_string_lossy().ends_with(ending)
            && file.metadata().is_ok_and(|about| about.len() > 0)
    });
    files.choose(random).cloned()
}

/// Lets the cluster count as healed only when the node has dealt with this file.
pub(super) fn note_damage(
    cluster: &mut TestCluster,
    node: usize,
    file: &Path,
) -> Result<(), HarnessError> {
    if bytes::is_table(file) {
        note_table(cluster, file)?;
    } else if file.extension().is_some_and(|extension| extension == "blob") {
        cluster.damaged_blobs.push((node, cluster.finished_scrubs(node)));
    }
    Ok(())
}

fn note_table(cluster: &mut TestCluster, file: &Path) -> Result<(), HarnessError> {
    cluster.damaged_tables.push(DamagedTable::read(file).map_err(HarnessError::file(file))?);
    Ok(())
}

/// Keeps damaged nodes down until the fault is removed.
fn restart_later(
    cluster: &mut TestCluster,
    nodes: Vec<usize>,
    step: usize,
    harmed: usize,
) -> Result<Remove, NotInjected> {
    if harmed == 0 {
        cluster.release(&nodes, step)?;
        return Err(NotInjected::Unclear("there is no such file to damage".to_owned()));
    }
    nodes.iter().for_each(|node| cluster.permit_exit(*node, step, ExitReason::Damaged));
    Ok(Box::new(move |cluster| {
        cluster.release(&nodes, step)?;
        Ok(Effects::felt("bytes_harmed", harmed as u64))
    }))
}
