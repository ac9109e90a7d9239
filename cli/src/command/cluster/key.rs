//! `cluster key split` and `cluster key advance`.

use crate::{
    failure::Failure,
    output::Output,
    passphrase::{passphrase, read_file},
};
use clap::{Subcommand, value_parser};
use node::epoch_key::{self, Opening};
use ops::cluster::files::{make_dir, write_secret};
use serde_json::json;
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Write a copy that some of several people unlock together, and a share for each of them.
    Split {
        #[command(flatten)]
        key: KeyArgs,
        /// Number of shares that unlock it.
        #[arg(long, value_name = "K", value_parser = value_parser!(u8).range(2..))]
        threshold: u8,
        /// Number of shares.
        #[arg(long, value_name = "N")]
        shares: u8,
        /// A new directory for epoch.key and the shares.
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
    },
    /// Overwrite a copy, so that it opens no epoch that the cluster has destroyed. This cannot be undone.
    Advance {
        #[command(flatten)]
        key: KeyArgs,
        /// The oldest epoch that `admin keys status` shows as neither destroyed nor destroying.
        #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=100_000))]
        epoch: u32,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct KeyArgs {
    /// The key file.
    file: PathBuf,
    /// File with its passphrase (mode 0600), if it has one.
    #[arg(long, value_name = "FILE", conflicts_with = "share_files")]
    passphrase_file: Option<PathBuf>,
    /// File with one of its shares (mode 0600), if it has them.
    #[arg(long = "share-file", value_name = "FILE")]
    share_files: Vec<PathBuf>,
}

impl KeyArgs {
    fn opening(&self) -> Result<Opening, Failure> {
        Ok(match &self.passphrase_file {
            Some(file) => Opening::Passphrase(passphrase(Some(file), "the epoch key")?),
            None if self.share_files.is_empty() => Opening::Plain,
            None => {
                let shares = self.share_files.iter().map(|file| read_file(file, "--share-file"));
                Opening::Shares(shares.collect::<Result<_, _>>()?)
            }
        })
    }
}

pub(super) fn run(command: KeyCommand, output: &Output) -> Result<(), Failure> {
    match command {
        KeyCommand::Split { threshold, shares, .. } if shares < threshold => {
            return Err(Failure::usage("--shares must be at least --threshold"));
        }
        KeyCommand::Split { key, threshold, shares, to } => {
            let (file, texts) = epoch_key::split(&key.file, &key.opening()?, threshold, shares)?;
            make_dir(&to)?;
            for (n, text) in (1_u32..).zip(texts) {
                write_secret(&to.join(format!("share-{n}")), text.expose())?;
            }
            write_secret(&to.join("epoch.key"), file.expose())?;
            let text = format!(
                "Wrote epoch.key and {shares} shares into {}; any {threshold} unlock it.\n\
                 Give each share to another person. Then replace every copy of the old file, and set epoch_key.source = \"shamir\".",
                to.display()
            );
            output.result(text, &json!({ "dir": to, "threshold": threshold, "shares": shares }));
        }
        KeyCommand::Advance { key, epoch } => {
            epoch_key::advance(&key.file, &key.opening()?, epoch)?;
            output.result(
                format!("{} opens no epoch before {epoch}", key.file.display()),
                &json!({ "file": key.file, "epoch": epoch }),
            );
        }
    }
    Ok(())
}
