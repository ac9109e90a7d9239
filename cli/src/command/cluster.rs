//! `holdfast cluster`: writes the files of a cluster on real hosts (`new`), adds nodes and operators (`add`, `operator`),
//! renews certificates (`renew`), replaces a lost cluster (`replace`), and changes key files (`key`).

mod key;
mod replace;

use crate::{escape::shell_word, failure::Failure, output::Output, passphrase::new_passphrase};
use clap::Subcommand;
use ops::cluster::{
    NodePlan, PreparedNode, RealHosts, add, authority_warnings, extend_root, operator,
    plan::{PEER_PORT, PUBLIC_PORT},
    prepare, renew,
};
use serde_json::json;
use std::path::{Path, PathBuf, absolute};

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
    /// Replace certificates and their keys by new ones, and extend a root that has less than ten years left.
    Renew {
        /// The directory that `cluster new` wrote, with ca.key.
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
        /// Name of a node. Default: all nodes.
        #[arg(long = "node", value_name = "NAME")]
        nodes: Vec<String>,
        /// Also renew the certificates of all operators whose keys are in the directory.
        #[arg(long)]
        operator: bool,
    },
    /// Write a cluster for a restore, which the devices of a lost one accept.
    Replace(replace::ReplaceArgs),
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
    let signs_in = match &command {
        ClusterCommand::Add { dir, .. }
        | ClusterCommand::Operator { dir, .. }
        | ClusterCommand::Renew { dir, .. }
        | ClusterCommand::Replace(replace::ReplaceArgs { dir, .. }) => Some(dir.clone()),
        ClusterCommand::New(_) | ClusterCommand::Key(_) => None,
    };
    match command {
        ClusterCommand::New(args) => new(args, output)?,
        ClusterCommand::Replace(args) => replace::run(&args, output)?,
        ClusterCommand::Key(command) => key::run(command, output)?,
        ClusterCommand::Add { nodes, dir } => {
            let dir = absolute(dir)?;
            let written = add(&dir, &nodes)?;
            let line = |node: &PreparedNode| {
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
            let extended = extend_root(&dir)?;
            for file in &extended {
                text += &format!("extended root: {}\n", file.display());
            }
            text += "Copy them to their machines: a node uses them within ten seconds, or at once on SIGHUP.";
            output.result(text, &json!({ "dir": dir, "renewed": renewed, "extended": extended }));
        }
    }
    for warning in signs_in.as_deref().map(authority_warnings).unwrap_or_default() {
        output.warning(&warning);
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
        data_dir: args.data_dir.clone(),
        backup_to: args.backup_to.as_deref(),
        journal_to: args.journal_to.as_deref(),
    };
    let dir = absolute(&args.dir)?;
    let written = prepare(&dir, &hosts)?;
    let peers: Vec<&str> = written.iter().map(|node| node.peer.as_str()).collect();
    let nodes = written.iter().map(|node| format!("  {:<16} {}\n", node.name, node.dir.display()));
    let steps = (1..).zip(next_steps(&args, &dir, &written));
    let text = format!(
        "Wrote the cluster {} into {}.\n\n{}{}",
        args.name,
        dir.display(),
        nodes.collect::<String>(),
        steps.map(|(number, step)| format!("\n{number}. {step}")).collect::<String>(),
    );
    output.result(text, &json!({ "dir": dir, "nodes": written, "peers": peers }));
    Ok(())
}

fn next_steps(args: &NewArgs, dir: &Path, nodes: &[PreparedNode]) -> Vec<String> {
    let step = |text: &str, commands: &[&str]| [&[text], commands].concat().join("\n     ");
    let dir = shell_word(&dir.to_string_lossy());
    let peers: Vec<String> = nodes.iter().map(|node| shell_word(&node.peer)).collect();
    let endpoints: Vec<&str> = nodes.iter().map(|node| node.endpoint.as_str()).collect();
    let single_dc = if args.allow_single_dc { " --allow-single-dc" } else { "" };

    let start = format!("holdfast node --config {}/config.toml", nodes[0].name);
    let cluster = format!(
        "export HOLDFAST_ENDPOINTS={} HOLDFAST_CA={dir}/ca.pem",
        shell_word(&endpoints.join(","))
    );
    let operator =
        format!("export HOLDFAST_CERT={dir}/operator.pem HOLDFAST_KEY={dir}/operator.key");
    let bootstrap = format!("holdfast admin bootstrap{single_dc} {}", peers.join(" "));
    let mut steps = vec![
        step("Copy each directory to its machine, and start there:", &[&start]),
        step("Form the cluster, once, from here:", &[&cluster, &operator, &bootstrap]),
    ];
    if args.sealed_epoch_key {
        steps.push(step("Unlock the nodes, now and after each start:", &["holdfast admin unlock"]));
    }
    if args.backup_to.is_some() {
        let text = "Keep a copy of epoch.key: backups do not contain it. A directory for backups must be \
                    writable on every node; with systemd, add ReadWritePaths=-DIR. Then start the backups:";
        steps.push(step(text, &["holdfast admin backup schedule"]));
    }
    steps.push(format!(
        "Move {dir}/ca.key to where no network reaches it: it can add nodes and operators."
    ));
    steps
}
