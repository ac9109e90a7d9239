//! `wallet session`: exports a session token for other tools, and creates proofs with the key that it is
//! bound to.

use super::ProfileArgs;
use crate::{failure::Failure, output::Output};
use atomic_file::{Access, Draft};
use clap::Subcommand;
use client::ExportedSession;
use node::error::FileError;
use serde_json::json;
use std::path::PathBuf;

/// File in the profile with the token and its ephemeral key.
const FILE: &str = "session.json";

/// Arguments of `holdfast wallet session`.
#[derive(Debug, clap::Args)]
pub(super) struct SessionArgs {
    #[command(subcommand)]
    command: Option<SessionCommand>,
}

#[derive(Debug, Subcommand)]
enum SessionCommand {
    /// Print a proof (RFC 9449) for one request: the value of its `dpop` header.
    Proof {
        /// The HTTP method; `POST` on gRPC.
        method: String,
        /// The URL, or the method path on gRPC.
        url: String,
    },
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: SessionArgs,
    output: &Output,
) -> Result<(), Failure> {
    let file = profile.dir()?.join(FILE);
    match args.command {
        None => open(profile, file, output).await,
        Some(SessionCommand::Proof { method, url }) => {
            let bytes = node::files::read_secret(&file).map_err(|error| {
                Failure::from(error).context("there is no session; `wallet session` opens one")
            })?;
            let proof = ExportedSession::from_file(bytes.expose())?.proof(&method, &url)?;
            output.result(&proof, &json!({ "dpop": proof }));
            Ok(())
        }
    }
}

async fn open(profile: &ProfileArgs, file: PathBuf, output: &Output) -> Result<(), Failure> {
    let wallet = profile.open()?;
    let session = wallet.session().await?;
    // These settings have just worked, so the profile stores them.
    wallet.reconnect(wallet.settings()?)?;
    Draft::with_random_name(&file, Access::Private)
        .and_then(|draft| draft.write(session.to_file().expose())?.commit())
        .map_err(|error| FileError::new(&file, format_args!("cannot be written: {error}")))?;
    output.result(
        &session.token,
        &json!({
            "token": session.token, "wallet": session.wallet.to_string(),
            "expires": session.expires_s, "file": file,
        }),
    );
    Ok(())
}
