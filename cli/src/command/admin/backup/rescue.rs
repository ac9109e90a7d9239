//! `holdfast admin backup rescue`: a backup and a journal from the directory of a stopped node.

use super::{contents, rows};
use crate::command::admin::{connection::OperatorArgs, progress::Bar};
use crate::{failure::Failure, output::Output};
use ops::backup::{self, RescueReport, RescuedGroup, Signer, Trust, time_text};
use serde_json::json;
use std::path::PathBuf;

pub(super) const MAY_BE_MISSING: &str = "later writes and revocations may be missing, because the node may have been \
    behind the cluster: a revoked device would be let in again, and an erased wallet would return";

#[derive(Debug, clap::Args)]
pub(super) struct RescueArgs {
    /// The data directory of a stopped node, which is only read. With several, each group comes from its newest intact
    /// copy.
    #[arg(long, value_name = "DIR", required = true)]
    data: Vec<PathBuf>,
    /// A new archive for the backup and the journal: a directory, or s3://BUCKET/PREFIX.
    #[arg(long, value_name = "DIR|URL")]
    to: String,
    /// Leave out the wallets that are damaged or in no directory, instead of failing.
    #[arg(long)]
    partial: bool,
}

pub(super) async fn run(
    RescueArgs { data, to, partial }: RescueArgs,
    operator: &OperatorArgs,
    output: &Output,
) -> Result<(), Failure> {
    let files = operator.files()?;
    let trust = Trust::load(&files.ca)?;
    let signer = Signer::load(&files, &trust)?;
    let bar = Bar::new(output);
    let rescued = backup::rescue(&data, &to, partial, &signer, &trust, &|it| bar.show(it)).await;
    bar.clear();
    let RescueReport { name, manifest, groups, lost_slots, mut problems } = rescued?;
    let reaches_ms = groups.iter().map(|group| group.reaches_ms).max().unwrap_or(0);
    let mut text = format!(
        "{name}: {} and {} rows rescued, with their journal; read back\n\
         they reach to these entries, at most to {}:\n\
         GROUP  LAST ENTRY  ONLY IN LOG  LAST CHANGE",
        super::counted(manifest.wallets(), "wallet"),
        rows(&manifest),
        time_text(reaches_ms),
    );
    for &RescuedGroup { group, index, replayed, reaches_ms } in &groups {
        let time = if reaches_ms == 0 { "none".to_owned() } else { time_text(reaches_ms) };
        text += &format!("\n{group:>5}  {index:>10}  {replayed:>11}  {time}");
    }
    problems.push(MAY_BE_MISSING.to_owned());
    let lost_slots = Vec::from_iter(lost_slots.iter().map(|slot| slot.get()));
    let json = json!({
        "backup": name, "contents": contents(&manifest), "reaches_ms": reaches_ms, "groups": groups,
        "lost_slots": lost_slots, "warnings": problems,
    });
    output.result(text, &json);
    problems.iter().for_each(|problem| output.warning(problem));
    Ok(())
}
