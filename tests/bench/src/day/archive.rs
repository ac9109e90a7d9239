//! The memory of a leader during a scheduled backup, with its expiry and sweep, in a very large archive.
//!
//! The archive has synthetic manifests and lists, and lacks their chunks. Its first backup has the format without layers,
//! as after an upgrade. Each further one adds a layer, up to the longest chain.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use ops::backup::{self, Archive, Manifest, Signer, Trust};
use ops::cluster::{Cluster, Options, Scratch};
use rand::{Rng, SeedableRng, rngs::StdRng};
use store::backup::{ChunkRef, Layer, SignedKind, file_hash};
use tokio::time::sleep;
use types::GroupId;

use super::WITHIN;
use super::table::mib;
use crate::holdfast::Holdfast;

const BACKUPS: u64 = 30;
const WALLET_GROUPS: u32 = 64;
/// The mean length of real chunks.
const CHUNK_BYTES: u32 = 578_000;

pub(crate) async fn measure(program: &Path, size_gb: u64) -> anyhow::Result<()> {
    let scratch = Scratch::new("holdfast-bench")?;
    let archive = scratch.path().join("archive");
    let location = archive.display().to_string();
    let mut options = Options::dev(1, program.to_owned(), scratch.path().join("cluster"))?;
    options.overrides.insert("backup.to".into(), location.clone().into());
    let cluster = Cluster::start(&options).await?;
    let system = Holdfast { program: program.to_owned(), cluster, _scratch: scratch };
    system.admin("backup", &[format!("--to={location}")]).await?;
    let trust = Trust::load(&system.cluster.ca())?;
    let real = backup::find(&Archive::open(&location)?, &trust, None).await?.manifest;
    // The sweep reaches this chunk last.
    let unused = write_chunk(&archive, [0xff; 32], &[])?;
    let signer = Signer::load(&system.cluster.operator(), &trust)?;
    write_backups(&archive, real, size_gb * 1_000_000_000, &signer)?;

    let (before, began) = (peak_bytes(&system.cluster)?, Instant::now());
    system
        .admin("backup", &["schedule", "--keep=30d", "--drill-every=0"].map(String::from))
        .await?;
    loop {
        sleep(Duration::from_secs(1)).await;
        ensure!(began.elapsed() < WITHIN, "the sweep does not end");
        match system.cluster.status(0).await.map(|status| status.backup_task) {
            Ok(Some(task)) => ensure!(task.error.is_empty(), "{}", task.error),
            Ok(None) if !unused.exists() => break,
            _ => {}
        }
    }
    println!(
        "With {BACKUPS} backups of {size_gb} GB, a backup with expiry and sweep takes {:.0?}. The leader's peak memory \
         grows from {} to {} MiB.",
        began.elapsed(),
        mib(before),
        mib(peak_bytes(&system.cluster)?)
    );
    Ok(())
}

/// Writes successors of a real backup.
fn write_backups(
    archive: &Path,
    mut manifest: Manifest,
    bytes: u64,
    signer: &Signer,
) -> anyhow::Result<()> {
    let (first, group_bytes) = (GroupId::FIRST_WALLET.0 as usize, bytes / u64::from(WALLET_GROUPS));
    manifest.wallet_groups = WALLET_GROUPS;
    manifest.groups.resize(first + WALLET_GROUPS as usize, manifest.groups[first].clone());
    for (number, group) in (0..).zip(&mut manifest.groups).skip(first) {
        (group.meta.group, group.bytes, group.layers) = (GroupId(number), group_bytes, Vec::new());
    }
    let mut random = StdRng::seed_from_u64(1);
    for day in 0..BACKUPS {
        let layer_bytes = if day == 0 { group_bytes } else { group_bytes / BACKUPS };
        for group in &mut manifest.groups[first..] {
            let chunk = ChunkRef { hash: [0; 32], length: CHUNK_BYTES, rows: 200 };
            let mut chunks = vec![chunk; layer_bytes.div_ceil(CHUNK_BYTES.into()) as usize];
            chunks.iter_mut().for_each(|chunk| random.fill_bytes(&mut chunk.hash));
            group.layers.push(Layer::Inline(chunks));
            for list in
                group.layers.iter_mut().filter(|_| day > 0).filter_map(Layer::move_long_list)
            {
                write_chunk(archive, list.name.hash, &list.bytes)?;
            }
        }
        manifest.created_ms += 1;
        let file = signer.sign(SignedKind::Manifest, &manifest.encode())?;
        manifest.before = file_hash(&file);
        let (time, hash) =
            (backup::time_text(manifest.created_ms), hex::encode(&manifest.before[..4]));
        fs::write(archive.join(format!("backups/{time}-{hash}.manifest")), file)?;
    }
    Ok(())
}

fn write_chunk(archive: &Path, hash: [u8; 32], bytes: &[u8]) -> std::io::Result<PathBuf> {
    let folder = archive.join(format!("rows/{:02x}", hash[0]));
    fs::create_dir_all(&folder)?;
    let file = folder.join(hex::encode(hash));
    fs::write(&file, bytes).map(|()| file)
}

fn peak_bytes(cluster: &Cluster) -> anyhow::Result<u64> {
    let pid = cluster.nodes()[0].pid().context("the node has ended")?;
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix(" kB"));
    Ok(kib.context("the node's memory is not known")?.trim().parse::<u64>()? << 10)
}
