//! `holdfast cluster`: writes the files of a cluster on real hosts (`new`), adds nodes and operators (`add`, `operator`),
//! renews certificates (`renew`), and changes key files (`key`).

mod key;

use crate::{failure::Failure, output::Output, passphrase::new_passphrase};
use clap::Subcommand;
use ops::cluster::{
    NodePlan, RealHosts, add, operator,
    plan::{PEER_PORT, PUBLIC_PORT},
    prepare, renew,
};
use serde_json::json;
use std::path::{PathBuf, absolute};

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Write the CA, certificates, the epoch key and one configuration per machine.
    New(NewArgs),
    /// Write the files of further machines.
    Add {
        /// A machine: its name, data centre, and IP address or DNS name.
        #[arg(long = "node", value_name = "NAME,DC,HOST", required = true)]
        nodes: Vec<NodePlan>,
        /// The directory that `cluster new` wrote, with ca.key.
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
    /// Write the certificate of a further operator.
    Operator {
        /// The operator's name, for the certificate and the audit log.
        name: String,
        /// The directory that `cluster new` wrote, with ca.key.
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
    /// Replace certificates and their keys by new ones.
    Renew {
        /// The directory that `cluster new` wrote, with ca.key.
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Name of a node. Default: all nodes.
        #[arg(long = "node", value_name = "NAME")]
        nodes: Vec<String>,
        /// Also renew the operator's certificate.
        #[arg(long)]
        operator: bool,
    },
    /// Change a key file, without a cluster.
    #[command(subcommand)]
    Key(key::KeyCommand),
}

#[derive(Debug, clap::Args)]
pub(crate) struct NewArgs {
    /// A machine: its name, data centre, and IP address or DNS name.
    #[arg(long = "node", value_name = "NAME,DC,HOST", required = true)]
    nodes: Vec<NodePlan>,
    /// A new directory for the files, with one directory per machine.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// The cluster's name, part of all its certificates.
    #[arg(long, default_value = "holdfast")]
    name: String,
    /// A further host in the certificates of all nodes, such as that of a load balancer.
    #[arg(long = "alias", value_name = "HOST")]
    aliases: Vec<String>,
    /// Accept that the loss of one data centre can stop the cluster and lose acknowledged writes.
    #[arg(long)]
    allow_single_dc: bool,
    /// The public port of every node.
    #[arg(long, value_name = "PORT", default_value_t = PUBLIC_PORT)]
    public_port: u16,
    /// The peer port of every node.
    #[arg(long, value_name = "PORT", default_value_t = PEER_PORT)]
    peer_port: u16,
    /// Data directory of every node. Default: `data` next to its configuration.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Archive of scheduled backups: s3://BUCKET/PREFIX, or a directory that all nodes mount. `admin backup schedule`
    /// starts them.
    #[arg(long, value_name = "ARCHIVE")]
    backup_to: Option<String>,
    /// Archive of the journal. Default: that of the backups.
    #[arg(long, value_name = "ARCHIVE", requires = "backup_to")]
    journal_to: Option<String>,
    /// Let every client create wallets. Default: clients need a registration token.
    #[arg(long)]
    open_registration: bool,
    /// Encrypt the key file with a key-file passphrase. Every node then starts locked, until `admin unlock`.
    #[arg(long)]
    sealed_epoch_key: bool,
    /// Read that passphrase from this file (mode 0600), not from the terminal.
    #[arg(long, value_name = "FILE", requires = "sealed_epoch_key")]
    passphrase_file: Option<PathBuf>,
}

pub(crate) fn run(command: ClusterCommand, output: &Output) -> Result<(), Failure> {
    match command {
        ClusterCommand::New(args) => new(args, output)?,
        ClusterCommand::Key(command) => key::run(command, output)?,
        ClusterCommand::Add { nodes, dir } => {
            let dir = absolute(dir)?;
            let written = add(&dir, &nodes)?;
            let line = |node: &ops::cluster::PreparedNode| {
                let (name, dir, peer) = (&node.name, node.dir.display(), &node.peer);
                format!(
                    "{name}: copy {dir} to its machine, start it, then: holdfast admin join {peer}"
                )
            };
            output.result(
                written.iter().map(line).collect::<Vec<_>>().join("\n"),
                &json!({ "dir": dir, "nodes": written }),
            );
        }
        ClusterCommand::Operator { name, dir } => {
            let files = operator(&absolute(dir)?, &name)?;
            output.result(
                format!("{name}: {} and {}", files.cert.display(), files.key.display()),
                &json!({ "operator": name, "cert": files.cert, "key": files.key }),
            );
        }
        ClusterCommand::Renew { dir, nodes, operator } => {
            let dir = absolute(dir)?;
            let renewed = renew(&dir, &nodes, operator)?;
            let mut text = String::new();
            for ops::cluster::Renewed { name, certificate, key } in &renewed {
                text += &format!("{name}: {} and {}\n", certificate.display(), key.display());
            }
            text += "Copy them to their machines: a node uses them within ten seconds, or at once on SIGHUP.";
            output.result(text, &json!({ "dir": dir, "renewed": renewed }));
        }
    }
    Ok(())
}

fn new(args: NewArgs, output: &Output) -> Result<(), Failure> {
    let passphrase = match args.sealed_epoch_key {
        true => Some(new_passphrase(args.passphrase_file.as_deref(), "the epoch key")?),
        false => None,
    };
    let hosts = RealHosts {
        cluster: &args.name,
        nodes: &args.nodes,
        aliases: &args.aliases,
        allow_single_dc: args.allow_single_dc,
        public_port: args.public_port,
        peer_port: args.peer_port,
        open_registration: args.open_registration,
        passphrase,
        data_dir: args.data_dir,
        backup_to: args.backup_to.as_deref(),
        journal_to: args.journal_to.as_deref(),
    };
    let dir = absolute(&args.dir)?;
    let written = prepare(&dir, &hosts)?;
    let peers: Vec<&str> = written.iter().map(|node| node.peer.as_str()).collect();
    let endpoints: Vec<&str> = written.iter().map(|node| node.endpoint.as_str()).collect();
    let nodes = written.iter().map(|node| format!("  {:<16} {}\n", node.name, node.dir.display()));
    let single_dc = if args.allow_single_dc { " --allow-single-dc" } else { "" };
    let mut text = format!(
        "Wrote the cluster {} into {dir}.\n\n{}\n\
         1. Copy each directory to its machine, and start there:\n\
         \x20    holdfast node --config {}/config.toml\n\
         2. Form the cluster, once, from here:\n\
         \x20    holdfast admin bootstrap{single_dc} --endpoints {} \\\n\
         \x20        --ca {dir}/ca.pem --cert {dir}/operator.pem --key {dir}/operator.key \\\n\
         \x20        {}\n\
         3. Move {dir}/ca.key to where no network reaches it: it can add nodes and operators.",
        args.name,
        nodes.collect::<String>(),
        written[0].name,
        endpoints.join(","),
        peers.join(" "),
        dir = dir.display(),
    );
    if args.backup_to.is_some() {
        text += "\n4. Start the backups with `holdfast admin backup schedule`, and keep a copy of epoch.key: \
                 backups do not contain it. A directory for backups must be writable on every node; with \
                 systemd, name it in ReadWritePaths=.";
    }
    output.result(text, &json!({ "dir": dir, "nodes": written, "peers": peers }));
    Ok(())
}
