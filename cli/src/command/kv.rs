//! `holdfast kv`: key-value calls, with a secret file or a profile.

mod prompt;
mod read;
mod secret_file;
mod write;

use super::wallet::ProfileArgs;
use crate::{failure::Failure, output::Output};
use clap::Subcommand;
use client::Doubt;

const EXIT_MISSING: u8 = 5;
const EXIT_MISMATCH: u8 = 6;
const EXIT_UNKNOWN: u8 = 7;

/// Arguments of `holdfast kv`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Further exit codes: 5 the name is missing, 6 the condition does not hold, 7 the write may have taken effect."
)]
pub(crate) struct KvArgs {
    #[command(flatten)]
    profile: ProfileArgs,
    #[command(subcommand)]
    command: KvCommand,
}

#[derive(Debug, Subcommand)]
enum KvCommand {
    /// Create a wallet for a service, and write its secret file.
    Create(secret_file::CreateArgs),
    /// Write a value to standard output. With --json, also its version.
    Get {
        /// The entry's name.
        name: String,
    },
    /// Store a value, and print its version.
    Put(write::PutArgs),
    /// Delete an entry, or all with a prefix.
    Delete(write::DeleteArgs),
    /// List names. With --json, also values and versions.
    List(read::PrefixArgs),
    /// Print the present entries and then their changes, until Ctrl-C.
    Watch(read::PrefixArgs),
    /// Find out whether a write that ended with 7 took effect.
    Resolve {
        /// The text in its error.
        doubt: Doubt,
    },
    /// Write a new secret file with the recovery code. Earlier files and all devices are revoked.
    Recover(secret_file::RecoverArgs),
}

pub(crate) async fn run(args: KvArgs, output: &Output) -> Result<(), Failure> {
    let command = run_command(args.command, &args.profile, output);
    args.profile.run(Box::pin(command), output).await
}

async fn run_command(
    command: KvCommand,
    profile: &ProfileArgs,
    output: &Output,
) -> Result<(), Failure> {
    let store = async { profile.open_device().await.map(|wallet| wallet.key_value()) };
    match command {
        KvCommand::Create(args) => secret_file::create(profile, args, output).await,
        KvCommand::Recover(args) => secret_file::recover(profile, args, output).await,
        KvCommand::Get { name } => read::get(&store.await?, &name, output).await,
        KvCommand::List(args) => read::list(&store.await?, &args, output).await,
        KvCommand::Watch(args) => read::watch(&store.await?, &args, output).await,
        KvCommand::Put(args) => write::put(&store.await?, args, output).await,
        KvCommand::Delete(args) => write::delete(&store.await?, args, output).await,
        KvCommand::Resolve { doubt } => write::resolve(&store.await?, &doubt, output).await,
    }
}

fn missing(name: &str) -> Failure {
    Failure::refused(format!("no entry has the name {name:?}")).with_exit_code(EXIT_MISSING)
}
