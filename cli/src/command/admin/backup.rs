//! `holdfast admin backup`, `journal` and `restore`: backups of a whole cluster.

mod rescue;

use super::{
    connection::{Connection, OperatorArgs},
    progress::Bar,
    schedule,
};
use crate::{failure::Failure, output::Output};
use atomic_file::{Access, Draft};
use clap::Subcommand;
use indicatif::HumanBytes;
use ops::backup::{
    self, Archive, BackupError, Journal, JournalWriter, KeySource, Manifest, Signer, Trust,
};
use serde_json::{Value, json};
use std::{path::PathBuf, time::Duration};

/// Arguments of `holdfast admin backup`.
#[derive(Debug, clap::Args)]
#[command(subcommand_negates_reqs = true)]
pub(super) struct BackupArgs {
    /// The archive: a directory, or s3://BUCKET/PREFIX with credentials in AWS_ACCESS_KEY_ID,
    /// AWS_SECRET_ACCESS_KEY, AWS_REGION and, for other stores than Amazon's, AWS_ENDPOINT. An
    /// endpoint that begins with http:// needs AWS_ALLOW_HTTP=true.
    #[arg(long, value_name = "DIR|URL", required = true)]
    to: Option<String>,
    #[command(subcommand)]
    command: Option<BackupCommand>,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Restore a backup into a temporary cluster on this machine, and compare rows, heads and audit roots, and open
    /// a sample of its data keys. If a cluster is named, its status shows the outcome.
    Verify {
        #[command(flatten)]
        source: SourceArgs,
        /// Open the data keys with this key file, such as the offline copy. Default: with the seals of the cluster.
        #[arg(long, value_name = "FILE")]
        epoch_key: Option<PathBuf>,
    },
    /// List the backups of an archive, oldest first.
    List {
        /// The archive: a directory, or s3://BUCKET/PREFIX.
        #[arg(long, value_name = "DIR|URL")]
        from: String,
        #[command(flatten)]
        signers: SignerArgs,
    },
    /// Let the cluster take, verify and delete backups itself, in the archive that the setting backup.to of its nodes
    /// names. Omitted options keep their values.
    Schedule(schedule::ScheduleArgs),
    /// Let the cluster take one backup now, into that archive.
    Now,
    /// Write a backup and a journal from the directory of a stopped node, without a cluster.
    Rescue(rescue::RescueArgs),
    /// Write one wallet from a backup to a file that only its owner can read. Needs two people.
    Extract(ExtractArgs),
}

/// Whose signatures count.
#[derive(Debug, clap::Args)]
struct SignerArgs {
    /// CA certificate of the cluster that was backed up. Default: --ca.
    #[arg(long, value_name = "FILE")]
    backup_ca: Option<PathBuf>,
    /// Also accept files that a node has signed, as it does for scheduled backups.
    #[arg(long)]
    scheduled: bool,
}

impl SignerArgs {
    fn trust(self, own_ca: impl FnOnce() -> Result<PathBuf, Failure>) -> Result<Trust, Failure> {
        Ok(Trust::load(&self.backup_ca.map_or_else(own_ca, Ok)?)?.with_nodes(self.scheduled))
    }
}

/// Which backup.
#[derive(Debug, clap::Args)]
struct SourceArgs {
    /// The archive: a directory, or s3://BUCKET/PREFIX.
    #[arg(long, value_name = "DIR|URL")]
    from: String,
    /// Name of the backup, as shown by `backup list`. Default: the newest.
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    #[command(flatten)]
    signers: SignerArgs,
}

/// Arguments of `holdfast admin backup extract`.
#[derive(Debug, clap::Args)]
struct ExtractArgs {
    /// The wallet's id.
    wallet: types::WalletId,
    #[command(flatten)]
    source: SourceArgs,
    /// Why you ask, such as a ticket number. The audit log and the owner see it.
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// The new file for the owner, who reads it with `wallet restore`.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

/// Arguments of `holdfast admin journal`.
#[derive(Debug, clap::Args)]
pub(super) struct JournalArgs {
    /// CA certificate of an earlier authority of the cluster, under which the journal was begun.
    #[arg(long, value_name = "FILE")]
    backup_ca: Option<PathBuf>,
    /// The archive: a directory, or s3://BUCKET/PREFIX. Use another one than for the backups: the journal
    /// matters when they are old.
    #[arg(long, value_name = "DIR|URL")]
    to: String,
    /// Repeat until the command is stopped.
    #[arg(long)]
    follow: bool,
    /// Pause between two rounds, in seconds.
    #[arg(long, value_name = "S", default_value_t = 5, requires = "follow", value_parser = clap::value_parser!(u64).range(1..=3600))]
    every: u64,
}

/// Arguments of `holdfast admin restore`.
#[derive(Debug, clap::Args)]
pub(super) struct RestoreArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The archive with the journal.
    #[arg(long, value_name = "DIR|URL")]
    journal: Option<String>,
    /// Restore without the journal. Accepts that devices that were revoked after the backup are members again,
    /// that erased wallets return, and that older key generations count as the latest.
    #[arg(long, conflicts_with = "journal")]
    without_journal: bool,
    /// Check and send only this part of the backup, such as 2/4. Other machines can send the other parts at the same
    /// time. Needs --backup, so that all parts are of the same backup.
    #[arg(long, value_name = "N/COUNT", requires = "backup")]
    part: Option<backup::Part>,
}

pub(super) async fn run(
    args: BackupArgs,
    operator: &OperatorArgs,
    output: &Output,
) -> Result<(), Failure> {
    match (args.command, args.to) {
        (None, Some(to)) => take(&to, &Connection::new(operator)?, output).await,
        (Some(BackupCommand::Verify { source, epoch_key }), None) => {
            verify(source, epoch_key, operator, output).await
        }
        (Some(BackupCommand::List { from, signers }), None) => {
            let trust = signers.trust(|| operator.ca())?;
            list(&Archive::open(&from)?, &trust, output).await
        }
        (Some(BackupCommand::Schedule(args)), None) => {
            schedule::set(args, &Connection::new(operator)?.nodes, output).await
        }
        (Some(BackupCommand::Now), None) => {
            schedule::request(&Connection::new(operator)?.nodes, output).await
        }
        (Some(BackupCommand::Rescue(args)), None) => rescue::run(args, operator, output).await,
        (Some(BackupCommand::Extract(args)), None) => {
            extract(args, &Connection::new(operator)?, output).await
        }
        _ => Err(Failure::usage("--to takes a backup; it does not go with a further command")),
    }
}

async fn take(to: &str, connection: &Connection, output: &Output) -> Result<(), Failure> {
    let trust = Trust::load(&connection.signer()?.ca)?;
    let signer = Signer::load(connection.signer()?, &trust)?;
    let archive = Archive::create(to)?;
    let bar = Bar::new(output);
    let report = |event| bar.show(event);
    let taken = backup::take(&archive, &connection.nodes, &signer, &trust, &report).await?;
    bar.clear();
    let (manifest, chunks) = (&taken.manifest, &taken.chunks);
    output.result(
        format!(
            "{}: {}, {} rows in {} groups; {} written, {} shared with earlier backups; read back",
            taken.name,
            counted(manifest.wallets(), "wallet"),
            rows(manifest),
            manifest.groups.len(),
            HumanBytes(chunks.written_bytes),
            HumanBytes(chunks.shared_bytes),
        ),
        &json!({
            "backup": taken.name,
            "hash": hex::encode(taken.hash),
            "contents": contents(manifest),
            "written_chunks": chunks.written,
            "written_bytes": chunks.written_bytes,
            "shared_chunks": chunks.shared,
            "shared_bytes": chunks.shared_bytes,
        }),
    );
    warn_unless_recorded(backup::record_backup(&connection.nodes, &taken).await, output);
    Ok(())
}

async fn verify(
    source: SourceArgs,
    epoch_key: Option<PathBuf>,
    operator: &OperatorArgs,
    output: &Output,
) -> Result<(), Failure> {
    let connection = operator.names_cluster().then(|| Connection::new(operator)).transpose()?;
    let trust = source.signers.trust(|| operator.ca())?;
    let archive = Archive::open(&source.from)?;
    let found = backup::find(&archive, &trust, source.backup.as_deref()).await?;
    let program = std::env::current_exe()?;
    let bar = Bar::new(output);
    let keys = match (&epoch_key, &connection) {
        (Some(file), _) => KeySource::File(file),
        (None, Some(connection)) => KeySource::Cluster(&connection.nodes),
        (None, None) => {
            let hint = "name the cluster with --endpoints, or its key file with --epoch-key";
            return Err(Failure::usage(format!("a backup is verified only with its key; {hint}")));
        }
    };
    let drilled =
        backup::drill(&archive, &found, &trust, keys, program, &|event| bar.show(event)).await;
    bar.clear();
    // A wrong key file says nothing about the backup.
    let is_about_file = epoch_key.is_some() && matches!(drilled, Err(BackupError::Keys(_)));
    if let Some(connection) = connection.as_ref().filter(|_| !is_about_file) {
        let recorded = backup::record_own_drill(&connection.nodes, &found, &drilled).await;
        warn_unless_recorded(recorded, output);
    }
    let drilled = drilled?;
    if epoch_key.is_some() && drilled.keys == 0 {
        output.warning(
            "your key file is NOT tested, because this backup has no wallet; repeat the drill with a backup that has one",
        );
    }
    output.result(
        format!(
            "{} restores completely: {} rows, the heads of {} and the audit logs of {} groups are equal; the data keys of {} sample wallets open; restoring {} took {:.1} s",
            found.name, drilled.rows, counted(drilled.wallets, "wallet"), drilled.groups, drilled.keys,
            HumanBytes(drilled.bytes), drilled.restore_ms as f64 / 1e3
        ),
        &json!({
            "verified": found.name, "hash": hex::encode(found.hash), "groups": drilled.groups,
            "rows": drilled.rows, "wallets": drilled.wallets, "leaves": drilled.leaves, "keys": drilled.keys,
            "bytes": drilled.bytes, "restore_ms": drilled.restore_ms,
        }),
    );
    Ok(())
}

async fn extract(
    args: ExtractArgs,
    connection: &Connection,
    output: &Output,
) -> Result<(), Failure> {
    let ExtractArgs { wallet, source, reason, out } = args;
    // A failure after the request would use up the approval.
    if out.exists() {
        return Err(Failure::usage(format!("{} exists; name another file", out.display())));
    }
    let unwritable =
        |error| Failure::usage(format!("{} cannot be written: {error}", out.display()));
    let draft = Draft::with_random_name(&out, Access::Private).map_err(unwritable)?;
    let trust = source.signers.trust(|| Ok(connection.ca.clone()))?;
    let archive = Archive::open(&source.from)?;
    let found = backup::find(&archive, &trust, source.backup.as_deref()).await?;
    let backup::Extract { seq, file } =
        backup::extract(&archive, &found, wallet, &reason, &connection.nodes).await?;
    draft.write(&file).and_then(Draft::commit_new).map_err(unwritable)?;
    output.result(
        format!(
            "{} has head {seq} of the wallet, from {}; its owner reads it with `holdfast wallet restore`",
            out.display(),
            found.name
        ),
        &json!({ "extract": out.to_string_lossy(), "backup": found.name, "seq": seq, "bytes": file.len() }),
    );
    Ok(())
}

async fn list(archive: &Archive, trust: &Trust, output: &Output) -> Result<(), Failure> {
    let listed = backup::list(archive, trust).await?;
    let mut text = format!(
        "{:<30} {:>10} {:>12} {:>12}  {:<32}  {:<7}  KEY EPOCHS",
        "BACKUP", "WALLETS", "ROWS", "SIZE", "CLUSTER", "VERSION"
    );
    let mut backups = Vec::new();
    let mut damaged = None;
    for backup::ListedBackup { name, manifest, damage } in listed {
        match manifest {
            Ok(manifest) => {
                text += &format!(
                    "\n{name:<30} {:>10} {:>12} {:>12}  {}  {:<7}  {}",
                    manifest.wallets(),
                    rows(&manifest),
                    HumanBytes(manifest.bytes()).to_string(),
                    manifest.cluster,
                    manifest.release.escape_debug().to_string(),
                    manifest.epochs.map_or("unknown".into(), |epochs| epochs.to_string()),
                );
                let mut entry = json!({ "backup": name, "contents": contents(&manifest) });
                if let Some(error) = damage {
                    text += &format!("  DAMAGED: {error}");
                    entry["error"] = error.to_string().into();
                    damaged.get_or_insert(error);
                }
                backups.push(entry);
            }
            Err(error) => {
                text += &format!("\n{name:<30} UNUSABLE: {error}");
                backups.push(json!({ "backup": name, "error": error.to_string() }));
                damaged.get_or_insert(error);
            }
        }
    }
    output.result(text, &json!({ "backups": backups }));
    damaged.map_or(Ok(()), |error| Err(error.into()))
}

pub(super) async fn journal(
    args: JournalArgs,
    connection: &Connection,
    output: &Output,
) -> Result<(), Failure> {
    let trust = Trust::with_earlier(&connection.signer()?.ca, args.backup_ca.as_deref())?;
    let signer = Signer::load(connection.signer()?, &trust)?;
    let archive = Archive::create(&args.to)?;
    let nodes = &connection.nodes;
    let mut writer = JournalWriter::open(&archive, nodes, &trust).await?;
    loop {
        match writer.advance(nodes, &signer).await {
            Ok(round) if round.segments > 0 || !args.follow => output.result(
                format!("{} membership changes stored; the journal is complete up to now", round.deltas),
                &json!({
                    "facts": round.deltas, "segments": round.segments, "reaches_ms": round.reaches_ms,
                }),
            ),
            Ok(_) => {}
            Err(error) if args.follow && is_transient(&error) => {
                output.note(format!("{}; trying again", Failure::from(error).message()));
            }
            Err(error) => return Err(error.into()),
        }
        for segment in writer.take_damage() {
            output.warning(
                "the journal goes on, but earlier backups may need a damaged file; take a backup",
            );
            if !args.follow {
                return Err(segment.error.into());
            }
            output.warning(&segment.error.to_string());
        }
        if !args.follow {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_secs(args.every)).await;
    }
}

/// Returns "1 group" or "2 groups".
fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Whether the journal is continued after this error: it survives outages of nodes and of the archive.
fn is_transient(error: &BackupError) -> bool {
    error.is_transient() || matches!(error, BackupError::Archive(_))
}

pub(super) async fn restore(
    args: RestoreArgs,
    connection: &Connection,
    output: &Output,
) -> Result<(), Failure> {
    let source = args.source;
    let trust = source.signers.trust(|| Ok(connection.ca.clone()))?;
    let archive = Archive::open(&source.from)?;
    let journal = match (&args.journal, args.without_journal) {
        (Some(location), _) => Journal::In(Archive::open(location)?),
        (None, true) => Journal::Waived,
        (None, false) => Journal::Unspecified,
    };
    let bar = Bar::new(output);
    let report = |event| bar.show(event);
    let found = match &source.backup {
        Some(name) => backup::find(&archive, &trust, Some(name)).await?,
        None => backup::find_for_restore(&archive, &trust, &report).await?,
    };
    if found.name != found.newest {
        output.note(format!("{} is newer than the backup that was named", found.newest));
    }
    let nodes = &connection.nodes;
    let part = args.part.unwrap_or(backup::Part::WHOLE);
    let restored =
        backup::restore(&archive, &found, part, &journal, &trust, nodes, &report).await?;
    bar.clear();
    let skipped = restored.skipped_groups;
    let skipped_groups = counted(skipped as u64, "group");
    let applied = match restored.journal {
        None => "without a journal".to_owned(),
        Some(_) if skipped > 0 => format!("with the journal of another run in {skipped_groups}"),
        Some(reach) if part != backup::Part::WHOLE => format!(
            "and its share of the journal, which has {} for all parts and reaches at least to {}",
            counted(reach.deltas, "membership change"),
            backup::time_text(reach.reaches_ms)
        ),
        Some(reach) => format!(
            "and {} of the journal, which reaches at least to {}",
            counted(reach.deltas, "membership change"),
            backup::time_text(reach.reaches_ms)
        ),
    };
    if skipped > 0 {
        let them = if skipped == 1 { "it" } else { "them" };
        output.warning(&format!(
            "another run has restored {skipped_groups}, and this run has not changed {them}; a later journal needs a fresh cluster"
        ));
    }
    // A journal without changes is written once a day.
    let day_before_ms = found.manifest.created_ms.saturating_sub(86_400_000);
    if restored.journal.is_some_and(|reach| reach.is_rescued) {
        output.warning(&format!("the journal is from a rescue; {}", rescue::MAY_BE_MISSING));
    } else if restored.journal.is_some_and(|reach| reach.is_closed) {
        output.warning("the journal was closed when the cluster lost archived changes, and lacks all later revocations; look for newer archives");
    } else if restored.journal.is_some_and(|reach| reach.reaches_ms < day_before_ms) {
        output.warning("the journal was last written over a day before the backup began; check that there is no newer one");
    }
    let mut subject = found.name.clone();
    if part != backup::Part::WHOLE {
        subject = format!("part {part} of {subject}");
        output.note("the restore is complete when every part is restored");
    }
    output.result(
        format!(
            "{subject} is restored: {}, {} rows, {applied}; the data keys of {} sample wallets open",
            counted(restored.wallets, "wallet"), restored.rows, restored.keys
        ),
        &json!({
            "restored": found.name, "hash": hex::encode(found.hash), "rows": restored.rows,
            "wallets": restored.wallets, "keys": restored.keys, "part": part.to_string(),
            "journal": restored.journal.map(|reach| {
                json!({ "facts": reach.deltas, "reaches_ms": reach.reaches_ms })
            }),
        }),
    );
    Ok(())
}

fn rows(manifest: &Manifest) -> u64 {
    manifest.groups.iter().map(|group| group.summary.rows).sum()
}

fn contents(manifest: &Manifest) -> Value {
    json!({
        "cluster": manifest.cluster.to_string(),
        "created_ms": manifest.created_ms,
        "release": manifest.release,
        "wallet_groups": manifest.wallet_groups,
        "wallets": manifest.wallets(),
        "rows": rows(manifest),
        "bytes": manifest.bytes(),
        "epochs": manifest.epochs.map(|epochs| json!({ "first": epochs.first, "last": epochs.last })),
    })
}

/// A backup remains valid if the cluster cannot record it, so this only prints a note.
fn warn_unless_recorded(recorded: Result<(), BackupError>, output: &Output) {
    if let Err(error) = recorded {
        let reason = Failure::from(error).message();
        output.note(format!("the cluster could not record the outcome: {reason}"));
    }
}
