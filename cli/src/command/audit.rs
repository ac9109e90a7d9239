//! `holdfast audit`: verifies the audit log, receipts and certificates, and proves actions.

use super::wallet::ProfileArgs;
use crate::{failure::Failure, login, output::Output};
use anyhow::Context;
use audit::{Verifier, checkpoint::Checkpoint, evidence::Evidence};
use clap::Subcommand;
use node::{
    error::FileError,
    files::{authorities, read_text},
};
use ops::{
    audit::{Finding, Source, verify},
    backup::time_text,
    cluster::{
        admin::{OperatorFiles, operator_tls, tls_config},
        nodes::Nodes,
    },
};
use serde_json::{Map, json};
use std::path::{Path, PathBuf};
use types::GroupId;

#[derive(Debug, Subcommand)]
pub(crate) enum AuditCommand {
    /// Check every leaf, and report changed, missing, reordered and forked ones.
    Verify {
        #[command(flatten)]
        source: SourceArgs,
        /// A file with checkpoints that you have kept. The log must extend them.
        #[arg(long, value_name = "CHECKPOINT")]
        against: Vec<PathBuf>,
        /// Key of a cosigner whose signature is required.
        #[arg(long = "cosigner", visible_alias = "witness", value_name = "KEY")]
        cosigners: Vec<Verifier>,
    },
    /// Show the key of the log. Keep it, and pass it as --log-key.
    Key {
        #[command(flatten)]
        source: SourceArgs,
        /// Also show the origin of each log. A cosigner must know them all.
        #[arg(long)]
        origins: bool,
    },
    /// Show the newest checkpoints of all groups, to be kept for --against.
    Checkpoints(SourceArgs),
    /// List the leaves of a group. Group 0 has the actions of staff, and group 1 those on keys.
    List {
        #[command(flatten)]
        source: SourceArgs,
        /// The group.
        #[arg(long, value_name = "N", default_value_t = 0)]
        group: u32,
        /// The first leaf.
        #[arg(long, value_name = "N", default_value_t = 0)]
        first: u64,
    },
    /// Write the proof of one action to standard output.
    #[command(subcommand)]
    Prove(ProveCommand),
    /// Check a receipt, an erasure certificate or a proof, offline.
    VerifyReceipt {
        /// The file.
        file: PathBuf,
        /// The key of the log.
        #[arg(long, value_name = "KEY", env = "HOLDFAST_LOG_KEY", hide_env_values = true)]
        log_key: Verifier,
        /// Key of a cosigner whose signature is required.
        #[arg(long = "cosigner", visible_alias = "witness", value_name = "KEY")]
        cosigners: Vec<Verifier>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ProveCommand {
    /// An action on your wallet. The proof reveals no other.
    Action {
        /// Its id in `wallet history`, or the beginning of that.
        id: String,
        #[command(flatten)]
        profile: ProfileArgs,
    },
    /// Any leaf, such as an action of staff.
    Leaf {
        /// Its number in `audit list`.
        leaf: u64,
        /// Its group.
        #[arg(long, value_name = "N", default_value_t = 0)]
        group: u32,
        #[command(flatten)]
        source: SourceArgs,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct SourceArgs {
    /// An export, or a URL such as https://HOST:PORT/audit.
    #[arg(long, value_name = "DIR|S3|URL")]
    from: String,
    /// The key that must have signed the log. Default: the one that the source names.
    #[arg(long, value_name = "KEY", env = "HOLDFAST_LOG_KEY", hide_env_values = true)]
    log_key: Option<Verifier>,
    /// CA certificate of the URL. Default: the authorities of the system.
    #[arg(long, value_name = "FILE", env = "HOLDFAST_CA", hide_env_values = true)]
    ca: Option<PathBuf>,
    /// An operator's certificate, for a node whose log is not public.
    #[arg(long, value_name = "FILE", env = "HOLDFAST_CERT", hide_env_values = true, requires_all = ["ca", "key"])]
    cert: Option<PathBuf>,
    /// Its key.
    #[arg(long, value_name = "FILE", env = "HOLDFAST_KEY", hide_env_values = true)]
    key: Option<PathBuf>,
    /// File of `admin login`, in place of a certificate.
    #[arg(
        long,
        value_name = "FILE",
        env = "HOLDFAST_LOGIN",
        hide_env_values = true,
        requires = "ca"
    )]
    login: Option<PathBuf>,
}

impl SourceArgs {
    async fn open(&self) -> Result<(Source, audit::checkpoint::Index), Failure> {
        let (ca, is_url) = (self.ca.clone().unwrap_or_default(), self.from.starts_with("https://"));
        let endpoint = self.from.trim_end_matches('/').strip_suffix("/audit").filter(|_| is_url);
        let node = endpoint.map(|endpoint| vec![endpoint.to_owned()]);
        let source = match (node, &self.login, self.cert.clone().zip(self.key.clone())) {
            (Some(node), Some(file), _) => {
                Source::Node(Nodes::with_login(node, tls_config(&ca, None)?, login::load(file)?))
            }
            (Some(node), None, Some((cert, key))) => {
                crate::passphrase::check_path(&key, "--key")?;
                Source::Node(Nodes::new(node, operator_tls(&OperatorFiles { ca, cert, key })?))
            }
            _ => {
                Source::open(&self.from, if is_url { authorities(&ca)? } else { None }.as_deref())?
            }
        };
        let index = source.index(self.log_key.as_ref()).await?;
        Ok((source, index))
    }
}

pub(crate) async fn run(command: AuditCommand, output: &Output) -> Result<(), Failure> {
    match command {
        AuditCommand::Verify { source, against, cosigners } => {
            verify_log(&source, &against, &cosigners, output).await?
        }
        AuditCommand::Key { source, origins: shows_origins } => {
            let index = source.open().await?.1;
            let origins = Vec::from_iter(
                (0..index.logs).map(|group| Checkpoint::origin(&index.key, GroupId(group))),
            );
            let key = index.key.to_string();
            output.result(&key, &json!({ "log_key": key, "origins": origins }));
            origins.iter().filter(|_| shows_origins).for_each(|origin| output.text(origin));
        }
        AuditCommand::Checkpoints(source) => {
            let (source, index) = source.open().await?;
            for group in 0..index.logs {
                let note = source.log(&index.key, GroupId(group)).await?.note;
                output.result(note.trim_end(), &json!({ "group": group, "checkpoint": note }));
            }
        }
        AuditCommand::List { source, group, mut first } => {
            let (source, index) = source.open().await?;
            let log = source.log(&index.key, known_group(group, index.logs)?).await?;
            while first < log.checkpoint.size {
                for leaf in log.leaves(first).await? {
                    let token = hex::encode(leaf.token);
                    let text = if leaf.text.is_empty() {
                        token.clone()
                    } else {
                        leaf.text.replace(char::is_control, " ")
                    };
                    output.result(format!("{:>6} {} {text}", leaf.number, time_text(leaf.time_ms)), &json!({ "leaf": leaf.number, "time_ms": leaf.time_ms, "token": token, "text": leaf.text }));
                    first += 1;
                }
            }
        }
        AuditCommand::Prove(command) => {
            let proof = prove(command).await?;
            output.result(proof.trim_end(), &json!({ "proof": proof }));
        }
        AuditCommand::VerifyReceipt { file, log_key, cosigners } => {
            let verified = Evidence::verify(&read_text(&file)?, &log_key, &cosigners);
            let Evidence { kind, mut facts, leaves } = verified
                .with_context(|| format!("{} is not valid", file.display()))
                .map_err(Failure::integrity)?;
            facts.extend(leaves.first().map(|leaf| {
                ("leaf".into(), format!("{} in the log of group {}", leaf.number, leaf.group))
            }));
            let events = leaves.iter().filter(|leaf| !leaf.text.is_empty());
            facts.extend(events.map(|leaf| ("event".into(), leaf.text.clone())));
            let mut text = format!("the {kind} is valid");
            for (name, value) in &facts {
                text += &format!("\n{name:<14} {}", value.replace(char::is_control, " "));
            }
            let facts: Map<_, _> =
                facts.into_iter().map(|(name, value)| (name, value.into())).collect();
            output.result(text, &json!({ "kind": kind, "facts": facts }));
        }
    }
    Ok(())
}

fn known_group(group: u32, logs: u32) -> Result<GroupId, Failure> {
    if group < logs {
        Ok(GroupId(group))
    } else {
        Err(Failure::usage(format!("--group is {group}; the cluster has {logs} groups, from 0")))
    }
}

async fn prove(command: ProveCommand) -> Result<String, Failure> {
    match command {
        ProveCommand::Leaf { leaf, group, source } => {
            let (source, index) = source.open().await?;
            let log = source.log(&index.key, known_group(group, index.logs)?).await?;
            Ok(log.prove(leaf).await?.to_string())
        }
        ProveCommand::Action { id, profile } => {
            let wallet = profile.open_device().await?;
            let mut actions = wallet.history().await?;
            actions.retain(|action| action.id.starts_with(&id));
            let [action] = &actions[..] else {
                return Err(Failure::usage(format!(
                    "{} actions have an id that begins with {id}; see `holdfast wallet history`",
                    actions.len()
                )));
            };
            Ok(wallet.prove(action).await?)
        }
    }
}

/// The checkpoints in a file. Each ends with its last signature.
fn checkpoints(file: &Path, key: &Verifier) -> Result<Vec<Checkpoint>, Failure> {
    let (text, is_signature) = (read_text(file)?, |line: &&str| line.starts_with("— "));
    let lines = Vec::from_iter(text.split_inclusive('\n'));
    if !lines.iter().any(is_signature) {
        let problem = "has no checkpoint; write some with `holdfast audit checkpoints`";
        return Err(FileError::new(file, problem).into());
    }
    let notes = lines.chunk_by(|line, next| !is_signature(line) || is_signature(next));
    let opened: Result<_, _> = notes.map(|note| Checkpoint::open(&note.concat(), key)).collect();
    opened
        .with_context(|| format!("{} is altered, or the source has another log", file.display()))
        .map_err(Failure::integrity)
}

async fn verify_log(
    args: &SourceArgs,
    files: &[PathBuf],
    cosigners: &[Verifier],
    output: &Output,
) -> Result<(), Failure> {
    let ((source, index), mut against) = (args.open().await?, Vec::new());
    if cosigners.contains(&index.key) {
        let problem = "--cosigner names the log's own key; name the key of a cosigner";
        return Err(Failure::usage(problem));
    }
    for file in files {
        against.extend(checkpoints(file, &index.key)?);
    }
    if args.log_key.is_none() && against.is_empty() {
        output.warning(
            "the source itself names the key; pass --log-key or --against to notice a replaced log",
        );
    }
    let verified = verify(&source, &index, &against, cosigners).await?;
    let line = |Finding { kind, group, leaves, file }: &Finding| {
        let leaves = match leaves.end - leaves.start {
            0 => String::new(),
            1 => format!(", leaf {}", leaves.start),
            _ => format!(", leaves {} to {}", leaves.start, leaves.end - 1),
        };
        format!("{}: group {group}{leaves} ({file})", format!("{kind:?}").to_lowercase())
    };
    if verified.findings.is_empty() {
        output.result(
            format!(
                "intact: {} leaves in {} logs match {} checkpoints",
                verified.leaves, index.logs, verified.checkpoints
            ),
            &verified,
        );
        return Ok(());
    }
    output.result(Vec::from_iter(verified.findings.iter().map(line)).join("\n"), &verified);
    Err(Failure::integrity(
        "the log is not intact; keep this copy and your checkpoints as evidence",
    ))
}
