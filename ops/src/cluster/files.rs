//! Writes the files of a cluster: shared files for the operator, and one directory per node.
//!
//! ```text
//! DIR/ca.pem  ca.key                    the CA; keep its key offline after the setup
//! DIR/operator.pem  operator.key        credential for `holdfast admin`
//! DIR/operator-NAME.pem, .key           the same for each further operator
//! DIR/aliases                           further hosts in all node certificates, one per line; optional
//! DIR/NAME/config.toml                  configuration for `holdfast node --config`
//! DIR/NAME/ca.pem  node.pem  node.key   trusted CA, and the node's credential
//! DIR/NAME/epoch.key                    the same on every node
//! DIR/NAME/registration.token           if registration needs a token; the same on every node
//! DIR/NAME/data/                        created by the node
//! ```
//!
//! Directories have mode 0700, secret files 0600. This module never overwrites files.

use super::{
    ClusterError,
    authority::{Authority, Credential},
    plan::{NodePlan, Overrides},
};
use node::error::FileError;
use serde::Serialize;
use std::{
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write},
    net::{IpAddr, Ipv4Addr},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};
use toml::{Table, Value};
use types::Secret;

pub(super) const ALIASES: &str = "aliases";

/// Files and addresses of one node.
#[derive(Clone, Debug, Serialize)]
pub struct PreparedNode {
    /// Its name.
    pub name: String,
    /// Its data centre.
    pub dc: String,
    /// Its directory. Copy it to the node's machine.
    pub dir: PathBuf,
    /// Its configuration file.
    pub config: PathBuf,
    /// Its public endpoint.
    pub endpoint: String,
    /// Its peer address, needed for bootstrap and join.
    pub peer: String,
}

/// Values that all nodes share.
pub(super) struct Shared<'a> {
    /// The cluster's directory.
    pub(super) dir: &'a Path,
    pub(super) authority: &'a Authority,
    /// Content of the epoch key file.
    pub(super) epoch_key: &'a Secret,
    /// The registration token; `None` allows every caller to create wallets.
    pub(super) registration_token: Option<&'a str>,
    /// Settings that differ from the defaults on all nodes.
    pub(super) overrides: &'a Overrides,
    /// Peer addresses of all nodes.
    pub(super) peers: &'a [String],
}

/// Creates the directory of a cluster and fills it. Removes it again if that fails, because an incomplete directory would
/// block the next attempt.
pub(super) fn fill_dir<T>(
    dir: &Path,
    fill: impl FnOnce() -> Result<T, ClusterError>,
) -> Result<T, ClusterError> {
    make_dir(dir)?;
    fill().inspect_err(|_| {
        let _ = fs::remove_dir_all(dir);
    })
}

/// Writes the CA, the aliases of the nodes and the first operator's credential into the directory of a cluster.
pub(super) fn write_authority(
    dir: &Path,
    authority: &Authority,
    aliases: &[String],
) -> Result<(), ClusterError> {
    if !aliases.is_empty() {
        write_public(&dir.join(ALIASES), &(aliases.join("\n") + "\n"))?;
    }
    write_public(&dir.join("ca.pem"), authority.certificate())?;
    write_secret(&dir.join("ca.key"), authority.key().as_bytes())?;
    write_credential(&dir.join("operator"), &authority.operator("admin")?)?;
    Ok(())
}

/// Writes `STEM.pem` and `STEM.key`, or neither.
pub(crate) fn write_credential(stem: &Path, credential: &Credential) -> Result<(), FileError> {
    let key = stem.with_added_extension("key");
    write_secret(&key, credential.key.as_bytes())?;
    write_public(&stem.with_added_extension("pem"), &credential.certificate).inspect_err(|_| {
        let _ = fs::remove_file(&key);
    })
}

impl Shared<'_> {
    /// Writes all files of one node into `DIR/NAME`.
    ///
    /// If the host is an IP address, the node listens on it. If it is a DNS name, the node listens on all IPv4
    /// addresses, because only the machine knows its own.
    pub(super) fn write_node(
        &self,
        node: &NodePlan,
        public_port: u16,
        peer_port: u16,
    ) -> Result<PreparedNode, ClusterError> {
        let dir = self.dir.join(&node.name);
        make_dir(&dir)?;
        let credential =
            self.authority.node(&node.name, &node.dc, &hosts_of(self.dir, &node.host)?)?;
        write_public(&dir.join("ca.pem"), self.authority.certificate())?;
        write_credential(&dir.join("node"), &credential)?;
        write_secret(&dir.join("epoch.key"), self.epoch_key.expose())?;
        let mode = match self.registration_token {
            Some(token) => {
                write_secret(&dir.join("registration.token"), format!("{token}\n").as_bytes())?;
                "token"
            }
            None => "open",
        };

        let (public, peer) = (node.authority(public_port), node.authority(peer_port));
        let listen = |port| match node.host.parse::<IpAddr>() {
            Ok(_) => node.authority(port),
            Err(_) => format!("{}:{port}", Ipv4Addr::UNSPECIFIED),
        };
        let endpoint = format!("https://{public}");
        let seeds = self.peers.iter().filter(|seed| **seed != peer).cloned().map(Value::String);
        let mut settings = Table::new();
        for (key, value) in [
            ("data_dir", "data".into()),
            ("seeds", Value::Array(seeds.collect())),
            ("listen.public", listen(public_port).into()),
            ("listen.peer", listen(peer_port).into()),
            ("advertise.public", endpoint.as_str().into()),
            ("advertise.peer", peer.as_str().into()),
            ("tls.ca", "ca.pem".into()),
            ("tls.cert", "node.pem".into()),
            ("tls.key", "node.key".into()),
            ("epoch_key.file", "epoch.key".into()),
            ("registration.mode", mode.into()),
            ("registration.token_file", "registration.token".into()),
        ] {
            set(&mut settings, key, value);
        }
        for (key, value) in self.overrides.iter().chain(&node.overrides) {
            set(&mut settings, key, value.clone());
        }
        let config = dir.join("config.toml");
        let text = format!(
            "# Node {} of cluster {}, data centre {}.\n\
             # Paths start at this file's directory. Every setting that is not here is at its default;\n\
             # deploy/config.example.toml explains them all.\n\n{settings}",
            node.name,
            self.authority.cluster(),
            node.dc,
        );
        write_public(&config, &text)?;
        let (name, dc) = (node.name.clone(), node.dc.clone());
        Ok(PreparedNode { name, dc, dir, config, endpoint, peer })
    }
}

/// Subject alternative names of a node's certificate for this host, in the cluster of `dir`.
pub(super) fn hosts_of(dir: &Path, host: &str) -> Result<Vec<String>, FileError> {
    let aliases = match fs::read_to_string(dir.join(ALIASES)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read.map_err(FileError::unreadable(&dir.join(ALIASES)))?,
    };
    let is_loopback = host.parse::<IpAddr>().is_ok_and(|host| host.is_loopback());
    let local = is_loopback.then_some("localhost");
    let hosts = [host].into_iter().chain(local).chain(aliases.split_whitespace());
    Ok(hosts.map(str::to_owned).collect())
}

/// Sets the value of a dotted key.
fn set(table: &mut Table, key: &str, value: Value) {
    match key.split_once('.') {
        None => drop(table.insert(key.to_owned(), value)),
        Some((first, rest)) => {
            let inner = table.entry(first).or_insert_with(|| Value::Table(Table::new()));
            if let Value::Table(inner) = inner {
                set(inner, rest, value);
            }
        }
    }
}

/// Creates a directory with mode 0700.
///
/// # Errors
/// The directory exists or cannot be created.
pub fn make_dir(dir: &Path) -> Result<(), FileError> {
    if let Some(parent) = dir.parent() {
        fs::create_dir_all(parent).map_err(unwritable(parent))?;
    }
    DirBuilder::new().mode(0o700).create(dir).map_err(unwritable(dir))
}

pub(super) fn write_public(file: &Path, text: &str) -> Result<(), FileError> {
    write(file, text.as_bytes(), 0o644)
}

/// Writes a new file with mode 0600.
///
/// # Errors
/// The file exists or cannot be written.
pub fn write_secret(file: &Path, bytes: &[u8]) -> Result<(), FileError> {
    write(file, bytes, 0o600)
}

fn write(file: &Path, bytes: &[u8], mode: u32) -> Result<(), FileError> {
    let open = OpenOptions::new().write(true).create_new(true).mode(mode).open(file);
    let written = open.and_then(|mut out| {
        out.write_all(bytes).and_then(|()| out.sync_all()).inspect_err(|_| {
            // An incomplete file would block the next attempt.
            let _ = fs::remove_file(file);
        })
    });
    written.map_err(unwritable(file))
}

pub(super) fn unwritable(file: &Path) -> impl FnOnce(io::Error) -> FileError {
    let file = file.to_path_buf();
    move |error| match error.kind() {
        io::ErrorKind::AlreadyExists => FileError::new(&file, "exists, and nothing is overwritten"),
        _ => FileError::new(&file, format_args!("cannot be written: {error}")),
    }
}
