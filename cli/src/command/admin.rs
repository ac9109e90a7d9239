//! `holdfast admin`: commands for staff, with an operator's certificate or a login.

mod access;
mod backup;
mod bars;
mod connection;
mod force_quorum;
mod form;
mod keys;
mod leave;
mod progress;
mod schedule;
mod show;
mod slots;
mod status;
pub(crate) mod support;
mod switches;
mod wait;
mod wallets;
mod warnings;

use crate::{failure::Failure, login::LoginArgs, output::Output};
use clap::Subcommand;
use connection::{Connection, OperatorArgs};
use proto::admin::{BootstrapRequest, TransferRequest};
use serde_json::json;
use std::path::PathBuf;

/// Arguments of `holdfast admin`.
#[derive(Debug, clap::Args)]
pub(crate) struct AdminArgs {
    #[command(flatten)]
    operator: OperatorArgs,
    #[command(subcommand)]
    command: AdminCommand,
}

#[derive(Debug, clap::Args)]
struct BootstrapArgs {
    /// Peer addresses of all nodes, including the one that gets this request.
    #[arg(value_name = "HOST:PORT", required = true)]
    peers: Vec<String>,
    /// Number of wallet groups to start with. Default: one, or one for each node if there are more than five.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=4096))]
    wallet_groups: Option<u32>,
    /// Accept that the loss of one data centre can stop the cluster and lose acknowledged
    /// writes.
    #[arg(long)]
    allow_single_dc: bool,
    /// Residency region of the wallets, part of their ids.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=255))]
    region: u32,
}

impl From<BootstrapArgs> for BootstrapRequest {
    fn from(
        BootstrapArgs { peers, wallet_groups, allow_single_dc, region }: BootstrapArgs,
    ) -> Self {
        BootstrapRequest {
            peers,
            wallet_groups: wallet_groups.unwrap_or_default(),
            allow_single_dc,
            region,
        }
    }
}

#[derive(Debug, Subcommand)]
enum AdminCommand {
    /// Form a cluster of new nodes, once.
    Bootstrap(BootstrapArgs),
    /// Bootstrap a cluster of these nodes, or let the missing ones join. Can be repeated.
    Form(form::FormArgs),
    /// Add a new node to the cluster.
    Join {
        /// Its peer address.
        #[arg(value_name = "HOST:PORT")]
        peer: String,
    },
    /// Remove a node permanently. Its id is never used again.
    Remove(leave::LeaveArgs),
    /// Move all leaderships and replicas off a node, which stays registered.
    Drain(leave::LeaveArgs),
    /// Move the leadership of one group.
    Transfer {
        /// The group.
        #[arg(long, value_name = "N")]
        group: u32,
        /// Name of the new leader.
        #[arg(long, value_name = "NAME")]
        to: String,
    },
    /// Send the key-file passphrase or a share of the epoch key to the node of every given endpoint.
    Unlock(keys::UnlockArgs),
    /// Show, rotate and destroy key epochs, and test the seals.
    #[command(subcommand)]
    Keys(keys::KeysCommand),
    /// Log in at the cluster's identity provider.
    Login(LoginArgs),
    /// List, grant and revoke the roles of people and back ends.
    Roles {
        #[command(subcommand)]
        command: Option<access::RolesCommand>,
    },
    /// End all access of a member of staff, by certificate, role or group.
    Bar(bars::BarArgs),
    /// Lift a bar. With a login, this needs two people.
    Unbar(bars::BarArgs),
    /// List the barred staff.
    Bars,
    /// Issue a registration token for one wallet.
    Invite(wallets::InviteArgs),
    /// Show or change the limits of each wallet. A change needs two people.
    Limits(wallets::LimitsArgs),
    /// Check, inspect or erase one wallet. Its owner sees that in the history.
    #[command(subcommand)]
    Wallet(wallets::WalletCommand),
    /// Show the state of the cluster as one node sees it, or wait for a condition.
    Status(status::StatusArgs),
    /// List the nodes.
    Nodes,
    /// List the groups: leader, term, positions, voters with data centre and lag.
    Groups,
    /// List the slots and the size of each wallet group.
    Slots,
    /// Move slots with their wallets to another group, while clients use them.
    MoveSlots(slots::MoveArgs),
    /// Add or merge wallet groups, while clients use them.
    ResizeGroups(slots::ResizeArgs),
    /// Pause or resume growth, resizes, balancing, rewraps, scheduled rotations, drills and scrubs.
    #[command(subcommand)]
    Background(switches::BackgroundCommand),
    /// Hold the format level while you try an upgrade, or release it.
    #[command(subcommand)]
    FormatLevel(switches::LevelCommand),
    /// Take a backup of the whole cluster, verify it and sign it. Data stays encrypted.
    Backup(backup::BackupArgs),
    /// Archive revocations, erasures and key generations, which a restore must not undo.
    Journal(backup::JournalArgs),
    /// Continue without lost data centres if no majority is left.
    #[command(visible_alias = "recover")]
    ForceQuorum(force_quorum::ForceQuorumArgs),
    /// Restore a backup and the journal into a new cluster.
    Restore(backup::RestoreArgs),
    /// Write an archive for a support ticket: status, logs, metrics and settings, without secrets.
    Report {
        /// The new file; `-` for standard output. Default: holdfast-report-TIME.tar.gz.
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
    /// Send a report to a ticket system whenever Alertmanager calls, until the command is stopped.
    Webhook(support::WebhookArgs),
}

pub(crate) async fn run(args: AdminArgs, output: &Output) -> Result<(), Failure> {
    let command = match args.command {
        AdminCommand::Backup(backup) => return backup::run(backup, &args.operator, output).await,
        AdminCommand::Login(login) => return access::log_in(login, &args.operator, output).await,
        command => command,
    };
    let connection = Connection::new(&args.operator)?;
    let nodes = &connection.nodes;
    match command {
        AdminCommand::Bootstrap(cluster) => {
            show::bootstrapped(&nodes.bootstrap(cluster.into()).await?, output);
        }
        AdminCommand::Form(args) => form::run(args, nodes, output).await?,
        AdminCommand::Join { peer } => form::join(peer, nodes, output).await?,
        AdminCommand::Remove(args) => leave::remove(args, nodes, output).await?,
        AdminCommand::Drain(args) => leave::drain(args, nodes, output).await?,
        AdminCommand::Transfer { group, to } => {
            let request = TransferRequest { group, to: to.clone() };
            nodes.ask(request, async |mut node, request| node.transfer(request).await).await?;
            let json = json!({ "group": group, "leader": to });
            output.result(format!("{to} leads group {group}"), &json);
        }
        AdminCommand::Unlock(args) => keys::unlock(args, nodes, output).await?,
        AdminCommand::Keys(command) => keys::run(command, nodes, output).await?,
        AdminCommand::Roles { command } => access::roles(command, nodes, output).await?,
        AdminCommand::Bar(args) => bars::bar(args, nodes, output).await?,
        AdminCommand::Unbar(args) => bars::unbar(args, nodes, output).await?,
        AdminCommand::Bars => bars::list(nodes, output).await?,
        AdminCommand::Invite(args) => wallets::invite(args, nodes, output).await?,
        AdminCommand::Limits(args) => wallets::limits(args, nodes, output).await?,
        AdminCommand::Wallet(command) => wallets::run(command, nodes, output).await?,
        AdminCommand::Status(args) => status::run(args, &connection, output).await?,
        AdminCommand::Nodes => show::nodes(&status::best_known(nodes, output).await?.nodes, output),
        AdminCommand::Groups => {
            show::groups(&status::best_known(nodes, output).await?.groups, output)
        }
        AdminCommand::Slots => slots::list(nodes, output).await?,
        AdminCommand::ResizeGroups(args) => slots::resize(args, nodes, output).await?,
        AdminCommand::Background(command) => switches::background(command, nodes, output).await?,
        AdminCommand::FormatLevel(command) => {
            switches::format_level(command, nodes, output).await?
        }
        AdminCommand::MoveSlots(args) => slots::move_slots(args, nodes, output).await?,
        AdminCommand::Backup(_) | AdminCommand::Login(_) => {}
        AdminCommand::Journal(args) => backup::journal(args, &connection, output).await?,
        AdminCommand::ForceQuorum(args) => force_quorum::run(args, nodes, output).await?,
        AdminCommand::Restore(args) => backup::restore(args, &connection, output).await?,
        AdminCommand::Report { to } => support::report(to, nodes, output).await?,
        AdminCommand::Webhook(args) => support::webhook(args, nodes, output).await?,
    }
    Ok(())
}

/// Admin client of one node.
type Client = proto::admin::admin_client::AdminClient<ops::cluster::link::Link>;
