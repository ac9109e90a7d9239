//! An HTTP service that keeps a Holdfast wallet for each of its users. docs/back-ends.md explains it.
//!
//! Any number of replicas run at once, and none has a disk. All act as the same device of a wallet: they share its
//! saved state in PostgreSQL, and the data key that opens it.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program")]

mod database;
mod escrow;
mod failure;
mod maintenance;
mod records;
mod routes;

use std::{fs, net::SocketAddr, num::NonZeroUsize, path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand};
use client::{Client, Deadlines, Secret32, Users, UsersOptions};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use crate::{database::Database, escrow::Escrow, maintenance::for_all};

/// Time for running requests after a signal to stop.
const DRAIN: Duration = Duration::from_secs(25);

/// Keeps a Holdfast wallet for each user.
#[derive(Parser)]
struct Args {
    /// The nodes of the cluster, as https://HOST:PORT, separated by commas.
    #[arg(long, required = true, value_delimiter = ',')]
    endpoints: Vec<String>,
    /// The cluster's CA certificate. The default is the system's roots.
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// PostgreSQL, as postgres://USER:PASSWORD@HOST/NAME.
    #[arg(long, value_name = "URL", env = "DATABASE_URL", hide_env_values = true)]
    database: String,
    /// Data keys of 64 hex digits, one in each line. The first protects new wallets.
    #[arg(long, value_name = "FILE")]
    data_keys: PathBuf,
    /// Time limit for each call to the cluster, in seconds.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    deadline_s: u64,
    /// Most wallets that stay open.
    #[arg(long, value_name = "N", default_value = "10000")]
    open_wallets: NonZeroUsize,
    /// Also opens states that are bound to no user. Give it only until `bind-states` has succeeded.
    #[arg(long)]
    allow_unbound: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Runs a replica until SIGTERM or Ctrl-C.
    Serve {
        /// The address for HTTP.
        #[arg(long, default_value = "127.0.0.1:8080")]
        listen: SocketAddr,
        /// The bearer token that callers must send.
        #[arg(long, value_name = "FILE")]
        token: PathBuf,
        /// The cluster's registration token, unless its registration is open.
        #[arg(long, value_name = "FILE")]
        registration_token: Option<PathBuf>,
        /// The escrow's public RSA key, in DER. Without it, `erase` cannot use a recovery code that was deleted.
        #[arg(long, value_name = "FILE")]
        escrow: Option<PathBuf>,
    },
    /// Erases a user's wallet and row for good, and prints the certificate.
    Erase {
        /// The user's name.
        user: String,
        /// The escrow's private key, as PKCS #8 in DER.
        #[arg(long, value_name = "FILE")]
        escrow_key: Option<PathBuf>,
    },
    /// Binds the states that an earlier version has saved to their users.
    BindStates,
    /// Protects all wallets with the first data key.
    RotateKey,
    /// Accepts the older wallets of a cluster that was restored from a backup.
    AcceptRestore,
}

#[tokio::main]
async fn main() -> Result<()> {
    let args = Args::parse();
    let mut keys = read_keys(args.data_keys)?;
    let mut options = UsersOptions::new(keys.remove(0));
    options.other_keys = keys;
    options.open_wallets = args.open_wallets;
    options.allows_unbound = args.allow_unbound;
    let overall = Duration::from_secs(args.deadline_s);
    // A silent node must leave time for the others.
    let deadlines = Deadlines { overall, attempt: overall / 3, ..Deadlines::default() };
    let mut cluster = Client::builder().endpoints(args.endpoints).deadlines(deadlines);
    if let Some(ca) = args.ca {
        cluster = cluster.ca_file(ca)?;
    }
    let database = Arc::new(Database::open(&args.database).await?);
    let users = Users::new(&cluster.build()?, database.clone(), options);
    match args.command {
        Command::Serve { listen, token, registration_token, escrow } => {
            let registration_token = registration_token.map(read_token).transpose()?;
            let service = routes::Service {
                users,
                database,
                escrow: escrow.as_deref().map(Escrow::read).transpose()?,
                token: read_token(token)?,
                registration_token: registration_token.unwrap_or_default(),
                streams: Default::default(),
                stopping: CancellationToken::new(),
            };
            serve(service, listen).await
        }
        Command::Erase { user, escrow_key } => {
            maintenance::erase(&users, &database, &user, escrow_key.as_deref()).await
        }
        Command::BindStates => maintenance::bind_states(&users, &database).await,
        Command::RotateKey => {
            for_all(&database, async |name| Ok(users.rotate_key(name).await?)).await
        }
        Command::AcceptRestore => {
            for_all(&database, async |name| maintenance::accept_restore(&users, name).await).await
        }
    }
}

async fn serve(service: routes::Service, address: SocketAddr) -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let listener = TcpListener::bind(address).await.context(format!("listen at {address}"))?;
    println!("listening at http://{}", listener.local_addr()?);

    let stopping = service.stopping.clone();
    let server = axum::serve(listener, routes::router(service))
        .with_graceful_shutdown(stopping.clone().cancelled_owned());
    let server = tokio::spawn(server.into_future());
    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    stopping.cancel();
    Ok(tokio::time::timeout(DRAIN, server).await.context("finish the running requests")???)
}

fn read_token(file: PathBuf) -> Result<String> {
    let text = fs::read_to_string(&file).context(format!("read {}", file.display()))?;
    ensure!(!text.trim().is_empty(), "{} is empty; write a token into it", file.display());
    Ok(text.trim().to_owned())
}

/// Returns at least one key.
fn read_keys(file: PathBuf) -> Result<Vec<Secret32>> {
    let name = file.display();
    let text = Zeroizing::new(fs::read_to_string(&file).context(format!("read {name}"))?);
    let parse = |line| Secret32::from_slice(&Zeroizing::new(hex::decode(line).ok()?));
    let keys: Option<Vec<_>> = text.split_whitespace().map(parse).collect();
    let advice = format!("{name} needs one key in each line; `openssl rand -hex 32` makes one");
    keys.filter(|keys| !keys.is_empty()).context(advice)
}
